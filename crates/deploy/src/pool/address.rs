//! Compares the one address of a pool with the file and the hosts: `docs/manual/address.md`.
//!
//! Labels of the nodes have the address, so that commands show it without a login or a call to the cloud.

pub mod health;
pub(crate) mod members;

use std::collections::BTreeSet;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use hoist_compose::Project;
use hoist_compose::model::PoolAddress;
use hoist_engine::labels::{self, ADDRESS, BALANCER, VRRP};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError};
use hoist_hosts::openstack::balancer::Targets;
use hoist_hosts::{Host, HostError};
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

/// Returns whether the labels of the nodes differ from the file's load balancer, or name an address that it lacks.
pub(crate) async fn has_old_labels(project: &Project, survey: &PoolSurvey) -> Result<bool, DeployError> {
    let (PoolAddress::Balancer(own), Some(cloud)) = (&project.pool.ingress.address, survey.providers.cloud()) else {
        return Ok(project.pool.ingress.address == PoolAddress::None && of(&survey.nodes).is_some());
    };
    let state = cloud.balancer_state(&BTreeSet::new()).await;
    let (address, _) = state.map_err(|error| DeployError::Provider(error.into()))?;
    let wanted = [address.as_ref(), Some(&own.subnet.to_string())].map(|value| value.cloned());
    Ok((survey.nodes.iter()).any(|node| [ADDRESS, BALANCER].map(|name| node.labels.get(name).cloned()) != wanted))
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
