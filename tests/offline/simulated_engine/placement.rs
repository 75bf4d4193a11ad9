//! Where a simulated cluster runs replicas, and how they follow changes of nodes.

use hoist_simulated_engine::Simulation;
use serde_json::{Value, json};

use super::{HOSTS, send};

fn service(replicas: u64, placement: &Value) -> Value {
    json!({
        "Name": "web", "Mode": {"Replicated": {"Replicas": replicas}},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}, "Placement": placement},
    })
}

/// Returns the host and the state of each task that should run, in order.
fn tasks(simulation: &Simulation) -> Vec<String> {
    let objects = simulation.objects();
    let tasks = objects["cluster"]["tasks"].as_object().unwrap().values();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let wanted = tasks.filter(|task| task["DesiredState"] == "running");
    let mut found: Vec<String> = wanted
        .map(|task| format!("{} {}", text(&task["NodeID"]), text(&task["Status"]["State"])))
        .collect();
    found.sort();
    found
}

async fn cluster_with(service: Value) -> Simulation {
    let simulation = Simulation::cluster(&HOSTS).await;
    simulation.change(|state| send(state, "POST", "/services/create", &service));
    simulation
}

#[tokio::test]
async fn replicas_spread_over_hosts_and_leave_drained_ones() {
    let simulation = cluster_with(service(3, &json!({}))).await;
    assert_eq!(tasks(&simulation), ["lab-1 running", "lab-2 running", "lab-3 running"]);
    simulation.change(|state| {
        let node = send(state, "GET", "/nodes/lab-2", &Value::Null);
        let mut spec = node["Spec"].clone();
        spec["Availability"] = json!("drain");
        let target = format!("/nodes/lab-2/update?version={}", node["Version"]["Index"]);
        send(state, "POST", &target, &spec);
    });
    let left = tasks(&simulation);
    assert_eq!(left.len(), 3);
    assert!(left.iter().all(|task| !task.starts_with("lab-2")), "{left:?}");
}

#[tokio::test]
async fn replicas_without_an_eligible_host_wait_for_one() {
    let placement = json!({"Constraints": ["node.labels.disk == ssd"], "MaxReplicas": 1});
    let simulation = cluster_with(service(2, &placement)).await;
    assert_eq!(tasks(&simulation), [" pending", " pending"]);
    simulation
        .change(|state| state.label_node("lab-3", &[("disk", "ssd")]))
        .unwrap();
    assert_eq!(tasks(&simulation), [" pending", "lab-3 running"]);
    simulation
        .change(|state| state.label_node("lab-1", &[("disk", "ssd")]))
        .unwrap();
    assert_eq!(tasks(&simulation), ["lab-1 running", "lab-3 running"]);
}

#[tokio::test]
async fn replicas_start_while_healthchecks_wait() {
    let mut checked = service(1, &json!({}));
    checked["TaskTemplate"]["ContainerSpec"]["Healthcheck"] = json!({"Test": ["CMD", "curl", "localhost"]});
    let simulation = Simulation::cluster(&["lab-1"]).await;
    simulation.change(|state| {
        state.hold_health(true);
        send(state, "POST", "/services/create", &checked);
    });
    assert_eq!(tasks(&simulation), ["lab-1 starting"]);
    checked["TaskTemplate"]["ForceUpdate"] = json!(1);
    let status = |simulation: &Simulation| {
        let service = simulation.change(|state| send(state, "GET", "/services/web", &Value::Null));
        service["UpdateStatus"]["State"].clone()
    };
    simulation.change(|state| {
        let version = send(state, "GET", "/services/web", &Value::Null)["Version"]["Index"].clone();
        let target = format!("/services/web/update?version={version}");
        send(state, "POST", &target, &checked);
    });
    assert_eq!(status(&simulation), "updating");
    simulation.change(|state| state.hold_health(false));
    assert_eq!(status(&simulation), "completed");
    assert_eq!(tasks(&simulation), ["lab-1 running"]);
}

#[tokio::test]
async fn global_task_waits_for_its_port_and_its_memory() {
    let port = json!({"Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 80, "PublishMode": "host"}]});
    let memory = json!({"Reservations": {"MemoryBytes": 5_i64 << 30}});
    for (ports, resources) in [(port, json!({})), (json!({}), memory)] {
        let mut first = service(1, &json!({"Constraints": ["node.hostname == lab-2"]}));
        (first["EndpointSpec"], first["TaskTemplate"]["Resources"]) = (ports, resources);
        let mut global = first.clone();
        (global["Name"], global["Mode"]) = (json!("agent"), json!({"Global": {}}));
        let simulation = cluster_with(first).await;
        simulation.change(|state| send(state, "POST", "/services/create", &global));
        assert_eq!(tasks(&simulation), ["lab-2 pending", "lab-2 running"]);
        simulation.change(|state| send(state, "DELETE", "/services/web", &Value::Null));
        assert_eq!(tasks(&simulation), ["lab-2 running"]);
    }
}
