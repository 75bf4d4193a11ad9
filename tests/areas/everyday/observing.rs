//! Tests `ps`, `top`, `stats`, `events`, `port`, `images`, `volumes` and `ls`.

use std::path::Path;
use std::time::Duration;

use hoist_test_support::{ENGINE_SOCKET, Project, Running, SocketProxy, docker, wait_for};

use crate::everyday::pool::Pool;
use crate::shared::json::{listed, valid};

const SLEEPS: &str = "image: busybox, init: true, command: sleep 600";

#[track_caller]
fn printed(project: &Project, command: &str) -> String {
    project.hoist(&command.split(' ').collect::<Vec<_>>())
}

#[test]
fn lists_describe_the_containers_of_one_engine() {
    let web = format!(
        "volumes: {{data: }}\nservices:\n  web: {{{SLEEPS}, ports: ['127.0.0.1::80'], expose: [90, 91], \
         volumes: ['data:/data'], labels: {{team: 'a,b=c'}}}}\n"
    );
    let project = crate::shared::one_engine::project("lists", &format!("{web}  job: {{{SLEEPS}}}\n"));
    let name = &project.name;
    let printed = |command: &str| printed(&project, command);
    printed("up -d");
    docker(&["stop", &format!("{name}-job-1")]);
    let id = docker(&["inspect", "--format", "{{.Id}}", &format!("{name}-web-1")]);
    let address = docker(&["port", &id, "80"]);

    let table = printed("ps");
    let headings: Vec<&str> = table.split_whitespace().take(7).collect();
    assert_eq!(headings.join(" "), "NAME IMAGE COMMAND SERVICE CREATED STATUS PORTS");
    assert!(table.ends_with(&format!("90-91/tcp, {address}->80/tcp\n")), "{table}");
    assert_eq!(printed("ps -q"), format!("{id}\n"));
    assert_eq!(printed("ps --no-trunc --format {{.ID}}"), format!("{id}\n"));
    assert_eq!(printed("ps --services --filter status=exited"), "job\n");
    assert_eq!(listed(&project, "ps", "ps -a")[0]["ExitCode"], 143);
    assert_eq!(
        project.hoist(&[
            "ps",
            "--format",
            r#"table {{upper .Service}}\t{{.Label "team"}}\t{{json .State}}"#
        ]),
        "SERVICE   team      STATE\nWEB       a,b=c     \"running\"\n"
    );
    project.run(&["ps", "--format", "{{.Colour}}"]).fails(2, &["Colour"]);
    project.run(&["ps", "wbe"]).fails(1, &["no such service: wbe"]);

    assert_eq!(printed("port web 80").trim(), address);
    project
        .run(&["port", "--protocol", "udp", "web", "80"])
        .fails(1, &["no port 80/udp"]);
    project.run(&["port", "job", "80"]).fails(1, &["is not running"]);
    assert!(
        listed(&project, "top", "top")
            .iter()
            .any(|row| row["Process"]["CMD"] == "sleep 600")
    );
    let usage = listed(&project, "stats", "stats --no-stream -a");
    assert_eq!([&usage[0]["PIDs"], &usage[1]["PIDs"]], ["0", "2"]);
    assert_eq!(listed(&project, "images", "images")[1]["Repository"], "busybox");
    assert_eq!(printed("images -q").lines().count(), 1);
    assert_eq!(
        listed(&project, "volumes", "volumes web")[0]["Name"],
        format!("{name}_data")
    );
    assert_eq!(printed("volumes -q job"), "");
    let projects = listed(&project, "ls", &format!("ls -a --filter name=^{name}$"));
    assert_eq!(projects[0]["Status"], "exited(1), running(1)");

    project.compose(&web);
    assert_eq!(printed("ps -a --services"), "job\nweb\n");
    assert_eq!(printed("ps -a --services --orphans=false"), "web\n");
    std::fs::remove_file(project.path("compose.yaml")).unwrap();
    assert_eq!(printed(&format!("-p {name} ps --services web")), "web\n");
    let volumes = listed(&project, "volumes-ls", &format!("-p {name} volumes ls"));
    assert_eq!((volumes.len(), &volumes[0]["services"][0]), (1, &"web".into()));
}

#[test]
fn events_continue_after_a_lost_connection() {
    let mut project = crate::shared::one_engine::project(
        "events",
        &format!("services:\n  web: {{{SLEEPS}, network_mode: none}}\n"),
    );
    printed(&project, "up -d");
    let proxy = SocketProxy::start(Path::new(ENGINE_SOCKET));
    project.set("DOCKER_HOST", &format!("unix://{}", proxy.socket().display()));
    let mut events = Running::reading_stdout(&mut project.command(&["events", "--json", "--since", "10m"]));
    assert!(events.read_until(|line| line.contains("\"start\"")));
    assert!(proxy.close_all() > 0);
    docker(&["kill", &format!("{}-web-1", project.name)]);
    assert!(events.read_until(|line| line.contains("\"die\"")));
    events.signal("-INT");
    let all = valid("events", &events.wait().succeeds().stdout);
    assert_eq!(all.iter().filter(|event| event["action"] == "start").count(), 1);
}

#[test]
fn dry_run_of_an_upgrade_has_one_writer_at_a_time() {
    let writer = format!("{{{SLEEPS}, volumes: ['data:/data']}}");
    let file = format!("volumes: {{data: }}\nservices: {{old: {writer}, new: {writer}}}\n");
    let project = crate::shared::one_engine::project("writers", &file);
    project.hoist(&["up", "-d", "old"]);
    let steps = printed(&project, "upgrade --dry-run old new");
    assert_eq!(
        Vec::from_iter(steps.split_whitespace()).join(" "),
        "old new 1 0 0 0 0 1"
    );
}

pub fn on_pool(pool: &Pool) {
    let compose = |constraint: &str| {
        format!(
            "volumes: {{data: }}\nservices:\n  web: {{{SLEEPS}, ports: ['18431:80'], deploy: {{mode: global}}}}\n  \
             store: {{{SLEEPS}, devices: ['/dev/null:/dev/extra'], volumes: ['data:/data']}}\n  \
             blue: {{{SLEEPS}, deploy: {{replicas: 2, placement: {{constraints: [{constraint}]}}}}}}\n  \
             green: {{{SLEEPS}}}\n"
        )
    };
    let project = pool.project("observing", &compose("node.hostname == lab-1"));
    valid(
        "progress",
        &project.stderr_of(0, &["--progress", "json", "up", "web", "store", "blue"]),
    );
    listed(&project, "upgrade", "upgrade --dry-run blue green");
    // Replicas stay where they are when a constraint is removed.
    project.compose(&compose(""));
    listed(&project, "plan", "plan");
    printed(&project, "up blue");
    assert_eq!(
        listed(&project, "rebalance", "rebalance --dry-run blue")[0]["from"],
        "lab-1"
    );

    let elsewhere =
        Project::new(crate::shared::one_engine::HOIST, "elsewhere").on_pool(project.pool(), project.state());
    let by_name = |command: &str| format!("-p {} {command}", project.name);
    let rows = |schema: &str, command: &str| listed(&elsewhere, schema, &by_name(command));
    assert_eq!(rows("ps", "ps").len(), 6);
    for (schema, command) in [
        ("ps", "ps"),
        ("top", "top"),
        ("images", "images"),
        ("stats", "stats --no-stream"),
    ] {
        let found = rows(schema, &format!("{command} --host lab-2 web"));
        assert!(found.iter().all(|row| row["Host"] == "lab-2"), "{found:?}");
    }
    assert!(printed(&project, "ps").contains(" HOST "));
    project.run(&["top", "--host", "lab-9"]).fails(1, &["no host `lab-9`"]);
    assert_eq!(
        rows("volumes", "volumes store")[0]["Host"],
        rows("ps", "ps store")[0]["Host"]
    );
    let address = rows("hosts-ls", "hosts ls")[1]["address"].as_str().unwrap().to_owned();
    assert_eq!(
        printed(&project, "port --host lab-2 web 80"),
        format!("{address}:18431\n")
    );
    rows("history", "history");
    rows("audit", "audit");
    rows("pki-status", "pki status");
    let projects = rows("ls", &format!("ls --filter name={}", project.name));
    assert_eq!(
        [&projects[0]["Pool"], &projects[0]["Status"]],
        [project.pool(), "running(6)"]
    );
    let events = valid("events", &printed(&project, "events --json --since 10m --until 0s web"));
    assert_eq!(events.iter().filter(|event| event["action"] == "start").count(), 3);

    // A replica without a host has no container.
    let blue = format!("{}_blue", project.name);
    project.hosts()[0].docker(&[
        "service",
        "update",
        "--detach",
        "--constraint-add",
        "node.hostname==none",
        &blue,
    ]);
    wait_for("a pending replica", Duration::from_secs(60), || {
        let table = printed(&project, "ps --status created");
        if table.contains("Pending: no suitable node") {
            Ok(())
        } else {
            Err(table)
        }
    });
    rows("ps", "ps -a");
}
