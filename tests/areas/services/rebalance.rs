//! Tests `rebalance`, which moves replicas between hosts.

use std::time::Duration;

use hoist_test_support::{LocalHost, Project, Running, pool_resources, wait_for};

use crate::shared::projects::project;
use crate::shared::replicas::fewest_running;

const COMPOSE: &str = "
x-hosts: {lab: {count: 3, local: {image: hoist-test-host}}}
x-tiny: &tiny
  image: busybox:latest
  command: [sh, -c, \"trap 'exit 0' TERM; sleep 1; touch /ready; tail -f /dev/null & wait\"]
  # Eight containers run this. Two probes per second would use more than one core.
  healthcheck: {test: [CMD, test, -e, /ready], interval: 2s, retries: 10}
  stop_grace_period: 3s
services:
  page:
    <<: *tiny
    deploy: {replicas: 4, update_config: {parallelism: 2}}
  boxes:
    <<: *tiny
    x-runtime: container
    deploy: {replicas: 2}
  store:
    <<: *tiny
    volumes: [data:/data]
  chest:
    <<: *tiny
    x-runtime: container
    volumes: [jewels:/data]
volumes: {data: {}, jewels: {}}
";

/// Returns the ids of a service's containers for each host.
fn ids(hosts: &[LocalHost], service: &str) -> Vec<Vec<String>> {
    let sorted = |host: &LocalHost| {
        let mut ids = host.running(service);
        ids.sort_unstable();
        ids
    };
    hosts.iter().map(sorted).collect()
}

fn counts(hosts: &[LocalHost], service: &str) -> Vec<usize> {
    let mut counts: Vec<usize> = ids(hosts, service).iter().map(Vec::len).collect();
    counts.sort_unstable();
    counts
}

fn all(ids: &[Vec<String>]) -> Vec<&String> {
    ids.iter().flatten().collect()
}

/// Drains a host and activates it again. Afterwards, it runs only services of the project that have
/// data there.
fn empty_host(project: &Project, host: &str) {
    project.hoist(&["hosts", "drain", host]);
    // The services with data on this host cannot start elsewhere, so `up` would wait for them.
    project.hoist(&["up", "page", "boxes"]);
    project.hoist(&["hosts", "activate", host]);
    project.hoist(&["up"]);
}

#[test]
fn replicas_move_on_request() {
    let project = project("moved", COMPOSE);
    project.hoist(&["up"]);
    let hosts = project.hosts();
    assert_eq!(counts(&hosts, "page"), [1, 1, 2]);

    rebalance_moves_fewest_replicas(&project, &hosts);
    killed_rebalance_is_completed_by_next_run(&project, &hosts);

    project.hoist(&["down", "-v", "--hosts"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}

fn rebalance_moves_fewest_replicas(project: &Project, hosts: &[LocalHost]) {
    empty_host(project, "lab-3");
    let before = [ids(hosts, "page"), ids(hosts, "boxes")];
    assert_eq!((before[0][2].len(), before[1][2].len()), (0, 0));
    let shown = project.hoist(&["rebalance", "--dry-run"]);
    assert!(
        shown
            .lines()
            .any(|line| line.starts_with("page.") && line.ends_with("lab-3")),
        "{shown}"
    );
    let planned = shown.lines().count() - 1;
    assert_eq!(
        [ids(hosts, "page"), ids(hosts, "boxes")],
        before,
        "a dry run changes nothing"
    );

    let fewest = fewest_running(hosts, "page", || {
        project.hoist(&["rebalance"]);
    });
    assert!(fewest >= 4, "a replica stopped before its replacement ran");

    let after = [ids(hosts, "page"), ids(hosts, "boxes")];
    assert_eq!(counts(hosts, "page"), [1, 1, 2]);
    let new_containers: usize = (before.iter().zip(&after))
        .map(|(before, after)| all(after).iter().filter(|id| !all(before).contains(id)).count())
        .sum();
    assert_eq!(new_containers, planned);
    assert!(!after[0][2].is_empty(), "{after:?}");
    // Hoist has restored the constraints and the update settings of the service.
    let spec = &hosts[0].inspect("service", &format!("{}_page", project.name))["Spec"];
    assert_eq!(
        spec["TaskTemplate"]["Placement"]["Constraints"]
            .as_array()
            .map_or(0, Vec::len),
        0
    );
    assert_eq!(
        (
            &spec["UpdateConfig"]["Parallelism"],
            &spec["Labels"]["dev.hoist.off-host"]
        ),
        (&2.into(), &serde_json::Value::Null)
    );
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    assert!(project.stderr_of(0, &["rebalance"]).contains("nothing to change"));
    assert_eq!([ids(hosts, "page"), ids(hosts, "boxes")], after);
}

fn killed_rebalance_is_completed_by_next_run(project: &Project, hosts: &[LocalHost]) {
    empty_host(project, "lab-2");
    let running = Running::start(&mut project.command(&["rebalance"]));
    let name = format!("{}_page", project.name);
    let is_moving = || {
        let labels = hosts[0].inspect("service", &name)["Spec"]["Labels"].to_string();
        labels.contains("dev.hoist.off-host")
    };
    wait_for("a moving replica", Duration::from_secs(60), || match is_moving() {
        true => Ok(()),
        false => Err("no replica moves".to_owned()),
    });
    running.kill();
    project.hoist(&["rebalance"]);
    assert!(!is_moving());
    assert_eq!(counts(hosts, "page"), [1, 1, 2]);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}
