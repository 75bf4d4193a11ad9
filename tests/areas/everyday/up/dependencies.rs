//! Tests what `up` does with the services that others need.

use hoist_test_support::docker;

use super::{ids, progress, project, states};

#[test]
fn detached_up_waits_for_conditions() {
    let compose = "
x-shared: &shared {image: busybox, init: true, network_mode: none, volumes: ['data:/data']}
services:
  db:
    <<: *shared
    command: sh -c 'sleep 1; touch /data/db; sleep 600'
    healthcheck: {test: test -e /data/db, interval: 200ms, retries: 100}
  migrate:
    <<: *shared
    command: sh -c 'test -e /data/db && sleep 1 && touch /data/migrated'
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *shared
    command: test -e /data/migrated
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: }
";
    let project = project("up-conditions", compose);
    let shown = project.stderr_of(0, &["up", "-d"]);
    assert!(progress(&shown, "db-1").ends_with("Started Waiting Healthy"), "{shown}");
    assert!(
        progress(&shown, "migrate-1").ends_with("Started Waiting Exited"),
        "{shown}"
    );
    assert_eq!(docker(&["wait", &format!("{}-web-1", project.name)]).trim(), "0");
}

#[test]
fn only_required_dependencies_keep_a_service_from_starting() {
    let compose = "
services:
  plain: {RUNS, network_mode: none}
  broken: {image: busybox, command: 'false', network_mode: none, healthcheck: {test: 'true'}}
  strict: {RUNS, network_mode: none, depends_on: {plain: {condition: service_healthy}}}
  tolerant: {RUNS, network_mode: none, depends_on: {broken: {condition: service_healthy, required: false}}}
";
    let project = project("up-optional", compose);
    for (flag, required, optional) in [("-d", 1, 0), ("--wait", 32, 32)] {
        project
            .run(&["up", flag, "strict"])
            .fails(required, &["has no healthcheck"]);
        assert!(ids(&project, "strict").is_empty());
        let shown = project.stderr_of(optional, &["up", flag, "tolerant"]);
        assert!(
            shown.contains("optional dependency \"broken\" failed to start"),
            "{shown}"
        );
        assert_eq!(states(&project, "tolerant"), ["running"]);
        docker(&["rm", "-f", &format!("{}-tolerant-1", project.name)]);
    }
}

#[test]
fn containers_follow_their_partner_and_leave_it_alone() {
    let compose = "
services:
  db: {RUNS, network_mode: none, ipc: shareable}
  net: {RUNS, network_mode: 'service:db'}
  pid: {RUNS, network_mode: none, pid: 'service:db'}
  ipc: {RUNS, network_mode: none, ipc: 'service:db'}
  files: {RUNS, network_mode: none, volumes_from: [db]}
";
    let project = project("up-partners", compose);
    let changed = |words: &[&str]| -> Vec<&str> {
        let shown = project.stderr_of(0, &[&["up", "--no-start"], words].concat());
        let all = ["db", "net", "pid", "ipc", "files"].into_iter();
        all.filter(|name| progress(&shown, &format!("{name}-1")).contains("Recreated"))
            .collect()
    };
    project.hoist(&["create"]);
    assert_eq!(changed(&["--force-recreate", "net"]), ["net"]);
    assert_eq!(changed(&["--always-recreate-deps", "net"]), ["db", "net"]);
    assert_eq!(changed(&[]), ["pid", "ipc", "files"]);
    docker(&["rm", &format!("{}-db-1", project.name)]);
    project
        .run(&["up", "-d", "--no-deps", "files"])
        .fails(1, &["container missing"]);
    assert_eq!(changed(&[]), ["net", "pid", "ipc", "files"]);
}
