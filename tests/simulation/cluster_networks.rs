//! Tests networks that the cluster and its hosts set up and remove in the background.

use std::time::Duration;

use hoist_simulated_engine::{Refusal, Simulation};
use serde_json::json;

use crate::deploy::{plan, up, up_within};

const SHOP: &str = "
services: {web: {image: web, x-runtime: container}}
networks: {default: {ipam: {config: [{subnet: 10.9.0.0/24}]}, labels: {tier: front}}}";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn network_is_not_recreated_while_a_host_has_the_former_one() {
    let simulation = Simulation::cluster(&["lab-1", "lab-2"]).await;
    up(&simulation, SHOP).await.unwrap();
    simulation.change(|state| state.answer_instead("lab-2", "GET /networks/*", usize::MAX, Ok(json!({}))));
    let failure = up_within(&simulation, &SHOP.replace("front", "back"), Duration::from_secs(1)).await;
    let failure = failure.unwrap_err().to_string();
    assert!(failure.contains("lab-2 still has the former one"), "{failure}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn network_that_the_cluster_does_not_allocate_is_reported() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    simulation.change(|state| state.answer_instead("lab-1", "GET /networks/*", usize::MAX, Ok(json!({"Driver": ""}))));
    let failure = up_within(&simulation, SHOP, Duration::from_secs(1)).await;
    let failure = failure.unwrap_err().to_string();
    assert!(failure.contains("does not assign its subnets"), "{failure}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_container_is_replaced_during_network_removal() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    up(&simulation, SHOP).await.unwrap();
    simulation.change(|state| {
        state
            .send("lab-1", "POST", "/containers/shop-web-1/stop", &json!(null))
            .unwrap();
        for (call, message) in [
            (
                "POST /networks/*/disconnect",
                "container 1 is not connected to the network 2",
            ),
            ("POST /containers/*/start", "network shop_default not found"),
            ("POST /containers/*/start", "attaching to network failed"),
        ] {
            let message = message.to_owned();
            state.answer_instead("lab-1", call, 1, Err(Refusal { status: 500, message }));
        }
    });
    let changed = SHOP.replace("front", "back");
    up(&simulation, &changed).await.unwrap();
    assert!(plan(&simulation, &changed).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn auxiliary_addresses_do_not_recreate_an_overlay_network() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    let reserving = SHOP.replace("/24", "/24, aux_addresses: {a: 10.9.0.7}");
    let notes = plan(&simulation, &reserving).await.notes;
    assert!(
        notes.iter().any(|note| note.message.contains("`aux_addresses`")),
        "{notes:?}"
    );
    up(&simulation, SHOP).await.unwrap();
    assert!(plan(&simulation, &reserving).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endpoint_is_reset_after_a_failed_first_start() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    let message = "failed to set up container networking: network qi5mzu not found".to_owned();
    let refusal = Err(Refusal { status: 404, message });
    simulation.change(|state| state.answer_instead("lab-1", "POST /containers/*/start", 1, refusal));
    let fixed = SHOP.replace("web,", "web, networks: {default: {ipv4_address: 10.9.0.7}},");
    up(&simulation, &fixed).await.unwrap();

    let calls = simulation.take_calls();
    let actions = calls.iter().filter_map(|call| call.rsplit('/').next());
    let actions = Vec::from_iter(actions.filter(|own| ["start", "connect", "disconnect"].contains(own)));
    assert_eq!(actions, ["start", "connect", "start"]);
    let engine = &simulation.engines().hosts["lab-1"];
    let container = json!(engine.inspect_container("shop-web-1").await.unwrap());
    let endpoint = &container["NetworkSettings"]["Networks"]["shop_default"];
    assert_eq!(endpoint["IPAddress"], "10.9.0.7");
    assert!(endpoint["Aliases"].as_array().unwrap().contains(&json!("web")));
}
