//! Tests `up`, `create` and `scale`.

mod dependencies;
mod resources;
mod takeover;

use hoist_test_support::{Project, docker};
use serde_json::Value;

use crate::everyday::pool::Pool;

/// Returns a Compose file in which `RUNS` stands for a service that runs until it is stopped.
fn file(text: &str) -> String {
    text.replace("RUNS", "image: busybox, init: true, command: sleep 600")
}

fn project(test: &str, compose: &str) -> Project {
    crate::shared::one_engine::project(test, &file(compose))
}

/// Returns one field of each container of a service, by its JSON pointer.
fn fields(project: &Project, service: &str, pointer: &str) -> Vec<Value> {
    let all = project.local_containers(service).into_iter();
    all.map(|found| found.pointer(pointer).expect(pointer).clone())
        .collect()
}

fn ids(project: &Project, service: &str) -> Vec<Value> {
    fields(project, service, "/Id")
}

fn states(project: &Project, service: &str) -> Vec<Value> {
    fields(project, service, "/State/Status")
}

/// Returns the states that the progress shows for a container, such as `web-1`.
fn progress(output: &str, container: &str) -> String {
    let name = format!("-{container}  ");
    let lines = output.lines().filter(|line| line.starts_with(" Container "));
    let states: Vec<&str> = lines.filter_map(|line| Some(line.split_once(&name)?.1)).collect();
    states.join(" ")
}

#[test]
fn progress_names_each_state_of_a_container() {
    let project = project("up-states", "services: {web: {RUNS, network_mode: none}}");
    let shown = |words: &[&str]| progress(&project.stderr_of(0, words), "web-1");
    project.hoist(&["create", "--dry-run"]);
    assert_eq!(shown(&["create"]), "Creating Created");
    assert_eq!(states(&project, "web"), ["created"]);
    assert_eq!(shown(&["up", "-d"]), "Starting Started");
    assert_eq!(shown(&["up", "-d"]), "Running");
    assert_eq!(shown(&["up", "--no-start", "--force-recreate"]), "Recreate Recreated");
    assert_eq!(shown(&["up", "--wait"]), "Starting Started Waiting Healthy");
    project.hoist(&["scale", "--dry-run", "web=0"]);
    assert_eq!(shown(&["scale", "web=0"]), "Stopping Stopped Removing Removed");
}

#[test]
fn only_wait_reports_a_container_that_fails() {
    let project = project(
        "up-wait",
        "services: {web: {image: busybox, command: sh -c 'sleep 0.5; exit 3', network_mode: none, healthcheck: {test: 'true'}}}",
    );
    project.hoist(&["up", "-d"]);
    project.run(&["up", "--wait"]).fails(32, &["exited with code 3"]);
    for words in [&["up", "-d", "wbe"][..], &["create", "wbe"], &["scale", "wbe=1"]] {
        project.run(words).fails(1, &["no such service: wbe"]);
    }
}

#[test]
fn timeout_overrides_the_grace_period() {
    let compose = r#"
services:
  web:
    image: busybox
    network_mode: none
    command: sh -c 'trap "sleep 20; touch /data/ended; exit" TERM; touch /data/began; sleep 600 & wait'
    healthcheck: {test: test -e /data/began, interval: 100ms, retries: 100}
    stop_grace_period: 60s
    volumes: [/data]
"#;
    let project = project("up-timeout", compose);
    project.hoist(&["up", "--wait"]);
    project.hoist(&["up", "-d", "--force-recreate", "-t", "0"]);
    let name = format!("{}-web-1", project.name);
    assert_eq!(docker(&["exec", &name, "ls", "/data"]).trim(), "began");
}

#[test]
fn replicas_keep_their_numbers_and_outdated_ones_go_first() {
    let mut project = project(
        "up-numbers",
        "services: {web: {RUNS, network_mode: none, environment: [MODE]}}",
    );
    let numbers = |project: &Project| fields(project, "web", "/Config/Labels/com.docker.compose.container-number");
    project.hoist(&["create", "--scale", "web=2"]);
    docker(&["rm", &format!("{}-web-1", project.name)]);
    project.hoist(&["create"]);
    assert_eq!(numbers(&project), ["2"]);
    let old = ids(&project, "web");

    project.set("MODE", "new");
    project.hoist(&["create", "--no-recreate", "--scale", "web=2"]);
    assert_eq!(numbers(&project), ["2", "3"]);
    let both = ids(&project, "web");
    assert_eq!(both[..1], old);
    project.hoist(&["create"]);
    assert_eq!(ids(&project, "web"), both[1..]);
}

#[test]
fn replicas_share_a_port_range_but_not_a_name() {
    let compose = "
services:
  web: {RUNS, network_mode: bridge, ports: ['127.0.0.1:28471-28472:80']}
  named: {RUNS, container_name: '${COMPOSE_PROJECT_NAME}-own'}
";
    let project = project("up-range", compose);
    project.run(&["up", "-d", "--scale", "named=2"]).exits(1);
    project.run(&["scale", "web=3"]).exits(1);
    assert!(ids(&project, "web").is_empty() && ids(&project, "named").is_empty());
    project.hoist(&["scale", "web=2"]);
    let mut ports = fields(&project, "web", "/NetworkSettings/Ports/80~1tcp/0/HostPort");
    ports.sort_by_key(Value::to_string);
    assert_eq!(ports, ["28471", "28472"]);
}

#[test]
fn only_named_services_need_their_files_and_networks() {
    let compose = "
services:
  tool: {RUNS, network_mode: none, profiles: [tools], container_name: '${COMPOSE_PROJECT_NAME}-own'}
  twin: {RUNS, container_name: '${COMPOSE_PROJECT_NAME}-own'}
  settings: {RUNS, env_file: absent.env}
  outside: {RUNS, networks: [absent]}
networks: {absent: {external: true}}
";
    let project = project("up-named", compose);
    project.hoist(&["create", "tool"]);
    assert_eq!(states(&project, "tool"), ["created"]);
    project.run(&["create", "settings"]).fails(1, &["the environment file"]);
    project.run(&["create", "outside"]).fails(1, &["declared as external"]);
    project.run(&["create", "tool", "twin"]).fails(1, &["already in use"]);
    project.hoist(&["ps"]);
}

#[test]
fn variables_decide_about_orphans() {
    let project = project("up-orphans", "services: {old: {RUNS, network_mode: none}}");
    project.hoist(&["create"]);
    project.compose(&file("services: {new: {RUNS, network_mode: none}}"));
    assert!(project.stderr_of(0, &["create"]).contains("`old`"));
    project.write(".env", "COMPOSE_IGNORE_ORPHANS=true\n");
    assert!(!project.stderr_of(0, &["create"]).contains("`old`"));
    project.write(".env", "COMPOSE_REMOVE_ORPHANS=1\n");
    project.hoist(&["create", "--remove-orphans=false"]);
    assert_eq!(states(&project, "old"), ["created"]);
    project.hoist(&["create"]);
    assert!(ids(&project, "old").is_empty());
}

pub fn on_pool(pool: &Pool) {
    let compose = "
services:
  web: {RUNS, environment: [MODE], deploy: {replicas: 2}}
  agent: {RUNS, environment: [MODE], deploy: {mode: global}}
  placed: {RUNS, environment: [MODE], x-runtime: container}
";
    let project = pool.project("up", &file(compose));
    let filter = format!("label=com.docker.compose.project={}", project.name);
    let running = || -> Vec<String> {
        let hosts = project.hosts();
        let lists: Vec<String> = hosts
            .iter()
            .map(|host| host.docker(&["ps", "-q", "--filter", &filter]))
            .collect();
        lists.iter().flat_map(|list| list.lines()).map(str::to_owned).collect()
    };
    project.hoist(&["create"]);
    assert!(project.stderr_of(0, &["create"]).contains("nothing to change"));
    project.run_with(&[("MODE", "first")], &["create"]).succeeds();
    assert!(running().is_empty());
    project.hoist(&["start"]);
    let before = running();
    assert_eq!(before.len(), 6);
    let again = project.run_with(&[("MODE", "first")], &["up"]);
    assert!(
        again.succeeds().stderr.contains("nothing to change"),
        "{}",
        again.stderr
    );
    project.hoist(&["up", "--no-recreate"]);
    project.hoist(&["create", "web"]);
    assert_eq!(running(), before);
}
