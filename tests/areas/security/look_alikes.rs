//! The attacker can create containers and networks with any name and labels on the operator's engine.

use hoist_test_support::{Project, docker, inside, pool_resources};

use crate::security::project;

fn pool(test: &str) -> Project {
    let project = project(test);
    project.compose("x-hosts: {lab: {local: {image: hoist-test-host}}}\nservices: {web: {image: busybox}}\n");
    project
}

/// Starts a container with all labels of a host. Its address is that of a second container, which
/// notes connections to the SSH port. Returns both.
fn plant(project: &Project, name: &str) -> [String; 2] {
    let label = |key: &str, value: &str| format!("--label=dev.hoist.{key}={value}");
    let pool = label("pool", &project.name);
    let listener = docker(&[
        "run",
        "-d",
        &pool,
        "busybox",
        "sh",
        "-c",
        "nc -l -p 22; touch /login; sleep 600",
    ]);
    let address = docker(&[
        "inspect",
        "-f",
        "{{.NetworkSettings.Networks.bridge.IPAddress}}",
        &listener,
    ]);
    let host = docker(&[
        "run",
        "-d",
        "--name",
        name,
        &pool,
        &label("group", "lab"),
        &label("host", "lab-1"),
        &label("address", &address),
        &label("host-key", "ssh-ed25519 AAAA"),
        "busybox",
        "sleep",
        "600",
    ]);
    [host, listener]
}

#[track_caller]
fn assert_untouched(containers: &[String]) {
    for container in containers {
        assert_eq!(inside(container, "ls -d /login /home/debian || true"), "");
    }
}

#[test]
fn container_that_imitates_a_host_gets_no_login_and_no_file() {
    let project = pool("twin");
    let planted = plant(&project, &format!("hoist-{}-lab-1", project.name));
    for command in [
        "hosts ls",
        "ps",
        "plan",
        "up",
        "hosts ssh lab-1 true",
        "hosts down --force",
    ] {
        let words: Vec<&str> = ["--ssh-timeout", "2"].into_iter().chain(command.split(' ')).collect();
        let result = project.run(&words);
        assert_untouched(&planted);
        result.fails(27, &["no record of container", "--adopt hosts trust"]);
    }
    project.hoist(&["--adopt", "--ssh-timeout", "1", "hosts", "ls"]);
    assert_eq!(
        project.hoist(&["--ssh-timeout", "1", "hosts", "ls", "--quiet"]),
        "lab-1\n"
    );
}

#[test]
fn container_with_only_the_labels_is_never_adopted_or_removed() {
    let project = pool("labels");
    let planted = plant(&project, &format!("{}-intruder", project.name));
    project.hoist(&["--ssh-timeout", "2", "hosts", "ls"]);
    assert_untouched(&planted);
    let listed = project.hoist(&["--adopt", "--ssh-timeout", "2", "hosts", "ls", "--quiet"]);
    assert_untouched(&planted);
    assert_eq!(listed.trim(), "");
    project.hoist(&["hosts", "down", "--force"]);
    assert_untouched(&planted);
}

#[test]
fn planted_network_gets_no_host() {
    let project = pool("network");
    let (label, name) = (
        format!("--label=dev.hoist.pool={}", project.name),
        format!("hoist-{}", project.name),
    );
    docker(&[
        "network",
        "create",
        "--subnet=10.213.250.0/24",
        &label,
        "--label=dev.hoist.record=../id_ed25519",
        &name,
    ]);
    let result = project.run(&["hosts", "up"]);
    assert_eq!(pool_resources(&project.name).len(), 1);
    result.fails(27, &["no record of network"]);
}

#[test]
fn planted_host_image_and_volume_are_not_used() {
    let project = project("image");
    let base = format!("{}:base", project.name);
    docker(&["tag", "hoist-test-host", &base]);
    project.cleanup.image(&base);
    project.compose(&format!(
        "x-hosts: {{lab: {{local: {{image: '{base}'}}}}}}\nservices: {{web: {{image: busybox}}}}\n"
    ));
    let create = || {
        project.signal_when("booting", "-KILL", &["hosts", "up"]);
        let host = project.hosts().remove(0).id;
        (docker(&["inspect", "-f", "{{.Image}}", &host]), host)
    };
    let (image, host) = create();
    let tag = docker(&["inspect", "-f", "{{index .RepoTags 0}}", &image]);
    project.cleanup.image(&tag).image(&image);
    // The killed run has recorded its host.
    project.hoist(&["--ssh-timeout", "1", "hosts", "ls"]);
    inside(&host, "touch /var/lib/docker/planted");
    docker(&["rm", "--force", &host]);
    docker(&["tag", "busybox", &tag]);
    let (image, host) = create();
    assert_ne!(image, docker(&["inspect", "-f", "{{.Id}}", "busybox"]));
    inside(&host, "test ! -e /var/lib/docker/planted");
}
