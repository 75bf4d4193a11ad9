//! Replaces a replica that writes for longer than the minute that Swarm waits.

use crate::shared::projects::project;

const FILE: &str = r#"
x-hosts: {lab: {local: {image: 'hoist-test-host:TAG'}}}
services:
  worker:
    image: busybox
    command:
      - sh
      - -c
      - |
        trap '[ $$V = 1 ] && sleep 70; echo "$$V ends" >>/data/log; exit' TERM
        echo "$$V starts" >>/data/log
        sleep 1d & wait
    environment: {V: "${V:-1}"}
    stop_grace_period: 10m
    volumes: [data:/data]
volumes: {data: {}}
"#;

#[test]
fn next_version_starts_after_a_slow_one_has_ended() {
    let is_chosen = std::env::var("HOSTS_DOCKER").is_ok_and(|own| !own.is_empty());
    let project = project(
        "slow-stop",
        &FILE.replace("TAG", if is_chosen { "latest" } else { "13" }),
    );
    project.hoist(&["up"]);
    project.write(".env", "V=2");
    project.signal_when("still stopping", "-KILL", &["up"]);
    assert!(
        project
            .run(&["status"])
            .exits(57)
            .stdout
            .contains("stopped for an update")
    );
    project.hoist(&["up"]);
    project.hoist(&["restart"]);
    assert_eq!(
        project.hoist(&["exec", "worker", "cat", "/data/log"]),
        "1 starts\n1 ends\n2 starts\n2 ends\n2 starts\n"
    );

    // A container on the network has a task of its own.
    let network = format!("{}_default", project.name);
    let start = format!("docker run --detach --init --name other --network {network} busybox sleep 1d");
    hoist_test_support::inside(&project.hosts()[0].id, &start);
    assert!(
        project
            .stderr_of(0, &["down"])
            .contains("container `other` on lab-1 uses it")
    );
}
