//! Tasks and updates that take time.

use serde_json::{Value, json};

use super::{cluster, deploy, edit, get, pass, send, states, timed_clusters, web};

#[tokio::test]
async fn task_passes_through_its_states_in_order() {
    for mut state in timed_clusters().await {
        send(&mut state, "POST", "/services/create", &web(1));
        let mut seen = Vec::new();
        while let Some(next) = state.next_change() {
            state.set_time(next);
            seen.extend(states(&mut state));
        }
        seen.dedup();
        assert_eq!(seen, ["assigned", "preparing", "ready", "starting", "running"]);
    }
}

#[tokio::test]
async fn seed_decides_everything_however_time_advances() {
    let base = cluster().await;
    let run = |seed: u64, step: i64| {
        let mut state = base.clone();
        state.run_in_time(seed);
        deploy(&mut state, &web(4));
        let began = state.now();
        edit(&mut state, "/services/web", |spec| {
            spec["TaskTemplate"]["ForceUpdate"] = json!(1)
        });
        state.stop_host("lab-1");
        for second in (step..=120).step_by(step as usize) {
            state.set_time(began + jiff::SignedDuration::from_secs(second));
        }
        get(&mut state, "/tasks")
    };
    assert_eq!(run(1, 1), run(1, 120));
    assert_ne!(run(1, 120), run(2, 120));
}

#[tokio::test]
async fn order_and_parallelism_decide_the_fewest_ready_replicas() {
    for (order, parallelism, lowest) in [("stop-first", 1, 3), ("stop-first", 0, 0), ("start-first", 2, 4)] {
        for mut state in timed_clusters().await {
            let mut service = web(4);
            service["UpdateConfig"] = json!({"Order": order, "Parallelism": parallelism});
            service["TaskTemplate"]["ContainerSpec"]["Healthcheck"] = json!({"Test": ["CMD", "true"]});
            deploy(&mut state, &service);
            edit(&mut state, "/services/web", |spec| {
                spec["TaskTemplate"]["ForceUpdate"] = json!(1)
            });
            pass(&mut state, 300);
            assert_eq!(get(&mut state, "/services/web")["UpdateStatus"]["State"], "completed");
            assert_eq!((state.lowest_ready("web"), state.ready("web")), (lowest, 4), "{order}");
            assert_eq!(state.next_change(), None);
        }
    }
}

#[tokio::test]
async fn failure_after_the_monitor_does_not_stop_an_update() {
    for (seconds, outcome) in [(2, "paused"), (8, "completed")] {
        for mut state in timed_clusters().await {
            deploy(&mut state, &web(1));
            let command = json!(["sh", "-c", format!("sleep {seconds}; exit 1")]);
            edit(&mut state, "/services/web", |spec| {
                spec["TaskTemplate"]["ContainerSpec"]["Args"] = command
            });
            pass(&mut state, 200);
            assert_eq!(get(&mut state, "/services/web")["UpdateStatus"]["State"], outcome);
            let history = get(&mut state, "/tasks").as_array().unwrap().len();
            assert_eq!(history, 5, "a replica that keeps failing has a limited history");
        }
    }
}

#[tokio::test]
async fn removed_service_keeps_its_tasks_until_they_end() {
    for mut state in timed_clusters().await {
        let mut service = web(1);
        service["TaskTemplate"]["ContainerSpec"]["Init"] = json!(false);
        deploy(&mut state, &service);
        send(&mut state, "DELETE", "/services/web", &Value::Null);
        pass(&mut state, 9);
        assert_eq!(get(&mut state, "/tasks")[0]["DesiredState"], "remove");
        pass(&mut state, 2);
        assert_eq!(get(&mut state, "/tasks"), json!([]));
    }
}

#[tokio::test]
async fn new_tasks_start_when_addresses_become_free() {
    for mut state in timed_clusters().await {
        // 13 addresses: 3 load balancers, 2 virtual IPs and 8 tasks.
        let network = json!({"Name": "small", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": "10.9.0.0/28"}]}});
        send(&mut state, "POST", "/networks/create", &network);
        for (name, replicas) in [("early", 6), ("web", 4)] {
            let mut service = web(replicas);
            service["Name"] = json!(name);
            service["TaskTemplate"]["Networks"] = json!([{"Target": "small"}]);
            deploy(&mut state, &service);
        }
        assert_eq!(states(&mut state)[..3], ["new", "new", "running"]);
        send(&mut state, "DELETE", "/services/early", &Value::Null);
        pass(&mut state, 30);
        assert_eq!(states(&mut state), ["running"; 4]);
        let tasks = get(&mut state, "/tasks");
        let addresses = tasks
            .as_array()
            .unwrap()
            .iter()
            .map(|task| task["NetworksAttachments"][0]["Addresses"].to_string());
        assert_eq!(addresses.collect::<std::collections::BTreeSet<_>>().len(), 4);
    }
}
