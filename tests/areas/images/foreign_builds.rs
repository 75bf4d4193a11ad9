//! Tests builds without `x-build` on a machine whose processor is not that of the hosts.
//!
//! A proxy lets the engine of this machine report an ARM processor, and hides a platform from the list of
//! its BuildKit.

use hoist_test_support::{ENGINE_SOCKET, SocketProxy, docker, try_docker};

const AS_ARM: (&str, &str) = (r#""Architecture":"x86_64""#, r#""Architecture":"armv7l""#);
/// A field of Protocol Buffers: its tag, its length and its text.
const WITHOUT_AMD64: (&str, &str) = ("\n\x05amd64", "\n\x05s390x");

const DOCKERFILE: &str = "FROM scratch\nCOPY busybox version /\nRUN [\"/busybox\", \"cp\", \"/version\", \"/built\"]\n\
    CMD [\"/busybox\", \"sleep\", \"3600\"]\n";

#[test]
fn image_is_built_here_with_an_emulator_and_else_on_a_host() {
    let file = "x-hosts: {lab: {local: {image: hoist-test-host}}}\nservices: {web: {build: ., stop_signal: SIGKILL}}";
    let mut project = crate::shared::projects::project("foreign", file);
    crate::shared::projects::write_busybox(&project);
    project.write("Dockerfile", DOCKERFILE);
    let image = format!("{}-web", project.name);
    project.cleanup.image(&image);
    let [emulating, bare] = [&[AS_ARM][..], &[AS_ARM, WITHOUT_AMD64]]
        .map(|replacements| SocketProxy::replacing(replacements, ENGINE_SOCKET.as_ref()));
    let hosts = project.hosts_later();
    let runs = || {
        let host = &hosts()[0];
        host.docker(&["exec", &host.running("web")[0], "/busybox", "cat", "/built"])
    };

    project.set("DOCKER_HOST", &format!("unix://{}", emulating.socket().display()));
    project.write("version", "1");
    let first = project.stderr_of(0, &["up"]);
    let here = "for linux/amd64 here: a host has that platform, and this machine (linux/arm) can emulate it";
    assert!(first.contains(here), "{first}");
    assert_eq!((runs().as_str(), first.matches("Built").count()), ("1", 1), "{first}");
    assert!(project.stderr_of(0, &["up"]).contains("nothing to change"));
    project.write("version", "2");
    assert!(project.stderr_of(0, &["up", "--no-build"]).contains("stays as it runs"));
    assert!(project.stderr_of(0, &["build"]).contains(here));
    project.hoist(&["up"]);
    assert_eq!(runs(), "2");

    // Another machine with the same sources takes what runs.
    let builds = project.state().join("hoist/builds-1");
    std::fs::remove_dir_all(&builds).unwrap();
    docker(&["image", "rm", &image]);
    project.set("DOCKER_HOST", &format!("unix://{}", bare.socket().display()));
    let same = project.stderr_of(0, &["up"]);
    assert!(
        same.contains("nothing to change") && !same.contains("building"),
        "{same}"
    );

    // With other sources, the image of that name on the host is not its build.
    project.write("version", "3");
    let on_host = "for linux/amd64 on lab-1: a host has that platform, and this machine (linux/arm) has no emulator";
    assert!(project.stderr_of(0, &["up"]).contains(on_host));
    assert_eq!(runs(), "3");
    try_docker(&["image", "inspect", &image]).exits(1);
    assert!(project.stderr_of(0, &["up"]).contains("nothing to change"));
    project.write("version", "4");
    project.hoist(&["up"]);
    assert_eq!(runs(), "4");
    project.hoist(&["rollback", "--to", "3"]);
    assert_eq!(runs(), "3");

    project.hoist(&["down", "--hosts", "-v"]);
    assert!(project.stderr_of(0, &["build"]).contains("may not fit the hosts"));
}

#[test]
fn default_platform_counts_without_a_pool() {
    let mut project =
        crate::shared::projects::project("default-platform", "services: {web: {build: ., stop_signal: SIGKILL}}");
    crate::shared::projects::write_busybox(&project);
    project.write("Dockerfile", DOCKERFILE);
    project.write("version", "1");
    let image = format!("{}-web", project.name);
    project.cleanup.image(&image);
    project.write(".env", "DOCKER_DEFAULT_PLATFORM=linux/386");
    project.hoist(&["up"]);
    assert_eq!(docker(&["inspect", "-f", "{{.Architecture}}", &image]).trim(), "386");
    assert!(project.hoist(&["build", "--print"]).contains("linux/386"));
    let hash = project.local_containers("web")[0]["Config"]["Labels"]["com.docker.compose.config-hash"].take();
    assert_eq!(
        project.hoist(&["config", "--hash", "web"]),
        format!("web {}\n", hash.as_str().unwrap())
    );
    project.set("DOCKER_DEFAULT_PLATFORM", "");
    project.hoist(&["build"]);
    assert_eq!(docker(&["inspect", "-f", "{{.Architecture}}", &image]).trim(), "amd64");
}
