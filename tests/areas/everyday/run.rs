//! Tests `run` on one engine.

use std::time::Duration;

use hoist_test_support::{Running, docker, wait_for};

use crate::everyday::exec::{echoes_all_bytes, is_interactive};

#[test]
fn one_off_has_streams_and_signals() {
    let project =
        crate::shared::one_engine::project("run-streams", "services: {job: {image: busybox, restart: always}}");
    // Both need the missing network.
    std::thread::scope(|scope| {
        scope.spawn(|| is_interactive(&project, &["run", "--rm", "job"]));
        echoes_all_bytes(&project, &["run", "--rm", "job", "cat"]);
    });
    let script = "trap 'echo caught >&2' INT; echo ready >&2; while :; do sleep 0.1; done";
    let mut running = Running::start(&mut project.command(&["run", "--rm", "job", "sh", "-c", script]));
    for word in ["ready", "caught", "caught"] {
        assert!(running.read_until(|line| line.trim() == word));
        running.signal("-INT");
    }
    running.wait().exits(137);
    project.run(&["run", "--rm", "job", "missing"]).fails(1, &["not found"]);
    project.run(&["run", "other"]).fails(1, &["no such service"]);
    project.hoist(&["--dry-run", "run", "job"]);
    assert!(project.local_containers("job").is_empty());
}

const WITH_DEPENDENCY: &str = "services:
  db:
    image: busybox
    init: true
    command: sh -c 'sleep 1; echo ready >/data/state; sleep 1000'
    healthcheck: {test: test -f /data/state, interval: 300ms, retries: 200}
    volumes: ['data:/data']
  job:
    image: busybox
    profiles: [tools]
    ports: ['80']
    secrets: [key]
    depends_on: {db: {condition: service_healthy}}
  other: {image: busybox, secrets: [unset]}
volumes: {data: {}, spare: {}}
secrets: {key: {file: key}, unset: {environment: UNSET}}
";

#[test]
fn one_off_gets_dependencies_and_options() {
    let project = crate::shared::one_engine::project("run-options", WITH_DEPENDENCY);
    project.write("key", "swordfish");
    let hoist = |line: &str| project.hoist(&line.split(' ').collect::<Vec<_>>());
    let outside = format!("{}-outside", project.name);
    project.cleanup.volume(&outside);
    let id = hoist(&format!(
        "run -d --rm --no-deps -P --use-aliases -l a=b -v spare:/a -v {outside}:/b job sleep 1000"
    ));
    assert!(project.local_containers("db").is_empty());
    let found = project.local_containers("job").remove(0);
    assert_eq!(found["Id"], id.trim());
    assert_eq!(found["Config"]["Labels"]["a"], "b");
    assert!(found["HostConfig"]["PortBindings"]["80/tcp"].is_array());
    assert!(found["NetworkSettings"].to_string().contains("\"job\""));
    let mounts = found["HostConfig"]["Mounts"].to_string();
    assert!(
        mounts.contains(&format!("{}_spare", project.name)) && mounts.contains(&outside),
        "{mounts}"
    );
    assert_eq!(hoist("exec job cat /run/secrets/key"), "swordfish");
    let mut mounts = found["Mounts"].as_array().unwrap().iter();
    let secret = mounts.find(|mount| mount["Type"] == "bind").unwrap();
    assert!(!std::path::Path::new(secret["Source"].as_str().unwrap()).exists());
    docker(&["kill", id.trim()]);
    wait_for("the removal", Duration::from_secs(60), || {
        let left = docker(&["ps", "-aq", "--filter", &format!("id={}", id.trim())]);
        left.trim().is_empty().then_some(()).ok_or(left)
    });

    assert_eq!(
        hoist("run -v data:/data:ro -v ./key:/key -w /data --entrypoint cat job -u state /key"),
        "ready\nswordfish"
    );
    let found = project.local_containers("job").remove(0);
    assert_eq!(found["Config"]["Labels"]["com.docker.compose.oneoff"], "True");
    assert!(found["HostConfig"]["PortBindings"]["80/tcp"].is_null());
    assert!(!found["NetworkSettings"].to_string().contains("\"job\""));
    hoist("run --rm --remove-orphans job true");
    assert!(project.local_containers("job").is_empty());
}
