//! Decommissions hosts one after another: drains each host, takes it out of the cluster and removes
//! it at its provider.
//!
//! The callers decide which hosts may go. Resources that other hosts share stay.

use std::time::Duration;

use super::drain_host::{self, Purpose, activate, close, plan_drain};
use super::handover::Handover;
use super::{firewall, trust};
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::event::HostProgress;
use crate::hosts::cloud_volumes::evacuation::{Evacuation, Stranded};
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::polling::Interrupted;
use futures_util::future::BoxFuture;
use hoist_bootstrap::{self as bootstrap, BootstrapError};
use hoist_engine::error::Logged;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, Engines, labels};
use hoist_hosts::providers::Providers;
use hoist_hosts::{Host, ProviderKind};

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// What the provider removes.
#[derive(Debug, Clone, Copy)]
pub enum ProviderRemoval {
    /// The machine and all its resources.
    Host,
    /// Remove only the machine, because a new one replaces it under the same host name.
    Machine,
}

/// Decommissions hosts, one after another. Returns the failures; the next run continues there.
///
/// Removes the decommissioned hosts from `engines` and keeps its manager on a remaining host.
///
/// # Errors
///
/// A call to a manager failed, or the operator interrupted.
pub fn decommission<'a>(
    held: &'a Held,
    operator: &'a Operator,
    providers: &'a Providers,
    hosts: &'a [&'a Host],
    engines: &'a mut Engines,
    removal: ProviderRemoval,
) -> BoxFuture<'a, Result<Vec<HostFailure>, DeployError>> {
    Box::pin(async move {
        let mut failed = Vec::new();
        let nodes = match &engines.manager {
            Some(manager) => manager.nodes().await?,
            None => Vec::new(),
        };
        let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
        let stranded = match removal {
            ProviderRemoval::Host => Stranded::Fails,
            ProviderRemoval::Machine => Stranded::Waits,
        };
        if let Some(failure) = lack_of_capacity(&names, &nodes, engines, removal).await? {
            return Ok(vec![failure]);
        }
        let evacuation = Evacuation::new(held, operator, providers, engines);
        evacuation.leave(&names, stranded).await?;
        let leaving = hosts
            .iter()
            .filter_map(|host| ObservedNode::of_host(&nodes, &host.name));
        let closed = match &engines.manager {
            Some(manager) if hosts.len() > 1 => close(manager, leaving).await?,
            _ => Vec::new(),
        };
        for (turn, host) in hosts.iter().enumerate() {
            let was_open = ObservedNode::of_host(&nodes, &host.name).is_some_and(|node| node.active);
            let taken = one(held, operator, providers, host, &nodes, engines, removal).await;
            if taken.is_err() && was_open {
                reopen(&host.name, engines, operator).await;
            }
            match taken {
                Ok(()) => {}
                Err(failure) if failure.is_interruption() => {
                    let later = |node: &&&ObservedNode| {
                        let name = node.host_name();
                        hosts[turn + 1..].iter().any(|host| host.name == name)
                    };
                    if let Some(manager) = &engines.manager {
                        for node in closed.iter().filter(later) {
                            activate(manager, &node.id).await?;
                        }
                    }
                    return Err(Interrupted.during("the hosts"));
                }
                Err(failure) => failed.push(failure),
            }
        }
        Ok(failed)
    })
}

/// Finds out before any replica stops that a host cannot be replaced.
async fn lack_of_capacity(
    hosts: &[&str],
    nodes: &[ObservedNode],
    engines: &Engines,
    removal: ProviderRemoval,
) -> Result<Option<HostFailure>, DeployError> {
    let (ProviderRemoval::Machine, Some(manager), [host]) = (removal, &engines.manager, hosts) else {
        return Ok(None);
    };
    let moves = plan_drain(host, nodes, engines, manager).await?.moves;
    Ok(moves.iter().find_map(|one| {
        let error = HostFailureCause::ReplicasDoNotFit {
            host: (*host).to_owned(),
            service: one.service.clone(),
            running: one.running.saturating_sub(one.here),
            wanted: one.replicas,
            reason: one.lack_of_capacity()?.clone(),
        };
        Some(HostFailure::new(host, error))
    }))
}

async fn one(
    held: &Held,
    operator: &Operator,
    providers: &Providers,
    host: &Host,
    nodes: &[ObservedNode],
    engines: &mut Engines,
    removal: ProviderRemoval,
) -> Result<(), HostFailure> {
    let report_progress = |progress| operator.report_host(&host.name, progress);
    let steps = async {
        // If the manager does not answer, the drain reports it.
        if let Some(manager) = engines.manager.as_ref().filter(|_| host.running)
            && let Ok(ports) = super::serving::mesh_ports(manager).await
        {
            super::serving::announce_ports(&host.name, &ports, operator);
        }
        let handover = Handover {
            held,
            operator,
            providers,
            engines,
            nodes,
        };
        handover.drain(host, Purpose::Leave).await?;
        report_progress(HostProgress::Removing);
        let remaining = remaining_engine(host, engines).await;
        let node = ObservedNode::of_host(nodes, &host.name).filter(|_| host.provider == ProviderKind::Ssh);
        if let Some(node) = node {
            release_machine(host, node, remaining.is_some(), engines, operator).await?;
        }
        let manager = bootstrap::remove_host(&host.pool, &host.name, engines, operator.service_timeout).await?;
        if let Some(engine) = remaining {
            // The node of a demoted manager may be removed while its engine reconnects.
            bootstrap::leave(host, engine, &operator.runtime).await?;
            super::address::release(host, nodes, operator).await?;
        }
        // After an interruption, the engine has left already.
        let has_left = node.is_some_and(|node| node.labels.contains_key(labels::LEAVING));
        if remaining.is_some() || has_left && engines.hosts.contains_key(&host.name) {
            bootstrap::close_machine(host, &operator.runtime).await?;
        }
        let provider = providers.of_host(host)?;
        match removal {
            ProviderRemoval::Host => provider.remove(host).await?,
            ProviderRemoval::Machine => provider.remove_machine(host).await?,
        }
        Ok::<_, HostFailureCause>(manager)
    };
    let manager = steps
        .await
        .map_err(|error| operator.report_failure(&host.name, error))?;
    engines.manager = manager;
    engines.hosts.shift_remove(&host.name);
    report_progress(HostProgress::Removed);
    Ok(())
}

/// Deletes the pool key and the rules of a machine that outlives its removal. This comes before the node is
/// removed, because only the node leads the next run to a machine that the file no longer lists.
async fn release_machine(
    host: &Host,
    node: &ObservedNode,
    answers: bool,
    engines: &Engines,
    operator: &Operator,
) -> Result<(), BootstrapError> {
    match engines.manager.as_ref().filter(|_| answers) {
        Some(manager) => {
            let change = NodeChange {
                set_labels: [(labels::LEAVING.to_owned(), "true".to_owned())].into(),
                ..NodeChange::default()
            };
            let marked = manager.change_node(&node.id, &change).await;
            marked.map_err(|source| BootstrapError::Engine {
                host: host.name.clone(),
                action: "labelling its node".to_owned(),
                source: Box::new(source),
            })?;
            trust::delete_pool_key(host, operator).await;
            firewall::release(host, operator).await;
            bootstrap::close_machine_later(host, &operator.runtime).await?;
        }
        // After an interrupted removal, the engine may have left. It does so without the key.
        None if node.labels.contains_key(labels::LEAVING) => {}
        None => {
            let message = format!(
                "host `{}` does not answer, so its machine keeps the pool key and its Docker API",
                host.name
            );
            trust::warn_of_pool_key(operator, message);
            firewall::warn_if_kept(node, operator);
        }
    }
    Ok(())
}

/// Returns the engine of a machine that outlives its removal, if it answers and is a node of this
/// cluster.
async fn remaining_engine<'a>(host: &Host, engines: &'a Engines) -> Option<&'a Engine> {
    let engine = engines
        .hosts
        .get(&host.name)
        .filter(|_| host.provider == ProviderKind::Ssh)?;
    let state = engine.with_timeout(ANSWER_LIMIT).swarm_state().await.logged()?;
    let nodes = engines.manager.as_ref()?.nodes().await.logged()?;
    (ObservedNode::of_host(&nodes, &host.name)?.id == state.node_id()?).then_some(engine)
}

/// Reactivates a host whose removal failed, if it is still in the cluster. It takes replicas again.
async fn reopen(host: &str, engines: &Engines, operator: &Operator) {
    let Some(manager) = engines.find_manager().await else {
        return drain_host::warn_of_drained(host, &std::io::Error::other("no manager answers"), operator);
    };
    match manager.nodes().await {
        Ok(nodes) => {
            // Its engine may have left. The next run trusts the check of its data only while it is drained.
            let node = ObservedNode::of_host(&nodes, host).filter(|node| !node.labels.contains_key(labels::LEAVING));
            if let Some(node) = node {
                drain_host::reopen(&manager, node, operator).await;
            }
        }
        Err(error) => drain_host::warn_of_drained(host, &error, operator),
    }
}

/// Changes the number of managers of the pool's cluster to `count`.
///
/// # Errors
///
/// A call to a manager failed, or a host does not change its role.
pub fn settle_managers<'a>(
    pool: &'a str,
    engines: &'a mut Engines,
    count: usize,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let settled = bootstrap::settle_managers(pool, engines, count).await;
        engines.manager = settled.map_err(DeployError::Cluster)?;
        Ok(())
    })
}
