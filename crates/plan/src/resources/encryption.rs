//! Decides whether overlay networks are encrypted:
//! `docs/internals/decisions/encrypted-networks.md`.

use std::collections::BTreeMap;

use crate::plan_builder::{PlanBuilder, StepId};
use crate::{PlanError, engine_releases};
use hoist_compose::Project;
use hoist_engine::labels;
use hoist_engine::models::NetworkCreateRequest;
use hoist_engine::observation::{ObservedNetwork, ObservedNode};
use hoist_hosts::groups::wants_encryption;

/// The option of the overlay driver. Its value does not matter.
const OPTION: &str = "encrypted";

/// Returns the hosts whose kernel is known to have no ESP.
pub fn hosts_without_esp(nodes: &[ObservedNode]) -> Vec<String> {
    let lacks = |node: &&ObservedNode| node.labels.get(labels::ESP).is_some_and(|value| value != "true");
    nodes
        .iter()
        .filter(lacks)
        .map(|node| node.host_name().to_owned())
        .collect()
}

/// Returns whether new overlay networks are encrypted.
pub fn is_on(project: &Project, nodes: &[ObservedNode]) -> bool {
    let by_default = wants_encryption(&project.hosts, &project.pool) && hosts_without_esp(nodes).is_empty();
    project.pool.encrypt.unwrap_or(by_default)
}

pub fn is_encrypted(network: &NetworkCreateRequest) -> bool {
    network
        .options
        .as_ref()
        .is_some_and(|options| options.contains_key(OPTION))
}

/// Adds a note for each existing network that stays without the pool's encryption. `removed` has
/// the keys of the networks that are recreated.
///
/// # Errors
///
/// [`PlanError::NoEsp`] or [`PlanError::EngineMix`] if a host cannot use an encrypted network.
pub(crate) fn check(builder: &mut PlanBuilder<'_>, removed: &BTreeMap<String, StepId>) -> Result<(), PlanError> {
    let (project, observed) = (builder.project(), builder.observed());
    let Some(cluster) = &observed.cluster else {
        return Ok(());
    };
    let stays = |found: &&ObservedNetwork| {
        let mut of_file = project.networks.iter().filter(|(key, _)| !removed.contains_key(*key));
        found.driver == "overlay"
            && (found.labels.contains_key(labels::SYSTEM) || of_file.any(|(_, network)| network.name == found.name))
    };
    let staying = observed.networks.iter().filter(stays);
    let (encrypted, plain): (Vec<&ObservedNetwork>, Vec<_>) =
        staying.partition(|found| is_encrypted(&found.definition));
    let hosts = hosts_without_esp(&cluster.nodes);
    if !hosts.is_empty() {
        let requested = project
            .networks
            .iter()
            .find(|(_, network)| network.driver_opts.contains_key(OPTION));
        let path = match requested {
            Some((key, _)) => format!("networks.{key}.driver_opts"),
            None if project.pool.encrypt.unwrap_or(!encrypted.is_empty()) => "x-pool.encrypt".to_owned(),
            None => return Ok(()),
        };
        return Err(PlanError::NoEsp { hosts, path });
    }
    let versions = cluster
        .nodes
        .iter()
        .map(|node| (node.host_name(), node.engine_version.as_str()));
    if let Some(conflict) = engine_releases::encryption_conflict(versions) {
        let is_new = |name: &str| plain.iter().chain(&encrypted).all(|found| found.name != name);
        let mut new = project
            .networks
            .values()
            .filter(|network| !network.external && is_new(&network.name));
        if new.any(|network| is_on(project, &cluster.nodes) || network.driver_opts.contains_key(OPTION)) {
            return Err(PlanError::EngineMix { conflict });
        }
        // Other commands must still be able to move replicas away from such a host.
        if !encrypted.is_empty() {
            builder.note(format!("{conflict}; {}", engine_releases::one_version()), None);
        }
    }
    for network in plain.iter().filter(|_| is_on(project, &cluster.nodes)) {
        let remedy = match project.pool.encrypt {
            None => "set `x-pool.encrypt` to `true` to recreate the project's networks, or to `false` to accept this",
            Some(_) => "it stays so until it is removed and created again",
        };
        let message = format!("the existing network `{}` is NOT encrypted; {remedy}", network.name);
        builder.note(message, Some("x-pool.encrypt".to_owned()));
    }
    Ok(())
}
