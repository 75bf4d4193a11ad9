//! Tests what `up` says about attributes that an engine accepts but does not apply.

use hoist_simulated_engine::Simulation;
use hoist_test_support::Project;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_attribute_is_a_warning_and_with_strict_an_error() {
    let simulation = Simulation::one_engine("engine").await;
    simulation.change(|state| state.discard_setting("engine", "MemorySwappiness"));
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "read-back");
    project.set("DOCKER_HOST", &format!("unix://{}/0", simulation.sockets().display()));
    project.compose("services: {web: {image: web, mem_swappiness: 10}}");
    let dropped = "did not take over an attribute: mem_swappiness";
    assert!(project.stderr_of(0, &["up"]).contains(dropped));
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    project.run(&["--strict", "up"]).fails(36, &[dropped]);
    // The engine adds `label=disable` to these options.
    project.compose("services: {web: {image: web, pid: host, security_opt: [no-new-privileges]}}");
    project.hoist(&["--strict", "up"]);
}
