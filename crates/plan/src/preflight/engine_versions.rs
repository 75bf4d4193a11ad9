//! Checks whether the engines know the attributes in use. An older engine ignores an attribute that
//! it does not know, without an error.
//!
//! `attributes` lists the attributes. This module compares them with the versions of the engines
//! that must know them: those on which the replicas may run and, for a Swarm service, all managers,
//! because its definition passes through them.

pub mod attributes;
#[cfg(test)]
mod page;

use std::collections::BTreeMap;

use self::attributes::{NETWORK_ATTRIBUTES, NewerAttribute, OldEngineEffect, Release, SERVICE_ATTRIBUTES, Since};
use super::PreflightError;
use crate::placement;
use crate::plan_builder::PlanBuilder;
use hoist_compose::model::{MountKind, Recursive, Service};
use hoist_engine::observation::{Cluster, ObservedNode};

pub(super) fn check(builder: &mut PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    let mut errors = Vec::new();
    // `networks` refuses the attributes that no network of a cluster can have.
    let in_cluster = builder.target().is_cluster();
    let of_networks = NETWORK_ATTRIBUTES
        .iter()
        .filter(|attribute| !in_cluster || attribute.services.is_some());
    for attribute in SERVICE_ATTRIBUTES.iter().chain(of_networks) {
        let since = attribute.since(as_containers);
        let uses = (attribute.uses)(builder.project(), service);
        let (Some(since), false) = (since, uses.is_empty()) else {
            continue;
        };
        let hosts = older_hosts(builder, service, as_containers, &since);
        if hosts.is_empty() {
            continue;
        }
        let avoidable = match &builder.observed().cluster {
            Some(cluster) => as_containers || !hosts.iter().any(|(host, _)| is_manager(cluster, host)),
            None => false,
        };
        for path in uses {
            let error = PreflightError::EngineTooOld {
                service: service.name.clone(),
                path,
                attribute: attribute.short_name().to_owned(),
                needs: since.docker.to_string(),
                hosts: hosts.clone(),
                avoidable,
                otherwise: attribute.otherwise,
            };
            match attribute.consequence {
                OldEngineEffect::Warned => errors.extend(super::warn(builder, service, error)),
                OldEngineEffect::Refused => errors.push(error),
            }
        }
    }
    errors
}

/// Returns the attributes of a service that some of its engines ignore although the plan sends
/// them. These engines never report them.
pub(crate) fn ignored_attributes(builder: &PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<String> {
    let tuning = SERVICE_ATTRIBUTES
        .iter()
        .filter(|attribute| attribute.consequence == OldEngineEffect::Warned);
    let is_ignored = |attribute: &&NewerAttribute| {
        let since = attribute.since(as_containers);
        let is_used = || !(attribute.uses)(builder.project(), service).is_empty();
        since.is_some_and(|since| is_used() && !older_hosts(builder, service, as_containers, &since).is_empty())
    };
    let names = tuning
        .filter(is_ignored)
        .map(|attribute| attribute.short_name().to_owned());
    // Older engines have no field for `writable`, because they always behave like that.
    let writable = service.mounts.iter().filter(|mount| {
        matches!(
            mount.kind,
            MountKind::Bind {
                recursive: Some(Recursive::Writable),
                ..
            }
        ) && !older_hosts(builder, service, as_containers, &attributes::RECURSIVE_READ_ONLY).is_empty()
    });
    let writable = writable.map(|mount| format!("volumes[{}].bind.recursive", mount.target));
    names.chain(writable).collect()
}

/// Returns whether all engines of a Swarm service know `start_interval`.
pub(crate) fn know_start_interval(builder: &PlanBuilder<'_>, service: &Service) -> bool {
    older_hosts(builder, service, false, &attributes::START_INTERVAL).is_empty()
}

fn is_manager(cluster: &Cluster, host: &str) -> bool {
    ObservedNode::of_host(&cluster.nodes, host).is_some_and(|node| node.manager)
}

/// Returns the hosts whose engines must know an attribute but are too old for it, with their
/// versions.
fn older_hosts(
    builder: &PlanBuilder<'_>,
    service: &Service,
    as_containers: bool,
    since: &Since,
) -> Vec<(String, String)> {
    let observed = builder.observed();
    let Some(cluster) = &observed.cluster else {
        let version = observed.engine_version.iter();
        let older = version.filter(|version| !version.supports_api(since.api.0, since.api.1));
        let name = observed.engine.clone().unwrap_or_default();
        return older.map(|version| (name.clone(), version.version.clone())).collect();
    };
    let nodes: BTreeMap<&str, &ObservedNode> = match as_containers {
        true => {
            let hosts = builder.container_hosts(&service.name).into_iter().flatten();
            let nodes = hosts.filter_map(|host| ObservedNode::of_host(&cluster.nodes, host));
            nodes.map(|node| (node.host_name(), node)).collect()
        }
        false => nodes_of_service(builder, cluster, service),
    };
    // A host that does not exist yet has no version.
    let is_older = |node: &&ObservedNode| Release::parse(&node.engine_version).is_some_and(|own| own < since.docker);
    let older = nodes.into_values().filter(is_older);
    older
        .map(|node| (node.host_name().to_owned(), node.engine_version.clone()))
        .collect()
}

/// Returns the nodes that must know the definition of a Swarm service, by host name: those that may
/// run its replicas, also after they are up or active again, and the managers.
fn nodes_of_service<'a>(
    builder: &PlanBuilder<'_>,
    cluster: &'a Cluster,
    service: &Service,
) -> BTreeMap<&'a str, &'a ObservedNode> {
    let pinned_to = builder.pins().of_service(service);
    let suits = |node: &ObservedNode| {
        placement::broken(&service.deploy.constraints, node).is_none()
            && pinned_to.is_none_or(|hosts| hosts.iter().any(|host| host == node.host_name()))
    };
    let nodes = cluster.nodes.iter().filter(|node| node.manager || suits(node));
    let names = nodes.map(ObservedNode::host_name);
    names
        .filter_map(|name| Some((name, ObservedNode::of_host(&cluster.nodes, name)?)))
        .collect()
}
