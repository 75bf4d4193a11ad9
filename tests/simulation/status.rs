//! Tests the exit codes of `status` and `plan --exit-code`, and the errors of `HOIST_CREDENTIALS`.

use hoist_simulated_engine::Simulation;
use hoist_test_support::{Project, json};

use crate::calls::on_one_engine;

const COMPOSE: &str = "
services:
  web: {image: 'web:${VERSION:-1}', ports: ['80:80'], depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate: {image: tools, command: [sh, -c, 'exit 0']}";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_of_each_problem_makes_the_project_healthy() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "status");
    project.compose(COMPOSE);
    for damage in ["down", "stop web", "pause web", "rm --stop --force web"] {
        project.hoist(&Vec::from_iter(damage.split(' ')));
        let found = json(&project.run(&["status", "--format", "json"]).exits(57).stdout);
        project.hoist(&Vec::from_iter(
            found["problems"][0]["command"].as_str().unwrap().split(' ').skip(1),
        ));
        let screen = project.hoist(&["status"]);
        assert!(screen.contains("migrate   1/1     completed\n"), "{damage}: {screen}");
    }
    std::fs::remove_file(project.path("compose.yaml")).unwrap();
    let by_name = project.hoist_json(&["status", "--format", "json"]);
    assert!(
        by_name["differences"].is_null() && by_name["services"][0]["state"] == "completed",
        "{by_name}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_tells_of_drift_by_its_exit_code() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "drift");
    project.compose(COMPOSE);
    project.hoist(&["up"]);
    let words = ["plan", "--exit-code", "--format", "markdown"];
    assert!(project.hoist(&words).contains("nothing to do"));
    let changed = project.run_with(&[("VERSION", "2")], &words);
    assert!(
        changed.exits(58).stdout.contains("```diff\n") && changed.stdout.contains("web:1 → web:2"),
        "{changed}"
    );
}

#[test]
fn credentials_are_checked_hidden_and_removed() {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "credentials");
    project.set(
        "HOIST_CREDENTIALS",
        include_str!("../../crates/deploy/src/commands/ci/credentials-1.txt"),
    );
    project.compose("services: {web: {image: 'web:${HOIST_CREDENTIALS:-unset}'}}");
    assert!(project.hoist(&["config"]).contains("web:unset"));
    project
        .run(&["pki", "rotate", "--ca"])
        .fails(2, &["keeps keys on this machine"]);
    project.compose("x-hosts: {site: {ssh: [127.0.0.1]}}");
    project
        .run(&["up"])
        .fails(2, &["is for pool `shop`", "add `name: shop`"]);
    let cut = project.run_with(&[("HOIST_CREDENTIALS", "hoist1.H4sIsecret")], &["up"]);
    assert!(!cut.fails(2, &["incomplete or damaged"]).output().contains("secret"));
    let empty = project.run_with(&[("HOIST_CREDENTIALS", "")], &["config"]);
    assert!(empty.stderr.contains("`HOIST_CREDENTIALS` is empty"), "{empty}");
    assert_eq!(std::fs::read_dir(project.path("../run")).unwrap().count(), 0);
}
