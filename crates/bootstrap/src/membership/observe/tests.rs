//! Tests the observation of clusters with simulated engines.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::membership::next_step::{MembershipStep, Pending, next_step};
use hoist_engine::Endpoint;

/// Starts an engine that reports this cluster state and lists these nodes. With `None`, listing the
/// nodes fails.
async fn engine(name: &str, swarm: Value, nodes: Option<Value>) -> Engine {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            let mut request = [0; 4096];
            // Each of these requests arrives in one piece.
            let read = connection.read(&mut request).await.unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..read]).into_owned();
            let (status, body) = match &nodes {
                _ if request.contains("/info") => (200, json!({ "Swarm": swarm })),
                Some(nodes) if request.contains("/nodes") => (200, nodes.clone()),
                Some(_) => (200, json!([])),
                None => (
                    500,
                    json!({ "message": "rpc error: code = Unavailable desc = transport is closing" }),
                ),
            };
            let body = body.to_string();
            let length = body.len();
            let head = format!(
                "HTTP/1.1 {status} Status\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n"
            );
            connection.write_all((head + &body).as_bytes()).await.ok();
        }
    });
    let address = "127.0.0.1".to_owned();
    Engine::new(name, &Endpoint::Tcp { address, port }).unwrap()
}

/// Returns the cluster state of a manager. `cluster` is empty if the manager has no leader.
fn manager(number: u8, cluster: &str, managers: &[u8]) -> Value {
    let remote: Vec<Value> = managers
        .iter()
        .map(|number| json!({ "NodeID": format!("n{number}"), "Addr": format!("10.1.0.{number}:2377") }))
        .collect();
    json!({
        "LocalNodeState": "active", "ControlAvailable": true, "NodeID": format!("n{number}"),
        "NodeAddr": format!("10.1.0.{number}"), "RemoteManagers": remote, "Cluster": { "ID": cluster },
    })
}

fn expired() -> Value {
    json!({ "LocalNodeState": "error", "Error": "x509: certificate has expired or is not yet valid" })
}

/// Returns the node of a manager. Without a `pool`, the node has no labels.
fn node(number: u8, pool: &str, state: &str, leads: bool) -> Value {
    let labels = match pool {
        "" => json!({}),
        pool => json!({ (labels::POOL): pool, (labels::HOST): format!("lab-{number}") }),
    };
    let reachability = if state == "ready" { "reachable" } else { "unreachable" };
    json!({
        "ID": format!("n{number}"),
        "Spec": { "Role": "manager", "Availability": "active", "Labels": labels },
        "Description": { "Hostname": format!("lab-{number}") },
        "Status": { "State": state, "Addr": format!("10.1.0.{number}") },
        "ManagerStatus": { "Leader": leads, "Reachability": reachability, "Addr": format!("10.1.0.{number}:2377") },
    })
}

/// Returns the next step for the hosts `lab-1`, `lab-2` and so on, whose engines answer as given.
async fn step(answers: Vec<(Value, Option<Value>)>) -> (MembershipStep, Membership) {
    let mut engines = Vec::new();
    for (number, (swarm, nodes)) in (1..).zip(answers) {
        let name = format!("lab-{number}");
        let engine = engine(&name, swarm, nodes).await;
        engines.push((name, engine, format!("10.1.0.{number}")));
    }
    let hosts: Vec<Participant<'_>> = engines
        .iter()
        .map(|(name, engine, address)| Participant { name, engine, address })
        .collect();
    let membership = observe("lab", &hosts, AbsentHosts::default()).await.unwrap();
    (next_step(&membership.members, 3), membership)
}

#[tokio::test]
async fn next_step_waits_if_the_manager_cannot_list_nodes() {
    let (next, _) = step(vec![(manager(1, "c1", &[1]), None)]).await;
    assert_eq!(next, MembershipStep::Wait(Pending::Leader));
}

#[tokio::test]
async fn next_manager_is_queried_if_the_first_one_fails() {
    let nodes = || Some(json!([node(1, "lab", "ready", false), node(2, "lab", "ready", true)]));
    let answers = vec![(manager(1, "c1", &[1, 2]), None), (manager(2, "c1", &[1, 2]), nodes())];
    let (_, membership) = step(answers).await;
    assert_eq!(membership.id, "c1");
    assert!(
        membership
            .members
            .iter()
            .all(|member| member.engine == EngineState::Manager)
    );
}

#[tokio::test]
async fn hosts_join_through_a_manager_that_answers() {
    let nodes = json!([
        node(1, "lab", "down", false),
        node(2, "lab", "ready", true),
        node(3, "lab", "ready", false)
    ]);
    let created_again = (json!({ "LocalNodeState": "inactive" }), None);
    let (_, membership) = step(vec![created_again, (manager(2, "c1", &[1, 2, 3]), Some(nodes))]).await;
    assert_eq!(membership.managers[0], "10.1.0.2:2377");
}

#[tokio::test]
async fn foreign_cluster_does_not_replace_a_leaderless_one() {
    let foreign = Some(json!([node(2, "", "ready", true)]));
    let answers = vec![(manager(1, "", &[1, 3]), None), (manager(2, "c2", &[2]), foreign)];
    let (next, _) = step(answers).await;
    assert_eq!(next, MembershipStep::Wait(Pending::Leader));
}

#[tokio::test]
async fn interrupted_run_continues_without_node_labels() {
    let joining = json!({
        "LocalNodeState": "pending", "RemoteManagers": [{ "NodeID": "n1", "Addr": "10.1.0.1:2377" }],
    });
    let created = Some(json!([node(1, "", "ready", true)]));
    let (next, membership) = step(vec![(manager(1, "c1", &[1]), created), (joining, None)]).await;
    assert_eq!(next, MembershipStep::Wait(Pending::Member(1)));
    assert!(membership.identities[1].belongs);
}

#[tokio::test]
async fn expired_manager_is_demoted_only_if_in_the_node_list() {
    let leader = |nodes| (manager(1, "c1", &[1]), Some(nodes));
    let counted = json!([
        node(1, "lab", "ready", true),
        node(2, "lab", "down", false),
        node(3, "lab", "ready", false)
    ]);
    let third = (manager(3, "c1", &[1, 3]), Some(counted.clone()));
    let (next, _) = step(vec![leader(counted), (expired(), None), third]).await;
    assert_eq!(next, MembershipStep::Demote(1));
    let (next, membership) = step(vec![leader(json!([node(1, "lab", "ready", true)])), (expired(), None)]).await;
    assert_eq!(next, MembershipStep::Wait(Pending::Member(1)));
    assert!(!membership.identities[1].belongs);
}
