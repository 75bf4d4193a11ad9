//! Stores images in Glance, and runs them on a server and on the engine of this machine.

use std::fs;

use hoist_test_support::{Cleanup, docker, run};

use crate::shared::cloud::inside;
use crate::shared::lab::Lab;

const IMAGE: &str = "hoist-test-glance";
const SERVICES: &str = "
services:
  app: {image: 'glance://Shop app:1', init: true, command: sleep 600}
  placed: {image: 'glance://Shop app:1', init: true, command: sleep 600, x-runtime: container}
";
/// Glance listens on the loopback interface of the lab. This lets a server reach that address
/// through its gateway.
const ROUTE_TO_GLANCE: &str = "sudo sysctl -qw net.ipv4.conf.all.route_localnet=1 \
    && sudo iptables -t nat -A OUTPUT -p tcp -d 127.0.0.1 --dport 9292 -j DNAT --to 10.20.0.1 \
    && sudo iptables -t nat -A POSTROUTING -p tcp -d 10.20.0.1 --dport 9292 -j MASQUERADE";

/// Builds a version of the image and stores it. Returns its id in Glance.
fn store(lab: &Lab, version: u8) -> String {
    lab.write_file("image/Dockerfile", &format!("FROM busybox\nENV VERSION={version}\n"));
    let folder = lab.home().with_file_name("image");
    docker(&["build", "--quiet", "--tag", IMAGE, folder.to_str().unwrap()]);
    let stored = lab.hoist(&["image", "to-glance", IMAGE, "--name", "Shop app:1"]);
    stored.succeeds().stdout.trim().to_owned()
}

/// Returns the lines of the calls that downloaded an image.
fn downloads(lab: &Lab, id: &str) -> Vec<String> {
    let calls = fs::read_to_string(lab.cloud.state.join("log/glance.calls")).unwrap();
    let is_download = |line: &&str| line.contains("GET") && line.contains(&format!("{id}/file"));
    calls.lines().filter(is_download).map(str::to_owned).collect()
}

#[test]
fn images_from_glance_are_verified_and_pinned() {
    let mut lab = Lab::with(&format!("x-hosts: {{web: {{openstack: {{}}}}}}{SERVICES}"));
    let cleanup = Cleanup::default();
    cleanup.image(IMAGE);
    let former = lab.cloud.openstack(&[
        "image",
        "list",
        "--property",
        "container_format=docker",
        "-f",
        "value",
        "-c",
        "ID",
    ]);
    for id in former.lines() {
        lab.cloud.openstack(&["image", "delete", id]);
    }
    let first = store(&lab, 1);
    assert_eq!(store(&lab, 1), first, "the same image is stored once");
    assert_eq!(lab.cloud.ask(&["image", "show", &first])["container_format"], "docker");

    // The server cannot reach Glance yet.
    let messages = lab.succeed(&["up"]);
    assert!(messages.contains("through this machine"), "{messages}");
    let addresses = lab.cloud.ask(&["floating", "ip", "list"]);
    let server = addresses[0]["Floating IP Address"].as_str().unwrap().to_owned();
    let replicas = |lab: &Lab| lab.on(&server, "sudo docker ps --quiet");
    let versions = |lab: &Lab| {
        let script = "for id in $(sudo docker ps --quiet); do sudo docker exec $id sh -c 'echo $VERSION'; done";
        lab.on(&server, script)
    };
    assert_eq!(versions(&lab), "1\n1\n");
    let before = replicas(&lab);
    lab.succeed(&["up"]);
    assert!(lab.succeed(&["plan"]).contains("nothing to do"));
    assert_eq!((replicas(&lab), downloads(&lab, &first).len()), (before.clone(), 1));

    lab.on(&server, ROUTE_TO_GLANCE);
    let routing = "sysctl -qw net.ipv4.conf.all.route_localnet=1; rule='PREROUTING -p tcp -d 10.20.0.1 --dport 9292 \
        -j DNAT --to 127.0.0.1'; iptables -t nat -C $rule || iptables -t nat -I $rule";
    run(inside("sh").args(["-c", routing])).succeeds();
    let second = store(&lab, 2);
    let file = lab.cloud.state.join("glance/images").join(&second);
    let data = fs::read(&file).unwrap();
    // The last byte is padding, so only the checksum can reveal the change.
    let damage = || fs::write(&file, [&data[..data.len() - 1], b"x"].concat()).unwrap();
    damage();
    lab.hoist(&["up"])
        .fails(30, &["the download on web-1 does not match the checksum"]);
    assert_eq!(replicas(&lab), before);
    assert_eq!(
        lab.on(
            &server,
            "sudo docker image ls --quiet 'glance.invalid/*' | uniq | wc -l"
        ),
        "1\n"
    );
    fs::write(&file, &data).unwrap();
    let messages = lab.succeed(&["-v", "up"]);
    // Tokens of Keystone begin with these letters.
    assert!(
        !messages.contains("gAAAAA") && !messages.contains("stays valid"),
        "{messages}"
    );
    assert_eq!(versions(&lab), "2\n2\n");
    let by_server = downloads(&lab, &second);
    assert!(
        by_server.len() == 2 && by_server.iter().all(|line| line.contains("curl")),
        "{by_server:?}"
    );
    let calls = fs::read_to_string(lab.cloud.state.join("log/keystone.calls")).unwrap();
    assert!(
        calls
            .lines()
            .any(|line| line.contains("DELETE") && line.contains("/v3/auth/tokens"))
    );
    let left = "sudo grep -rls gAAAA[A] /tmp /var/tmp /var/log /root /home; sudo ls /var/lib/docker/tmp";
    assert_eq!(lab.on(&server, left), "");
    lab.succeed(&["rollback", "--to", "1"]);
    assert_eq!(versions(&lab), "1\n1\n");
    lab.remove_all();

    // Without a pool, the variables select the cloud.
    lab.set("OS_CLOUD", "lab");
    lab.write_file("hoist-test-glance/compose.yaml", SERVICES);
    cleanup.label("com.docker.compose.project=hoist-test-glance");
    let hoist = |words: &[&str]| run(&mut lab.command_in("hoist-test-glance", words));
    damage();
    hoist(&["up"]).fails(30, &["the download on this machine does not match"]);
    fs::write(&file, &data).unwrap();
    hoist(&["pull", "app"]).succeeds();
    hoist(&["up"]).succeeds();
    hoist(&["exec", "-T", "app", "sh", "-c", "test $VERSION = 2"]).succeeds();
    hoist(&["down"]).succeeds();
    for name in docker(&[
        "image",
        "ls",
        "--format={{.Repository}}:{{.Tag}}",
        "glance.invalid/shop-app-1.*",
    ])
    .lines()
    {
        docker(&["image", "rm", name]);
    }
}
