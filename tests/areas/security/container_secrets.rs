//! Searches for the secrets of a service that runs as containers in its layer and on its host.

use std::path::Path;

use hoist_test_support::{CommandResult, Project, docker, inside, try_docker};

use crate::security::project;

const FILE: &str = "
services:
  web:
    image: busybox
    network_mode: none
    user: '1000'
    read_only: ${READ_ONLY:-false}
    stop_grace_period: 0s
    command: [sh, -c, 'test -s /run/secrets/token && sleep 600']
    secrets: [{source: token, uid: '1000', gid: '7', mode: 0o400}]
secrets: {token: {file: ./token}}
";

/// Returns the id of the container and the path of its secret on the host.
fn container(project: &Project) -> (String, String) {
    let all = project.local_containers("web");
    let found = all.iter().find(|found| found["State"]["Running"] == true).unwrap();
    let source = found["Mounts"][0]["Source"].as_str().unwrap_or_default();
    (found["Id"].as_str().unwrap().to_owned(), source.to_owned())
}

/// Runs a command as a user of the engine's host, with the path of a secret or of its folder.
fn on_host(user: &str, command: &str, path: &str) -> CommandResult {
    let script = format!("{command} /host{path}");
    try_docker(&[
        "run",
        "--rm",
        "--network=none",
        "--user",
        user,
        "--volume=/:/host",
        "busybox",
        "sh",
        "-c",
        &script,
    ])
}

#[test]
fn secret_on_disk_is_only_for_root_and_goes_with_its_container() {
    let project = project("on-disk");
    project.compose(FILE);
    project.write("token", "first-swordfish");
    project.hoist(&["up"]);
    let (id, source) = container(&project);
    assert!(source.starts_with("/var/lib/hoist-secrets/"), "{source}");
    assert!(!docker(&["export", &id]).contains("swordfish"));
    on_host("0", "cat", &source).succeeds();
    on_host("1000", "cat", &source).exits(1);
    project.hoist(&["down"]);
    on_host("0", "cat", &source).exits(1);
}

#[test]
fn secret_is_in_memory_only() {
    let project = project("tmpfs");
    project.compose(&format!("x-pool: {{container_secrets: memory}}{FILE}"));
    project.write("token", "first-swordfish");
    project.hoist(&["up"]);
    let (id, source) = container(&project);
    let read = |id: &str| inside(id, "cat /run/secrets/token");
    assert!(
        !docker(&["export", &id]).contains("swordfish"),
        "the layer has the secret"
    );
    assert_eq!(
        inside(&id, "cd /run/secrets; stat -f -c %T token; stat -c '%u:%g %a' token"),
        "tmpfs\n1000:7 400"
    );
    on_host("0", "cat", &source).succeeds();
    on_host("1000", "cat", &source).exits(1);
    docker(&["restart", &id]);
    assert_eq!(read(&id), "first-swordfish");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    // A reboot stops the container and empties the tmpfs.
    docker(&["stop", &id]);
    let folder = Path::new(&source).parent().unwrap().to_str().unwrap();
    assert!(folder.contains("/hoist-secrets/"), "{folder}");
    on_host("0", "rm -r", folder).succeeds();
    try_docker(&["start", &id]).exits(1);
    project.hoist(&["up"]);
    assert_eq!(read(&id), "first-swordfish");

    // A successor with the same secret keeps it, and so does a container that awaits a rollback.
    project.run_with(&[("READ_ONLY", "true")], &["up"]).succeeds();
    project.write("token", "second-swordfish");
    project.hoist(&["up", "--upgrade"]);
    let (id, rotated) = container(&project);
    assert_eq!(read(&id), "second-swordfish");
    project.hoist(&["rollback", "web"]);
    assert_eq!(read(&container(&project).0), "first-swordfish");
    on_host("0", "cat", &rotated).exits(1);
    project.hoist(&["down"]);
    on_host("0", "cat", &source).exits(1);
}
