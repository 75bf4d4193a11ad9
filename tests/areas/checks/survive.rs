//! Compares the predictions of `hosts survive` with what real engines do after a host is killed.

use std::collections::BTreeMap;
use std::time::Duration;

use hoist_test_support::{LocalHost, Project, docker, json, wait_for};
use serde_json::{Value, json};

use crate::shared::projects::project;

const HOSTS: &str = "x-hosts: {lab: {count: 4, local: {image: hoist-test-host}}}\n";
const SERVICES: [&str; 3] = ["web", "api", "db"];
/// Time after the cluster has noticed the loss in which a replica that fits has started: Swarm's
/// restart delay, and a margin.
const SETTLING: Duration = Duration::from_secs(15);

/// Returns a project for hosts with this much memory, two of which have the label `disk=ssd`.
fn random_services(random: &mut fastrand::Rng, memory: u64) -> String {
    let mut services = json!({});
    for (port, name) in (8001..).zip(SERVICES) {
        let mut service = json!({
            "image": "busybox:latest", "command": ["sleep", "3600"], "stop_grace_period": "1s",
            "deploy": {"replicas": random.u8(1..=2)},
        });
        let share = random.u64(2..=7);
        service["deploy"]["resources"]["reservations"]["memory"] = json!((memory / 10 * share).to_string());
        match random.u8(..8) {
            0 => service["deploy"]["placement"]["max_replicas_per_node"] = json!(1),
            1 | 2 => service["deploy"]["placement"]["constraints"] = json!(["node.labels.disk == ssd"]),
            3 => service["ports"] = json!([{"target": 80, "published": port, "mode": "host"}]),
            4 => service["restart"] = json!("no"),
            5 => (service["volumes"], service["deploy"]) = (json!([format!("{name}:/data")]), json!({"replicas": 1})),
            6 => (service["x-runtime"], service["deploy"]) = (json!("container"), json!({"replicas": 2})),
            _ => {}
        }
        services[name] = service;
    }
    format!("{HOSTS}services: {services}\nvolumes: {{web: {{}}, api: {{}}, db: {{}}}}\n")
}

fn running(hosts: &[&LocalHost]) -> BTreeMap<&'static str, u64> {
    let count = |service| hosts.iter().map(|host| host.running(service).len() as u64).sum();
    SERVICES.into_iter().map(|service| (service, count(service))).collect()
}

#[test]
fn real_hosts_end_as_predicted() {
    let project = project("survive", HOSTS);
    project.hoist(&["hosts", "up"]);
    let memory = docker(&["info", "--format", "{{.MemTotal}}"]).parse().unwrap();
    let rounds: u64 = std::env::var("ROUNDS").map_or(2, |rounds| rounds.parse().unwrap());
    let hosts = project.hosts();
    for seed in 0..rounds {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut order: Vec<&LocalHost> = hosts.iter().collect();
        random.shuffle(&mut order);
        for (host, disk) in order.iter().zip(["disk=ssd", "disk=ssd", "disk=hdd", "disk=hdd"]) {
            project.hoist(&["hosts", "label", &host.name, disk]);
        }
        project.compose(&random_services(&mut random, memory));
        // With exit code 38, some replicas wait for a host. The prediction must handle these too.
        let up = project.run(&["up"]);
        assert!(matches!(up.code, Some(0 | 38)), "{up}");
        order.retain(|host| running(&[host]).values().any(|replicas| *replicas > 0));
        compare(&project, &hosts, random.choice(order).unwrap(), seed);
        project.compose(HOSTS);
        project.hoist(&["hosts", "up"]);
        project.hoist(&["down", "--volumes"]);
    }
}

fn compare(project: &Project, hosts: &[LocalHost], lost: &LocalHost, seed: u64) {
    let answer = project.run(&["hosts", "survive", "--format", "json"]);
    let survival = json(&answer.stdout);
    answer.exits(if survival["survives"] == true { 0 } else { 45 });
    let mut failures = survival["failures"].as_array().unwrap().iter();
    let predicted = failures.find(|failure| failure["failure"] == *lost.name).unwrap();
    let effects = predicted["effects"].as_array().unwrap();
    let volumes = lost.docker(&["volume", "ls", "--quiet"]);
    let lost_volumes = effects.iter().filter_map(|effect| effect["volume"].as_str());
    let mut lost_volumes: Vec<&str> = lost_volumes.collect();
    lost_volumes.sort_unstable();
    assert_eq!(lost_volumes, volumes.lines().collect::<Vec<_>>());

    let before = running(&hosts.iter().collect::<Vec<_>>());
    let remaining: Vec<&LocalHost> = hosts.iter().filter(|host| host.id != lost.id).collect();
    docker(&["kill", &lost.id]);
    wait_for("the cluster to notice", Duration::from_secs(180), || {
        let state = ["node", "inspect", "--format", "{{.Status.State}}", &lost.name];
        let is_down = |host: &&LocalHost| host.command(&state).output().unwrap().stdout == b"down\n";
        remaining
            .iter()
            .any(is_down)
            .then_some(())
            .ok_or_else(|| "it is not down".to_owned())
    });
    std::thread::sleep(SETTLING);
    let range = |service: &str| {
        let is_own = |effect: &&Value| {
            effect["kind"] == "replicas" && effect["service"] == format!("{}_{service}", project.name)
        };
        let own = effects.iter().find(is_own);
        own.map_or(before[service]..=before[service], |own| {
            own["least"].as_u64().unwrap()..=own["most"].as_u64().unwrap()
        })
    };
    let (after, _) = wait_for("the predicted replicas", Duration::from_secs(120), || {
        let after = running(&remaining);
        match after
            .iter()
            .all(|(service, replicas)| range(service).contains(replicas))
        {
            true => Ok(after),
            false => Err(format!("seed {seed}: {before:?} became {after:?}: {predicted:#}")),
        }
    });
    println!(
        "seed {seed}: {} predicted; {before:?} became {after:?}",
        predicted["result"]
    );
}
