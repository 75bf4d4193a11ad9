//! Tests pools with a host of another platform. The simulated registry has only `linux/amd64`.

use hoist_simulated_engine::Simulation;

use crate::deploy::{check, up};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn image_must_have_the_platform_of_each_eligible_host() {
    let simulation = Simulation::cluster(&["lab-1", "lab-2"]).await;
    let web = |attributes: &str| format!("services: {{web: {{image: nginx, {attributes}}}}}");
    check(&simulation, &web("")).await.unwrap();
    simulation.change(|state| state.set_architecture("lab-2", "aarch64"));
    let message = "service `web`: its image `nginx` is for linux/amd64, but lab-2 is linux/arm64\n";
    assert_eq!(check(&simulation, &web("")).await.unwrap_err().to_string(), message);

    let constrained = web("deploy: {placement: {constraints: [node.platform.arch == x86_64]}}");
    check(&simulation, &constrained).await.unwrap();
    up(&simulation, &constrained).await.unwrap();
    // The image is not new, but the host is new to the service.
    assert_eq!(check(&simulation, &web("")).await.unwrap_err().to_string(), message);
}
