//! Tests what `up` does with networks and volumes.

use hoist_test_support::docker;

use super::{fields, ids, project};

#[test]
fn changed_volumes_need_consent_and_changed_networks_do_not() {
    let compose = "
services: {web: {RUNS, volumes: ['data:/data']}}
networks: {default: {labels: {mode: '${MODE:-old}'}}}
volumes: {data: {labels: {mode: '${MODE:-old}'}}}
";
    let project = project("up-changed", compose);
    let modes = || {
        let [network, volume] = ["default", "data"].map(|key| format!("{}_{key}", project.name));
        docker(&["inspect", "-f", "{{.Labels.mode}}", &network, &volume])
            .trim()
            .replace('\n', " ")
    };
    project.hoist(&["up", "-d"]);
    project.run_with(&[("MODE", "new")], &["up", "-d"]).succeeds();
    assert_eq!(modes(), "new old");
    project.run_with(&[("MODE", "new")], &["up", "-d", "-y"]).succeeds();
    assert_eq!(modes(), "new new");
}

#[test]
fn anonymous_volumes_stay_until_they_are_renewed() {
    let project = project(
        "up-anonymous",
        "services: {web: {RUNS, network_mode: none, volumes: [/data]}}",
    );
    let volume = |words: &[&str]| {
        project.hoist(words);
        fields(&project, "web", "/Mounts/0/Name")
    };
    let first = volume(&["create"]);
    assert_eq!(volume(&["create", "--force-recreate"]), first);
    assert_ne!(volume(&["up", "-d", "-V"]), first);
}

#[test]
fn unused_resources_are_optional_and_foreign_networks_refused() {
    let compose = "{services: {web: {RUNS, network_mode: none}}, networks: {spare: {}}, volumes: {extra: {}}}";
    let project = project("up-resources", compose);
    let [network, volume] = ["spare", "extra"].map(|key| format!("{}_{key}", project.name));
    project.cleanup.network(&network);
    docker(&["network", "create", &network]);
    project
        .run(&["--all-resources", "create"])
        .fails(1, &["does not belong to this project"]);
    assert!(ids(&project, "web").is_empty());
    assert!(!project.stderr_of(0, &["create"]).contains(&volume));
    docker(&["network", "rm", &network]);
    project.hoist(&["--all-resources", "create"]);
    docker(&["inspect", &network, &volume]);
}
