//! Measures what counting costs a router, and runs the controller's program against a simulated pool with 200
//! busy routes, 50 hosts and more than a day of history. Prints a table.

#![expect(clippy::print_stdout, reason = "a benchmark prints its table")]
#![expect(clippy::unwrap_used, reason = "a failure ends the benchmark")]

use std::time::Duration;

use hoist::plan::ingress::{claims, system};
use hoist_engine::traffic::pages::{PAUSE, Page};
use hoist_engine::traffic::samples::Sample;
use hoist_engine::traffic::{Counts, Route, Usage};
use hoist_engine::{Engine, Signer, labels};
use hoist_simulated_engine::Simulation;
use hoist_test_support::{Cleanup, docker};
use serde_json::{Value, json};

const IMAGE: &str = "hoist-bench-traffic";
const TOKEN: &str = "token-of-a-benchmark";

async fn create(manager: &Engine, name: &str, own: Value, mode: Value) {
    let container = json!({"Image": "nginx", "Labels": {labels::TRAFFIC: "true"}});
    let spec = json!({"Name": name, "Labels": own, "Mode": mode, "TaskTemplate": {"ContainerSpec": container}});
    manager
        .create_service(serde_json::from_value(spec).unwrap(), &Default::default())
        .await
        .unwrap();
}

async fn throughput(manager: &Engine) {
    let mut claims = claims(&[manager.service("shop_0").await.unwrap().unwrap()]).unwrap();
    claims[0].routes.truncate(1);
    let system = system(&claims, 1).unwrap().unwrap();
    let command = system
        .routers
        .spec
        .task_template
        .unwrap()
        .container_spec
        .unwrap()
        .command
        .unwrap();
    let configuration = format!("CONFIGURATION={}", system.configs[0].content);
    let script = include_str!("counting.sh");
    let mut words = vec![
        "run",
        "--rm",
        "--network=none",
        "--env",
        &configuration,
        IMAGE,
        "bash",
        "-c",
        script,
        "-",
    ];
    words.extend(command[..command.len() - 1].iter().map(String::as_str));
    let mut ratios = Vec::from_iter(docker(&words).lines().map(|line| {
        let (with, without) = line.split_once(' ').unwrap();
        with.parse::<f64>().unwrap() / without.parse::<f64>().unwrap()
    }));
    ratios.sort_by(f64::total_cmp);
    let [least, median, most] = [0, ratios.len() / 2, ratios.len() - 1].map(|index| ratios[index]);
    println!(
        "| throughput of a router, as a ratio to one that does not count | {median:.3} ({least:.3} to {most:.3}) | over 0.97 |"
    );
}

/// Random numbers compress worst. Returns the number of writes.
async fn fill_history(manager: &Engine, hosts: &[String], routes: &[Route]) -> u64 {
    let (writes, now) = (324, jiff::Timestamp::now().as_second());
    let cursors = Vec::from_iter(
        (0..3 * hosts.len()).map(|_| (String::from_iter((0..25).map(|_| fastrand::lowercase())), 99_999)),
    );
    let mut page = Page {
        cursors: cursors.into_iter().collect(),
        ..Page::default()
    };
    for number in 1..=writes {
        // The next write is due in a minute.
        let time = now + 60 - PAUSE * (writes + 1 - number) as i64;
        page = page.next(time);
        for (host, own) in hosts.iter().zip(routes.chunks(4)) {
            let counts = || Counts(std::array::from_fn(|index| fastrand::u64(..=50_000 >> index)));
            let usage = Usage([
                fastrand::u64(..800),
                8,
                16_000,
                fastrand::u64(..16_000),
                99_000,
                fastrand::u64(..9000),
            ]);
            let routes = own.iter().map(|route| (route.key.clone(), counts())).collect();
            page.history.add(
                host,
                &Sample {
                    number,
                    time,
                    routes,
                    usage: Some(usage),
                },
            );
        }
        assert!(manager.store_traffic(page.clone()).await.unwrap());
    }
    let stored = manager.configs(&[labels::TRAFFIC]).await.unwrap();
    let bytes: usize = stored.iter().flat_map(|own| own.labels.values()).map(String::len).sum();
    assert!(
        manager
            .traffic_pages()
            .await
            .unwrap()
            .all(|page| page.unwrap().history.routes.len() == routes.len())
    );
    println!("| history in the cluster | {:.2} MB | under 1 MB |", bytes as f64 / 1e6);
    writes
}

async fn memory(simulation: &Simulation, routes: &[Route]) {
    let (folder, cleanup) = (simulation.sockets(), Cleanup::default());
    let webhook = json!({"name": "none", "url": "http://127.0.0.1:9", "format": "json"});
    std::fs::write(folder.join("key"), hex::encode(TOKEN)).unwrap();
    std::fs::write(
        folder.join("notify"),
        json!({"pool": "lab", "webhooks": [webhook], "metrics": TOKEN}).to_string(),
    )
    .unwrap();
    let mounts = [
        "0:/var/run/docker.sock",
        "key:/etc/hoist/pool-key",
        "notify:/run/secrets/hoist-notify-1",
    ];
    let mounts = mounts.map(|own| format!("--volume={}/{own}", folder.display()));
    let program = concat!("--volume=", env!("CARGO_BIN_EXE_hoist-controller"), ":/controller:ro");
    cleanup.container(IMAGE);
    docker(&[
        "run",
        "--detach",
        "--name",
        IMAGE,
        "--env=HOIST_CERTIFICATES=[]",
        program,
        &mounts[0],
        &mounts[1],
        &mounts[2],
        IMAGE,
        "/controller",
    ]);
    let inside = |script: &str| docker(&["exec", IMAGE, "bash", "-c", script]);
    let line = String::from_iter(routes.iter().map(|own| format!("{}:9,1,0,4,3,2 ", own.key))) + "host:1,8,9,1,99000,1";
    for _ in 0..8 {
        simulation.change(|state| state.write_samples(|| line.clone()));
        tokio::time::sleep(Duration::from_secs(15)).await;
        let metrics = inside(&format!(
            "curl -s --noproxy '*' -H 'Authorization: Bearer {TOKEN}' $HOSTNAME:9464/metrics"
        ));
        assert_eq!(metrics.matches("code=\"5xx\"").count(), routes.len(), "{metrics}");
    }
    let megabytes = |field: &str| {
        inside(&format!(
            "awk '/{field}/ {{ printf \"%.1f\", $2 * 0.001024 }}' /proc/1/status"
        ))
    };
    println!(
        "| most resident memory of the controller | {} MB, of which {} MB are the program | under 40 MB |",
        megabytes("VmHWM"),
        megabytes("RssFile")
    );
}

#[tokio::main]
async fn main() {
    let hosts = Vec::from_iter((1..=50).map(|number| format!("lab-{number}")));
    let simulation = Simulation::cluster(&Vec::from_iter(hosts.iter().map(String::as_str))).await;
    let manager = &simulation.engines().manager.unwrap();
    manager.sign_with(&Signer::new(TOKEN.as_bytes(), |object| panic!("{object} has no MAC")));
    create(manager, "hoist-ingress", json!({}), json!({"Global": {}})).await;
    for number in 0..100 {
        let routes = [0, 100].map(|more| json!({"port": 8000, "listen": 80, "protocol": "http", "hosts": [format!("site-{}.test", number + more)]}));
        let own = json!({labels::PROJECT: "shop", labels::SERVICE: number.to_string(), labels::INGRESS: json!(routes).to_string()});
        create(
            manager,
            &format!("shop_{number}"),
            own,
            json!({"Replicated": {"Replicas": 2}}),
        )
        .await;
    }
    let (routes, context) = (
        Route::all(&manager.services(&[]).await.unwrap()),
        tempfile::tempdir().unwrap(),
    );
    let packages = "FROM debian:12\nRUN apt-get update && apt-get install -y --no-install-recommends curl haproxy wrk";
    std::fs::write(context.path().join("Dockerfile"), packages).unwrap();
    docker(&["build", "--tag", IMAGE, context.path().to_str().unwrap()]);

    println!("| what | measured | goal |\n|---|---|---|");
    throughput(manager).await;
    let writes = fill_history(manager, &hosts, &routes).await;
    memory(&simulation, &routes).await;
    let last = manager.traffic_pages().await.unwrap().next_back().unwrap().unwrap();
    assert_eq!((last.writes, last.history.hosts.len()), (writes + 1, hosts.len()));
}
