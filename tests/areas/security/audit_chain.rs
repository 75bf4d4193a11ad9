//! Someone with access to a manager changes audit records. Uses a simulated cluster.

use futures_util::future::try_join_all;
use hoist::deploy::state::audit::AuditRecord;
use hoist::deploy::state::audit::chain::AuditChain;
use hoist_engine::{Engine, Signer};
use hoist_simulated_engine::Simulation;
use tempfile::TempDir;

struct Cluster {
    manager: Engine,
    state: TempDir,
    _simulation: Simulation,
}

impl Cluster {
    async fn with_records(count: usize) -> Cluster {
        let simulation = Simulation::cluster(&["lab-1"]).await;
        let manager = simulation.engines().manager.unwrap();
        manager.sign_with(&Signer::new(b"key", |_| ()));
        let cluster = Cluster {
            manager,
            state: tempfile::tempdir().unwrap(),
            _simulation: simulation,
        };
        for _ in 0..count {
            cluster.chain("ann").append(AuditRecord::default()).await.unwrap();
        }
        cluster
    }

    fn chain(&self, operator: &str) -> AuditChain {
        AuditChain::new(self.manager.clone(), &self.state.path().join(operator), "dev")
    }
}

#[tokio::test]
async fn removed_records_are_noticed_even_after_further_commands() {
    let cases = [
        (&["1"][..], "bob"),
        (&["2"], "bob"),
        (&["3"], "bob"),
        (&["3", "last"], "bob"),
        (&["1", "2", "3", "last"], "ann"),
    ];
    for (removed, operator) in cases {
        let cluster = Cluster::with_records(3).await;
        let chain = cluster.chain(operator);
        assert_eq!(chain.read().await.unwrap().faults, [""; 0]);
        for name in removed {
            cluster
                .manager
                .remove_config(&format!("hoist-audit-{name}"))
                .await
                .unwrap();
        }
        assert_eq!(chain.read().await.unwrap().faults.len(), 1, "{removed:?}");
        chain.append(AuditRecord::default()).await.unwrap();
        assert_eq!(chain.read().await.unwrap().faults.len(), 1, "{removed:?}");
    }
}

#[tokio::test]
async fn record_that_is_replaced_with_the_key_breaks_the_chain() {
    let cluster = Cluster::with_records(3).await;
    let (manager, name) = (&cluster.manager, "hoist-audit-2");
    let found = manager.versioned_config(name).await.unwrap().unwrap();
    let mut record: AuditRecord = serde_json::from_slice(&found.content()).unwrap();
    record.identity = "bob".to_owned();
    manager.remove_config(name).await.unwrap();
    manager
        .create_config(name, &found.labels, &serde_json::to_vec(&record).unwrap())
        .await
        .unwrap();
    assert_eq!(
        cluster.chain("bob").read().await.unwrap().faults,
        ["record 2 was replaced"]
    );
}

#[tokio::test]
async fn concurrent_writers_lose_no_record_and_keep_the_last_thousand() {
    for (before, first, kept) in [(0, 1, 8), (996, 5, 1000)] {
        let cluster = Cluster::with_records(before).await;
        let chains: Vec<AuditChain> = (0..8).map(|writer| cluster.chain(&writer.to_string())).collect();
        try_join_all(chains.iter().map(|chain| chain.append(AuditRecord::default())))
            .await
            .unwrap();
        let log = chains[0].read().await.unwrap();
        assert_eq!(log.faults, [""; 0]);
        assert_eq!((log.records[0].number, log.records.len()), (first, kept));
        assert_eq!(cluster.manager.configs(&["dev.hoist.audit"]).await.unwrap().len(), kept);
    }
}
