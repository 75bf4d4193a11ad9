//! Compares what engines report about an image that is copied between them: on both image stores if
//! the engine of this machine is 28 or later, and otherwise on the classic one.

use std::path::PathBuf;

use hoist_engine::{ImageName, transfer};
use hoist_simulated_engine::Simulation;
use serde_json::{Value, json};

use super::calls::send;
use super::differences;
use crate::engine::engines::{Daemon, engine, engine_at};

/// Imports an image on the first engine, and passes it on. Returns what each reports, without the
/// values that depend on the content.
async fn reports(sockets: Vec<PathBuf>) -> Value {
    let engines = Vec::from_iter(sockets.iter().map(|socket| engine_at("any", socket.clone())));
    let archive = tar::Builder::new(Vec::new()).into_inner().unwrap();
    engines[0].import_image("own:1", archive).await.unwrap();
    let mut ids = vec![engines[0].image("own:1").await.unwrap().unwrap().id];
    for pair in engines.windows(2) {
        let mut arrived = transfer(&pair[0], &pair[1..], &ImageName::parse("own:1"), |_, _| ())
            .await
            .unwrap();
        ids.push(arrived.remove("any").unwrap().unwrap());
    }
    let mut all = Vec::new();
    for (socket, engine) in sockets.iter().zip(&engines) {
        let read = |path: &str| tokio::task::block_in_place(|| send(socket, "GET", path, "").1);
        let (image, listed) = (read("/images/own:1/json?manifests=1"), read("/images/json")[0].take());
        let fields = |report: &Value| {
            let mut names = Vec::from_iter(report.as_object().unwrap().keys().cloned());
            // Only a real import fills them.
            names.retain(|name| !["Comment", "DockerVersion"].contains(&name.as_str()));
            names.sort();
            names.join(" ")
        };
        let id = image["Id"].as_str().unwrap();
        all.push(json!({
            "has the containerd store": engine.uses_containerd_store().await.unwrap(),
            "first engine with this id": ids.iter().position(|other| other == id),
            "fields": fields(&image), "listed fields": fields(&listed), "Config": image["Config"],
            "RepoDigests": image["RepoDigests"].to_string().replace(id, "ID"),
            "is available": image["Manifests"][0]["Available"],
            "was pulled": engine.has_pulled(&ImageName::parse("own:1")).await.unwrap(),
        }));
    }
    all.into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copied_images_equal_those_of_real_engines() {
    let has_both = engine().await.version().await.unwrap().supports_api(1, 48);
    let stores: &[bool] = if has_both {
        &[false, true, true, false]
    } else {
        &[false, false]
    };
    let (mut daemons, mut simulations) = (Vec::new(), Vec::new());
    for (index, is_containerd) in stores.iter().enumerate() {
        let name = format!("hoist-engine-test-stores-{index}");
        let daemon = if has_both {
            Daemon::with_store(&name, *is_containerd).await
        } else {
            Daemon::start(&name).await
        };
        let simulation = Simulation::one_engine("any").await;
        let version = send(&daemon.socket(), "GET", "/version", "").1["ApiVersion"].take();
        simulation.set_api_version("any", version.as_str().unwrap());
        if *is_containerd {
            simulation.change(|state| state.use_containerd_store("any"));
        }
        daemons.push(daemon);
        simulations.push(simulation);
    }
    let real = reports(daemons.iter().map(Daemon::socket).collect()).await;
    let simulated = reports(simulations.iter().map(|one| one.sockets().join("0")).collect()).await;
    let mut found = Vec::new();
    differences("engine", &real, &simulated, &mut found);
    assert!(found.is_empty(), "{}", found.join("\n"));
}
