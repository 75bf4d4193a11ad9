//! Runs drills on local hosts.

use std::time::Duration;

use hoist_test_support::{Project, docker, inside, json, try_inside, wait_for};
use serde_json::{Value, json};

use crate::shared::projects::project;

/// The machines do not exist, so a drill that contacted them would fail.
const COMPOSE: &str = "
x-hosts:
  lab: {ssh: [root@192.0.2.1, root@192.0.2.2, root@192.0.2.3]}
services:
  page:
    image: busybox:latest
    command: [sh, -c, 'mkdir /www; hostname >/www/index.html; exec httpd -f -p 8000 -h /www']
    init: true
    deploy: {replicas: 2}
    x-ingress: {port: 8000}
  store:
    image: busybox:latest
    command: [sh, -c, 'echo >/data/index.html; exec httpd -f -p 8000 -h /data']
    init: true
    ports: [{target: 8000, published: 8001, mode: host}]
    volumes: ['data:/data']
  cache:
    image: busybox:latest
    # Hoist keeps the volume, so only the service itself can lose its data.
    command: [sh, -c, 'rm -f /spool/.[!.]*; exec sleep 3600']
    init: true
    volumes: [/spool]
volumes:
  data: {external: true}
";

const DRILL: [&str; 7] = [
    "drill",
    "--seed",
    "7",
    "--host-image",
    "hoist-test-host",
    "--format",
    "json",
];

/// Returns the name of the twin, whose resources are removed at the end of the test.
fn twin(project: &Project) -> String {
    let shown = project.stderr_of(0, &["drill", "--dry-run"]);
    let name = shown.split("The twin `").nth(1).unwrap().split('`').next().unwrap();
    project.cleanup.pool(name);
    name.to_owned()
}

fn resources(twin: &str) -> String {
    let label = format!("label=dev.hoist.pool={twin}");
    let lists = [&["ps", "--all"][..], &["volume", "ls"], &["network", "ls"]];
    lists
        .map(|list| docker(&[list, &["--quiet", "--filter", &label]].concat()))
        .concat()
}

fn fields(list: &Value, names: &[&str]) -> Value {
    let of = |object: &Value| names.iter().map(|name| object[name].clone()).collect::<Value>();
    list.as_array().unwrap().iter().map(of).collect()
}

#[test]
fn each_service_gets_its_verdict() {
    drill("drill", 1);
}

#[test]
#[ignore = "soak: the same drill again"]
fn same_seed_gives_the_same_faults_and_verdicts() {
    drill(
        "drills",
        std::env::var("ROUNDS").map_or(2, |rounds| rounds.parse().unwrap()),
    );
}

fn drill(test: &str, rounds: u64) {
    let project = project(test, COMPOSE);
    let twin = twin(&project);
    let mut first = None;
    for _ in 0..rounds {
        let ended = project.run(&DRILL);
        let report = json(&ended.fails(46, &["without an operator: service `cache`\n"]).stdout);
        println!("{}", report["services"]);
        let expected = json!([
            ["cache", "interrupted", "lost"],
            ["page", "available", "none"],
            ["store", "interrupted", "kept"],
        ]);
        assert_eq!(fields(&report["services"], &["service", "verdict", "data"]), expected);
        let store = &report["services"][2];
        assert!(
            store["lost_requests"].as_u64().unwrap() > 0 && store["longest_outage_seconds"].as_f64().unwrap() > 25.0
        );
        let faults = fields(&report["faults"], &["kind", "target", "recovery"]);
        assert_eq!(*first.get_or_insert_with(|| faults.clone()), faults);
        assert_eq!(resources(&twin), "");
    }
}

#[test]
fn twin_is_removed_after_an_interruption_or_a_kill() {
    let project = project("drill-stop", COMPOSE);
    let twin = twin(&project);
    let words = [&DRILL[..], &["--max-hosts", "1"]].concat();
    for (signal, code) in [("-INT", Some(130)), ("-KILL", None)] {
        let stopped = project.act_when("fault 1 of", &words, |process| {
            assert_ne!(resources(&twin), "");
            hoist_test_support::send_signal(process, signal);
        });
        assert_eq!(stopped.code, code);
        wait_for("the removal", Duration::from_secs(120), || match resources(&twin) {
            left if left.is_empty() => Ok(()),
            left => Err(left),
        });
    }
}

#[test]
fn kept_twin_stays_until_it_is_removed() {
    let project = project("drill-keep", COMPOSE);
    let twin = twin(&project);
    let words = [&DRILL[..], &["--max-hosts", "1", "--keep"]].concat();
    project.signal_when("fault 1 of", "-INT", &words).exits(130);
    let services = docker(&["exec", &format!("hoist-{twin}-lab-1"), "docker", "service", "ls"]);
    assert!(services.contains("_store"), "{services}");
    // The host itself reaches this machine, and its containers do not.
    let host = format!("hoist-{twin}-lab-1");
    let gateway = inside(&host, "ip route | awk '/^default/ { print $3 }'");
    let outside = std::net::TcpListener::bind((gateway.as_str(), 0)).unwrap();
    let connect = format!("nc -w 2 {gateway} {} -e true", outside.local_addr().unwrap().port());
    let image = "$(docker ps --filter name=_store --format {{.Image}})";
    try_inside(&host, &format!("docker run --rm --network host {image} {connect}")).succeeds();
    try_inside(
        &host,
        &format!("docker exec $(docker ps --quiet --filter name=_store) {connect}"),
    )
    .exits(1);
    project.hoist(&["drill", "--remove"]);
    assert_eq!(resources(&twin), "");
}
