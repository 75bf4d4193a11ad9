//! Checks that `up` does not wait for its whole time limit if replicas cannot start.

use std::path::Path;

use hoist_simulated_engine::{State, VirtualPool};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::aged_pool::without_shop;
use super::commands::{Command, Ending, Invocation};
use super::files::{File, HOSTS};

/// Runs `up`, and returns its error. `interfere` runs after the plan, when `call` has taken effect.
async fn error_of_up(
    pool: &VirtualPool,
    state: &Path,
    services: &'static str,
    call: &'static str,
    interfere: fn(&mut State),
) -> String {
    pool.observe(move |state, change| {
        if change.call == call && change.is_done {
            interfere(state);
        }
    });
    let up = Invocation {
        user: "ann".to_owned(),
        file: File::Services(services),
        command: Command::Up,
        waits_for_lock: false,
    };
    let started = Instant::now();
    let Ending::Failed(error) = up.run(pool, state).await.ending else {
        panic!("{}", pool.trace().join("\n"));
    };
    assert!(started.elapsed().as_secs() < 45, "{error}");
    error
}

#[test]
fn up_fails_if_another_service_takes_the_addresses() {
    let services = "services: {web: {image: nginx}}
networks: {default: {ipam: {config: [subnet: 10.99.0.0/28]}}}";
    let fill_network = |state: &mut State| {
        let template = json!({"ContainerSpec": {"Image": "tools"}, "Networks": [{"Target": "shop_default"}]});
        let service = json!({"Name": "other", "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 16}}});
        state.send(HOSTS[0], "POST", "/services/create", &service).unwrap();
    };
    without_shop(async move |pool, state| {
        let error = error_of_up(pool, state, services, "POST /networks/create", fill_network).await;
        assert!(error.contains("address"), "{error}");
    });
}

#[test]
fn up_does_not_wait_for_a_late_restart_on_a_taken_port() {
    let services = "services:
  web:
    image: nginx
    ports: [{target: 80, published: 8080, mode: host}]
    deploy: {restart_policy: {delay: 1h}}";
    let take_port = |state: &mut State| {
        let bindings = json!({"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}});
        let container = json!({"Image": "tools", "ExposedPorts": {"80/tcp": {}}, "HostConfig": bindings});
        for host in HOSTS {
            let mut post = |target, body| state.send(host, "POST", target, body).unwrap();
            post("/images/create?fromImage=tools&tag=latest", &Value::Null);
            post("/containers/create?name=other", &container);
            post("/containers/other/start", &Value::Null);
        }
    };
    without_shop(async move |pool, state| {
        let error = error_of_up(pool, state, services, "POST /networks/create", take_port).await;
        assert!(error.contains("8080") && error.contains("in use"), "{error}");
    });
}

#[test]
fn up_names_the_rate_limit_that_keeps_hosts_from_pulling() {
    // `up` has pulled the image on one host before.
    let services = "services: {web: {image: nginx, deploy: {replicas: 3}}}";
    let on_engine_29 = |state: &mut State| {
        for host in HOSTS {
            state.set_api_version(host, "1.55").unwrap();
        }
        state.reach_rate_limit();
    };
    for interfere in [State::reach_rate_limit, on_engine_29] {
        without_shop(async move |pool, state| {
            let error = error_of_up(pool, state, services, "POST /services/create", interfere).await;
            assert!(error.contains("the rate limit of Docker Hub is reached"), "{error}");
        });
    }
}
