//! Counts the calls of commands that must answer at once, and tests `up --timings`.

use std::time::Duration;

use hoist_engine::read_ahead::{ReadAhead, Reads};
use hoist_engine::{Endpoint, Engine};
use hoist_simulated_engine::Simulation;
use hoist_test_support::Project;
use serde_json::{Value, json};

use crate::deploy::{plan, up};

const HOSTS: [&str; 3] = ["lab-1", "lab-2", "lab-3"];

fn services(count: usize) -> String {
    let services = (0..count).map(|number| format!("  web{number}: {{image: web}}\n"));
    format!("services:\n{}", services.collect::<String>())
}

fn global(count: usize) -> String {
    services(count).replace("image: web", "image: web, deploy: {mode: global}")
}

pub fn on_one_engine(simulation: &Simulation, name: &str) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), name);
    project.set("DOCKER_HOST", &format!("unix://{}/0", simulation.sockets().display()));
    project.compose(&services(2));
    project
}

/// Returns the calls that a host has received, sorted and without ids.
fn received(calls: &[String], host: &str) -> Vec<String> {
    let without_ids = |call: &str| {
        let parts = call.split('/').map(|part| if part.len() > 20 { "ID" } else { part });
        parts.collect::<Vec<_>>().join("/")
    };
    let own = calls.iter().filter_map(|call| call.strip_prefix(host));
    let mut own: Vec<String> = own.map(|call| without_ids(call.trim())).collect();
    own.sort();
    own
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_of_an_observation_do_not_grow_with_services() {
    for count in [1, 12] {
        let simulation = Simulation::cluster(&HOSTS).await;
        up(&simulation, &global(count)).await.unwrap();
        simulation.take_calls();
        assert!(plan(&simulation, &global(count)).await.is_empty());
        let calls = simulation.take_calls();
        let of_host = [
            // Those of the project, and the keepers of images.
            "GET /containers/json",
            "GET /containers/json",
            "GET /images/ID/json",
            "GET /images/json",
            "GET /networks",
            "GET /volumes",
        ];
        assert_eq!(received(&calls, "lab-2"), of_host);
        assert_eq!(received(&calls, "lab-3"), of_host);
        assert_eq!(received(&calls, "lab-1").len(), of_host.len() + 11, "{calls:#?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_services_share_one_list_of_nodes() {
    let simulation = Simulation::cluster(&HOSTS).await;
    up(&simulation, &services(1)).await.unwrap();
    let lists = || {
        let calls = simulation.take_calls();
        calls.iter().filter(|call| call.ends_with("GET /nodes")).count()
    };
    let for_one = lists();
    up(&simulation, &services(13)).await.unwrap();
    assert!(lists() <= for_one);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_without_changes_make_few_calls() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "calls");
    project.hoist(&["up", "--detach"]);
    let calls_of = |arguments: &[&str]| {
        simulation.take_calls();
        project.hoist(arguments);
        received(&simulation.take_calls(), "engine")
    };
    assert_eq!(calls_of(&["--help"]), [""; 0]);
    assert_eq!(calls_of(&["config"]), [""; 0]);
    assert_eq!(
        calls_of(&["ps"]),
        [
            "GET /containers/json",
            "GET /images/ID/json",
            "GET /networks",
            "GET /version",
            "GET /volumes"
        ]
    );
    let comparison = [
        "GET /_ping",
        "GET /containers/ID/json",
        "GET /containers/ID/json",
        "GET /containers/json",
        "GET /images/ID/json",
        "GET /images/json",
        "GET /networks",
        "GET /version",
        "GET /volumes",
    ];
    assert_eq!(calls_of(&["plan"]), comparison);
    assert_eq!(calls_of(&["up", "--detach"]), comparison);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timings_show_steps_within_their_phase() {
    let simulation = Simulation::one_engine("engine").await;
    let project = on_one_engine(&simulation, "timings");
    let progress = project.stderr_of(0, &["--progress", "json", "up", "--wait", "--timings"]);
    let lines = progress
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let timings: Vec<Value> = lines.filter(|line| line["kind"] == "timing").collect();
    let period = |name: &str| {
        let found = timings.iter().find(|timing| timing["name"] == name).expect(name);
        let start = found["start"].as_f64().unwrap();
        (start, start + found["seconds"].as_f64().unwrap())
    };
    let (execute, web) = (period("execute"), period("service `web0`"));
    // Each number is rounded to a millisecond.
    assert!(execute.0 <= web.0 && web.1 <= execute.1 + 0.003, "{progress}");
    // A container without a healthcheck must run for 0.3 s.
    assert!(web.1 - web.0 >= 0.29, "{progress}");

    assert!(
        project
            .stderr_of(0, &["up", "--wait", "--timings"])
            .contains("PHASE OR STEP")
    );
    let log = project.stderr_of(0, &["-v", "up", "--wait"]);
    assert!(log.contains("phase{of=\"observe\"}: ended took="), "{log}");
    assert!(!log.contains("PHASE OR STEP"), "{log}");
}

/// Returns an engine that has been asked for its volumes ahead, and then got the volume `later`.
async fn read_ahead(simulation: &Simulation) -> (Engine, ReadAhead) {
    let socket = simulation.sockets().join("0");
    let engine = || Engine::new("engine", &Endpoint::Unix { socket: socket.clone() }).unwrap();
    let (recorded, recording) = (engine(), ReadAhead::expecting(Reads::new()));
    recording.start([&recorded]);
    recorded.volumes(&[]).await.unwrap();
    let mut reads = recording.end();
    // A stream must not be requested, even if the stored list has one.
    reads.get_mut("engine").unwrap().push("/events".to_owned());
    simulation.take_calls();

    let (engine, ahead) = (engine(), ReadAhead::expecting(reads));
    ahead.start([&engine]);
    let mut calls = Vec::new();
    while calls.is_empty() {
        tokio::time::sleep(Duration::from_millis(5)).await;
        calls = received(&simulation.take_calls(), "engine");
    }
    assert_eq!(calls, ["GET /volumes"]);
    let created = simulation.change(|state| state.send("engine", "POST", "/volumes/create", &json!({"Name": "later"})));
    created.unwrap();
    (engine, ahead)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn early_answer_is_not_used_twice_late_or_after_a_change() {
    for reason in ["used", "late", "change", "lock"] {
        let simulation = Simulation::one_engine("engine").await;
        let (engine, ahead) = read_ahead(&simulation).await;
        match reason {
            "used" => drop(engine.volumes(&[]).await),
            "late" => tokio::time::sleep(Duration::from_secs(2)).await,
            "change" => drop(engine.remove_volume("missing", true).await),
            _ => drop(ahead.end()),
        }
        assert_eq!(engine.volumes(&[]).await.unwrap().len(), 1, "{reason}");
    }
}
