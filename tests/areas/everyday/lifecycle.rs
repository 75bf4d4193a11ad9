//! Tests `start`, `stop`, `restart`, `kill`, `pause`, `unpause`, `rm`, `wait` and `down`.

use std::collections::BTreeSet;
use std::time::Duration;

use hoist_test_support::{Project, Running, docker, run, try_docker, wait_for};

use crate::everyday::pool::Pool;

pub const IDLE: &str = "image: busybox, init: true, network_mode: none, command: sleep 600";

/// Returns the state of a service's first container, with its exit code if it has ended.
pub fn state(project: &Project, service: &str) -> String {
    let format = "{{.State.Status}}{{if .State.ExitCode}} {{.State.ExitCode}}{{end}}";
    let found = try_docker(&["inspect", "-f", format, &format!("{}-{service}-1", project.name)]);
    found.stdout.trim().to_owned()
}

/// Runs a command and returns the states that it reports for containers.
fn steps(project: &Project, words: &[&str]) -> String {
    let (stderr, prefix) = (project.stderr_of(0, words), format!(" Container {}-", project.name));
    let lines: Vec<&str> = stderr.lines().filter_map(|line| line.strip_prefix(&prefix)).collect();
    lines.join(", ").replace("-1  ", " ")
}

#[test]
fn labels_give_the_order_without_file_and_state() {
    let compose = format!(
        "services:
  db: {{{IDLE}, healthcheck: {{test: 'true', interval: 200ms}}}}
  web: {{{IDLE}, depends_on: {{db: {{condition: service_healthy, restart: true}}}}}}"
    );
    let mut project = crate::shared::one_engine::project("order", &compose);
    project.run(&["start"]).fails(1, &["has no container to start"]);
    project.hoist(&["up", "-d"]);
    std::fs::remove_file(project.path("compose.yaml")).unwrap();
    project.forget_state("other");
    let stop = "web Stopping, web Stopped, db Stopping, db Stopped";
    assert_eq!(steps(&project, &["stop", "--dry-run"]), stop);
    assert_eq!(state(&project, "db"), "running");
    assert_eq!(steps(&project, &["stop"]), stop);
    assert_eq!(state(&project, "db"), "exited 143");
    let start = "db Starting, db Started, db Waiting, db Healthy, web Starting, web Started";
    assert_eq!(steps(&project, &["start", "web"]), start);
    assert_eq!(
        steps(&project, &["restart", "db"]),
        start.replace("Starting", "Restarting")
    );
    assert_eq!(
        steps(&project, &["restart", "--no-deps", "db"]),
        "db Restarting, db Started"
    );
    project.run(&["stop", "wbe"]).fails(1, &["wbe"]);
    assert!(steps(&project, &["down"]).contains("web Removed, db Stopping"));
}

#[test]
fn containers_are_paused_killed_and_removed() {
    let compose = format!("services: {{a: {{{IDLE}, volumes: [/data]}}, b: {{{IDLE}}}}}");
    let project = crate::shared::one_engine::project("signals", &compose);
    project.hoist(&["up", "-d"]);
    let container = project.local_containers("a").remove(0);
    project.hoist(&["pause", "a"]);
    assert_eq!([state(&project, "a"), state(&project, "b")], ["paused", "running"]);
    project.run(&["pause"]).fails(1, &["already paused"]);
    assert_eq!(state(&project, "b"), "paused");
    project.hoist(&["unpause"]);
    let mut waiting = Running::start(&mut project.command(&["-vv", "wait", "a"]));
    assert!(waiting.read_until(|line| line.contains("/wait")));
    project.hoist(&["kill", "-s", "USR1", "a"]);
    assert!(waiting.wait().exits(138).stdout.contains("exited with status code 138"));
    project.hoist(&["rm"]);
    assert_eq!(state(&project, "a"), "exited 138");
    project.write("answer", "y\n");
    let answer = std::fs::File::open(project.path("answer")).unwrap();
    assert!(
        project
            .command(&["rm", "-v"])
            .stdin(answer)
            .output()
            .unwrap()
            .status
            .success()
    );
    assert_eq!([state(&project, "a"), state(&project, "b")], ["", "running"]);
    try_docker(&["volume", "inspect", container["Mounts"][0]["Name"].as_str().unwrap()]).exits(1);
    project.hoist(&["rm", "-fs"]);
    assert_eq!(state(&project, "b"), "");
}

#[test]
fn hooks_run_to_their_end_and_failures_are_reported() {
    let compose = format!(
        "services:
  a: {{{IDLE}, volumes: ['.:/out'],
    post_start: [{{command: sh -c 'echo start >> /out/log'}}],
    pre_stop: [{{command: sh -c 'sleep 0.5; echo stop >> /out/log; test ! -e /out/fail'}}]}}"
    );
    let project = crate::shared::one_engine::project("stop-hooks", &compose);
    for words in [
        &["up", "-d"][..],
        &["restart", "-t0"],
        &["stop", "-t0"],
        &["stop"],
        &["start"],
    ] {
        project.hoist(words);
    }
    project.write("fail", "");
    project.run(&["down", "-t0"]).fails(1, &["a hook exited with status 1"]);
    assert_eq!(state(&project, "a"), "");
    assert_eq!(
        std::fs::read_to_string(project.path("log")).unwrap(),
        "start\nstop\n".repeat(3)
    );
}

#[test]
fn down_removes_only_what_it_is_asked_for() {
    let project = crate::shared::one_engine::project("down", "");
    let image = format!("{}-image", project.name);
    docker(&["tag", "busybox", &image]);
    let own = IDLE.replace("busybox", &image);
    project.compose(&format!("services: {{a: {{{own}}}, b: {{{IDLE}}}, c: {{{IDLE}}}}}"));
    project.hoist(&["up", "-d"]);
    project.hoist(&["-p", &project.name, "down", "--remove-orphans", "c"]);
    assert!(project.hoist(&["down", "--dry-run"]).contains("-a-1"));
    assert_eq!([state(&project, "a"), state(&project, "c")], ["running", ""]);
    project.compose(&format!("services: {{a: {{{own}}}}}"));
    project.hoist(&["down", "--rmi", "local"]);
    docker(&["image", "inspect", &image]);
    assert_eq!([state(&project, "a"), state(&project, "b")], ["", "running"]);
    run(project
        .command(&["down", "--rmi", "all"])
        .env("COMPOSE_REMOVE_ORPHANS", "1"))
    .succeeds();
    try_docker(&["image", "inspect", &image]).exits(1);
    assert_eq!(state(&project, "b"), "");
}

#[test]
fn start_restores_secrets_after_a_reboot() {
    let compose = format!("services: {{a: {{{IDLE}, secrets: [key]}}}}\nsecrets: {{key: {{file: key}}}}");
    let project = crate::shared::one_engine::project("start-secrets", &compose);
    project.write("key", "word");
    project.hoist(&["up", "-d"]);
    let container = project.local_containers("a").remove(0);
    project.hoist(&["stop"]);
    let (folder, file) = container["Mounts"][0]["Source"]
        .as_str()
        .unwrap()
        .rsplit_once('/')
        .unwrap();
    docker(&[
        "run",
        "--rm",
        "--net=none",
        "-w/s",
        &format!("-v{folder}:/s"),
        "busybox",
        "rm",
        file,
    ]);
    project.hoist(&["start"]);
    assert_eq!(project.hoist(&["exec", "a", "cat", "/run/secrets/key"]), "word");
}

#[test]
fn containers_of_run_stay_until_orphans_are_removed() {
    let project = crate::shared::one_engine::project("down-run", "services: {a: {image: busybox}}");
    let filter = format!("label=com.docker.compose.project={}", project.name);
    let count = |kind, flags| docker(&[kind, "ls", flags, "-f", &filter]).lines().count();
    project.hoist(&["run", "a", "true"]);
    project
        .run_with(&[("COMPOSE_REMOVE_ORPHANS", "1")], &["down", "--remove-orphans=false"])
        .succeeds();
    assert_eq!([count("container", "-aq"), count("network", "-q")], [1, 0]);
    project.hoist(&["down", "--remove-orphans"]);
    assert_eq!(count("container", "-aq"), 0);
}

const ON_POOL: &str = "
x-idle: &idle {image: busybox, init: true, command: sleep 600}
services:
  # Only `--timeout` ends these replicas in time.
  web: {image: busybox, command: sleep 600, stop_grace_period: 2m}
  agent: {<<: *idle, deploy: {mode: global, update_config: {parallelism: 0}, restart_policy: {delay: 100ms}}}
  placed: {<<: *idle, x-runtime: container, network_mode: none}
  seed: {image: busybox, command: 'true', deploy: {mode: replicated-job}}
";

pub fn on_pool(pool: &Pool) {
    let project = pool.project("lifecycle", ON_POOL);
    let hoist = |line: &str| project.stderr_of(0, &line.split(' ').collect::<Vec<_>>());
    let ids = |filter: &[&str]| -> BTreeSet<String> {
        let listed = project.hoist(&[&["ps", "-q"], filter].concat());
        listed.lines().map(str::to_owned).collect()
    };
    hoist("up --scale web=2");
    let (web, agents, seed) = (ids(&["web"]), ids(&["agent"]), ids(&["-a", "seed"]));
    assert_eq!([web.len(), agents.len(), seed.len()], [2, 3, 1]);
    hoist("restart -t0 --wait-timeout 100 web placed");
    assert_eq!(ids(&["web"]).difference(&web).count(), 2);
    assert!(hoist("up").contains("nothing to change"));
    hoist("restart --host lab-2 agent");
    assert_eq!(ids(&["agent"]).difference(&agents).count(), 1);
    project
        .run(&["stop", "--host", "lab-2", "web"])
        .fails(1, &["Swarm decides"]);
    hoist("pause --host lab-3 agent");
    assert_eq!(ids(&["--status", "paused"]).len(), 1);
    hoist("unpause --host lab-3 agent");

    for again in ["start", "up"] {
        hoist("stop -t0 --wait-timeout 100");
        assert_eq!(ids(&[]).len(), 0);
        hoist(again);
        assert_eq!(ids(&[]).len(), 6, "{again}");
        assert!(hoist("up").contains("nothing to change"), "{again}");
    }
    assert_eq!(ids(&["-a", "seed"]), seed, "the completed job did not run again");

    let agents = ids(&["agent"]);
    hoist("kill --host lab-1 agent");
    wait_for("a new replica", Duration::from_secs(60), || {
        match ids(&["agent"]).difference(&agents).count() {
            1 => Ok(()),
            new => Err(format!("{new} are new")),
        }
    });
    hoist("rm -fs agent");
    project
        .run(&["start", "agent"])
        .fails(1, &["has no container to start"]);
    hoist("down -t0 --wait-timeout 100");
}

#[test]
fn dependent_restarts_once_and_keeps_its_container() {
    let compose = "
services:
  db: {image: busybox, init: true, command: [sleep, '600']}
  web:
    image: busybox
    init: true
    command: [sleep, '900']
    depends_on: {db: {condition: service_started, restart: true}}";
    let project = crate::shared::one_engine::project("dependent", compose);
    let after = |words: &[&str]| {
        project.hoist(words);
        let web = &project.local_containers("web")[0];
        (web["Id"].clone(), web["State"]["StartedAt"].clone())
    };
    let first = after(&["up", "-d"]);
    project.compose(&compose.replace("600", "601"));
    let second = after(&["up", "-d"]);
    assert!(first.0 == second.0 && first.1 != second.1);
    // Engines list the creation of containers in whole seconds.
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!(after(&["up", "-d", "--force-recreate", "db"]), second);
    let third = after(&["up", "-d"]);
    assert!(first.0 == third.0 && second.1 != third.1);
    assert_eq!(after(&["up", "-d"]), third);
}
