//! Tests joining ready hosts to a cluster and removing them from it.

use std::time::{Duration, Instant};

use hoist::bootstrap::{JoinOptions, join, reach, remove_host};
use hoist_engine::{Engines, labels};
use hoist_test_support::{engine_start, inside};

use super::test_pool::TestPool;

/// Joins hosts with Debian 12 and 13. The second run changes nothing, and a removed host can join
/// again.
#[tokio::test(flavor = "multi_thread")]
async fn three_bare_hosts_join_one_cluster() {
    let pool = TestPool::new("cluster");
    let hosts = pool
        .create_hosts(&[("lab-1", "debian:12"), ("lab-2", "debian:12"), ("lab-3", "debian:13")])
        .await;
    let settings = pool.settings();

    let began = Instant::now();
    let ready = pool.bootstrap_all(&hosts, &settings).await;
    let bare_to_ready = began.elapsed();
    let cluster = join(&pool.name, &ready, JoinOptions::default(), &|_, _| ())
        .await
        .unwrap();
    println!(
        "three bare hosts: ready after {bare_to_ready:.1?}, joined after {:.1?}",
        began.elapsed()
    );
    assert!(ready.iter().all(|host| host.changed));
    assert_eq!(cluster.nodes.len(), 3);
    for (host, before) in hosts.iter().zip(&ready) {
        let id = inside(
            &host.id,
            "docker info --format '{{.Swarm.NodeID}} {{.Swarm.ControlAvailable}}'",
        );
        let node = &cluster.nodes[&host.name];
        assert_eq!(id, format!("{} true", node.id));
        let shown = inside(
            &hosts[0].id,
            &format!("docker node inspect {} --format '{{{{json .Spec.Labels}}}}'", node.id),
        );
        let shown: serde_json::Value = serde_json::from_str(&shown).unwrap();
        assert_eq!(shown[labels::HOST], host.name);
        assert_eq!(shown[labels::GROUP], "lab");
        assert_eq!(shown[labels::POOL], pool.name);
        assert_eq!(shown[labels::BOOTSTRAP], before.bootstrap_labels[labels::BOOTSTRAP]);
        assert_eq!(shown["tier"], "front");
        assert_eq!(
            before.bootstrap_labels[labels::BOOTSTRAP],
            hoist::bootstrap::bootstrap_digest(host, &settings)
        );
    }
    let heartbeat = inside(
        &hosts[0].id,
        "docker info --format '{{.Swarm.Cluster.Spec.Dispatcher.HeartbeatPeriod}}'",
    );
    assert_eq!(heartbeat, "2s");

    let engines: Vec<String> = hosts.iter().map(|host| engine_start(&host.id)).collect();
    let began = Instant::now();
    let again = pool.bootstrap_all(&hosts, &settings).await;
    let second = began.elapsed();
    let rejoined = join(&pool.name, &again, JoinOptions::default(), &|_, _| ())
        .await
        .unwrap();
    println!(
        "a second run on three hosts: {second:.2?}, with the cluster {:.2?}",
        began.elapsed()
    );
    assert!(again.iter().all(|host| !host.changed));
    assert_eq!(rejoined.id, cluster.id);
    assert_eq!(
        engines,
        hosts.iter().map(|host| engine_start(&host.id)).collect::<Vec<_>>()
    );

    // With the pool's certificates on this machine, Hoist connects to the engine without logging in
    // to the host.
    let (engine, _) = reach(&hosts[0], &settings, &pool.certificate_store(), pool.runtime())
        .await
        .unwrap()
        .unwrap();
    engine.ping().await.unwrap();

    let engines = Engines {
        manager: Some(rejoined.manager.clone()),
        hosts: again
            .iter()
            .map(|host| (host.host.name.clone(), host.engine.clone()))
            .collect(),
    };
    remove_host(&pool.name, "lab-2", &engines, Duration::from_secs(10))
        .await
        .unwrap();
    let left = inside(&hosts[1].id, "docker info --format '{{.Swarm.LocalNodeState}}'");
    assert_eq!(left, "inactive");
    assert_eq!(inside(&hosts[0].id, "docker node ls --quiet").lines().count(), 2);
    // The removed host joins the same cluster again.
    let back = join(&pool.name, &again, JoinOptions::default(), &|_, _| ())
        .await
        .unwrap();
    assert_eq!(back.id, cluster.id);
    assert_eq!(inside(&hosts[0].id, "docker node ls --quiet").lines().count(), 3);
}

/// Interrupts `join` at several moments. The next `join` completes the same cluster.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_join_is_completed_in_same_cluster() {
    let pool = TestPool::new("rejoin");
    let hosts = pool
        .create_hosts(&[("lab-1", "hoist-test-host"), ("lab-2", "hoist-test-host:13")])
        .await;
    let settings = pool.settings();
    let ready = pool.bootstrap_all(&hosts, &settings).await;
    let options = JoinOptions {
        managers: Some(2),
        ..JoinOptions::default()
    };
    for milliseconds in [30, 200, 500, 900] {
        let joining = join(&pool.name, &ready, options, &|_, _| ());
        let _ = tokio::time::timeout(Duration::from_millis(milliseconds), joining).await;
    }
    let cluster = join(&pool.name, &ready, options, &|_, _| ()).await.unwrap();
    let ids: Vec<String> = hosts
        .iter()
        .map(|host| inside(&host.id, "docker info --format '{{.Swarm.Cluster.ID}}'"))
        .collect();
    assert!(ids.iter().all(|id| *id == cluster.id), "{ids:?}");

    // Hosts of a cluster cannot join another pool.
    let error = join("other-pool", &ready, JoinOptions::default(), &|_, _| ())
        .await
        .unwrap_err();
    assert!(error.to_string().contains(&pool.name), "{error}");
}
