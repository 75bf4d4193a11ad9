//! Tests the limit for logs. Simulated engines keep all logs by default.

use hoist_simulated_engine::Simulation;
use serde_json::{Value, json};

use crate::deploy::{plan, up};

fn web(attributes: &str) -> String {
    format!("services: {{web: {{image: web, {attributes}}}}}")
}

fn log_driver(simulation: &Simulation) -> Value {
    simulation.objects()["cluster"]["services"]["shop_web"]["Spec"]["TaskTemplate"]["LogDriver"].clone()
}

/// Lets a host report these settings for the next container that it is asked about.
fn report_once(simulation: &Simulation, host: &str, config: Value) {
    let container = json!({"HostConfig": {"LogConfig": config}});
    simulation.change(|state| state.answer_instead(host, "GET /containers/*/json", 1, Ok(container)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limit_comes_only_with_new_replicas_and_stays() {
    let simulation = Simulation::cluster(&["lab-1", "lab-2"]).await;
    report_once(&simulation, "lab-2", json!({"Type": "journald"}));
    up(&simulation, &web("")).await.unwrap();
    assert_eq!(log_driver(&simulation), Value::Null, "a host has another driver");

    assert!(plan(&simulation, &web("")).await.is_empty());
    up(&simulation, &web("deploy: {replicas: 2}")).await.unwrap();
    assert_eq!(log_driver(&simulation), Value::Null, "scaling replaces nothing");

    up(&simulation, &web("user: a")).await.unwrap();
    let limit = json!({"Name": "json-file", "Options": {"max-size": "20m", "max-file": "5"}});
    assert_eq!(log_driver(&simulation), limit);
    assert!(plan(&simulation, &web("user: a")).await.is_empty());
    up(&simulation, &web("user: a, deploy: {replicas: 3}")).await.unwrap();
    assert_eq!(log_driver(&simulation), limit);

    let unlimited = web("user: a, logging: {driver: json-file}");
    up(&simulation, &unlimited).await.unwrap();
    assert_eq!(log_driver(&simulation), json!({"Name": "json-file"}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_get_the_limit_only_on_a_pool() {
    let file = web("x-runtime: container");
    for (simulation, is_limited) in [
        (Simulation::cluster(&["lab-1"]).await, true),
        (Simulation::one_engine("lab-1").await, false),
    ] {
        up(&simulation, &file).await.unwrap();
        assert_eq!(simulation.objects().to_string().contains("max-size"), is_limited);
        assert!(plan(&simulation, &file).await.is_empty());
    }
}
