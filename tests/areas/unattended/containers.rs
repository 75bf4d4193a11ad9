//! Tests the alerts for services that run as containers.

use hoist_test_support::inside;

use crate::shared::alerts::Lab;
use crate::shared::expect::assert_has;

#[test]
fn crashing_container_on_a_worker_sends_an_alert() {
    let lab = Lab::new("containers", 2, 219);
    lab.write(
        "services:
  agent:
    image: busybox
    init: true
    x-runtime: container
    command: [sh, -c, 'while test ! -e /run/host/hoist-broken; do sleep 1; done; exit 3']
    volumes: ['/run:/run/host:ro']
    deploy: {placement: {constraints: [node.role == worker]}}",
    );
    lab.hoist("up");
    let hosts = lab.project.hosts();
    let name = format!("{}-agent-1", lab.project.name);
    let worker = (hosts.iter())
        .find(|host| host.docker(&["ps"]).contains(&name))
        .unwrap();
    inside(&worker.id, "touch /run/hoist-broken");
    assert_has(
        &lab.hooks.expect("service", "problem"),
        &["/agent", &worker.name, "keeps crashing"],
    );
    inside(&worker.id, "rm /run/hoist-broken");
    lab.hoist("restart agent");
    lab.hooks.expect("service", "resolved");
    lab.hoist("doctor");
    lab.hoist("plan --exit-code");

    lab.project.compose(
        &std::fs::read_to_string(lab.project.path("compose.yaml"))
            .unwrap()
            .replace("x-pool", "x-unused"),
    );
    lab.hoist("up");
    let manager = hosts.iter().find(|host| host.name != worker.name).unwrap();
    assert_eq!(manager.docker(&["service", "ls", "--quiet"]), "");
}
