//! Deploys an image of the operator's engine while another build takes its name.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hoist::deploy::Deployment;
use hoist::deploy::steps::execute::execute;
use hoist::plan::resources::own_names;
use hoist_engine::{Endpoint, Engine};
use hoist_simulated_engine::Simulation;
use hoist_test_support::SocketProxy;
use serde_json::Value;

use crate::deploy::{Failure, load_as, operator, plan_with};

const HOSTS: [&str; 2] = ["lab-1", "lab-2"];

fn get(simulation: &Simulation, host: &str, path: &str) -> Value {
    (simulation.change(|state| state.send(host, "GET", path, &Value::Null))).unwrap()
}

/// Gives the name to a new image, and returns that image.
fn build(laptop: &Simulation, name: &str) -> Value {
    let (repository, tag) = name.split_once(':').unwrap();
    let import = format!("/images/create?fromSrc=-&repo={repository}&tag={tag}");
    (laptop.change(|state| state.send("laptop", "POST", &import, &Value::Null))).unwrap();
    get(laptop, "laptop", &format!("/images/{name}/json"))
}

/// Moves the name before this call to the operator's engine. Returns whether there was such a call.
async fn deploy(compose: &str, service: &str, name: &str, has_other_store: bool, call: usize) -> bool {
    let (laptop, pool) = (
        Arc::new(Simulation::one_engine("laptop").await),
        Simulation::cluster(&HOSTS).await,
    );
    for host in HOSTS.iter().filter(|_| has_other_store) {
        pool.change(|state| state.use_containerd_store(host));
    }
    let first = build(&laptop, name);
    let plan = plan_with(&pool, laptop.engines().hosts.values().next(), compose).await;
    let calls = Arc::new(AtomicUsize::new(0));
    let (counted, other, moved) = (Arc::clone(&calls), Arc::clone(&laptop), name.to_owned());
    let move_name = move || {
        if counted.fetch_add(1, Ordering::SeqCst) == call {
            build(&other, &moved);
        }
    };
    let proxy = SocketProxy::acting(move_name, &laptop.sockets().join("0"));
    let builder = Engine::new("laptop", &Endpoint::Unix { socket: proxy.socket() }).ok();
    let project = load_as("shop", compose).into();
    let deployment = Deployment::new(project, &operator(), pool.engines(), builder, Default::default());
    let case = format!("call {call}, other store: {has_other_store}");
    if let Err(error) = execute(&plan, &deployment).await {
        panic!("{case}: {}", Failure::Execute(error));
    }

    let service = get(&pool, HOSTS[0], &format!("/services/{service}"));
    let exact = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]
        .as_str()
        .unwrap();
    let id = first["Id"].as_str().unwrap();
    let means_first = exact == id || own_names::is_of_builds(exact, &[id]);
    let [one, other] = HOSTS.map(|host| get(&pool, host, &format!("/images/{exact}/json")));
    assert_eq!(one["Id"], other["Id"], "{case}");
    assert!(!means_first || one["Created"] == first["Created"], "{case}: {one}");
    calls.load(Ordering::SeqCst) > call
}

async fn deploy_with_a_move_at_each_call(compose: &str, service: &str, name: &str) {
    let each_call = async |has_other_store| {
        let mut call = 0;
        while deploy(compose, service, name, has_other_store, call).await {
            call += 1;
        }
        assert!(call > 3, "{call}");
    };
    tokio::join!(each_call(false), each_call(true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_gets_the_build_that_it_names() {
    let compose = "services: {web: {image: 'web:1', command: [httpd], deploy: {mode: global}}}";
    deploy_with_a_move_at_each_call(compose, "shop_web", "web:1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routers_get_the_build_that_they_name() {
    let digest = hoist::plan::digest::of(&include_str!("../../provision/ingress/Dockerfile"));
    let compose = "services: {web: {image: nginx, x-ingress: {port: 80}}}";
    deploy_with_a_move_at_each_call(compose, "hoist-ingress", &format!("hoist-ingress:{digest:.12}")).await;
}
