//! Tests that Hoist and Docker Compose continue each other's projects.

use hoist_test_support::{Project, docker, json, run};
use serde_json::Value;

use super::{ids, project};

const COMPOSE: &str = "
services:
  db:
    <<: {RUNS}
    env_file: db.env
    environment: {SIGNS: 'a<b$$c', UNSET: null}
    healthcheck: {test: 'true', interval: 500ms}
    volumes: ['data:/data', /scratch, './image:/source:ro']
    networks: {default: null, back: {aliases: [sql]}}
    configs: [settings]
    secrets: [token]
  web:
    build: image
    init: true
    command: sleep 600
    links: ['db:database']
    depends_on: {db: {condition: service_healthy}}
    deploy: {replicas: 1}
  side: {RUNS, network_mode: 'service:web', volumes_from: ['web:ro'], environment: [MODE]}
networks: {back: {internal: true, labels: {tier: back}}}
volumes: {data: {labels: {kept: 'yes'}}}
configs: {settings: {file: db.env}}
secrets: {token: {file: db.env}}
";

/// Returns the labels of Compose, and the variables and aliases, of objects without partners.
fn description(project: &Project) -> Vec<String> {
    let mut lines = Vec::new();
    for object in ["-db-1", "-web-1", "_back", "_default", "_data"] {
        let found = &json(&docker(&["inspect", &format!("{}{object}", project.name)]))[0];
        let labels = found.get("Labels").unwrap_or(&found["Config"]["Labels"]);
        for (label, value) in labels.as_object().unwrap() {
            if !label.starts_with("dev.hoist.") {
                lines.push(format!("{object} {label}={value}"));
            }
        }
        let networks = found["NetworkSettings"]["Networks"].as_object().into_iter().flatten();
        let lists = networks
            .map(|(_, network)| &network["Aliases"])
            .chain([&found["Config"]["Env"]]);
        let entries = lists.filter_map(Value::as_array).flatten().filter_map(Value::as_str);
        let entries = entries.filter(|entry| found["Config"]["Hostname"] != *entry);
        lines.extend(entries.map(|entry| format!("{object} {entry}")));
    }
    lines.sort();
    lines
}

#[test]
fn hoist_and_compose_keep_each_others_containers() {
    let project = project("up-takeover", COMPOSE);
    project.cleanup.image(&format!("{}-web", project.name));
    project.write("db.env", "SIZE=1\n");
    project.write("image/Dockerfile", "FROM busybox\nENV ROLE=web\n");
    let compose = |words: &[&str]| {
        run(&mut crate::shared::one_engine::docker_compose(&project, words)).succeeds();
    };
    let all = || ["db", "web", "side"].map(|service| ids(&project, service));

    project.hoist(&["-f", "./compose.yaml", "up", "-d"]);
    let (before, of_hoist) = (all(), description(&project));
    compose(&["up", "-d"]);
    assert_eq!(all(), before);

    project.hoist(&["down", "-v"]);
    compose(&["up", "-d"]);
    assert_eq!(description(&project), of_hoist);
    let before = all();
    let shown = project.stderr_of(0, &["up", "-d"]);
    assert!(shown.contains("nothing to change"), "{shown}");

    project.run_with(&[("MODE", "new")], &["up", "-d"]).succeeds();
    let after = all();
    assert_eq!(after[..2], before[..2]);
    assert_ne!(after[2], before[2]);
}
