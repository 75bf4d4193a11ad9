//! Determines the cluster that a pool's hosts are in, and the state of each host in it.
//!
//! A cluster belongs to the pool if one of its nodes has the pool's label, or if all its nodes are
//! hosts of the pool. The second rule covers runs that were interrupted before they set labels. Any
//! other cluster is foreign, and Hoist removes no host from a foreign cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;

use super::next_step::{EngineState, Member, NodeState};
use crate::{BootstrapError, ReadyHost};
use hoist_engine::cluster::SwarmState;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, labels};
use hoist_hosts::Host;

/// An engine whose cluster has no leader takes some seconds to report that.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// A host whose engine can be queried.
pub(super) struct Participant<'a> {
    pub name: &'a str,
    pub engine: &'a Engine,
    /// The address at which the other hosts reach this host.
    pub address: &'a str,
}

impl<'a> From<&'a ReadyHost> for Participant<'a> {
    fn from(host: &'a ReadyHost) -> Participant<'a> {
        Participant {
            name: &host.host.name,
            engine: &host.engine,
            address: &host.private_address,
        }
    }
}

/// Hosts of the pool that exist but could not be bootstrapped.
#[derive(Debug, Clone, Copy, Default)]
pub struct AbsentHosts<'a> {
    pub hosts: &'a [Host],
    /// Whether this machine has a record of a cluster of this pool. One of the hosts may then be
    /// its only manager.
    pub may_know_cluster: bool,
}

/// A snapshot of the pool's cluster.
#[derive(Debug, Default)]
pub(super) struct Membership {
    pub members: Vec<Member>,
    /// The hosts or nodes of `members`, in the same order.
    pub identities: Vec<MemberIdentity>,
    /// A manager that answers for the cluster; `None` if the cluster has no leader.
    pub manager: Option<Engine>,
    /// The cluster's id; empty if it has no leader.
    pub id: String,
    pub nodes: Vec<ObservedNode>,
    /// The managers' addresses for workers (`address:port`). The list has lost managers too, and a
    /// joining engine tries only the first address, so that of `manager` comes first.
    pub managers: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) struct MemberIdentity {
    /// Hoist's name of the host, or the machine's own name if it is not in the pool.
    pub name: String,
    pub node: Option<String>,
    pub engine: Option<Engine>,
    /// The problem that the engine reports.
    pub error_message: Option<String>,
    /// Whether the engine answers and belongs to this cluster. It can then leave and join again,
    /// because the other managers have its state.
    pub belongs: bool,
    /// The engine's own report.
    pub state: Option<SwarmState>,
}

/// Queries the cluster state of every host, and the nodes from a manager.
///
/// # Errors
///
/// [`BootstrapError::Cluster`] if a host is in a foreign cluster.
pub(super) async fn observe(
    pool: &str,
    hosts: &[Participant<'_>],
    absent: AbsentHosts<'_>,
) -> Result<Membership, BootstrapError> {
    let states = states(hosts).await;
    let found = pool_cluster(pool, hosts, &states).await?;
    let mut membership = found.unwrap_or_default();
    for (host, state) in hosts.iter().zip(&states) {
        let engine = match state {
            Ok(state) => engine_state(pool, hosts, &states, absent, &membership, (host, state))?,
            // The host answered a moment ago, so its engine is busy or restarting.
            Err(_) => EngineState::Pending,
        };
        membership.add_host(host, state, engine);
    }
    membership.add_other_nodes(pool, hosts);
    if absent.may_know_cluster && membership.id.is_empty() {
        for host in absent.hosts {
            membership.add(EngineState::Silent, None, true, &host.name);
        }
    }
    Ok(membership)
}

/// Observes the cluster with this id, for changes of roles and for hosts that leave. Ignores hosts
/// that are not fully in the cluster. Queries managers that stay before those that leave.
pub(super) async fn observe_known(
    pool: &str,
    id: &str,
    hosts: &[Participant<'_>],
    leaving: &BTreeSet<&str>,
) -> Membership {
    let states = states(hosts).await;
    let manages = |state: &Result<SwarmState, EngineError>| matches!(state, Ok(SwarmState::Manager { cluster_id, .. }) if cluster_id == id);
    let mut managers: Vec<&Participant<'_>> = (hosts.iter().zip(&states))
        .filter(|(_, state)| manages(state))
        .map(|(host, _)| host)
        .collect();
    managers.sort_by_key(|host| leaving.contains(host.name));
    let mut membership = Membership::default();
    for host in managers {
        if let Ok(nodes) = host.engine.with_timeout(ANSWER_LIMIT).nodes().await {
            membership = Membership {
                manager: Some(host.engine.clone()),
                id: id.to_owned(),
                nodes,
                ..Membership::default()
            };
            break;
        }
    }
    for (host, state) in hosts.iter().zip(&states) {
        let engine = match state {
            Ok(SwarmState::Manager { .. }) => EngineState::Manager,
            Ok(SwarmState::Worker { .. }) => EngineState::Worker,
            Ok(SwarmState::Inactive | SwarmState::Degraded { .. }) | Err(_) => EngineState::Silent,
        };
        if state.as_ref().is_ok_and(|state| state.node_id().is_some()) {
            membership.add_host(host, state, engine);
            if let Some(member) = membership
                .members
                .last_mut()
                .filter(|member| member.engine == EngineState::Pending)
            {
                member.engine = EngineState::Silent;
            }
        }
    }
    membership.add_other_nodes(pool, hosts);
    membership
}

async fn states(hosts: &[Participant<'_>]) -> Vec<Result<SwarmState, EngineError>> {
    let asked = hosts.iter().map(|host| async move {
        let brief = host.engine.with_timeout(ANSWER_LIMIT);
        brief.swarm_state().await
    });
    join_all(asked).await
}

fn error_message(state: &Result<SwarmState, EngineError>) -> Option<String> {
    match state {
        Ok(SwarmState::Degraded { state, reason, .. }) if reason.is_empty() => Some(state.clone()),
        Ok(SwarmState::Degraded { reason, .. }) => Some(reason.clone()),
        Ok(_) => None,
        Err(error) => Some(cause_chain(error)),
    }
}

impl Membership {
    fn add(&mut self, engine: EngineState, node: Option<&ObservedNode>, own: bool, name: &str) {
        self.members.push(Member {
            engine,
            node: node.map(node_state),
            own,
            leaves: false,
            joined_now: false,
            zone: None,
        });
        self.identities.push(MemberIdentity {
            name: name.to_owned(),
            node: node.map(|node| node.id.clone()),
            engine: None,
            error_message: None,
            belongs: false,
            state: None,
        });
    }

    fn add_host(&mut self, host: &Participant<'_>, state: &Result<SwarmState, EngineError>, engine: EngineState) {
        let id = state.as_ref().ok().and_then(SwarmState::node_id);
        let by_id = self.nodes.iter().find(|node| Some(node.id.as_str()) == id);
        // An engine with a problem does not report its node. Guess the node by name or address, and
        // prefer a node that the managers count as a manager.
        let in_trouble = !matches!(
            engine,
            EngineState::Silent | EngineState::Inactive | EngineState::Worker | EngineState::Manager
        );
        let own = |node: &&ObservedNode| !node.ready && (node.host_name() == host.name || node.address == host.address);
        let likely = || {
            self.nodes
                .iter()
                .filter(own)
                .max_by_key(|node| (node.reachable.is_some(), node.manager))
        };
        let node = by_id.or_else(|| likely().filter(|_| in_trouble)).cloned();
        let in_cluster = matches!(engine, EngineState::Worker | EngineState::Manager);
        let engine = match &node {
            // The engine is in the cluster, but its agent has not yet connected to a manager.
            Some(node) if in_cluster && !node.ready => EngineState::Pending,
            // With an expired certificate, the engine can only join again. The other managers have
            // all of its state.
            Some(_) if state.as_ref().is_ok_and(SwarmState::certificate_expired) => EngineState::Orphaned,
            _ => engine,
        };
        let belongs = state
            .as_ref()
            .is_ok_and(|state| node.is_some() || knows(state, &self.id, &self.managers));
        self.add(engine, node.as_ref(), true, host.name);
        if let Some(identity) = self.identities.last_mut() {
            identity.engine = Some(host.engine.clone());
            identity.error_message = error_message(state);
            identity.belongs = belongs;
            identity.state = state.as_ref().ok().cloned();
        }
    }

    /// Adds the nodes that match no queried host: unreachable hosts, earlier nodes of recreated
    /// machines, and machines outside the pool.
    fn add_other_nodes(&mut self, pool: &str, hosts: &[Participant<'_>]) {
        let known: Vec<String> = self
            .identities
            .iter()
            .filter_map(|identity| identity.node.clone())
            .collect();
        let settled = |host: &Participant<'_>| {
            let index = self.identities.iter().position(|identity| identity.name == host.name);
            index.is_some_and(|index| !matches!(self.members[index].engine, EngineState::Pending | EngineState::Error))
        };
        let all_settled = hosts.iter().all(settled);
        let names: Vec<&str> = hosts
            .iter()
            .filter(|host| settled(host))
            .map(|host| host.name)
            .collect();
        for node in self.nodes.clone().iter().filter(|node| !known.contains(&node.id)) {
            // If a host was interrupted while it joined, its node has no name.
            let is_nameless = node.name.is_empty() && node.address.is_empty();
            // An interrupted run may not have set labels yet.
            let own = match node.labels.get(labels::POOL) {
                Some(label) => label == pool,
                None => is_nameless || hosts.iter().any(|host| host.address == node.address),
            };
            let name = node.host_name();
            self.add(EngineState::Silent, Some(node), own, name);
            // A machine that was recreated under its old name is a new node. Its old node would
            // stay forever.
            let is_former = !node.ready && (names.contains(&name) || (is_nameless && all_settled));
            if let Some(member) = self.members.last_mut() {
                member.leaves = own && is_former;
            }
        }
    }

    /// Returns the node of the host with this name.
    pub fn node_of(&self, host: &str) -> Option<&ObservedNode> {
        let identity = self.identities.iter().find(|identity| identity.name == host)?;
        self.nodes.iter().find(|node| Some(&node.id) == identity.node.as_ref())
    }

    /// Describes a cluster without a leader: its answering managers and the missing hosts.
    pub fn without_leader(&self) -> String {
        let names = |is: &dyn Fn(EngineState) -> bool| {
            let named = (self.members.iter().zip(&self.identities)).filter(|(member, _)| is(member.engine));
            let names: Vec<String> = named.map(|(_, identity)| format!("`{}`", identity.name)).collect();
            names.join(", ")
        };
        let managers = names(&|engine| engine == EngineState::Manager);
        let missing = names(&|engine| !matches!(engine, EngineState::Manager | EngineState::Inactive));
        let mut reason = "it has no leader, because half or more of its managers do not answer".to_owned();
        for (what, hosts) in [
            ("managers that answer", managers),
            ("hosts without a connection to them", missing),
        ] {
            if !hosts.is_empty() {
                reason.push_str(&format!("; {what}: {hosts}"));
            }
        }
        reason
    }
}

pub(super) fn node_state(node: &ObservedNode) -> NodeState {
    match (node.manager, node.reachable) {
        (false, None) => NodeState::Worker { ready: node.ready },
        (true, None) => NodeState::Promoted,
        (true, Some(reachable)) => NodeState::Manager {
            reachable,
            leader: node.leader,
        },
        (false, Some(reachable)) => NodeState::Demoted { reachable },
    }
}

/// Returns whether the engine reports that it belongs to the cluster with this id or with managers
/// at these addresses.
fn knows(state: &SwarmState, id: &str, addresses: &[String]) -> bool {
    match state {
        SwarmState::Inactive => false,
        SwarmState::Manager { cluster_id, .. } if !cluster_id.is_empty() => cluster_id == id,
        SwarmState::Manager { managers, .. }
        | SwarmState::Worker { managers, .. }
        | SwarmState::Degraded { managers, .. } => managers.iter().any(|manager| addresses.contains(manager)),
    }
}

/// Returns the cluster of the pool's hosts; `None` if there is none or it has no leader.
async fn pool_cluster(
    pool: &str,
    hosts: &[Participant<'_>],
    states: &[Result<SwarmState, EngineError>],
) -> Result<Option<Membership>, BootstrapError> {
    let mut clusters: BTreeMap<&str, Vec<(&Participant<'_>, &[String])>> = BTreeMap::new();
    for (host, state) in hosts.iter().zip(states) {
        if let Ok(SwarmState::Manager {
            cluster_id, managers, ..
        }) = state
            && !cluster_id.is_empty()
        {
            clusters.entry(cluster_id).or_default().push((host, managers));
        }
    }
    let mut own = Vec::new();
    for (id, managers) in clusters {
        let Some((manager, addresses, nodes)) = first_answer(&managers).await else {
            // This cluster has lost its leader in the meantime. The remaining clusters are an
            // incomplete result, so wait for the next observation.
            return Ok(None);
        };
        let has_label = |name: &str| {
            nodes
                .iter()
                .any(|node| node.labels.get(labels::POOL).is_some_and(|pool| pool == name))
        };
        let other_pool = nodes
            .iter()
            .filter_map(|node| node.labels.get(labels::POOL))
            .find(|other| *other != pool);
        let ours_alone = nodes.iter().all(|node| {
            // A manager may report a local address that only it can use. A host that is still
            // joining has no address yet.
            let local = ["", "0.0.0.0", "127.0.0.1", "::"].contains(&node.address.as_str());
            local || hosts.iter().any(|host| host.address == node.address)
        });
        if !has_label(pool) && (other_pool.is_some() || !ours_alone) {
            let whose = other_pool.map_or_else(
                || "that does not belong to this pool".to_owned(),
                |other| format!("of pool `{other}`"),
            );
            let names: Vec<String> = managers.iter().map(|(host, _)| format!("`{}`", host.name)).collect();
            let reason = format!("host {} manages a cluster {whose}", names.join(", "));
            return Err(foreign(pool, reason));
        }
        if !has_label(pool) && states.iter().flatten().any(|state| is_elsewhere(state, addresses)) {
            // The other cluster may be the pool's own, currently without a leader.
            return Ok(None);
        }
        let is_empty = nodes.len() == 1
            && !has_label(pool)
            && (manager.engine.services(&[]).await).is_ok_and(|services| services.is_empty());
        let mut addresses = addresses.to_vec();
        let is_own = |own: SocketAddr| manager.address.parse() == Ok(own.ip());
        addresses.sort_by_key(|address| !address.parse().is_ok_and(is_own));
        let membership = Membership {
            manager: Some(manager.engine.clone()),
            id: id.to_owned(),
            nodes,
            managers: addresses,
            ..Membership::default()
        };
        own.push((is_empty, manager.name, membership));
    }
    // If there are two clusters, ignore an empty one: an interrupted run created it before any
    // other host joined.
    own.sort_by_key(|(is_empty, ..)| *is_empty);
    if let [(_, first, _), (false, second, _), ..] = &own[..] {
        let reason = format!("hosts `{first}` and `{second}` are in different clusters of this pool");
        return Err(foreign(pool, reason));
    }
    Ok(own.into_iter().next().map(|(.., membership)| membership))
}

/// Returns whether the engine belongs to a cluster without a leader whose managers are not at these
/// addresses.
fn is_elsewhere(state: &SwarmState, addresses: &[String]) -> bool {
    let known = match state {
        SwarmState::Inactive => return false,
        SwarmState::Manager { cluster_id, .. } if !cluster_id.is_empty() => return false,
        SwarmState::Manager { managers, .. }
        | SwarmState::Worker { managers, .. }
        | SwarmState::Degraded { managers, .. } => managers,
    };
    let is_other = !known.is_empty() && !known.iter().any(|manager| addresses.contains(manager));
    // The certificates of a newly created cluster cannot have expired, so this engine belongs to an
    // older one.
    is_other || state.certificate_expired()
}

/// Returns the cluster's nodes from the first manager that lists them.
async fn first_answer<'a>(
    managers: &[(&'a Participant<'a>, &'a [String])],
) -> Option<(&'a Participant<'a>, &'a [String], Vec<ObservedNode>)> {
    for (manager, addresses) in managers {
        if let Ok(nodes) = manager.engine.with_timeout(ANSWER_LIMIT).nodes().await {
            return Some((manager, addresses, nodes));
        }
    }
    None
}

/// Interprets the state that a host's engine reports, using the answers of the other hosts.
fn engine_state(
    pool: &str,
    hosts: &[Participant<'_>],
    states: &[Result<SwarmState, EngineError>],
    absent: AbsentHosts<'_>,
    cluster: &Membership,
    (host, state): (&Participant<'_>, &SwarmState),
) -> Result<EngineState, BootstrapError> {
    let (known, inside) = match state {
        SwarmState::Inactive => return Ok(EngineState::Inactive),
        SwarmState::Manager { cluster_id, .. } => {
            return Ok(match cluster_id.as_str() {
                id if id == cluster.id => EngineState::Manager,
                // The cluster has a leader, but this manager has not found it yet.
                "" => EngineState::Pending,
                // No manager has a leader at the moment.
                _ if cluster.manager.is_none() => EngineState::Pending,
                _ => EngineState::Orphaned,
            });
        }
        SwarmState::Degraded { state, .. } if state == "locked" => return Ok(EngineState::Locked),
        SwarmState::Degraded { state, managers, .. } if state == "pending" => (managers, EngineState::Pending),
        SwarmState::Degraded { managers, .. } => (managers, EngineState::Error),
        SwarmState::Worker { managers, .. } => (managers, EngineState::Worker),
    };
    if known.is_empty() || known.iter().any(|manager| cluster.managers.contains(manager)) {
        return Ok(inside);
    }
    let is_at = |manager: &str, address: &str| {
        let host = manager.rsplit_once(':').map_or(manager, |(host, _)| host);
        host.trim_start_matches('[').trim_end_matches(']') == address
    };
    // A manager on one of these hosts that is in no cluster has left or was reinstalled.
    let gone = |manager: &String| {
        let mut pairs = hosts.iter().zip(states);
        pairs.any(|(other, state)| is_at(manager, other.address) && matches!(state, Ok(SwarmState::Inactive)))
    };
    // Only an active worker can be reset. An engine in another state may be a manager with the only
    // copy of the cluster's state.
    if inside == EngineState::Worker && known.iter().all(gone) {
        return Ok(EngineState::Orphaned);
    }
    let of_pool = |manager: &String| {
        let absent = absent.hosts.iter();
        let mut away = absent.flat_map(|host| [host.private_address.as_deref(), Some(&host.login.address)]);
        hosts.iter().any(|other| is_at(manager, other.address))
            || away.any(|away| away.is_some_and(|away| is_at(manager, away)))
    };
    if known.iter().any(of_pool) {
        return Ok(inside);
    }
    let managers = known.join(", ");
    let reason = format!(
        "host `{}` belongs to a cluster whose managers are not hosts of this pool: {managers}",
        host.name
    );
    Err(foreign(pool, reason))
}

fn foreign(pool: &str, reason: String) -> BootstrapError {
    BootstrapError::Cluster {
        pool: pool.to_owned(),
        reason,
    }
}

#[cfg(test)]
mod tests;
