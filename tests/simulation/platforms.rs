//! Tests pools with a host of another platform. The simulated registry has only `linux/amd64`.

use hoist::deploy::Deployment;
use hoist::deploy::steps::execute::execute;
use hoist_simulated_engine::Simulation;

use crate::deploy::{check, load_as, operator, plan, up};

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ingress_image_of_another_platform_is_not_used() {
    let (laptop, simulation) = (
        Simulation::one_engine("laptop").await,
        Simulation::cluster(&["lab-1"]).await,
    );
    simulation.change(|state| state.set_architecture("lab-1", "aarch64"));
    let digest = hoist::plan::digest::of(&include_str!("../../provision/ingress/Dockerfile"));
    up(
        &laptop,
        &format!("services: {{built: {{image: 'hoist-ingress:{digest:.12}'}}}}"),
    )
    .await
    .unwrap();
    let web = "services: {web: {image: nginx, x-ingress: {port: 80}}}";
    let (project, builder) = (load_as("shop", web).into(), laptop.engines().hosts.into_values().next());
    let deployment = Deployment::new(project, &operator(), simulation.engines(), builder, Default::default());
    execute(&plan(&simulation, web).await, &deployment).await.unwrap();

    let objects = simulation.objects();
    let services = objects["cluster"]["services"].as_object().unwrap();
    assert!(services.len() > 1);
    for (_, service) in services.iter().filter(|(name, _)| *name != "shop_web") {
        let task = &service["Spec"]["TaskTemplate"];
        assert!(
            task["ContainerSpec"]["Image"].as_str().unwrap().starts_with("haproxy"),
            "{task}"
        );
        assert_eq!(task["LogDriver"]["Options"]["max-size"], "20m");
    }
}
