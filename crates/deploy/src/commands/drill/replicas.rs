//! Lists the ready replicas of the twin. Asks each host, because the cluster notices a fault late,
//! and may have no leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use hoist_engine::observation::{Health, ObservedContainer, ObservedNode};
use hoist_engine::{Engines, labels};

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The replicas that run and, if they have a healthcheck, are healthy.
#[derive(Debug, Default)]
pub(super) struct ReadyReplicas {
    /// By service, each in the order of their hosts and numbers.
    pub by_service: BTreeMap<String, Vec<ObservedContainer>>,
    /// Whether all hosts that were asked have answered.
    pub is_complete: bool,
}

impl ReadyReplicas {
    /// Asks all hosts except `faulty`.
    pub(super) async fn list(engines: &Engines, project: &str, faulty: Option<&str>) -> ReadyReplicas {
        let label = format!("{}={project}", labels::PROJECT);
        let filter = [label.as_str()];
        let asked = engines.hosts.iter().filter(|(host, _)| Some(host.as_str()) != faulty);
        let answers = join_all(asked.map(|(_, engine)| timeout(ANSWER_LIMIT, engine.containers(&filter)))).await;
        let mut replicas = ReadyReplicas {
            is_complete: answers.iter().all(|answer| matches!(answer, Ok(Ok(_)))),
            ..ReadyReplicas::default()
        };
        let mut all: Vec<ObservedContainer> = answers.into_iter().flatten().flatten().flatten().collect();
        all.retain(|found| found.state == "running" && found.health.is_none_or(|health| health == Health::Healthy));
        all.sort_by_key(|found| (found.host.clone(), found.number()));
        for found in all {
            replicas
                .by_service
                .entry(found.service().to_owned())
                .or_default()
                .push(found);
        }
        replicas
    }

    pub(super) fn of(&self, service: &str) -> &[ObservedContainer] {
        self.by_service.get(service).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of hosts with a replica of the service.
    pub(super) fn hosts_of(&self, service: &str) -> usize {
        let hosts: BTreeSet<&str> = self.of(service).iter().map(|found| found.host.as_str()).collect();
        hosts.len()
    }
}

/// Returns whether the cluster has a leader, and reports all hosts as ready and all managers as
/// reachable.
pub(super) async fn is_cluster_whole(engines: &Engines) -> bool {
    let Some(manager) = &engines.manager else {
        return false;
    };
    let is_back = |node: &ObservedNode| node.ready && node.reachable != Some(false);
    let nodes = timeout(ANSWER_LIMIT, manager.nodes()).await;
    matches!(nodes, Ok(Ok(nodes)) if nodes.iter().all(is_back) && nodes.iter().any(|node| node.leader))
}
