//! Plants faults in a pool, and checks that `hoist doctor` names each one and no other.
//!
//! `ROUNDS` sets how often six faults are planted together. The healthy pool is examined five times as
//! often.

mod faults;

use std::time::{Duration, Instant};

use hoist_test_support::{LocalHost, Project, Running, docker, engine_start, inside, json, wait_for};
use serde_json::Value;

use crate::shared::projects::project;
use faults::Fault;

const COMPOSE: &str = "
x-hosts:
  lab: {count: 3, local: {image: hoist-test-host}}
services:
  page:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; touch /tmp/index.html; httpd -f -p 8000 -h /tmp & wait\"]
    environment: [VERSION]
    deploy: {mode: global}
    x-ingress: {port: 8000}
networks:
  default: {attachable: true}
";

/// Runs `hoist doctor`, checks its exit code, and returns its findings without notes.
fn examine(project: &Project, options: &[&str]) -> Vec<Value> {
    let result = project.run(&[&["doctor", "--format", "json"], options].concat());
    let mut findings = json(&result.stdout).as_array().unwrap().clone();
    findings.retain(|finding| finding["severity"] != "note");
    result.exits(match findings.first() {
        None => 0,
        Some(worst) if worst["severity"] == "error" => 57,
        Some(_) => 56,
    });
    findings
}

/// Returns a finding as `CHECK SUBJECT: CAUSE`.
fn line(finding: &Value) -> String {
    let [check, subject, cause] = ["check", "subject", "cause"].map(|key| finding[key].as_str().unwrap());
    format!("{check} {subject}: {cause}")
}

#[track_caller]
fn assert_has(findings: &[Value], words: &str) {
    assert!(
        findings.iter().any(|one| line(one).contains(words)),
        "no `{words}` in {findings:#?}"
    );
}

fn wait_until_healthy(project: &Project) {
    wait_for("a healthy pool", Duration::from_secs(300), || {
        match examine(project, &[]).first() {
            Some(finding) => Err(line(finding)),
            None => Ok(()),
        }
    });
}

fn deployed(test: &str) -> (Project, Vec<LocalHost>) {
    let project = project(test, COMPOSE);
    project.hoist(&["up"]);
    let hosts = project.hosts();
    (project, hosts)
}

#[test]
fn planted_faults_are_named_without_false_alarms() {
    let rounds: usize = std::env::var("ROUNDS").map_or(2, |rounds| rounds.parse().unwrap());
    let (project, hosts) = deployed("doctor");
    let mut misses = Vec::new();
    let mut times = Vec::new();
    for round in 0..rounds {
        for _ in 0..5 {
            let started = Instant::now();
            misses.extend(
                examine(&project, &[])
                    .iter()
                    .map(|one| format!("false alarm: {}", line(one))),
            );
            times.push(started.elapsed());
        }
        let (host, others) = (&hosts[round % 3], [1, 2].map(|next| &hosts[(round + next) % 3]));
        let faults = faults::all(&project, host, others, round);
        let scripts = |script: fn(&Fault) -> &String| faults.iter().map(move |one| format!("({})", script(one)));
        inside(&host.id, &scripts(|one| &one.plant).collect::<Vec<_>>().join(" && "));
        let lines: Vec<String> = examine(&project, &[]).iter().map(line).collect();
        inside(&host.id, &scripts(|one| &one.remove).collect::<Vec<_>>().join(" && "));
        let missed = faults
            .iter()
            .filter(|fault| !lines.iter().any(|line| fault.is_named_by(line)));
        misses.extend(missed.map(|fault| format!("not found: {:?}", fault.words)));
        let further = lines
            .iter()
            .filter(|line| !faults.iter().any(|fault| fault.is_named_by(line)));
        misses.extend(further.map(|line| format!("not planted: {line}")));
        println!("misses after round {}: {misses:?}", round + 1);
    }
    times.sort();
    let (median, slowest) = (times[times.len() / 2], times[times.len() - 1]);
    println!(
        "{} healthy runs: median {median:.2?}, slowest {slowest:.2?}",
        times.len()
    );
    assert!(misses.is_empty(), "{misses:#?}");
}

#[test]
fn sick_pool_is_examined_and_healed() {
    let (project, hosts) = deployed("heal");
    deployment_raises_no_alarm(&project);
    detached_replica_is_replaced(&project, &hosts);
    lost_tcp_is_named(&project, &hosts[1]);
    broken_overlay_restarts_one_engine(&project, &hosts);
    expired_certificate_is_fixed_by_the_command(&project, &hosts[1]);
    lost_hosts_are_named(&project, &hosts);
}

fn deployment_raises_no_alarm(project: &Project) {
    let mut up = Running::start(project.command(&["up"]).env("VERSION", "2"));
    assert!(up.read_until(|line| line.contains("service page")));
    for _ in 0..5 {
        assert_eq!(examine(project, &[]), Vec::<Value>::new());
    }
    up.wait().succeeds();
}

/// Imitates a network card that spoils TCP inside VXLAN. The inner protocol is byte 59 of the packet.
fn lost_tcp_is_named(project: &Project, host: &LocalHost) {
    let rule = "OUTPUT -p udp --dport 4789 -m u32 --u32 '56&0xff=6' -j DROP";
    inside(&host.id, &format!("iptables -I {rule}"));
    let mut findings = examine(project, &[]);
    inside(&host.id, &format!("iptables -D {rule}"));
    // The routers lose their connections too.
    findings.retain(|finding| finding["check"] == "overlay");
    assert_eq!(findings.len(), 1, "{findings:#?}");
    assert_has(
        &findings,
        "overlay lab-2: its replicas and those of lab-1, lab-3 exchange pings, but no TCP",
    );
    assert_eq!(
        findings[0]["command"],
        "hoist hosts ssh lab-2 sudo ethtool -K eth0 tx off"
    );
    wait_until_healthy(project);
}

fn detached_replica_is_replaced(project: &Project, hosts: &[LocalHost]) {
    let network = format!("{}_default", project.name);
    let starts = || -> Vec<String> { hosts.iter().map(|host| engine_start(&host.id)).collect() };
    let before = starts();
    hosts[1].docker(&["network", "disconnect", &network, &hosts[1].running("page")[0]]);
    assert_has(&examine(project, &[]), "_page.lab-2: ");
    assert_eq!(examine(project, &["--heal"]), Vec::<Value>::new());
    assert_eq!(starts(), before);
}

fn broken_overlay_restarts_one_engine(project: &Project, hosts: &[LocalHost]) {
    let before: Vec<String> = hosts.iter().map(|host| engine_start(&host.id)).collect();
    let cut = "find /run/docker/netns -name '[0-9]*-*' | xargs -I ONE nsenter --net=ONE ip link set vxlan0 down";
    inside(&hosts[2].id, cut);
    assert_has(
        &examine(project, &[]),
        "overlay lab-3: its replicas and those of lab-1, lab-2",
    );
    assert_eq!(examine(project, &["--heal"]), Vec::<Value>::new());
    let restarted = hosts
        .iter()
        .zip(before)
        .map(|(host, before)| engine_start(&host.id) != before);
    assert_eq!(restarted.collect::<Vec<_>>(), [false, false, true]);
    assert!(project.hoist(&["audit"]).contains("doctor --heal"));
}

/// The engine serves the expired certificate, so only SSH reaches the host.
fn expired_certificate_is_fixed_by_the_command(project: &Project, host: &LocalHost) {
    inside(&host.id, &faults::expired_certificate(project, host).plant);
    inside(&host.id, "systemctl restart docker.service");
    let findings = examine(project, &[]);
    assert_has(&findings, "certificate lab-2: the certificate of the engine expired");
    let finding = findings.iter().find(|one| one["check"] == "certificate").unwrap();
    let words: Vec<&str> = finding["command"].as_str().unwrap().split(' ').skip(1).collect();
    project.hoist(&words);
    wait_until_healthy(project);
}

fn lost_hosts_are_named(project: &Project, hosts: &[LocalHost]) {
    docker(&["kill", &hosts[2].id]);
    assert_has(&examine(project, &[]), "host lab-3: the machine is stopped");
    docker(&["kill", &hosts[1].id]);
    wait_for("the loss of the leader", Duration::from_secs(120), || {
        let lines: Vec<String> = examine(project, &[]).iter().map(line).collect();
        let is_named = |line: &String| line.contains("has no leader") && line.contains("without lab-2, lab-3");
        lines.iter().any(is_named).then_some(()).ok_or(lines.join("; "))
    });
}
