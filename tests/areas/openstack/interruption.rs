//! Kills `up` and `down` at random moments. All resources have the pool's mark, and the next run
//! completes the work.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::time::Duration;

use serde_json::Value;

use crate::shared::cloud::{assert_marked, assert_tagged, count, names};
use crate::shared::lab::{Lab, POOL, STOPS_AT_DOCKER};

/// Number of runs to kill before one runs to its end. Each round does this for `up` and for `down`.
const KILLS_PER_ROUND: usize = 8;

/// Kills a run after a random number of API calls and a random delay. Returns `false` if the run
/// ended before that.
fn kill_run(lab: &Lab, command: &[&str], calls_of_a_run: usize) -> bool {
    let random = |below: usize| RandomState::new().build_hasher().finish() as usize % below;
    let (point, delay) = (random(calls_of_a_run), Duration::from_millis(random(300) as u64));
    let calls = lab.cloud.watch();
    let mut running = lab.begin(command);
    while calls.of_hoist().len() < point && running.is_running() {
        std::thread::sleep(Duration::from_millis(5));
    }
    std::thread::sleep(delay);
    let was_running = running.kill();
    println!("{command:?} killed after {point} of {calls_of_a_run} calls and {delay:?}; was running: {was_running}");
    was_running
}

/// Asserts that all resources of the single host exist exactly once, and that its server is active.
#[track_caller]
fn assert_complete(existing: &Value, messages: &str) {
    assert_tagged(existing, POOL);
    assert_eq!(names(existing, "servers"), ["trial-web-1"], "{messages}");
    assert_eq!(existing["servers"][0]["status"], "ACTIVE", "{messages}");
    assert_eq!(names(existing, "ports"), ["trial-router", "trial-web-1"], "{messages}");
    for kind in [
        "networks",
        "subnets",
        "routers",
        "security_groups",
        "floating_ips",
        "keypairs",
    ] {
        assert_eq!(count(existing, kind), 1, "{kind}: {messages} {existing:#}");
    }
    assert_eq!(existing["server_groups"][0]["name"], "hoist-trial-web", "{messages}");
    let rules = existing["security_groups"][0]["rules"].as_array().unwrap();
    // One rule for SSH, one for the Docker API, four for the cluster, and two for the published
    // port (IPv4 and IPv6).
    assert_eq!(rules.len(), 8, "{rules:#?}");
}

#[test]
#[ignore = "soak: many kills"]
fn killed_runs_are_completed_by_next_run() {
    let lab = Lab::with(&format!(
        "x-hosts: {{web: {{openstack: {{server_group: soft-anti-affinity}}}}}}\n{STOPS_AT_DOCKER}\n\
         services: {{page: {{image: registry.invalid/page, ports: ['8080:80']}}}}\n"
    ));
    let cloud = &lab.cloud;
    // Complete runs show how many API calls `up` and `down` make.
    let calls = cloud.watch();
    let messages = lab.up_to_docker();
    let calls_of_up = calls.of_hoist().len();
    assert_complete(&cloud.inventory(), &messages);
    let calls = cloud.watch();
    lab.remove_all();
    let calls_of_down = calls.of_hoist().len();

    // `make test-openstack-soak ROUNDS=4` kills more runs.
    let rounds: usize = std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let mut kills = 0;
    for _ in 0..rounds {
        // Several runs are killed in a row, so runs that continue an interrupted one are
        // interrupted, too.
        for _ in 0..KILLS_PER_ROUND {
            kills += usize::from(kill_run(&lab, &["up"], calls_of_up));
            assert_marked(&cloud.inventory(), POOL);
        }
        let messages = lab.up_to_docker();
        assert_complete(&cloud.inventory(), &messages);
        for _ in 0..KILLS_PER_ROUND {
            kills += usize::from(kill_run(&lab, &["down", "--hosts"], calls_of_down));
            assert_marked(&cloud.inventory(), POOL);
        }
        lab.remove_all();
    }
    println!("{kills} kills");
    assert!(kills > 0);
}
