//! Runs changes that restart engines under load, and checks at which host requests fail.

use std::time::Instant;

use hoist_test_support::{LocalHost, Project, Running, inside};

use crate::shared::load::{Load, Tally};
use crate::shared::managers::lengthen_log;
use crate::shared::projects::project;

pub const COMPOSE: &str = "
x-hosts:
  lab: {count: 3, local: {image: hoist-test-host}}
services:
  page:
    image: busybox:latest
    command:
      - sh
      - -c
      - |
        mkdir /www
        hostname >/www/index.html
        trap 'exit 0' TERM
        httpd -f -p 8000 -h /www & wait
    healthcheck: {test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/'], interval: 1s, retries: 5}
    stop_grace_period: 2s
    deploy: {replicas: 2}
    x-ingress: {port: 8000}
";

/// The period in which requests to one host may fail, according to Hoist's output.
pub struct UpdatePeriod {
    pub start: Instant,
    pub end: Instant,
    pub address: String,
}

/// Runs a command under load on all hosts. Returns the update period of each host in order of time.
pub fn update_periods(project: &Project, words: &[&str]) -> Vec<UpdatePeriod> {
    let hosts = project.hosts();
    let load = load_on(&hosts);
    let mut running = Running::start(&mut project.command(words));
    running.read_until(|_| false);
    let printed = running.lines().to_vec();
    let result = running.wait();
    println!("{result}");
    result.succeeds();
    let tally = load.end();

    let when = |is_wanted: &dyn Fn(&str) -> bool| {
        let line = printed.iter().find(|line| is_wanted(&line.text));
        line.expect("the output mentions each host").at
    };
    let period = |host: &LocalHost| {
        let row = format!("host {} ", host.name);
        UpdatePeriod {
            start: when(&|line| line.contains(&format!("of `{}` stop", host.name))),
            end: when(&|line| line.contains(&row) && line.contains(" active")),
            address: address(host),
        }
    };
    let mut periods: Vec<UpdatePeriod> = hosts.iter().map(period).collect();
    periods.sort_by_key(|period| period.start);
    assert!(
        periods.windows(2).all(|two| two[0].end <= two[1].start),
        "two hosts were updated at the same time"
    );
    assert_failures_only_in_periods(&format!("{words:?}"), &tally, &periods);
    periods
}

pub fn address(host: &LocalHost) -> String {
    format!("{}:80", host.address)
}

pub fn load_on(hosts: &[LocalHost]) -> Load {
    let addresses: Vec<String> = hosts.iter().map(address).collect();
    Load::on(&addresses, "anything.example.net", "/")
}

#[track_caller]
pub fn assert_failures_only_in_periods(change: &str, tally: &Tally, periods: &[UpdatePeriod]) {
    let in_period = |at: &Instant, address: &str| {
        let mut periods = periods.iter();
        periods.any(|period| period.address == address && period.start < *at && *at < period.end)
    };
    let unannounced = tally.failed_at.iter().filter(|(at, address)| !in_period(at, address));
    let unannounced = unannounced.count();
    println!(
        "{change}: {} requests, {} failed at the host being updated, {unannounced} elsewhere",
        tally.requests,
        tally.failed_at.len() - unannounced
    );
    assert_eq!(unannounced, 0, "{:#?}", tally.reasons);
}

/// Returns the engine version according to the host's own client.
pub fn version(host: &LocalHost) -> String {
    inside(&host.id, "docker version --format '{{.Server.Version}}'")
}

/// Deploys the project to a pool with a long Raft log.
pub fn deployed(test: &str) -> Project {
    deployed_from(test, COMPOSE)
}

/// Returns [`COMPOSE`] for hosts with this tag of `hoist-test-host`.
pub fn compose_on(tag: &str) -> String {
    COMPOSE.replace("hoist-test-host", &format!("'hoist-test-host:{tag}'"))
}

pub fn deployed_from(test: &str, compose: &str) -> Project {
    let project = project(test, compose);
    project.hoist(&["up"]);
    lengthen_log(&project.hosts()[0], project.folder());
    project
}
