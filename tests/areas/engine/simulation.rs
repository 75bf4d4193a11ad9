//! Compares simulated engines with real ones: both get the same calls, and their answers must be
//! equal. The calls are in `simulation/*.calls`. The scenarios in `simulation/scenarios/` compare
//! what takes time.

mod calls;
mod images;
mod real_cluster;
mod scenarios;
mod settings;
mod views;

use std::path::Path;

use calls::{answers, calls, send};
use hoist_simulated_engine::Simulation;
use hoist_test_support::{Cleanup, ENGINE_SOCKET};
use real_cluster::RealCluster;
use scenarios::{Scenario, scenarios};
use serde_json::{Value, json};

use crate::engine::busybox::build_busybox;
use crate::engine::engines::Daemon;

/// Describes the differences between two values, each with its place.
fn differences(place: &str, real: &Value, simulated: &Value, found: &mut Vec<String>) {
    match (real, simulated) {
        (Value::Object(one), Value::Object(other)) => {
            for (key, value) in one {
                let place = format!("{place}.{key}");
                differences(&place, value, other.get(key).unwrap_or(&json!("(missing)")), found);
            }
            for (key, value) in other.iter().filter(|(key, _)| !one.contains_key(*key)) {
                found.push(format!("{place}.{key}: only simulated: {value}"));
            }
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            for (index, (one, other)) in one.iter().zip(other).enumerate() {
                differences(&format!("{place}.{index}"), one, other, found);
            }
        }
        _ if real == simulated => {}
        _ => found.push(format!("{place}: {real}, simulated: {simulated}")),
    }
}

/// Places that depend on the machine of the real engine, or on how fast it is.
const VARYING: [&str; 3] = [
    // The storage driver.
    "json.answer.Driver",
    // The cluster fills them in some time after the creation of an object.
    ".Endpoint.Spec",
    ".Network.Spec.Labels",
];

/// What engine 29 reports and the simulation does not. Hoist reads none of it.
const NOT_SIMULATED_OF_29: [&str; 8] = [
    // These depend on the machine, and on the archive that the image came from.
    ".HostConfig.MaskedPaths",
    ".ImageManifestDescriptor.mediaType",
    ".ImageManifestDescriptor.size",
    ".ImageManifestDescriptor.annotations",
    // The number of free addresses of a network.
    ".answer.Status: {\"IPAM\"",
    // A rename adds names on a network without DNS, and a failed start drops that network.
    "renamed/json.answer.NetworkSettings.Networks.bridge.DNSNames",
    "rival/json.answer.NetworkSettings.Networks.bridge:",
    // The message has the id of an endpoint.
    "has active endpoints (name:\\\"sim-check-web\\\" id:",
];

/// Returns whether a difference is an address that engines since 28 choose at random.
fn is_random_address(difference: &str) -> bool {
    difference.ends_with("simulated: \"ADDRESS\"")
        && [".MacAddress: \"", ": \"fd"]
            .iter()
            .any(|real| difference.contains(real))
}

/// Removes ports that are published for IPv6, which some machines lack.
fn without_ipv6(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.retain(|item| {
                !["HostIp", "IP"]
                    .iter()
                    .any(|field| item.get(*field) == Some(&json!("::")))
            });
            items.iter_mut().for_each(without_ipv6);
            if items.iter().all(|item| item.get("PrivatePort").is_some()) {
                items.sort_by_key(|port| port["PrivatePort"].as_u64());
            }
        }
        Value::Object(fields) => {
            // Engine 29 gives a port that is not published an empty address.
            fields.retain(|name, value| name != "IP" || value != "");
            fields.values_mut().for_each(without_ipv6);
        }
        _ => {}
    }
}

/// Fails if the engines answer a call differently. The simulation follows engines 20.10 and 29,
/// so a version between them may show differences.
fn assert_equal_answers(text: &str, real: &Path, simulated: &Path) {
    let calls = calls(text);
    let version = send(real, "GET", "/version", "").1["ApiVersion"].take();
    let root = send(real, "GET", "/info", "").1["DockerRootDir"].take();
    let in_usual_folder = json!(answers(real, &calls))
        .to_string()
        .replace(root.as_str().unwrap(), "/var/lib/docker");
    let mut real: Vec<Value> = serde_json::from_str(&in_usual_folder).unwrap();
    let mut simulated = answers(simulated, &calls);
    real.iter_mut().chain(&mut simulated).for_each(without_ipv6);
    let mut found = Vec::new();
    for (call, (real, simulated)) in calls.iter().zip(real.iter().zip(&simulated)) {
        differences(&format!("{} {}", call.method, call.path), real, simulated, &mut found);
    }
    found.retain(|difference| !VARYING.iter().any(|place| difference.contains(place)));
    if version.as_str() >= Some("1.52") {
        let is_known = |difference: &str| NOT_SIMULATED_OF_29.iter().any(|place| difference.contains(place));
        found.retain(|difference| !is_known(difference) && !is_random_address(difference));
    }
    let (number, found) = (found.len(), found.join("\n"));
    assert!(number == 0, "{number} differences from API {version}:\n{found}");
}

/// Makes the only host of a simulation like the real one: its name, the version of its API, and an
/// image.
async fn simulate(real: &Path, image: &str, is_cluster: bool) -> Simulation {
    let read = |path: &str| send(real, "GET", path, "").1;
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let host = text(&read("/info")["Name"]);
    let simulation = match is_cluster {
        true => Simulation::cluster(&[&host]).await,
        false => Simulation::one_engine(&host).await,
    };
    simulation.set_api_version(&host, &text(&read("/version")["ApiVersion"]));
    if read("/info")["DriverStatus"]
        .to_string()
        .contains("io.containerd.snapshotter")
    {
        simulation.change(|state| state.use_containerd_store(&host));
    }
    simulation.push_image(image, read(&format!("/images/{image}/json"))["Config"].clone());
    let (repository, tag) = image.split_once(':').unwrap();
    let target = format!("/images/create?fromImage={repository}&tag={tag}");
    let pulled = simulation.change(|state| state.send(&host, "POST", &target, &Value::Null));
    pulled.unwrap();
    simulation
}

/// Compares the answers of both engines. The calls would block other tasks of the runtime.
async fn compare(calls: &'static str, real: &Path, simulation: &Simulation) {
    let (real, simulated) = (real.to_owned(), simulation.sockets().join("0"));
    let compared = tokio::task::spawn_blocking(move || assert_equal_answers(calls, &real, &simulated));
    if let Err(panic) = compared.await {
        std::panic::resume_unwind(panic.into_panic());
    }
}

async fn compare_with_engine_of_this_machine(calls: &'static str) {
    let real = Path::new(ENGINE_SOCKET);
    let simulation = simulate(real, "busybox:latest", false).await;
    compare(calls, real, &simulation).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_equal_those_of_a_real_engine() {
    let cleanup = Cleanup::default();
    for name in [
        "plain", "full", "rival", "renamed", "mounts", "from", "source", "more", "ends", "host", "a",
    ] {
        cleanup.container(&format!("sim-check-{name}"));
    }
    cleanup.volume("sim-check-one").volume("sim-check-two");
    compare_with_engine_of_this_machine(include_str!("simulation/containers.calls")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn networks_equal_those_of_a_real_engine() {
    let cleanup = Cleanup::default();
    cleanup.container("sim-check-web");
    for name in ["plain", "full", "six"] {
        cleanup.network(&format!("sim-check-{name}"));
    }
    compare_with_engine_of_this_machine(include_str!("simulation/networks.calls")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_equal_those_of_a_real_engine() {
    let cleanup = Cleanup::default();
    cleanup.container("sim-check-user");
    cleanup.volume("sim-check-plain").volume("sim-check-data");
    compare_with_engine_of_this_machine(include_str!("simulation/volumes.calls")).await;
}

/// Compares with a temporary engine, which is the only node of its cluster.
async fn compare_with_cluster(name: &str, calls: &'static str) {
    let daemon = Daemon::start(name).await;
    let engine = daemon.engine("here");
    engine.init_cluster("127.0.0.1", "127.0.0.1:2377", None).await.unwrap();
    build_busybox(&engine, "sim-check:1").await;
    let simulation = simulate(&daemon.socket(), "sim-check:1", true).await;
    compare(calls, &daemon.socket(), &simulation).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_objects_equal_those_of_a_real_cluster() {
    let calls = include_str!("simulation/cluster.calls");
    compare_with_cluster("hoist-engine-test-objects", calls).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_changes_equal_those_of_a_real_cluster() {
    let calls = include_str!("simulation/services.calls");
    compare_with_cluster("hoist-engine-test-services", calls).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ports_and_nodes_equal_those_of_a_real_cluster() {
    let calls = include_str!("simulation/nodes.calls");
    compare_with_cluster("hoist-engine-test-nodes", calls).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_equal_those_of_a_real_cluster() {
    let calls = include_str!("simulation/failures.calls");
    compare_with_cluster("hoist-engine-test-failures", calls).await;
}

/// Compares groups of scenarios on a cluster of managers. The scenarios of a group run at once.
async fn compare_scenarios(name: &str, hosts: usize, groups: Vec<Vec<Scenario>>) {
    let real = RealCluster::start(name, hosts).await;
    let names: Vec<String> = (0..hosts).map(|host| format!("lab-{host}")).collect();
    let simulation = Simulation::cluster(&names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let version = send(&real.sockets[0], "GET", "/version", "").1["ApiVersion"].take();
    for host in &names {
        simulation.set_api_version(host, version.as_str().unwrap());
        let pull = "/images/create?fromImage=sim-check&tag=1";
        simulation
            .change(|state| state.send(host, "POST", pull, &Value::Null))
            .unwrap();
    }
    let simulated = simulation.change(|state| state.clone());
    let compare = |scenario: &Scenario| scenario.compare(&real, &simulated, &names);
    for group in &groups {
        real.wait_until_idle();
        let found: Vec<String> = std::thread::scope(|scope| {
            let threads: Vec<_> = group.iter().map(|scenario| scope.spawn(|| compare(scenario))).collect();
            threads
                .into_iter()
                .filter_map(|thread| thread.join().unwrap().err())
                .collect()
        });
        let (number, found) = (found.len(), found.join("\n"));
        assert!(number == 0, "{number} scenarios differ from API {version}:\n{found}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scenarios_in_time_equal_those_of_a_real_cluster() {
    let independent = [
        include_str!("simulation/scenarios/updates.calls"),
        include_str!("simulation/scenarios/failures.calls"),
        include_str!("simulation/scenarios/resources.calls"),
    ];
    let groups = vec![
        independent.into_iter().flat_map(scenarios).collect(),
        scenarios(include_str!("simulation/scenarios/events.calls")),
        scenarios(include_str!("simulation/scenarios/drain.calls")),
    ];
    compare_scenarios("hoist-engine-test-scenarios", 1, groups).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "soak: outages on a real clock"]
async fn outages_equal_those_of_three_real_hosts() {
    let outages = scenarios(include_str!("simulation/scenarios/hosts.calls"));
    let groups = outages.into_iter().map(|scenario| vec![scenario]).collect();
    compare_scenarios("hoist-engine-test-outages", 3, groups).await;
}
