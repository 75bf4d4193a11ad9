//! Hosts that stop, lose their network, have a wrong clock or a full disk.

use hoist_simulated_engine::State;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{HOSTS, cluster, containers, deploy, edit, get, pass, send, states, timed_clusters, web};

fn status(state: &mut State, host: &str) -> Value {
    get(state, &format!("/nodes/{host}"))["Status"]["State"].take()
}

fn has_no_leader(state: &mut State, host: &str) -> bool {
    let answer = state.send(host, "GET", "/services", &Value::Null);
    answer.is_err_and(|refusal| refusal.message.contains("The swarm does not have a leader"))
}

#[tokio::test]
async fn dead_host_is_noticed_after_its_heartbeats() {
    for mut state in timed_clusters().await {
        deploy(&mut state, &web(3));
        state.stop_host("lab-3");
        pass(&mut state, 9);
        assert_eq!((status(&mut state, "lab-3"), state.ready("web")), (json!("ready"), 2));
        assert_eq!(states(&mut state), ["running"; 3]);
        pass(&mut state, 15);
        assert_eq!((status(&mut state, "lab-3"), state.ready("web")), (json!("down"), 3));
        state.start_host("lab-3");
        pass(&mut state, 5);
        assert_eq!(
            (status(&mut state, "lab-3"), containers(&mut state, "lab-3")),
            (json!("ready"), 0)
        );
        assert_eq!(state.lowest_ready("web"), 2);
    }
}

#[tokio::test]
async fn without_time_replicas_leave_a_dead_host_at_once() {
    let mut state = cluster().await;
    deploy(&mut state, &web(3));
    let mut global = web(1);
    (global["Name"], global["Mode"]) = (json!("agent"), json!({"Global": {}}));
    deploy(&mut state, &global);
    state.stop_host("lab-1");
    assert_eq!(
        (state.leader(), state.ready("web"), state.ready("agent")),
        (Some("lab-2"), 3, 2)
    );
    state.stop_host("lab-2");
    assert!(has_no_leader(&mut state, "lab-3"));
    state.start_host("lab-1");
    state.start_host("lab-2");
    assert_eq!((state.ready("web"), state.ready("agent")), (3, 3));
}

#[tokio::test]
async fn replicas_return_after_all_hosts_have_lost_power() {
    for mut state in timed_clusters().await.chain([cluster().await]) {
        deploy(&mut state, &web(3));
        HOSTS.iter().for_each(|host| state.stop_host(host));
        pass(&mut state, 60);
        HOSTS.iter().for_each(|host| state.start_host(host));
        pass(&mut state, 60);
        assert_eq!((state.lowest_ready("web"), state.ready("web")), (0, 3));
        assert_eq!(states(&mut state), ["running"; 3]);
    }
}

#[tokio::test]
async fn partition_lets_two_hosts_use_one_volume() {
    for mut state in timed_clusters().await {
        let mut service = web(1);
        service["TaskTemplate"]["ContainerSpec"]["Mounts"] =
            json!([{"Type": "volume", "Source": "data", "Target": "/data"}]);
        deploy(&mut state, &service);
        let host = HOSTS
            .into_iter()
            .find(|host| containers(&mut state, host) == 1)
            .unwrap();
        let mut drained = state.clone();
        edit(&mut drained, &format!("/nodes/{host}"), |spec| {
            spec["Availability"] = json!("drain")
        });
        pass(&mut drained, 90);
        assert_eq!(
            (drained.ready("web"), drained.volumes_used_on_two_hosts().len()),
            (1, 0)
        );

        state.isolate_host(host, true);
        pass(&mut state, 90);
        assert!(has_no_leader(&mut state, host));
        assert_eq!(
            (state.ready("web"), state.volumes_used_on_two_hosts()),
            (2, vec!["data".to_owned()])
        );
        state.isolate_host(host, false);
        pass(&mut state, 10);
        assert_eq!((state.ready("web"), containers(&mut state, host)), (1, 0));
    }
}

#[tokio::test]
async fn new_leader_completes_an_update() {
    for mut state in timed_clusters().await {
        deploy(&mut state, &web(6));
        edit(&mut state, "/services/web", |spec| {
            spec["TaskTemplate"]["ForceUpdate"] = json!(1)
        });
        pass(&mut state, 2);
        state.elect_leader("lab-3");
        assert!(HOSTS.iter().all(|host| has_no_leader(&mut state, host)));
        pass(&mut state, 60);
        assert_eq!(state.leader(), Some("lab-3"));
        assert_eq!(get(&mut state, "/services/web")["UpdateStatus"]["State"], "completed");
        let tasks = get(&mut state, r#"/tasks?filters={"desired-state":["running"]}"#);
        assert!(
            tasks
                .as_array()
                .unwrap()
                .iter()
                .all(|task| task["Spec"]["ForceUpdate"] == 1)
        );
        assert_eq!(state.ready("web"), 6);
    }
}

#[tokio::test]
async fn engine_restarts_containers_by_their_policies() {
    let mut state = cluster().await;
    send(
        &mut state,
        "POST",
        "/images/create?fromImage=nginx&tag=latest",
        &Value::Null,
    );
    for policy in ["no", "unless-stopped"] {
        let request = json!({"Image": "nginx", "HostConfig": {"RestartPolicy": {"Name": policy}}});
        send(
            &mut state,
            "POST",
            &format!("/containers/create?name={policy}"),
            &request,
        );
        send(&mut state, "POST", &format!("/containers/{policy}/start"), &Value::Null);
    }
    state.stop_host("lab-1");
    assert!(!state.is_running("lab-1") && state.send("lab-1", "GET", "/info", &Value::Null).is_err());
    state.start_host("lab-1");
    let running = state.send("lab-1", "GET", "/containers/json", &Value::Null).unwrap();
    assert_eq!(
        (&running[0]["Names"], &running[1]),
        (&json!(["/unless-stopped"]), &Value::Null)
    );
}

#[tokio::test]
async fn objects_have_the_time_of_the_leader() {
    let mut state = cluster().await;
    state.skew_clock("lab-1", 3600);
    let now = state.now();
    let ahead = |time: &Value| {
        time.as_str()
            .unwrap()
            .parse::<Timestamp>()
            .unwrap()
            .duration_since(now)
            .as_secs()
    };
    state.send("lab-2", "POST", "/services/create", &web(0)).unwrap();
    assert_eq!(ahead(&get(&mut state, "/services/web")["CreatedAt"]), 3600);
    for (host, seconds) in [("lab-1", 3600), ("lab-2", 0)] {
        assert_eq!(
            ahead(&state.send(host, "GET", "/info", &Value::Null).unwrap()["SystemTime"]),
            seconds
        );
    }
}

#[tokio::test]
async fn full_disk_rejects_tasks_until_it_is_freed() {
    for mut state in timed_clusters().await {
        HOSTS.iter().for_each(|host| state.fill_disk(host, true));
        deploy(&mut state, &web(1));
        let status = get(&mut state, "/tasks")[0]["Status"].take();
        assert_eq!(status["State"], "rejected");
        assert!(status["Err"].as_str().unwrap().ends_with("no space left on device"));
        HOSTS.iter().for_each(|host| state.fill_disk(host, false));
        pass(&mut state, 20);
        assert_eq!(state.ready("web"), 1);
    }
}
