//! Engines that leave and join the cluster.

use serde_json::{Value, json};

use super::{cluster, containers, deploy, edit, get, pass, send, timed_clusters, web};

#[tokio::test]
async fn host_leaves_and_joins_as_a_new_node() {
    for mut state in timed_clusters().await.chain([cluster().await]) {
        deploy(&mut state, &web(3));
        let refusal = state.send("lab-1", "DELETE", "/nodes/lab-3", &Value::Null).unwrap_err();
        assert!(refusal.message.contains("must be demoted"), "{refusal}");
        edit(&mut state, "/nodes/lab-3", |spec| spec["Role"] = json!("worker"));
        let refusal = state.send("lab-1", "DELETE", "/nodes/lab-3", &Value::Null).unwrap_err();
        assert!(refusal.message.contains("is not down"), "{refusal}");
        state.send("lab-3", "POST", "/swarm/leave", &Value::Null).unwrap();
        pass(&mut state, 30);
        let old = get(&mut state, "/nodes/lab-3")["ID"].take();
        send(&mut state, "DELETE", "/nodes/lab-3", &Value::Null);
        pass(&mut state, 30);
        assert_eq!((state.ready("web"), containers(&mut state, "lab-3")), (3, 0));

        let token = get(&mut state, "/swarm")["JoinTokens"]["Worker"].take();
        let join = |token: &Value| json!({"RemoteAddrs": ["192.0.2.1:2377"], "JoinToken": token});
        assert!(
            state
                .send("lab-3", "POST", "/swarm/join", &join(&json!("wrong")))
                .is_err()
        );
        state.send("lab-3", "POST", "/swarm/join", &join(&token)).unwrap();
        pass(&mut state, 5);
        let new = get(&mut state, "/nodes/lab-3");
        assert_eq!(
            (&new["Status"]["State"], &new["Spec"]["Role"]),
            (&json!("ready"), &json!("worker"))
        );
        assert_ne!(new["ID"], old);
    }
}

#[tokio::test]
async fn demotion_must_keep_the_quorum() {
    let mut state = cluster().await;
    state.stop_host("lab-3");
    let mut node = get(&mut state, "/nodes/lab-2");
    node["Spec"]["Role"] = json!("worker");
    let target = format!("/nodes/lab-2/update?version={}", node["Version"]["Index"]);
    let refusal = state.send("lab-1", "POST", &target, &node["Spec"]).unwrap_err();
    assert!(refusal.message.contains("loss of quorum"), "{refusal}");
}

#[tokio::test]
async fn last_manager_recovers_the_cluster_by_force() {
    for mut state in timed_clusters().await {
        deploy(&mut state, &web(3));
        state.stop_host("lab-1");
        state.stop_host("lab-2");
        pass(&mut state, 120);
        assert_eq!((state.leader(), state.ready("web")), (None, 1));
        state
            .send("lab-3", "POST", "/swarm/init", &json!({"ForceNewCluster": true}))
            .unwrap();
        pass(&mut state, 60);
        assert_eq!((state.leader(), state.ready("web")), (Some("lab-3"), 3));
    }
}
