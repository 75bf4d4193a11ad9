//! Rotates the CA and the keys of three hosts under load, and kills the commands at random moments.

use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use hoist_test_support::{Line, LocalHost, Project, Running, get, inside};

use crate::shared::engine_restarts::{UpdatePeriod, address, assert_failures_only_in_periods, deployed, load_on};
use crate::shared::load::Load;

/// For each of the two commands.
const KILLS: u32 = 10;

#[test]
#[ignore = "soak: many kills"]
fn killed_rotations_continue_under_load() {
    let project = deployed("rotation");
    let hosts = project.hosts();
    for words in [&["pki", "rotate", "--ca"][..], &["pki", "rotate"]] {
        let mut kills = 0;
        while kills < KILLS {
            let (before, load, mut printed) = (keys(&hosts), load_on(&hosts), Vec::new());
            while is_killed(&project, words, kills < KILLS, &mut printed) {
                kills += 1;
            }
            let tally = load.end();
            let periods: Vec<_> = hosts.iter().flat_map(|host| periods(host, &printed)).collect();
            assert_failures_only_in_periods(&format!("{words:?} after {kills} kills"), &tally, &periods);
            for one in &periods {
                let mut others = periods.iter().filter(|other| other.address != one.address);
                assert!(
                    others.all(|other| other.end <= one.start || one.end <= other.start),
                    "two hosts at once"
                );
            }
            assert!(before.iter().zip(keys(&hosts)).all(|(before, after)| *before != after));
            assert_all_valid(&project);
        }
    }
}

#[test]
fn lost_ca_key_is_replaced_over_ssh() {
    let project = deployed("lost-ca");
    for file in ["trust.json", "pool-key", "ca.pem", "ca-key.pem", "cert.pem", "key.pem"] {
        std::fs::remove_file(project.keys().join(file)).unwrap();
    }
    project.hoist(&["hosts", "trust"]);
    project.run(&["pki", "rotate", "--ca"]).fails(29, &["--adopt"]);
    project.hoist(&["pki", "rotate", "--ca", "--adopt"]);
    project.hoist(&["up"]);
    assert_all_valid(&project);

    // Now the whole state is lost, and SSH cannot reach the socket of an engine, as for a user with sudo.
    let hosts = project.hosts();
    for host in &hosts {
        inside(
            &host.id,
            "echo 'AllowStreamLocalForwarding no' >/etc/ssh/sshd_config.d/test.conf; systemctl reload ssh",
        );
    }
    for file in ["trust.json", "pool-key", "ca.pem", "ca-key.pem", "cert.pem", "key.pem"] {
        std::fs::remove_file(project.keys().join(file)).unwrap();
    }
    let load = Load::with_failover(&hosts.iter().map(address).collect::<Vec<_>>(), 20);
    let followed = project.follow_hints(project.run(&["up"]), || project.keys().join("ca-key.pem").exists());
    assert_eq!(followed, ["hosts trust", "pki rotate --ca --adopt"]);
    for host in &hosts {
        get(&address(host), "/").unwrap();
    }
    let tally = load.end();
    println!("{} of {} requests failed", tally.failures, tally.requests);
    assert!(
        tally.failures * 4 < tally.requests,
        "the site was down: {:#?}",
        tally.reasons
    );
    assert_all_valid(&project);

    let before = keys(&hosts);
    project.hoist(&["pki", "rotate", "--host", &hosts[0].name]);
    let is_new = before.iter().zip(keys(&hosts)).map(|(before, after)| *before != after);
    assert_eq!(Vec::from_iter(is_new), [true, false, false]);
    assert_all_valid(&project);
}

fn keys(hosts: &[LocalHost]) -> Vec<String> {
    let digest = |host: &LocalHost| inside(&host.id, "sha256sum /etc/hoist/pki/server-key.pem");
    hosts.iter().map(digest).collect()
}

fn assert_all_valid(project: &Project) {
    let status = project.hoist(&["pki", "status"]);
    assert!(
        status.matches(" valid ").count() == 5 && !status.contains("rotating"),
        "{status}"
    );
    for host in project.hosts() {
        let nodes = host.docker(&["node", "ls", "--format", "{{.Status}} {{.Availability}}"]);
        assert_eq!(nodes, ["Ready Active"; 3].join("\n"));
    }
}

/// Runs a command until it succeeds or, with `kill`, for up to 25 s. One host takes about as long.
fn is_killed(project: &Project, words: &[&str], kill: bool, printed: &mut Vec<Line>) -> bool {
    let mut running = Running::start(&mut project.command(words));
    let moment = Instant::now() + Duration::from_millis(RandomState::new().hash_one(()) % 25_000);
    while kill && running.is_running() && Instant::now() < moment {
        std::thread::sleep(Duration::from_millis(10));
    }
    if kill && running.is_running() {
        running.signal("-KILL");
    }
    running.read_until(|_| false);
    printed.extend_from_slice(running.lines());
    let result = running.wait();
    println!("{result}");
    if result.code.is_some() {
        result.succeeds();
    }
    result.code.is_none()
}

/// Returns the periods from each announcement of a host's update until a run reports it as active.
fn periods(host: &LocalHost, printed: &[Line]) -> Vec<UpdatePeriod> {
    let (row, stops) = (format!("host {} ", host.name), format!("of `{}` stop", host.name));
    let period = |start: &Line| {
        let mut later = printed.iter().filter(|line| line.at > start.at);
        let end = later.find(|line| line.text.contains(&row) && line.text.contains(" active"));
        UpdatePeriod {
            start: start.at,
            end: end.expect("a run reports the host as active").at,
            address: address(host),
        }
    };
    printed
        .iter()
        .filter(|line| line.text.contains(&stops))
        .map(period)
        .collect()
}
