//! Evaluates affinity and anti-affinity to containers on the cluster's hosts.
//!
//! Considers running and already planned containers of the project. A Swarm service that does not
//! exist yet has no known hosts.

use std::collections::{BTreeMap, BTreeSet};

use super::PlanError;
use super::placement::{self, HostAffinity};
use super::plan_builder::PlanBuilder;
use crate::running_service::node_of;
use hoist_compose::model::{AffinityTarget, Service};
use hoist_engine::labels;
use hoist_engine::observation::{Cluster, TaskState};

/// Returns the hosts that the service's affinity rules exclude, and those that break its
/// preferences.
///
/// # Errors
///
/// [`PlanError::AffinityUnmet`] if a hard affinity matches no container.
pub(super) fn affinity(
    builder: &PlanBuilder<'_>,
    service: &Service,
    cluster: &Cluster,
) -> Result<HostAffinity, PlanError> {
    let mut affinity = HostAffinity::default();
    let hosts = || cluster.nodes.iter().map(|node| node.host_name());
    for preferred in &service.affinity.preferred {
        let breaks = cluster
            .nodes
            .iter()
            .filter(|node| placement::broken(std::slice::from_ref(preferred), node).is_some());
        for node in breaks {
            *affinity.broken.entry(node.host_name().to_owned()).or_default() += 1;
        }
    }
    for rule in &service.affinity.containers {
        let with = hosts_with(builder, cluster, &rule.target);
        if rule.hard && rule.near && with.is_empty() {
            return Err(PlanError::AffinityUnmet {
                service: service.name.clone(),
                who: rule.target.to_string(),
            });
        }
        for host in hosts().filter(|host| with.contains(*host) != rule.near) {
            match rule.hard {
                true => {
                    let reason = match rule.near {
                        true => format!("affinity requires {} on the same host", rule.target),
                        false => format!("anti-affinity excludes the hosts of {}", rule.target),
                    };
                    affinity.never.insert(host.to_owned(), reason);
                }
                false => *affinity.broken.entry(host.to_owned()).or_default() += 1,
            }
        }
    }
    Ok(affinity)
}

/// Returns the names of the hosts that have a matching container.
fn hosts_with(builder: &PlanBuilder<'_>, cluster: &Cluster, who: &AffinityTarget) -> BTreeSet<String> {
    let observed = builder.observed();
    let is = |name: &str, own: &BTreeMap<String, String>| match who {
        AffinityTarget::Service(service) => own.get(labels::SERVICE) == Some(service),
        AffinityTarget::Label { key, value } => own.get(key) == Some(value),
        AffinityTarget::Name(wanted) => name == wanted,
    };
    let planned = builder.steps().flat_map(|step| step.action.containers());
    let planned = planned.filter_map(|container| {
        let own = container.body.labels.clone().unwrap_or_default().into_iter().collect();
        is(&container.name, &own).then(|| container.host.clone())
    });
    let running = observed
        .replica_containers()
        .filter(|found| is(&found.name, &found.labels));
    let tasks = observed.tasks.iter().filter(|task| {
        let alive = task.desired_state <= TaskState::Running && task.state <= TaskState::Running;
        alive && is("", &task.labels)
    });
    let of_tasks = tasks.filter_map(|task| Some(node_of(&cluster.nodes, task)?.host_name().to_owned()));
    planned
        .chain(running.map(|found| found.host.clone()))
        .chain(of_tasks)
        .collect()
}
