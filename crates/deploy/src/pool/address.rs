//! Keeps the one address of a pool consistent with the file and the hosts: `docs/manual/address.md`.
//!
//! Labels of the nodes have the address, so that commands show it without a login or a call to the cloud.

pub mod health;
pub(crate) mod members;

use std::collections::BTreeSet;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::format;
use hoist_compose::Project;
use hoist_compose::model::PoolAddress;
use hoist_engine::labels::{self, ADDRESS, BALANCER, VRRP};
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, Engines};
use hoist_hosts::openstack::balancer::Targets;
use hoist_hosts::{Host, HostError, Providers};
use hoist_plan::ingress::NAME;
pub use hoist_plan::ingress::address::of;

pub(crate) fn error(address: impl ToString, reason: impl Into<String>, hint: impl Into<String>) -> DeployError {
    DeployError::Provider(HostError::Address {
        address: address.to_string(),
        reason: reason.into(),
        hint: hint.into(),
    })
}

/// Returns why a host needs a change for the address.
pub(super) fn why_outdated(project: &Project, nodes: &[ObservedNode], host: &Host) -> Option<&'static str> {
    let node = ObservedNode::of_host(nodes, &host.name)?;
    match project.pool.ingress.address {
        PoolAddress::Virtual(address) => {
            members::is_outdated(address, nodes, node).then_some("its settings for the virtual address change")
        }
        _ => node
            .labels
            .contains_key(VRRP)
            .then_some("it gives up the virtual address"),
    }
}

/// Fails before the first change if the pool cannot have the address of the file.
pub(crate) async fn check(
    project: &Project,
    operator: &Operator,
    hosts: &[Host],
    nodes: &[ObservedNode],
) -> Result<(), DeployError> {
    match (&project.pool.ingress.address, of(nodes)) {
        // Otherwise the file of another project on the same pool would remove it.
        (PoolAddress::Unset, Some(address)) => Err(error(
            address,
            "the file does not set `x-pool.address`",
            "copy that key from the pool's other files, or set `address: false` to remove it",
        )),
        (PoolAddress::Virtual(address), _) => members::examine(*address, operator, hosts, nodes).await.map(drop),
        _ => Ok(()),
    }
}

/// Gives `hosts` and their nodes the address of the file. Returns how many hosts have changed. `nodes` are those
/// last listed, and are brought up to date.
pub(crate) async fn update(
    project: &Project,
    operator: &Operator,
    providers: &Providers,
    hosts: &[Host],
    nodes: &mut Vec<ObservedNode>,
    engines: &Engines,
) -> Result<usize, DeployError> {
    let wanted = &project.pool.ingress.address;
    let is_idle = matches!(wanted, PoolAddress::Unset | PoolAddress::None) && of(nodes).is_none();
    let Some(manager) = engines.manager.as_ref().filter(|_| !is_idle) else {
        return Ok(0);
    };
    *nodes = manager.nodes().await?;
    let mut changed = 0;
    match (wanted, providers.cloud()) {
        (PoolAddress::Virtual(address), _) => {
            changed = members::update(*address, project, operator, manager, hosts, nodes).await?
        }
        (PoolAddress::Balancer(own), Some(cloud)) => {
            let state = cloud.balancer_state(&BTreeSet::new()).await;
            let (address, outage) = state.map_err(|error| DeployError::Provider(error.into()))?;
            if address.is_none() {
                return Err(error(
                    &own.floating_ip,
                    outage.unwrap_or_default(),
                    "run the same command again",
                ));
            }
            for node in nodes.iter_mut() {
                label(manager, node, [address.clone(), None, Some(own.subnet.to_string())]).await?;
            }
        }
        _ => {
            check(project, operator, hosts, nodes).await?;
            for node in nodes.iter_mut() {
                if node.labels.contains_key(VRRP) {
                    let Some(host) = members::host_of(hosts, node) else {
                        continue;
                    };
                    members::release(host, std::slice::from_ref(node), operator)
                        .await
                        .map_err(DeployError::Cluster)?;
                    changed += 1;
                }
                label(manager, node, [None, None, None]).await?;
            }
        }
    }
    Ok(changed)
}

/// Sets or removes [`ADDRESS`], [`VRRP`] and [`BALANCER`].
async fn label(manager: &Engine, node: &mut ObservedNode, values: [Option<String>; 3]) -> Result<(), EngineError> {
    let (before, mut change) = (node.labels.clone(), NodeChange::default());
    for (name, value) in [ADDRESS, VRRP, BALANCER].into_iter().zip(values) {
        match value {
            Some(value) => drop(change.set_labels.insert(name.to_owned(), value)),
            None => change
                .remove_labels
                .extend(node.labels.remove_entry(name).map(|(name, _)| name)),
        }
    }
    if change.set_labels.contains_key(ADDRESS) && !before.contains_key(ADDRESS) {
        format::raise(manager, format::WITH_ADDRESS).await?;
    }
    node.labels.extend(change.set_labels.clone());
    if node.labels != before {
        manager.change_node(&node.id, &change).await?;
    }
    Ok(())
}

/// Returns the ports on which the ingress listens.
pub(crate) async fn ports(manager: &Engine) -> Result<BTreeSet<u16>, EngineError> {
    let all = manager
        .services(&[&format!("{}={}", labels::SYSTEM, labels::SYSTEM_INGRESS)])
        .await?;
    Ok(all
        .iter()
        .filter_map(|own| own.name.strip_prefix(NAME)?.strip_prefix('-')?.parse().ok())
        .collect())
}

/// Returns where a load balancer should send connections. Its monitor finds the hosts that are down.
pub(crate) fn targets(ports: BTreeSet<u16>, nodes: &[ObservedNode]) -> Targets {
    let current = nodes
        .iter()
        .filter_map(|node| ObservedNode::of_host(nodes, node.host_name()));
    let hosts = current.map(|node| {
        (
            node.host_name().to_owned(),
            node.active && !node.labels.contains_key(labels::UPDATING),
        )
    });
    let mut targets = Targets {
        ports,
        hosts: hosts.collect(),
        applies_file: false,
    };
    if !targets.hosts.values().any(|serves| *serves) {
        // Paused hosts, and those that wait for their update, still answer.
        targets.hosts.values_mut().for_each(|serves| *serves = true);
    }
    targets
}
