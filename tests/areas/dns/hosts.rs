//! Keeps the records through faults and planned work of three hosts.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hoist_test_support::{LocalHost, docker, inside, run_parts};

use super::Pool;
use crate::shared::ca::curl;
use crate::shared::expect::{assert_has, controller_on, until};

#[test]
fn records_follow_three_hosts() {
    let mut pool = Pool::new("dns-hosts", 3, 247);
    pool.first_up();
    run_parts(
        &pool,
        &[
            ("killed", killed_host_leaves_and_returns),
            ("refused", drain_needs_the_name_server),
            ("fewer", removed_host_leaves_first),
            ("address", one_address_replaces_the_hosts),
        ],
    );
    pool.site.project.hoist(&["down", "--hosts"]);
    assert_eq!(pool.dns.records(), pool.empty);
}

#[test]
#[ignore = "soak: each host in turn waits for its records to expire"]
fn reboots_lose_no_request() {
    let mut pool = Pool::new("dns-reboots", 3, 247);
    pool.first_up();
    loses_nothing(&pool, &["hosts", "patch", "--reboot"]);
}

/// Asks each address that any resolver may still have during a command.
fn loses_nothing(pool: &Pool, words: &[&str]) {
    let mut command = pool.site.project.command(words);
    let running = std::thread::spawn(move || hoist_test_support::run(&mut command));
    let (mut cached, mut sent, mut failures) = (BTreeMap::new(), 0, Vec::new());
    while !running.is_finished() {
        let (asked, found) = (Instant::now(), pool.dns.ask("shop.test"));
        assert!(!found.is_empty());
        cached.extend(found.into_iter().map(|address| (address, asked)));
        for (address, _) in cached
            .iter()
            .cycle()
            .take(9)
            .filter(|(_, time)| time.elapsed().as_secs() < 60)
        {
            let error = curl(&pool.site.project, address, "https://shop.test/", &["--fail"]).stderr;
            failures.extend((!error.is_empty()).then(|| format!("{sent} {address}: {error}")));
            sent += 1;
            std::thread::sleep(Duration::from_millis(100));
        }
    }
    let output = running.join().unwrap().succeeds().output();
    println!("{words:?}: {} of {sent} requests failed", failures.len());
    assert!(
        failures.is_empty() && output.contains("has left DNS"),
        "{failures:?}\n{output}"
    );
    assert_eq!(pool.dns.ask("shop.test"), pool.addresses());
}

fn killed_host_leaves_and_returns(pool: &Pool) {
    let (hosts, all) = (pool.site.project.hosts(), pool.addresses());
    let leads =
        |host: &&LocalHost| host.docker(&["node", "inspect", "--format={{.ManagerStatus.Leader}}", "self"]) == "true";
    let (leader, others): (Vec<_>, Vec<_>) = hosts.iter().partition(leads);
    for option in ["add", "rm"] {
        leader[0].docker(&[
            "service",
            "update",
            "--detach",
            &format!("--constraint-{option}=node.hostname=={}", leader[0].name),
            "hoist-controller",
        ]);
        until("the controller on the leader", 60, || {
            !controller_on(leader[0]).is_empty()
        });
    }
    for (role, host) in [
        ("another host", others[0]),
        ("the leader with the controller", leader[0]),
    ] {
        // As in a power loss, no connection is closed.
        inside(&host.id, "ip link set eth0 down");
        let (rest, started) = (&all - &[host.address.clone()].into(), Instant::now());
        docker(&["kill", &host.id]);
        until("the withdrawal", 180, || pool.dns.ask("shop.test") == rest);
        println!("out of DNS after {:?}: {role}", started.elapsed());
        docker(&["start", &host.id]);
        until("the return", 180, || pool.dns.ask("shop.test") == all);
        pool.site.until_valid("shop.test", 0);
    }
}

fn drain_needs_the_name_server(pool: &Pool) {
    docker(&["stop", &pool.dns.primary]);
    let result = pool.site.project.run(&["hosts", "drain", "lab-3"]);
    docker(&["start", &pool.dns.primary]);
    assert!(
        result.code != Some(0) && result.error().contains("does not answer"),
        "{result}"
    );
    pool.site.until_valid("shop.test", 0);
}

fn removed_host_leaves_first(pool: &Pool) {
    pool.edit("count: 3", "count: 2");
    assert_has(&pool.site.project.hoist(&["plan"]), &["DNS record"]);
    loses_nothing(pool, &["up"]);
}

fn one_address_replaces_the_hosts(pool: &Pool) {
    let address = format!("{}.250", pool.site.hosts[0].address.rsplit_once('.').unwrap().0);
    pool.edit("x-pool: {", &format!("x-pool: {{address: {{virtual: {address}}}, "));
    assert_has(&pool.site.project.hoist(&["plan"]), &[&format!("leads to {address}")]);
    pool.site.up();
    assert_eq!(pool.dns.ask("shop.test"), [address].into());
}
