//! Tests the loss of hosts under load: the replicas start on other hosts, and the remaining hosts
//! answer.

use std::time::{Duration, Instant};

use hoist_test_support::{LocalHost, docker, wait_for};

use crate::shared::load::Load;
use crate::shared::managers::leading_host;
use crate::shared::projects::project;

const COMPOSE: &str = "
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
    deploy: {replicas: 3}
    x-ingress: {port: 8000}
";

/// Requests to a replica on the lost host fail within this time.
const DETECTION_TIME: Duration = Duration::from_secs(1);

/// Measurements for one lost host.
struct Loss {
    of: &'static str,
    /// Time until the other hosts ran as many replicas as before.
    replaced: Duration,
    requests: u64,
    /// Number of requests that failed within [`DETECTION_TIME`] after the loss, and later.
    failed_at_once: usize,
    failed_later: usize,
}

/// Kills the leader's host ten times, then another host ten times.
#[test]
fn replicas_of_lost_host_are_replaced_under_load() {
    let project = project("lost", COMPOSE);
    project.hoist(&["up"]);
    let rounds: usize = std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let mut losses = Vec::new();
    for of in ["the leader", "another host"] {
        for _ in 0..rounds {
            let hosts = project.hosts();
            let leader = leading_host(&hosts);
            let lost = match of {
                "the leader" => leader,
                _ => hosts.iter().find(|host| host.id != leader.id).unwrap(),
            };
            losses.push(kill_host(of, &hosts, lost));
            docker(&["start", &lost.id]);
            project.hoist(&["up"]);
            project.hoist(&["rebalance"]);
        }
    }
    for loss in &losses {
        println!(
            "{} lost: replaced after {:.1?}; of {} requests to the remaining hosts, {} failed at once and {} later",
            loss.of, loss.replaced, loss.requests, loss.failed_at_once, loss.failed_later
        );
    }
    assert!(losses.iter().all(|loss| loss.failed_later == 0));
}

fn kill_host(of: &'static str, hosts: &[LocalHost], lost: &LocalHost) -> Loss {
    let remaining: Vec<&LocalHost> = hosts.iter().filter(|host| host.id != lost.id).collect();
    let addresses: Vec<String> = remaining.iter().map(|host| format!("{}:80", host.address)).collect();
    assert_eq!(lost.running("page").len(), 1);
    let load = Load::on(&addresses, "page", "/");
    std::thread::sleep(Duration::from_secs(2));
    docker(&["kill", &lost.id]);
    let began = Instant::now();
    let running = || match remaining.iter().map(|host| host.running("page").len()).sum() {
        3 => Ok(()),
        number => Err(format!("{number} replicas run")),
    };
    wait_for("the replicas", Duration::from_secs(120), running);
    let replaced = began.elapsed();
    std::thread::sleep(Duration::from_secs(5));
    let tally = load.end();
    println!("{of} lost: {replaced:.1?}, {:#?}", tally.reasons);
    let (failed_at_once, later): (Vec<_>, Vec<_>) =
        (tally.failed_at.iter()).partition(|(at, _)| *at < began + DETECTION_TIME);
    Loss {
        of,
        replaced,
        requests: tally.requests,
        failed_at_once: failed_at_once.len(),
        failed_later: later.len(),
    }
}
