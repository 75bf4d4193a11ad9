//! Deploys to a pool whose third manager reports arm64, and runs arm64 programs through QEMU.

use std::time::Duration;

use hoist_test_support::{ENGINE_SOCKET, LocalHost, SocketProxy, inside, wait_for};

use super::{VERSION, compose, installed, page, unpack};
use crate::shared::ca::Ca;
use crate::shared::expect::{assert_has, controller_on};

/// Lets `strace` replace the answer of `uname` for the engine: its fields have 65 bytes.
const AS_ARM64: &str = r#"apt-get -qq update && apt-get -qq -y install strace >/dev/null
answer=$(perl -e 'print unpack "H*", pack "(a65)*", @ARGV' Linux $(uname -nr) 1 aarch64)
start=$(systemctl cat docker | sed -n 's/^ExecStart=//p' | tail -n 1)
mkdir -p /etc/systemd/system/docker.service.d
cat >/etc/systemd/system/docker.service.d/zz-arm64.conf <<END
[Service]
ExecStart=
ExecStart=/usr/bin/strace -D -f --seccomp-bpf -o /dev/null -e trace=uname -e inject=uname:poke_exit=@arg1=$answer $start
END
systemctl daemon-reload && systemctl restart docker"#;

/// A field of Protocol Buffers in BuildKit's list of platforms.
const WITHOUT_ARM64: (&str, &str) = ("\n\x05arm64", "\n\x05s390x");

/// Each build runs the `hoist` of its platform.
const DOCKERFILE: &str = r#"FROM scratch
ARG TARGETARCH
COPY busybox $TARGETARCH release /
RUN ["/busybox", "sh", "-c", "echo $TARGETARCH $(/$TARGETARCH version --short) $(/busybox cat release) >index.html"]
"#;

fn built_page(host: &LocalHost) -> String {
    host.docker(&["exec", &host.running("web")[0], "/busybox", "cat", "index.html"])
}

#[test]
fn builds_fit_each_host_and_the_controller_moves_to_arm64() {
    let (mut project, prefix) = installed("arm-host", "x86_64");
    let other = unpack("aarch64", &project.path(".."));
    std::fs::copy(prefix.join("bin/hoist"), project.path("amd64")).unwrap();
    std::fs::copy(other.join("bin/hoist"), project.path("arm64")).unwrap();
    project.write("Dockerfile", DOCKERFILE);
    let ca = Ca::start(&project, 243, 13, 90 * 24 * 3600);
    compose(&project, &ca, 3, &["shop.test"]);
    project.hoist(&["hosts", "up"]);
    let mut hosts = project.hosts();
    hosts.sort_by(|one, other| one.name.cmp(&other.name));
    let [x86, second, arm] = &hosts[..] else {
        panic!("three hosts")
    };
    ca.point("shop.test", &arm.address);
    // Without a registry, routers get an image only while all hosts have the platform of this machine.
    project.write("release", "0");
    project.hoist(&["up"]);
    inside(&arm.id, AS_ARM64);
    wait_for("an arm64 node", Duration::from_secs(90), || {
        let format = "{{.Description.Platform.Architecture}} {{.Status.State}}";
        let node = x86.docker(&["node", "inspect", "-f", format, &arm.name]);
        (node == "aarch64 ready").then_some(()).ok_or(node)
    });
    ca.point("new.test", &arm.address);

    project.write("release", "1");
    assert_has(
        &project.stderr_of(0, &["up", "--build"]),
        &["for linux/arm64 here", "can emulate it"],
    );
    assert_eq!(
        [x86, arm].map(built_page),
        ["amd64", "arm64"].map(|own| format!("{own} {VERSION} 1"))
    );
    project.hoist(&["plan", "--exit-code"]);

    let without = SocketProxy::replacing(&[WITHOUT_ARM64], ENGINE_SOCKET.as_ref());
    project.set("DOCKER_HOST", &format!("unix://{}", without.socket().display()));
    project.write("release", "2");
    let built = project.stderr_of(0, &["up", "--build"]);
    assert_has(&built, &["for linux/arm64 on lab-3", "has no emulator"]);
    assert_eq!(built_page(arm), format!("arm64 {VERSION} 2"));

    project.hoist(&["hosts", "drain", &x86.name, &second.name]);
    compose(&project, &ca, 3, &["shop.test", "new.test"]);
    project.hoist(&["up"]);
    assert_eq!(page(&project, arm, "new.test"), format!("arm64 {VERSION} 2"));
    let process = arm.inspect("container", &controller_on(arm))["State"]["Pid"].to_string();
    assert_has(&inside(&arm.id, &format!("readlink /proc/{process}/exe")), &["qemu"]);
}
