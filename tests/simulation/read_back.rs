//! Tests the messages of `up` about attributes that an engine accepts but does not apply.

use hoist_simulated_engine::Simulation;
use hoist_test_support::Project;
use serde_json::json;

use crate::deploy::{plan, up};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_attribute_is_a_warning_and_with_strict_an_error() {
    let simulation = Simulation::one_engine("engine").await;
    simulation.change(|state| state.discard_setting("engine", "MemorySwappiness"));
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "read-back");
    project.set("DOCKER_HOST", &format!("unix://{}/0", simulation.sockets().display()));
    project.compose("services: {web: {image: web, mem_swappiness: 10}}");
    let dropped = "did not apply an attribute: mem_swappiness";
    assert!(project.stderr_of(0, &["up"]).contains(dropped));
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    project.run(&["--strict", "up"]).fails(36, &[dropped]);
    // The engine adds `label=disable` to these options.
    project.compose("services: {web: {image: web, pid: host, security_opt: [no-new-privileges]}}");
    project.hoist(&["--strict", "up"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn container_that_the_file_names_is_no_difference() {
    let simulation = Simulation::one_engine("engine").await;
    let vpn = "services:\n  vpn: {image: vpn, container_name: vpn}\n";
    up(&simulation, vpn).await.unwrap();
    simulation.change(|state| {
        let body = json!({"Image": "vpn", "Cmd": ["sleep", "1d"]});
        state
            .send("engine", "POST", "/containers/create?name=other", &body)
            .unwrap();
        state
            .send("engine", "POST", "/containers/other/start", &json!(null))
            .unwrap();
    });
    let shares = "network_mode: 'container:vpn', pid: 'container:other', volumes_from: ['container:vpn']";
    let file = format!("{vpn}  web: {{image: web, {shares}}}");
    up(&simulation, &file).await.unwrap();
    let left = plan(&simulation, &file).await;
    assert!(left.is_empty(), "{left:#?}");
    assert!(!plan(&simulation, &file.replace(":other", ":third")).await.is_empty());
}
