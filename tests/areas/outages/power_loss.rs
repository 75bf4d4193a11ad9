//! Compares the output of commands with the engines after hosts lost their power or their network.
//! `up` must bring back all services with their data.

use std::time::Duration;

use hoist_test_support::{LocalHost, Project, docker, inside, wait_for};

use crate::outages::recovery::{COMPOSE, assert_all_services_run};
use crate::shared::managers::{leading_host, lengthen_log};
use crate::shared::projects::project;

const PARTITION: Duration = Duration::from_secs(60);

#[test]
fn commands_agree_with_engines_after_power_loss() {
    let project = project("power", COMPOSE);
    project.write("token", "secret");
    project.hoist(&["up"]);
    let mut starts = assert_all_services_run(&project, 0);
    lengthen_log(&project.hosts()[0], project.folder());
    let cluster = || project.hosts()[0].docker(&["info", "--format", "{{.Swarm.Cluster.ID}}"]);
    let first_cluster = cluster();

    // A follower, the leader, two of three, all.
    for places in [1..2, 0..1, 0..2, 0..3] {
        let mut remaining = leader_first(&project);
        let lost: Vec<LocalHost> = remaining.drain(places).collect();
        for host in &lost {
            docker(&["kill", &host.id]);
        }
        assert_commands_agree(&project, &remaining, &lost, &["stopped"]);
        project.hoist(&["up"]);
        let store_was_lost = lost.iter().any(|host| host.name == "lab-1");
        starts = assert_all_services_run(&project, starts - usize::from(!store_was_lost));
        assert_eq!(cluster(), first_cluster);
    }

    let mut remaining = leader_first(&project);
    let silent = [remaining.remove(0)];
    let filter =
        |action: &str| format!("iptables {action} INPUT -i eth0 -j DROP; iptables {action} OUTPUT -o eth0 -j DROP");
    inside(&silent[0].id, &filter("-I"));
    std::thread::sleep(PARTITION);
    assert_commands_agree(&project, &remaining, &silent, &["down", "no answer"]);
    inside(&silent[0].id, &filter("-D"));
    project.hoist(&["up"]);
    assert_all_services_run(&project, starts - 1);
    assert_eq!(cluster(), first_cluster);
}

fn leader_first(project: &Project) -> Vec<LocalHost> {
    let mut hosts = project.hosts();
    let leader = leading_host(&hosts).id.clone();
    hosts.sort_by_key(|host| host.id != leader);
    hosts
}

/// Waits until the cluster has noticed the loss, and checks `hosts ls`, `ps` and `plan`.
fn assert_commands_agree(project: &Project, remaining: &[LocalHost], lost: &[LocalHost], lost_states: &[&str]) {
    let has_majority = remaining.len() > lost.len();
    let state = if has_majority { "ready" } else { "no leader" };
    wait_for("the lists to match the engines", Duration::from_secs(90), || {
        std::thread::sleep(Duration::from_secs(3));
        let hosts = project.hoist_json(&["hosts", "ls", "--format", "json"]);
        let row = |host: &LocalHost| {
            hosts
                .as_array()
                .unwrap()
                .iter()
                .find(|row| row["name"] == *host.name)
                .unwrap()
        };
        let ps = project.run(&["ps", "--format", "json"]);
        let replicas = ps.json_lines();
        let counts = |host: &LocalHost, expected: usize| {
            let listed = replicas
                .iter()
                .filter(|row| row["Host"] == *host.name && row["State"] == "running");
            listed.count() == expected && row(host)["replicas"].as_u64().unwrap_or(0) == expected as u64
        };
        let serves = |host: &LocalHost| {
            row(host)["state"] == state && counts(host, host.running("page").len() + host.running("store").len())
        };
        let is_missed = |host: &LocalHost| {
            lost_states.iter().any(|state| row(host)["state"] == *state)
                && counts(host, 0)
                && ps.stderr.contains(&host.name)
        };
        match remaining.iter().all(serves) && lost.iter().all(is_missed) && (ps.code == Some(0)) == has_majority {
            true => Ok(()),
            false => Err(format!("{hosts}\n{ps}")),
        }
    });
    let plan = project.run(&["plan"]).output();
    assert!(lost.iter().all(|host| plan.contains(&host.name)), "{plan}");
    let creates = plan.lines().any(|line| line.trim_start().starts_with("+ "));
    assert!(
        !creates && !plan.contains("~ managers") && !plan.contains("swarm leave"),
        "{plan}"
    );
}
