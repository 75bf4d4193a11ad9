//! Tests differences that the change of one value in `changes` does not cover.

use hoist_simulated_engine::Simulation;
use serde_json::json;

use crate::changes::shown;
use crate::deploy::{plan, up};

fn web(attributes: &str) -> String {
    format!("services: {{web: {{image: 'web:1', {attributes}}}}}")
}

/// Deploys a service with the first attributes. Returns the paths that a plan shows for the second.
async fn change(simulation: &Simulation, before: &str, after: &str) -> Vec<String> {
    up(simulation, &web(before)).await.unwrap();
    shown(&plan(simulation, &web(after)).await).into_iter().collect()
}

#[tokio::test]
async fn two_ports_with_one_target_are_both_compared() {
    let engine = Simulation::one_engine("engine").await;
    let shown = change(&engine, "ports: ['81:80', '89:80']", "ports: ['82:80', '89:80']").await;
    assert_eq!(shown, ["ports[80/tcp].published"]);
}

#[tokio::test]
async fn removed_attribute_is_shown_despite_the_engine_default() {
    let engine = Simulation::one_engine("engine").await;
    assert_eq!(change(&engine, "hostname: a", "").await, ["hostname"]);
}

#[tokio::test]
async fn variables_of_the_image_are_no_difference() {
    let engine = Simulation::one_engine("engine").await;
    engine.push_image("web:1", json!({"Env": ["MODE=image"], "Cmd": ["serve"]}));
    assert_eq!(change(&engine, "", "tty: true").await, ["tty"]);
}

#[tokio::test]
async fn spelling_of_capabilities_is_no_difference() {
    let engine = Simulation::one_engine("engine").await;
    assert_eq!(
        change(&engine, "cap_add: [CAP_CHOWN]", "cap_add: [chown]").await,
        [""; 0]
    );
}

#[tokio::test]
async fn limit_that_someone_changed_is_shown() {
    let engine = Simulation::one_engine("engine").await;
    let file = web("cpu_shares: 10");
    up(&engine, &file).await.unwrap();
    let limits = json!({"CpuShares": 20});
    engine
        .change(|state| state.send("engine", "POST", "/containers/shop-web-1/update", &limits))
        .unwrap();
    assert!(shown(&plan(&engine, &file).await).contains("cpu_shares"));
}

#[tokio::test]
async fn writable_submounts_are_no_difference_on_an_older_engine() {
    let engine = Simulation::one_engine("engine").await;
    engine.set_api_version("engine", "1.41");
    engine.change(|state| state.make_path("engine", "/a"));
    let mount = "volumes: [{type: bind, source: /a, target: /a, read_only: true, bind: {recursive: writable}}]";
    assert_eq!(change(&engine, mount, &format!("{mount}, tty: true")).await, ["tty"]);
}
