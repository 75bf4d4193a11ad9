//! Compares predicted failures with what the simulated cluster does after them, on random pools.

use std::collections::BTreeMap;

use hoist::plan::survival::{FailureDomain, Finding, Outcome, PoolModel, PoolRules, PoolState, Question, predict};
use hoist_engine::labels;
use hoist_simulated_engine::{Simulation, State};
use serde_json::{Value, json};

const POOLS: u64 = 1_000;
const HOSTS: [&str; 5] = ["lab-1", "lab-2", "lab-3", "lab-4", "lab-5"];
const RACKS: [&str; 3] = ["a", "b", "c"];

fn send(state: &mut State, method: &str, target: &str, body: &Value) -> Value {
    state.send(HOSTS[0], method, target, body).unwrap()
}

/// Returns a service for hosts with 4 CPUs and 8 GiB.
fn random_service(random: &mut fastrand::Rng, name: &str) -> Value {
    let mut spec = json!({
        "Name": name, "Mode": {"Replicated": {"Replicas": random.u8(1..=3)}},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "nginx", "Labels": {labels::SERVICE: name}},
            "Resources": {"Reservations": {
                "NanoCPUs": random.i64(0..3) * 1_000_000_000, "MemoryBytes": random.i64(0..7) << 30,
            }},
        },
    });
    let mut sometimes = |one_of: u8| random.u8(..one_of) == 0;
    if sometimes(8) {
        spec["Mode"] = json!({"Global": {}});
    } else if sometimes(5) {
        spec["TaskTemplate"]["Placement"]["MaxReplicas"] = json!(1);
    }
    if sometimes(4) {
        let rule = format!("node.labels.rack {} a", if sometimes(2) { "==" } else { "!=" });
        spec["TaskTemplate"]["Placement"]["Constraints"] = json!([rule]);
    }
    if sometimes(6) {
        let port = json!({"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 80, "PublishMode": "host"});
        spec["EndpointSpec"] = json!({"Ports": [port]});
    }
    if sometimes(12) {
        spec["TaskTemplate"]["RestartPolicy"] = json!({"Condition": "none"});
    }
    spec
}

fn fill(state: &mut State, random: &mut fastrand::Rng, hosts: &[&str]) {
    let managers = if random.u8(..4) == 0 { random.usize(1..=3) } else { 5 };
    for (index, host) in hosts.iter().enumerate() {
        state.label_node(host, &[("rack", RACKS[random.usize(..3)])]).unwrap();
        let is_drained = index > 0 && random.u8(..20) == 0;
        if index >= managers || is_drained {
            let mut node = send(state, "GET", &format!("/nodes/{host}"), &Value::Null);
            match is_drained {
                true => node["Spec"]["Availability"] = json!("drain"),
                false => node["Spec"]["Role"] = json!("worker"),
            }
            let target = format!("/nodes/{host}/update?version={}", node["Version"]["Index"]);
            send(state, "POST", &target, &node["Spec"]);
        }
    }
    for name in &["web", "api", "db"][..if random.u8(..3) == 0 { 3 } else { 2 }] {
        send(state, "POST", "/services/create", &random_service(random, name));
    }
}

/// Stops the hosts and lets the cluster do all it can. Returns whether it has a leader, and the
/// number of running containers of each service.
fn fail(state: &mut State, seed: u64, failed: &[String], hosts: &[&str]) -> (bool, BTreeMap<String, u64>) {
    state.run_in_time(seed);
    failed.iter().for_each(|host| state.stop_host(host));
    let end = state.now() + jiff::SignedDuration::from_mins(5);
    state.set_time(end);
    let mut running = BTreeMap::new();
    for host in hosts.iter().filter(|host| !failed.iter().any(|name| name == *host)) {
        let containers = state.send(host, "GET", "/containers/json", &Value::Null).unwrap();
        for container in containers.as_array().unwrap() {
            let service = container["Labels"][labels::SERVICE].as_str().unwrap();
            *running.entry(service.to_owned()).or_default() += 1;
        }
    }
    (state.leader().is_some(), running)
}

/// Returns the predicted outcome, after it has compared the prediction with the cluster.
async fn compare(seed: u64) -> Outcome {
    let mut random = fastrand::Rng::with_seed(seed);
    let (at_once, domain, size) = match random.u8(..8) {
        0 => (2, FailureDomain::Host, 5),
        1 => (1, FailureDomain::Label("rack".to_owned()), 4),
        2 | 3 => (1, FailureDomain::Host, 4),
        _ => (1, FailureDomain::Host, 3),
    };
    let hosts = &HOSTS[..size];
    let simulation = Simulation::cluster(hosts).await;
    simulation.change(|state| fill(state, &mut random, hosts));
    let manager = simulation.engines().manager.unwrap();
    let state = PoolState {
        nodes: manager.nodes().await.unwrap(),
        services: manager.services(&[]).await.unwrap(),
        tasks: manager.tasks(&[]).await.unwrap(),
        ..PoolState::default()
    };
    let rules = PoolRules {
        groups: Vec::new(),
        managers: None,
        manager_count: hoist::bootstrap::manager_count,
    };
    let pool = PoolModel::observed(&state, rules);
    let domains = vec![domain];
    let prediction = random.choice(predict(&pool, &Question { at_once, domains })).unwrap();
    let (has_leader, running) = simulation.change(|state| fail(state, seed, &prediction.hosts, hosts));
    let context = || format!("seed {seed}: {running:?}\n{prediction:#?}\n{:#?}", pool.workloads);
    let loses_quorum = (prediction.findings.iter()).any(|finding| matches!(finding, Finding::QuorumLost { .. }));
    assert_eq!(loses_quorum, !has_leader, "{}", context());
    let mut is_whole = has_leader;
    for workload in &pool.workloads {
        let is_left = |host: &&usize| !prediction.hosts.contains(&pool.nodes[**host].name);
        let whole = match workload.recovery {
            hoist::plan::survival::Recovery::Global => workload.hosts.iter().filter(is_left).count(),
            _ => workload.hosts.len(),
        } as u64;
        let range = prediction.findings.iter().find_map(|finding| match finding {
            Finding::ReplicasMissing {
                service, least, most, ..
            } if *service == workload.name => Some(*least..=*most),
            _ => None,
        });
        let after = running.get(&workload.name).copied().unwrap_or(0);
        assert!(
            range.unwrap_or(whole..=whole).contains(&after),
            "{}: {}",
            workload.name,
            context()
        );
        is_whole &= after == whole && (after > 0 || workload.hosts.is_empty());
    }
    match prediction.outcome() {
        Outcome::Survives => assert!(is_whole, "{}", context()),
        Outcome::Fails => assert!(!is_whole, "{}", context()),
        Outcome::MayFail => {}
    }
    prediction.outcome()
}

#[tokio::test]
#[expect(clippy::print_stdout, reason = "docs/internals/measurements.md quotes these numbers")]
async fn cluster_ends_as_predicted_on_random_pools() {
    let mut outcomes: BTreeMap<Outcome, u64> = BTreeMap::new();
    for seed in 0..POOLS {
        *outcomes.entry(compare(seed).await).or_default() += 1;
    }
    // A prediction that always says `may fail` would never be wrong.
    let share = |outcome| outcomes.get(&outcome).copied().unwrap_or(0) * 100 / POOLS;
    assert!(
        share(Outcome::Survives) > 20 && share(Outcome::Fails) > 20,
        "{outcomes:?}"
    );
    assert!(share(Outcome::MayFail) < 5, "{outcomes:?}");
    println!("{outcomes:?}");
}
