//! Tests `up --upgrade` with `confirm`, `rollback`, `cancel` and `resume`, and upgrades to versions
//! that do not start.

use std::time::Duration;

use hoist_test_support::{CommandResult, Project, Running, run, wait_for};
use serde_json::Value;

use super::{COMPOSE, finish_without_failed_requests};
use crate::shared::projects::project;

/// Runs `up --upgrade site` with these variables.
fn upgrade(project: &Project, variables: &[(&str, &str)], more: &[&str]) -> CommandResult {
    project.run_with(variables, &[&["up", "--upgrade", "site"], more].concat())
}

/// Runs a command in a folder without a Compose file, so that only the project name is known.
fn by_name(project: &Project, words: &[&str]) -> CommandResult {
    let elsewhere = tempfile::tempdir().unwrap();
    let result = run(project.command(words).current_dir(elsewhere.path()));
    println!("{result}");
    result
}

fn specification(project: &Project) -> Value {
    project.hosts()[0].inspect("service", &format!("{}_site", project.name))["Spec"].clone()
}

/// Returns the versions of the running replicas, read from their containers.
pub fn versions(project: &Project) -> Vec<String> {
    let mut found = Vec::new();
    for host in project.hosts() {
        for container in host.containers("site") {
            let environment = container["Config"]["Env"].as_array().unwrap();
            let environment = environment.iter().filter_map(Value::as_str);
            found.extend(
                environment
                    .filter_map(|entry| entry.strip_prefix("VERSION=site-"))
                    .map(str::to_owned),
            );
        }
    }
    found.sort();
    found
}

/// Returns the upgrade state that `ps` shows for the service.
fn upgrade_state(project: &Project) -> Value {
    project
        .ps(&["site"])
        .first()
        .map_or(Value::Null, |row| row["Upgrade"].clone())
}

fn kept(project: &Project) -> String {
    project.hosts()[0].docker(&["config", "ls", "--quiet", "--filter", "label=dev.hoist.kept"])
}

#[test]
fn upgrade_in_place_loses_no_request() {
    let project = project("in-service", COMPOSE);
    project.hoist(&["up", "visitor"]);
    commands_fail_without_upgrade(&project);
    rollback_restores_original_definition(&project);
    confirm_ends_upgrade(&project);
    impossible_upgrade_changes_nothing(&project);
    failed_upgrade_pauses_and_can_be_rolled_back(&project);
    cancelled_upgrade_can_be_resumed(&project);
    finish_without_failed_requests(&project, &["visitor"]);
}

fn commands_fail_without_upgrade(project: &Project) {
    for command in ["confirm", "rollback", "cancel", "resume"] {
        let refused = by_name(project, &[command, "site"]);
        let expected = "`site` was not upgraded in place";
        assert!(refused.exits(12).stderr.contains(expected), "{refused}");
    }
    by_name(project, &["confirm"]).succeeds();
}

fn rollback_restores_original_definition(project: &Project) {
    let before = specification(project);
    upgrade(project, &[("VERSION", "2")], &["--batch-size", "2"]).succeeds();
    assert_eq!(versions(project), ["2", "2", "2"]);
    assert_eq!(upgrade_state(project), "upgraded, not confirmed");
    assert!(project.hoist(&["ps"]).contains("upgraded, not confirmed"));
    // Hoist keeps the version from before the first upgrade. Swarm itself stores only the version
    // before the last change.
    project.hoist(&["scale", "site=4"]);
    upgrade(project, &[("VERSION", "3")], &[]).succeeds();
    assert_eq!(versions(project), ["3", "3", "3"]);
    by_name(project, &["rollback"]).succeeds();
    assert_eq!(versions(project), ["1", "1", "1"]);
    assert_eq!(specification(project), before);
    assert_eq!((upgrade_state(project), kept(project)), (Value::Null, String::new()));
    assert!(project.hoist(&["plan", "visitor"]).contains("nothing to do"));
}

fn confirm_ends_upgrade(project: &Project) {
    upgrade(project, &[("VERSION", "2")], &[]).succeeds();
    assert_ne!(kept(project), "");
    let replicas = versions(project);
    by_name(project, &["up", "--confirm-upgrade", "site"]).succeeds();
    assert_eq!((upgrade_state(project), kept(project)), (Value::Null, String::new()));
    assert_eq!(versions(project), replicas);
    by_name(project, &["rollback", "site"]).exits(12);
    // An `up` without `--upgrade` confirms earlier upgrades.
    upgrade(project, &[("VERSION", "1")], &[]).succeeds();
    project.hoist(&["up", "visitor"]);
    assert_eq!((upgrade_state(project), kept(project)), (Value::Null, String::new()));
    assert_eq!(versions(project), ["1", "1", "1"]);
}

fn impossible_upgrade_changes_nothing(project: &Project) {
    let before = specification(project);
    let none = upgrade(project, &[("SITE_IMAGE", "registry.invalid/none:1")], &[]);
    none.exits(30);
    let nowhere = upgrade(project, &[("PLACED", "node.platform.os != linux")], &[]);
    nowhere.exits(12);
    assert_eq!(specification(project), before);
    assert_eq!(versions(project), ["1", "1", "1"]);
}

fn failed_upgrade_pauses_and_can_be_rolled_back(project: &Project) {
    let before = specification(project);
    for (fault, words) in [("BROKEN", "healthcheck: exit code 1"), ("EXITS", "exited with code 7")] {
        let stopped = upgrade(project, &[("VERSION", "2"), (fault, "7"), ("COMES_UP", "0s")], &[]);
        let messages = &stopped.exits(40).stderr;
        assert!(
            messages.contains("`hoist resume site`") && messages.contains(words),
            "{messages}"
        );
        assert_eq!(upgrade_state(project), "upgrade paused");
        let old = versions(project).into_iter().filter(|version| version == "1").count();
        assert_eq!(old, 3, "the old replicas keep running");
        by_name(project, &["confirm", "site"]).exits(12);
        by_name(project, &["rollback", "site"]).succeeds();
        assert_eq!(versions(project), ["1", "1", "1"]);
        assert_eq!(specification(project), before);
    }
}

fn cancelled_upgrade_can_be_resumed(project: &Project) {
    let words = ["up", "--upgrade", "site", "--interval", "10s"];
    let under_way = Running::start(project.command(&words).env("VERSION", "2"));
    let count = || versions(project).into_iter().filter(|version| version == "2").count();
    wait_for("the first new replica", Duration::from_secs(60), || match count() {
        0 => Err("none".to_owned()),
        _ => Ok(()),
    });
    by_name(project, &["cancel", "site"]).succeeds();
    let ended = under_way.wait();
    assert!(ended.exits(40).stderr.contains("cancelled"), "{ended}");
    std::thread::sleep(Duration::from_secs(5));
    assert!((1..3).contains(&count()), "{} of 3 are new", count());
    assert_eq!(upgrade_state(project), "upgrade cancelled");
    by_name(project, &["resume"]).succeeds();
    assert_eq!(versions(project), ["2", "2", "2"]);
    assert_eq!(upgrade_state(project), "upgraded, not confirmed");
    by_name(project, &["rollback"]).succeeds();
    assert_eq!(versions(project), ["1", "1", "1"]);
}
