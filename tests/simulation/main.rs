//! Deploys projects to simulated engines. These tests need no Docker Engine.

mod attributes;
mod calls;
mod changes;
mod cluster_networks;
mod deploy;
mod differences;
mod handover;
mod log_limits;
mod moved_names;
mod platforms;
mod read_back;
mod secret_values;
mod seeds;
mod status;
mod survival;

use std::time::Duration;

use deploy::{down, plan, up, up_within};
use hoist::deploy::operator::Operator;
use hoist::plan::UpOptions;
use hoist_simulated_engine::{Refusal, Simulation};
use serde_json::{Value, json};

/// The system's allocator takes a fifth of the time of a seed.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A project with all kinds of objects and both runtimes.
const SHOP: &str = "
services:
  web:
    image: nginx:1.27
    ports: ['8080:80']
    networks: [front, back]
    depends_on: {db: {condition: service_healthy}}
    configs: [{source: page, target: /srv/page.html}]
  db:
    image: postgres:17
    volumes: ['data:/var/lib/postgresql/data']
    networks: [back]
    secrets: [password]
    healthcheck: {test: [CMD, pg_isready]}
  agent:
    image: busybox
    command: [tail, -f, /dev/null]
    x-runtime: container
    deploy: {replicas: 2}
networks: {front: {}, back: {internal: true}}
volumes: {data: {}}
configs: {page: {content: hello}}
secrets: {password: {environment: PASSWORD}}
";

fn names(objects: &Value, path: &str) -> Vec<String> {
    let found = objects.pointer(path).and_then(Value::as_object);
    found.into_iter().flat_map(|found| found.keys().cloned()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn project_runs_on_one_engine() {
    let simulation = Simulation::one_engine("engine").await;
    up(&simulation, SHOP).await.unwrap();
    let objects = simulation.objects();
    let mut containers = names(&objects, "/engine/containers");
    containers.sort();
    assert_eq!(containers, ["shop-agent-1", "shop-agent-2", "shop-db-1", "shop-web-1"]);
    assert_eq!(names(&objects, "/engine/volumes"), ["shop_data"]);
    let web = &objects["engine"]["containers"]["shop-web-1"];
    assert!(web["Files"].get("/srv/page.html").is_some(), "{web:#}");
    assert_eq!(web["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"], "8080");
    let second = plan(&simulation, SHOP).await;
    assert!(second.is_empty(), "{second:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn project_runs_on_a_cluster() {
    let hosts = ["lab-1", "lab-2", "lab-3"];
    let simulation = Simulation::cluster(&hosts).await;
    up(&simulation, SHOP).await.unwrap();
    let objects = simulation.objects();
    assert_eq!(names(&objects, "/cluster/services"), ["shop_db", "shop_web"]);
    for task in ["shop_db.1", "shop_web.1"] {
        assert_eq!(
            objects["cluster"]["tasks"][task]["Status"]["State"], "running",
            "{objects:#}"
        );
    }
    // One of them records the host of the volume.
    assert_eq!(names(&objects, "/cluster/configs").len(), 2);
    assert_eq!(names(&objects, "/cluster/secrets").len(), 1);
    let second = plan(&simulation, SHOP).await;
    assert!(second.is_empty(), "{second:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn config_and_secret_with_the_same_key_keep_their_contents() {
    let simulation = Simulation::one_engine("engine").await;
    let file = "
services: {web: {image: web, configs: [app], secrets: [app]}}
configs: {app: {content: text}}
secrets: {app: {environment: KEY}}";
    up(&simulation, file).await.unwrap();
    let files = &simulation.objects()["engine"]["containers"]["shop-web-1"]["Files"];
    assert_ne!(files["/run/secrets/app"].as_str().unwrap(), files["/app"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_deployments_have_equal_objects() {
    let (one, other) = (
        Simulation::one_engine("engine").await,
        Simulation::one_engine("engine").await,
    );
    tokio::try_join!(up(&one, SHOP), up(&other, SHOP)).unwrap();
    assert_eq!(one.objects(), other.objects());
    let labels = json!({"Name": "other", "Labels": {"created": "by hand"}});
    other
        .change(|state| state.send("engine", "POST", "/volumes/create", &labels))
        .unwrap();
    assert_ne!(one.objects(), other.objects());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_and_new_engines_leave_no_difference() {
    let shop = SHOP.replace("x-runtime: container", "labels: {old: 'true'}");
    for simulation in [
        Simulation::one_engine("lab-1").await,
        Simulation::cluster(&["lab-1"]).await,
    ] {
        simulation.set_api_version("lab-1", "1.41");
        up(&simulation, &shop).await.unwrap();
        // The engine is upgraded.
        for version in ["1.41", "1.55"] {
            simulation.set_api_version("lab-1", version);
            let next = plan(&simulation, &shop).await;
            assert!(next.is_empty(), "{version}: {next:#?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_service_is_created_again() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    let web = "services: {web: {image: nginx, deploy: {replicas: 2}}}";
    up(&simulation, web).await.unwrap();
    let before = simulation.objects();
    simulation
        .change(|state| state.send("lab-1", "DELETE", "/services/shop_web", &Value::Null))
        .unwrap();
    assert!(!plan(&simulation, web).await.is_empty());
    up(&simulation, web).await.unwrap();
    assert_eq!(simulation.objects(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deployment_waits_for_healthchecks() {
    for simulation in [
        Simulation::one_engine("lab-1").await,
        Simulation::cluster(&["lab-1"]).await,
    ] {
        simulation.change(|state| state.hold_health(true));
        let web = "services: {web: {image: nginx, healthcheck: {test: [CMD, curl, localhost]}}}";
        let mut deployment = std::pin::pin!(up(&simulation, web));
        let waits = tokio::time::timeout(Duration::from_secs(2), &mut deployment).await;
        assert!(waits.is_err(), "{waits:?}");
        simulation.change(|state| state.hold_health(false));
        deployment.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wait_for_a_healthcheck_does_not_delay_other_steps() {
    let service = "{image: nginx, healthcheck: {test: [CMD, curl, localhost]}}";
    let compose = format!("services: {{one: {service}, two: {service}}}");
    let operator = Operator {
        parallel: 1,
        ..deploy::operator()
    };
    for simulation in [
        Simulation::one_engine("lab-1").await,
        Simulation::cluster(&["lab-1"]).await,
    ] {
        simulation.change(|state| state.hold_health(true));
        let both_start = async {
            let running = || simulation.change(|state| state.send("lab-1", "GET", "/containers/json", &Value::Null));
            while running().unwrap().as_array().unwrap().len() < 2 {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            simulation.change(|state| state.hold_health(false));
            Ok(())
        };
        let options = UpOptions::default();
        tokio::try_join!(deploy::up_as(&simulation, &compose, &options, &operator), both_start).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_replica_is_reported() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    let web = "services: {web: {image: nginx, command: [sh, -c, 'exit 3']}}";
    for running_before in [false, true] {
        if running_before {
            up(&simulation, &web.replace("exit 3", "httpd -f")).await.unwrap();
        }
        let failure = up(&simulation, web).await.unwrap_err().to_string();
        assert!(failure.contains("exited with code 3"), "{failure}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exited_replica_is_not_up_although_its_task_runs() {
    let deploy = async |answer| {
        let simulation = Simulation::cluster(&["lab-1"]).await;
        simulation.change(|state| state.answer_instead("lab-1", "GET /containers/*/json", usize::MAX, answer));
        // Without `logging`, Hoist would inspect a container of its own first.
        let file = "services: {web: {image: nginx, logging: {driver: local}}}";
        up_within(&simulation, file, Duration::from_secs(3)).await
    };
    let failure = deploy(Ok(json!({"State": {"Running": false}}))).await;
    let failure = failure.unwrap_err().to_string();
    assert!(failure.contains("a replica has exited"), "{failure}");

    // Without an answer of the host, the state of the task applies.
    let message = "busy".to_owned();
    deploy(Err(Refusal { status: 500, message })).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_that_is_held_again_keeps_its_holder() {
    let simulation = Simulation::one_engine("engine").await;
    let engine = &simulation.engines().hosts["engine"];
    let mut ids = Vec::new();
    for _ in 0..2 {
        let holder = engine.hold_volume("rows").await.unwrap();
        ids.push(engine.inspect_container(&holder).await.unwrap().id.unwrap());
    }
    assert_eq!(ids[0], ids[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn network_that_the_engine_holds_does_not_stop_the_removal() {
    let simulation = Simulation::one_engine("engine").await;
    up(&simulation, SHOP).await.unwrap();
    simulation.change(|state| state.hold_network("engine", "shop_back"));
    let warnings = down(&simulation, SHOP).await.unwrap();
    assert_eq!(
        warnings,
        ["engine does not remove `shop_back`, although nothing uses it"]
    );
    let networks = names(&simulation.objects(), "/engine/networks");
    assert!(networks.contains(&"shop_back".to_owned()) && !networks.contains(&"shop_front".to_owned()));
}
