//! Tests projects without `x-hosts`: containers on the engine of the current Docker context, as
//! with `docker compose`.

use std::time::Duration;

use hoist_test_support::{CommandResult, Project, docker, get, run, wait_for};
use serde_json::Value;

use crate::shared::projects::project;

const COMPOSE: &str = "
x-tiny: &tiny
  image: busybox:latest
  command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
services:
  page:
    image: busybox:latest
    command: [httpd, -f, -h, /www]
    init: true
    ports: ['80']
    environment: {MOOD: \"${MOOD:-calm}\"}
    configs:
      - source: page
        target: /www/index.html
    secrets: [token]
    depends_on:
      store: {condition: service_healthy}
  store:
    <<: *tiny
    command: [sh, -c, \"trap 'exit 0' TERM; (sleep 1; touch /ready) & tail -f /dev/null & wait\"]
    volumes: [data:/data]
    healthcheck: {test: [CMD, test, -e, /ready], interval: 500ms, retries: 40}
  crowd:
    <<: *tiny
    deploy: {replicas: 3}
  other:
    <<: *tiny
volumes:
  data:
configs:
  page: {file: ./page.html}
secrets:
  token: {file: ./token}
";

const SERVICES: [&str; 4] = ["crowd", "other", "page", "store"];

fn log_has_engine_calls_without_secrets(result: &CommandResult) {
    let log = &result.succeeds().stderr;
    for words in [
        "command{name=up project=",
        "method=POST path=/containers/create}: answered status=201",
    ] {
        assert!(log.contains(words), "{log}");
    }
    assert!(!log.contains("sesame"), "{log}");
}

fn ids(project: &Project, service: &str) -> Vec<String> {
    let containers = project.local_containers(service);
    containers
        .iter()
        .map(|found| found["Id"].as_str().unwrap().to_owned())
        .collect()
}

fn all_ids(project: &Project) -> Vec<Vec<String>> {
    SERVICES.iter().map(|service| ids(project, service)).collect()
}

fn page_address(project: &Project) -> String {
    let container = &project.local_containers("page")[0];
    let port = &container["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"];
    format!("127.0.0.1:{}", port.as_str().unwrap())
}

#[test]
fn project_without_hosts_runs_on_current_context() {
    let project = project("one", COMPOSE);
    project.write("page.html", "first page\n");
    project.write("token", "sesame-one");
    let label = format!("label=com.docker.compose.project={}", project.name);
    let of_project = |list: &[&str]| docker(&[list, &["--filter", &label]].concat());

    project.hoist(&["up", "--dry-run"]);
    assert_eq!(of_project(&["ps", "--all", "--quiet"]), "");
    assert_eq!(of_project(&["volume", "ls", "--quiet"]), "");
    assert_eq!(of_project(&["network", "ls", "--quiet"]), "");

    log_has_engine_calls_without_secrets(&project.run(&["-vv", "up"]));
    compose_labels_are_set(&project);
    service_starts_after_healthy_dependency(&project);
    let page = page_address(&project);
    wait_for("the page", Duration::from_secs(5), || {
        get(&page, "/").and_then(|body| if body == "first page\n" { Ok(()) } else { Err(body) })
    });
    let token = || docker(&["exec", &ids(&project, "page")[0], "cat", "/run/secrets/token"]);
    assert_eq!(token(), "sesame-one");

    let first = all_ids(&project);
    project.hoist(&["up"]);
    assert_eq!(all_ids(&project), first);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    assert_eq!(project.ps(&[]).len(), 6);

    // A changed variable replaces only the container that uses it.
    project.run_with(&[("MOOD", "merry")], &["up"]).succeeds();
    let second = all_ids(&project);
    let changed: Vec<bool> = first.iter().zip(&second).map(|(one, other)| one != other).collect();
    assert_eq!(changed, [false, false, true, false]);
    let environment = project.local_containers("page")[0]["Config"]["Env"].to_string();
    assert!(environment.contains("MOOD=merry"), "{environment}");

    changed_secret_replaces_only_its_service(&project);
    assert_eq!(token(), "sesame-two");

    project.hoist(&["scale", "crowd=1"]);
    assert_eq!(ids(&project, "crowd"), first[0][..1]);
    project.hoist(&["up"]);
    assert_eq!(ids(&project, "crowd").len(), 3);
    assert_eq!(ids(&project, "crowd")[0], first[0][0]);

    // `down` keeps volumes; `down -v` removes them.
    project.hoist(&["down"]);
    assert_eq!(of_project(&["ps", "--all", "--quiet"]), "");
    assert_eq!(of_project(&["network", "ls", "--quiet"]), "");
    assert_eq!(
        of_project(&["volume", "ls", "--quiet"]),
        format!("{}_data", project.name)
    );
    project.hoist(&["up"]);
    project.hoist(&["down", "-v"]);
    assert_eq!(of_project(&["ps", "--all", "--quiet"]), "");
    assert_eq!(of_project(&["volume", "ls", "--quiet"]), "");
}

/// Checks the labels that `docker compose ls`, `ps` and `down` use.
fn compose_labels_are_set(project: &Project) {
    for (service, count) in SERVICES.into_iter().zip([3, 1, 1, 1]) {
        let containers = project.local_containers(service);
        assert_eq!(containers.len(), count, "{service}");
        for (container, number) in containers.iter().zip(1..) {
            assert_eq!(container["State"]["Status"], "running");
            assert_eq!(container["Name"], format!("/{}-{service}-{number}", project.name));
            let labels = &container["Config"]["Labels"];
            let label = |key: &str| labels[format!("com.docker.compose.{key}")].as_str().unwrap_or_default();
            assert_eq!(label("project"), project.name);
            assert_eq!(label("service"), service);
            assert_eq!(label("container-number"), number.to_string());
            assert_eq!(label("oneoff"), "False");
            assert_ne!(label("config-hash"), "");
            assert_eq!(label("project.working_dir"), project.folder().display().to_string());
            assert!(label("project.config_files").ends_with("compose.yaml"), "{labels}");
        }
    }
    let network = docker(&[
        "network",
        "inspect",
        "--format",
        "{{json .Labels}}",
        &format!("{}_default", project.name),
    ]);
    assert!(
        network.contains("\"com.docker.compose.network\":\"default\""),
        "{network}"
    );
}

fn service_starts_after_healthy_dependency(project: &Project) {
    let time = |value: &Value| value.as_str().unwrap().parse::<jiff::Timestamp>().unwrap();
    let started = time(&project.local_containers("page")[0]["State"]["StartedAt"]);
    let store = &project.local_containers("store")[0];
    let checks = store["State"]["Health"]["Log"].as_array().unwrap();
    let healthy = checks
        .iter()
        .find(|check| check["ExitCode"] == 0)
        .expect("a check that succeeded");
    assert!(started > time(&healthy["Start"]), "{started} {healthy}");
}

fn changed_secret_replaces_only_its_service(project: &Project) {
    let before = all_ids(project);
    project.write("token", "sesame-two");
    let mut outputs = project.hoist(&["plan"]);
    let updated = project.run_with(&[("MOOD", "merry")], &["--progress", "json", "up"]);
    outputs += &updated.succeeds().stderr;
    let after = all_ids(project);
    let changed: Vec<bool> = before.iter().zip(&after).map(|(one, other)| one != other).collect();
    assert_eq!(changed, [false, false, true, false]);
    outputs += &project.local_containers("page")[0].to_string();
    assert!(!outputs.contains("sesame"), "{outputs}");
}

const START_FIRST: &str = "
services:
  web:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; test $$MOOD = sad || touch /ready; tail -f /dev/null & wait\"]
    environment: {MOOD: \"${MOOD:-calm}\"}
    healthcheck: {test: [CMD, test, -e, /ready], interval: 300ms, retries: 3}
    deploy: {update_config: {order: start-first}}
";

#[test]
fn start_first_keeps_old_container_until_new_is_healthy() {
    let project = project("turn", START_FIRST);
    project.hoist(&["up"]);
    let first = ids(&project, "web");

    project.run_with(&[("MOOD", "sad")], &["up"]).exits(34);
    assert_eq!(
        ids(&project, "web"),
        first,
        "the unhealthy container is removed, and the old one is kept"
    );
    assert_eq!(project.local_containers("web")[0]["State"]["Running"], true);

    project.run_with(&[("MOOD", "merry")], &["up"]).succeeds();
    let second = project.local_containers("web");
    assert_eq!(second.len(), 1);
    assert_ne!(second[0]["Id"].as_str().unwrap(), first[0]);
    assert_eq!(second[0]["Name"], format!("/{}-web-1", project.name));
}

const UPGRADED: &str = "
services:
  web:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    restart: always
    environment: {VERSION: \"${VERSION:-1}\"}
    deploy: {replicas: 2}
";

#[test]
fn upgrade_keeps_old_containers_until_confirmed() {
    let project = project("keep", UPGRADED);
    let upgrade = |version: &str, more: &[&str]| {
        let words = [&["up", "--upgrade", "web"], more].concat();
        let result = project.run_with(&[("VERSION", version)], &words);
        result.succeeds().stderr.clone()
    };
    // These commands need no Compose file, only the project name.
    let by_name = |words: &[&str]| run(project.command(words).current_dir("/"));
    let running = || {
        let mut all = project.local_containers("web");
        all.retain(|found| found["State"]["Running"] == true);
        all.iter().map(|found| found["Id"].clone()).collect::<Vec<_>>()
    };
    project.hoist(&["up"]);
    let first = project.local_containers("web");
    let ids = running();

    // Roll back after two upgrades, the second one with fewer replicas. Hoist starts the original
    // containers again.
    assert!(upgrade("2", &[]).contains("`hoist rollback` to restore"));
    assert!(project.hoist(&["ps"]).contains("upgraded, not confirmed"));
    upgrade("3", &["--scale", "web=1"]);
    assert_eq!(running().len(), 1);
    assert!(running().iter().all(|id| !ids.contains(id)));
    by_name(&["rollback", "web"]).succeeds();
    assert_eq!(running(), ids);
    let again = project.local_containers("web");
    for (one, other) in first.iter().zip(&again) {
        assert_eq!(one["Name"], other["Name"]);
        assert_eq!(one["HostConfig"]["RestartPolicy"], other["HostConfig"]["RestartPolicy"]);
    }
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    upgrade("2", &[]);
    assert_eq!(project.local_containers("web").len(), 4);
    by_name(&["confirm"]).succeeds();
    assert_eq!(project.local_containers("web").len(), 2);
    for command in ["confirm", "rollback"] {
        let refused = by_name(&[command, "web"]);
        let expected = "`web` was not upgraded in place";
        assert!(refused.exits(12).stderr.contains(expected), "{refused}");
    }
    // An `up` without `--upgrade` confirms the upgrade. `down` also removes the former containers.
    upgrade("1", &[]);
    project.hoist(&["up"]);
    assert_eq!(project.local_containers("web").len(), 2);
    upgrade("2", &[]);
    project.hoist(&["down"]);
    assert_eq!(project.local_containers("web"), Vec::<Value>::new());
}
