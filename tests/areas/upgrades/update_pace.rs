//! Tests `deploy.update_config` and `deploy.rollback_config` for services that run as containers.
//! Hoist replaces these containers itself.

use hoist_test_support::{Project, docker};
use jiff::Timestamp;

use crate::shared::projects::project;

const COMPOSE: &str = "
services:
  web:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; test -z \\\"$$FAILS\\\" || { sleep 1; exit 7; }; tail -f /dev/null & wait\"]
    environment: {VERSION: \"${VERSION:-1}\", FAILS: \"${FAILS:-}\"}
    deploy:
      replicas: 4
      update_config: {parallelism: 2, delay: 1s, monitor: 2s, failure_action: \"${ACTION:-pause}\"}
      rollback_config: {parallelism: 4}
";

/// Returns the id and version of each container of the current definition, by number.
fn containers(project: &Project) -> Vec<(String, String)> {
    let of = |found: &serde_json::Value| {
        let environment = found["Config"]["Env"].as_array().unwrap().clone();
        let mut versions = environment
            .iter()
            .filter_map(|entry| entry.as_str()?.strip_prefix("VERSION="));
        let version = versions.next().unwrap_or_default().to_owned();
        (found["Id"].as_str().unwrap().to_owned(), version)
    };
    // Containers of a former definition have other names.
    let in_use = |found: &&serde_json::Value| {
        let name = found["Name"].as_str().unwrap();
        name.strip_prefix(&format!("/{}-web-", project.name))
            .is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let all = project.local_containers("web");
    all.iter().filter(in_use).map(of).collect()
}

fn versions(project: &Project) -> Vec<String> {
    containers(project).into_iter().map(|(_, version)| version).collect()
}

#[test]
fn update_config_controls_container_replacement() {
    let project = project("pace", COMPOSE);
    project.hoist(&["up"]);

    containers_are_replaced_in_batches(&project);
    failure_action_pause_stops_update(&project);
    failure_action_continue_replaces_all(&project);
    failure_action_rollback_restores_old_containers(&project);
    batch_size_option_overrides_update_config(&project);

    project.hoist(&["down"]);
    let label = format!("label=com.docker.compose.project={}", project.name);
    assert_eq!(docker(&["ps", "--all", "--quiet", "--filter", &label]), "");
}

fn containers_are_replaced_in_batches(project: &Project) {
    let planned = project.run_with(&[("VERSION", "2")], &["plan"]);
    assert!(planned.stdout.contains("2 at once, 1.0 s apart"), "{planned}");
    project.run_with(&[("VERSION", "2")], &["up"]).succeeds();
    assert_eq!(versions(project), ["2"; 4]);
    let containers = project.local_containers("web");
    let started = containers.iter().map(|found| {
        let started = found["State"]["StartedAt"].as_str().unwrap();
        started.parse::<Timestamp>().unwrap().as_millisecond()
    });
    let started: Vec<i64> = started.collect();
    let first = started[0].max(started[1]);
    assert!(started[2].min(started[3]) >= first + 1000, "{started:?}");
}

fn failure_action_pause_stops_update(project: &Project) {
    let before = containers(project);
    let stopped = project.run_with(&[("VERSION", "3"), ("FAILS", "yes")], &["up"]);
    assert!(stopped.exits(32).stderr.contains("exited with code 7"), "{stopped}");
    assert_eq!(containers(project)[2..], before[2..], "the second batch must not start");
    project.run_with(&[("VERSION", "4")], &["up"]).succeeds();
    assert_eq!(versions(project), ["4"; 4]);
}

fn failure_action_continue_replaces_all(project: &Project) {
    let variables = [("VERSION", "5"), ("FAILS", "yes"), ("ACTION", "continue")];
    project.run_with(&variables, &["up"]).exits(32);
    assert_eq!(versions(project), ["5"; 4]);
    project.run_with(&[("VERSION", "1")], &["up"]).succeeds();
}

fn failure_action_rollback_restores_old_containers(project: &Project) {
    let before = containers(project);
    let variables = [("VERSION", "6"), ("FAILS", "yes"), ("ACTION", "rollback")];
    let back = project.run_with(&variables, &["up"]);
    let expected = "the previous version runs again: 4 of 4 running";
    assert!(back.exits(40).stderr.contains(expected), "{back}");
    assert_eq!(containers(project), before, "the old containers run again");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    // After a successful update, Hoist removes the former containers.
    let variables = [("VERSION", "7"), ("ACTION", "rollback")];
    project.run_with(&variables, &["up"]).succeeds();
    assert_eq!(versions(project), ["7"; 4]);
    let label = format!("label=com.docker.compose.project={}", project.name);
    let all = docker(&["ps", "--all", "--quiet", "--filter", &label]);
    assert_eq!(all.lines().count(), 4);
}

fn batch_size_option_overrides_update_config(project: &Project) {
    let before = containers(project);
    let variables = [("VERSION", "8"), ("ACTION", "rollback")];
    let words = ["up", "--upgrade", "--batch-size", "4"];
    project.run_with(&variables, &words).succeeds();
    assert_eq!(versions(project), ["8"; 4]);
    project.hoist(&["rollback", "web"]);
    assert_eq!(containers(project), before);
    let containers = project.local_containers("web");
    let pace = &containers[0]["Config"]["Labels"]["dev.hoist.rollback-pace"];
    assert!(pace.as_str().unwrap().contains("\"parallelism\":4"), "{pace}");
}
