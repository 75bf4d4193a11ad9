//! Tests changes that restart engines, under load. Requests may fail only at the host that is being
//! updated, and only after Hoist has announced it.

mod rotation;

use std::process::Command;
use std::time::{Duration, Instant};

use hoist_test_support::{LocalHost, Project, Running, docker, engine_start, inside, isolated, run, wait_for};

use crate::cluster::load::{Load, Tally};
use crate::cluster::membership::lengthen_log;
use crate::cluster::project;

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
struct UpdatePeriod {
    start: Instant,
    end: Instant,
    address: String,
}

/// Runs a command under load on all hosts. Returns the update period of each host in order of time.
fn update_periods(project: &Project, words: &[&str]) -> Vec<UpdatePeriod> {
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

fn load_on(hosts: &[LocalHost]) -> Load {
    let addresses: Vec<String> = hosts.iter().map(address).collect();
    Load::on(&addresses, "anything.example.net", "/")
}

#[track_caller]
fn assert_failures_only_in_periods(change: &str, tally: &Tally, periods: &[UpdatePeriod]) {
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

/// Appends text to the Compose file.
fn add(project: &Project, text: &str) {
    let compose = std::fs::read_to_string(project.folder().join("compose.yaml")).unwrap();
    project.compose(&format!("{compose}{text}\n"));
}

/// Changes a setting that requires a restart of the engines, and then one that does not.
pub fn engines_restart_one_at_a_time(project: &Project) {
    add(project, "x-pool: {docker: {daemon: {log-level: warn}}}");
    let plan = project.hoist(&["plan"]);
    assert!(
        plan.contains("if engines have to restart, they restart in this order"),
        "{plan}"
    );
    let hosts = project.hosts();
    let starts = || -> Vec<String> { hosts.iter().map(|host| engine_start(&host.id)).collect() };
    let before = starts();
    update_periods(project, &["up"]);
    let after = starts();
    assert!(before.iter().zip(&after).all(|(before, after)| before != after));

    let compose = std::fs::read_to_string(project.folder().join("compose.yaml")).unwrap();
    project.compose(&compose.replace("log-level: warn", "log-level: warn, debug: true"));
    project.hoist(&["up"]);
    assert_eq!(starts(), after);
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

#[test]
fn api_port_changes_under_load() {
    let project = deployed("port");
    add(&project, "x-pool: {docker: {port: 2380}}");
    update_periods(&project, &["up"]);
    project.compose(COMPOSE);
    update_periods(&project, &["up"]);
}

#[test]
fn certificates_are_renewed_and_hosts_reboot_under_load() {
    let project = deployed("reboot");
    let all = project.hosts();
    for host in &all {
        shorten_certificate(&project, host);
    }
    remove_bootstrap_digests(&all[0]);
    update_periods(&project, &["up"]);

    for host in &all {
        reboot(&project, &all, host);
    }
}

#[test]
fn engines_are_upgraded_under_load() {
    let older = compose_on("12");
    let project = deployed_from("engines", &older);
    let all = project.hosts();
    let newer = format!("{older}x-pool: {{docker: {{version: '26'}}}}\n");
    for host in &all {
        assert!(version(host).starts_with("20.10"));
        inside(
            &host.id,
            "sed -i s/bookworm/trixie/g $(grep -rl bookworm /etc/apt/sources.list*) && apt-get -q update",
        );
    }
    // On one host, the operator has upgraded the package without a restart of the engine.
    inside(
        &all[1].id,
        "DEBIAN_FRONTEND=noninteractive apt-get -qy install --no-install-recommends docker.io docker-cli",
    );
    assert!(version(&all[1]).starts_with("20.10"));
    project.compose(&newer);
    update_periods(&project, &["up"]);
    assert!(all.iter().all(|host| version(host).starts_with("26.")));
}

/// Without `HOSTS_DOCKER`, the newest engine is that of Debian's unstable suite.
#[test]
fn pool_moves_from_26_to_the_newest_engine_under_load() {
    let older = compose_on("13");
    let project = deployed_from("newest", &older);
    let all = project.hosts();
    let newest = match std::env::var("HOSTS_DOCKER") {
        Ok(folder) => {
            let script = concat!(env!("CARGO_MANIFEST_DIR"), "/setup/docker-package");
            let add = r#""$0" "$1" >source.tar && shift && for host; do docker cp - "$host:/" <source.tar; done"#;
            let mut adding = isolated(Command::new("sh"));
            adding.current_dir(project.folder()).args(["-c", add, script, &folder]);
            run(adding.args(all.iter().map(|host| &host.id))).succeeds();
            "docker-ce"
        }
        Err(_) => {
            all.iter().for_each(|host| drop(inside(&host.id, ADD_UNSTABLE)));
            "docker.io"
        }
    };
    let candidate = format!("apt-get -qq update && apt-cache madison {newest} | head -n 1");
    let listed = Vec::from_iter(all.iter().map(|host| inside(&host.id, &candidate)));
    let full = listed[0].split('|').nth(1).unwrap().trim();
    let major = full.rsplit(':').next().unwrap().split('.').next().unwrap();
    println!("the pool moves from Docker {} to {full}", version(&all[0]));

    project.compose(&format!("{older}x-pool: {{docker: {{version: '{major}'}}}}\n"));
    update_periods(&project, &["up"]);
    assert!(all.iter().all(|host| version(host).starts_with(&format!("{major}."))));
    let again = project.stderr_of(0, &["up"]);
    assert!(again.contains("nothing to change"), "{again}");
    project.hoist(&["status"]);
}

/// systemd stays that of Debian 13, as in `setup/test-host-image`.
const ADD_UNSTABLE: &str = r"set -e
    archive=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Release: trixie' | head -n 1)
    echo deb $archive unstable main >/etc/apt/sources.list.d/unstable.list
    printf 'Package: src:systemd\nPin: release a=unstable\nPin-Priority: -1\n' >/etc/apt/preferences.d/unstable";

#[test]
fn hosts_are_replaced_under_load() {
    let project = deployed_from("replace", &compose_on("12"));
    project.compose(&COMPOSE.replace("hoist-test-host", "'debian:13'"));
    update_periods(&project, &["up", "--replace-hosts"]);
    assert!(project.hosts().iter().all(|host| version(host).starts_with("26.")));
    project.hoist(&["down", "-v", "--hosts"]);
}

/// Gives the engine a certificate from the pool's CA that expires in 100 days.
fn shorten_certificate(project: &Project, host: &LocalHost) {
    let sign = "
set -e
cd /etc/hoist/pki
request=$(openssl x509 -in server.pem -x509toreq -key server-key.pem -copy_extensions copy)
echo \"$request\" | openssl x509 -req -copy_extensions copy -CA ca.pem -CAkey /tmp/ca-key.pem -set_serial 7 -days 100 >server.pem
";
    let key = std::fs::read_to_string(project.keys().join("ca-key.pem")).unwrap();
    inside(&host.id, &format!("echo '{key}' >/tmp/ca-key.pem{sign}"));
}

/// Removes the bootstrap digests from the nodes, so that `up` checks the hosts again.
fn remove_bootstrap_digests(manager: &LocalHost) {
    for node in manager.docker(&["node", "ls", "--quiet"]).lines() {
        manager.docker(&["node", "update", "--label-rm", "dev.hoist.bootstrap", node]);
    }
}

/// Reboots a host like an operator does after a kernel update: drain, restart, activate.
fn reboot(project: &Project, all: &[LocalHost], host: &LocalHost) {
    let load = load_on(all);
    let start = Instant::now();
    project.hoist(&["hosts", "drain", &host.name]);
    docker(&["restart", &host.id]);
    wait_for("the engine", Duration::from_secs(60), || {
        match run(&mut host.command(&["version"])) {
            answer if answer.code == Some(0) => Ok(()),
            answer => Err(answer.stderr),
        }
    });
    project.hoist(&["hosts", "activate", &host.name]);
    let period = UpdatePeriod {
        start,
        end: Instant::now(),
        address: address(host),
    };
    std::thread::sleep(Duration::from_secs(1));
    assert_failures_only_in_periods(&format!("reboot of {}", host.name), &load.end(), &[period]);
}
