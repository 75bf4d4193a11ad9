//! Joins ready hosts to one Swarm cluster, and keeps a majority of its managers while hosts join
//! and leave.
//!
//! Hoist reuses any existing cluster of the hosts, also one that an interrupted run has left
//! unfinished. It creates a cluster only if no host belongs to one.
//!
//! `observe` queries the engines, `next_step` chooses the next step without any calls, and
//! `carry_out` executes it.

mod carry_out;
mod engine_networks;
pub mod known_cluster;
mod leave;
mod next_step;
mod node_labels;
mod observe;
mod over_ssh;
mod overlay_range;
pub mod recovery;
mod rejoin;
mod remove_host;
mod stored_state;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};

use self::carry_out::{HostScope, MembershipChange};
pub use self::leave::leave;
use self::next_step::{EngineState, Member, MembershipStep, NodeState, next_step, possible_managers};
pub use self::node_labels::{check_name, label_differences};
pub use self::observe::AbsentHosts;
use self::observe::{Participant, node_state};
pub use self::over_ssh::nodes_over_ssh;
pub use self::remove_host::remove_host;
pub use self::stored_state::{restore_from, stored_state};
use super::error::during;
use super::{BootstrapError, BootstrapProgress, ReadyHost};
use hoist_compose::model::PoolNetworks;
use hoist_engine::cluster::{ClusterSettings, LogSettings};
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, Engines};

/// Interval of the nodes' heartbeats. A node that misses three of them counts as down, and its
/// replicas start elsewhere.
///
/// A shorter interval would stop replicas of healthy hosts. After an election, the new leader waits
/// six intervals for each node, each up to 500 ms shorter or longer (*swarmkit, dispatcher*). This
/// is at least 9 s. An engine that lost its manager may wait 8 s between two attempts (*swarmkit,
/// agent*).
const HEARTBEAT: Duration = Duration::from_secs(2);
/// Number of ended tasks kept for each replica: enough to see why a replica keeps failing.
const TASK_HISTORY: i64 = 3;
const CLUSTER_PORT: u16 = 2377;

/// A cluster that all ready hosts have joined.
#[derive(Debug, Clone)]
pub struct JoinedCluster {
    pub id: String,
    /// A manager that accepts cluster calls.
    pub manager: Engine,
    /// The hosts' nodes, by host name.
    pub nodes: BTreeMap<String, ObservedNode>,
    /// Names of the hosts whose node labels were changed.
    pub labelled: BTreeSet<String>,
}

/// Receives each progress message with the name of its host.
pub type OnHostProgress<'a> = &'a (dyn Fn(&str, BootstrapProgress) + Send + Sync);

/// Returns the default number of managers for a pool with this many hosts: 1, 3 or 5. An odd number
/// keeps a majority if one fails, and more than five managers slow down every change.
pub fn usual_managers(hosts: usize) -> usize {
    possible_managers(5, hosts)
}

/// Returns the number of managers for a pool with this many hosts and this `x-pool.managers`.
pub fn manager_count(requested: Option<usize>, hosts: usize) -> usize {
    requested.map_or_else(|| usual_managers(hosts), |wanted| possible_managers(wanted, hosts))
}

/// Options of [`join`].
#[derive(Debug, Clone, Copy, Default)]
pub struct JoinOptions<'a> {
    /// Hosts of the pool that cannot be queried.
    pub absent: AbsentHosts<'a>,
    /// The number of managers; `None` means 1, 3 or 5, depending on the number of hosts.
    pub managers: Option<usize>,
    /// Whether hosts that cannot return to the cluster leave it and join it again.
    pub rejoin: bool,
    /// The addresses and the MTU of a new cluster's overlay networks.
    pub networks: PoolNetworks,
}

/// Joins the hosts to the pool's cluster, and creates the cluster if there is none.
///
/// # Errors
///
/// [`BootstrapError::Cluster`] names the host that blocks the change. [`BootstrapError::Engine`]
/// reports a failed call.
pub fn join<'a>(
    pool: &'a str,
    ready: &'a [ReadyHost],
    options: JoinOptions<'a>,
    progress: OnHostProgress<'a>,
) -> BoxFuture<'a, Result<JoinedCluster, BootstrapError>> {
    join_with(pool, ready, options, progress, None)
}

/// Prepares the cluster for a new node before it gets the labels that placement constraints select.
pub trait Admission: Sync {
    /// `engine` is that of the host, and `id` that of its node.
    fn admit<'a>(
        &'a self,
        manager: &'a Engine,
        engine: &'a Engine,
        id: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>>;
}

/// Does the same as [`join`], with the same errors, and calls `admission` for each new node.
pub fn join_with<'a>(
    pool: &'a str,
    ready: &'a [ReadyHost],
    options: JoinOptions<'a>,
    progress: OnHostProgress<'a>,
    admission: Option<&'a dyn Admission>,
) -> BoxFuture<'a, Result<JoinedCluster, BootstrapError>> {
    Box::pin(async move {
        let change = MembershipChange {
            pool,
            hosts: ready.iter().map(Participant::from).collect(),
            source: HostScope::ReadyHosts {
                ready,
                absent: options.absent,
                rejoin: options.rejoin,
                networks: options.networks,
            },
            leaving: BTreeSet::new(),
            progress,
        };
        let wanted = options.managers.unwrap_or_else(|| usual_managers(ready.len()));
        let membership = change.run(wanted).await?;
        let Some(manager) = membership.manager.clone() else {
            return Err(BootstrapError::Cluster {
                pool: pool.to_owned(),
                reason: "no host is ready".to_owned(),
            });
        };
        // In a pool of several hosts, this has happened before the second one joined.
        engine_networks::fit_ingress_network(&manager, &membership.nodes, ready, options.networks.mtu)
            .await
            .map_err(during(&manager.name, "setting the MTU of the ingress network"))?;
        let nodes = ready
            .iter()
            .filter_map(|host| Some((host, membership.node_of(&host.host.name)?)));
        let nodes: Vec<(&ReadyHost, &ObservedNode)> = nodes.collect();
        for (host, node) in &nodes {
            if let Some(admission) = admission
                && !node.labels.contains_key(hoist_engine::labels::HOST)
            {
                let admitted = admission.admit(&manager, &host.engine, &node.id).await;
                admitted.map_err(during(&host.host.name, "checking which data it has"))?;
            }
        }
        let (_, labelled) = tokio::try_join!(tune(&manager), label(&manager, &nodes))?;
        let nodes = match labelled.is_empty() {
            true => membership.nodes.clone(),
            false => manager
                .nodes()
                .await
                .map_err(during(&manager.name, "listing the cluster's nodes"))?,
        };
        let host_of = |node: &ObservedNode| {
            let member = membership
                .identities
                .iter()
                .find(|identity| identity.node.as_ref() == Some(&node.id))?;
            ready
                .iter()
                .any(|host| host.host.name == member.name)
                .then(|| member.name.clone())
        };
        Ok(JoinedCluster {
            id: membership.id,
            manager,
            nodes: nodes
                .into_iter()
                .filter_map(|node| Some((host_of(&node)?, node)))
                .collect(),
            labelled,
        })
    })
}

/// Returns the number of managers that the pool should have, if it differs from the current one.
/// `nodes` are the nodes of the pool's hosts.
pub fn manager_change(nodes: &[ObservedNode], managers: usize) -> Option<usize> {
    let member = |node: &ObservedNode| Member {
        engine: match (node.ready, node.manager) {
            (false, _) => EngineState::Silent,
            (true, true) => EngineState::Manager,
            (true, false) => EngineState::Worker,
        },
        node: Some(node_state(node)),
        own: true,
        leaves: false,
        joined_now: false,
        zone: None,
    };
    let members: Vec<Member> = nodes.iter().map(member).collect();
    let changes = matches!(
        next_step(&members, managers),
        MembershipStep::Promote(_) | MembershipStep::Demote(_)
    );
    let can = |member: &&Member| {
        member.engine != EngineState::Silent || !matches!(member.node, Some(NodeState::Worker { .. }))
    };
    changes.then(|| possible_managers(managers, members.iter().filter(can).count()))
}

/// Promotes and demotes hosts until `managers` of the pool's hosts are managers. Returns one of the
/// remaining managers.
///
/// # Errors
///
/// [`BootstrapError::Cluster`] if a host does not reach its new role. [`BootstrapError::Engine`]
/// reports a failed call.
pub fn settle_managers<'a>(
    pool: &'a str,
    engines: &'a Engines,
    managers: usize,
) -> BoxFuture<'a, Result<Option<Engine>, BootstrapError>> {
    Box::pin(async move {
        match &engines.manager {
            Some(manager) => remove_host::change_members(pool, engines, manager, managers, None).await,
            None => Ok(None),
        }
    })
}

/// Keeps a demoted node from counting as down, until [`tune`] restores the heartbeat.
///
/// Its manager takes up to 8 s to stop, and the node asks only that one meanwhile. It then pauses twice
/// for up to 8 s before it reaches another (*swarmkit, agent*).
async fn slow_heartbeat(manager: &Engine) -> Result<(), EngineError> {
    let settings = ClusterSettings {
        heartbeat_period: Some(ClusterSettings::TEMPORARY_HEARTBEAT),
        ..ClusterSettings::default()
    };
    if manager.tune_cluster(&settings).await? {
        // A node gets its longer time limit with its next heartbeat.
        tokio::time::sleep(HEARTBEAT * 3 / 2).await;
    }
    Ok(())
}

/// Sets the usual settings of the cluster, also after an interrupted change of its managers.
async fn tune(manager: &Engine) -> Result<(), BootstrapError> {
    let settings = ClusterSettings {
        heartbeat_period: Some(HEARTBEAT),
        task_history_limit: Some(TASK_HISTORY),
        log: Some(LogSettings::USUAL),
    };
    let tuned = manager.tune_cluster(&settings).await;
    tuned
        .map(|_| ())
        .map_err(during(&manager.name, "updating the cluster's settings"))
}

/// Sets the labels of the hosts' nodes. Returns the names of the hosts whose nodes were changed.
async fn label(manager: &Engine, nodes: &[(&ReadyHost, &ObservedNode)]) -> Result<BTreeSet<String>, BootstrapError> {
    for (host, node) in nodes {
        check_name(&host.host, node)?;
    }
    let labelling = nodes.iter().map(|(host, node)| async move {
        let change = node_labels::label_change(host, node);
        if change == NodeChange::default() {
            return Ok(None);
        }
        let changed = manager.change_node(&node.id, &change).await;
        let changed = changed.map_err(during(&host.host.name, "labelling its node"))?;
        Ok(changed.then(|| host.host.name.clone()))
    });
    Ok(try_join_all(labelling).await?.into_iter().flatten().collect())
}

/// Returns the address and port on which a manager listens for other nodes.
fn listen(address: &str) -> String {
    let any = if address.contains(':') { "[::]" } else { "0.0.0.0" };
    format!("{any}:{CLUSTER_PORT}")
}
