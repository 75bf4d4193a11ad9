//! The behaviour of a simulated cluster that `tests/areas/engine/simulation.rs` cannot compare with one
//! real engine: several hosts, their faults, and durations.

mod client;
mod in_time;
mod membership;
mod outages;
mod placement;

use hoist_simulated_engine::{Simulation, State};
use jiff::SignedDuration;
use serde_json::{Value, json};

const HOSTS: [&str; 3] = ["lab-1", "lab-2", "lab-3"];

async fn cluster() -> State {
    Simulation::cluster(&HOSTS).await.change(|state| state.clone())
}

/// Returns three managers that run in time, for each of some seeds.
async fn timed_clusters() -> impl Iterator<Item = State> {
    let state = cluster().await;
    (0..10).map(move |seed| {
        let mut state = state.clone();
        state.run_in_time(seed);
        state
    })
}

fn pass(state: &mut State, seconds: i64) {
    state.set_time(state.now() + SignedDuration::from_secs(seconds));
}

/// Sends a call to the leader.
fn send(state: &mut State, method: &str, target: &str, body: &Value) -> Value {
    let leader = state.leader().unwrap().to_owned();
    state.send(&leader, method, target, body).unwrap()
}

fn get(state: &mut State, target: &str) -> Value {
    send(state, "GET", target, &Value::Null)
}

/// Changes the specification of a service or a node.
fn edit(state: &mut State, target: &str, change: impl FnOnce(&mut Value)) {
    let mut object = get(state, target);
    change(&mut object["Spec"]);
    let target = format!("{target}/update?version={}", object["Version"]["Index"]);
    send(state, "POST", &target, &object["Spec"]);
}

fn web(replicas: u64) -> Value {
    json!({
        "Name": "web", "Mode": {"Replicated": {"Replicas": replicas}},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx", "Init": true}},
    })
}

/// Creates a service and waits for its replicas.
fn deploy(state: &mut State, service: &Value) {
    send(state, "POST", "/services/create", service);
    pass(state, 60);
    state.reset_lowest_ready();
}

/// Returns the sorted states of the tasks that should run.
fn states(state: &mut State) -> Vec<String> {
    let tasks = get(state, r#"/tasks?filters={"desired-state":["running"]}"#);
    let tasks = tasks.as_array().unwrap().iter();
    let mut states: Vec<String> = tasks
        .map(|task| task["Status"]["State"].as_str().unwrap().to_owned())
        .collect();
    states.sort();
    states
}

fn containers(state: &mut State, host: &str) -> usize {
    let running = state.send(host, "GET", "/containers/json", &Value::Null).unwrap();
    running.as_array().unwrap().len()
}
