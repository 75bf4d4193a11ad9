//! Determines which hosts a service fits, and which rule excludes each of the others.

use super::constraint::Constraint;
use crate::error::PlanError;
use crate::swarm::spec_parts;
use hoist_compose::model::{Service, cinder};
use hoist_engine::observation::{ObservedNode, ObservedService};

/// A host's fitness for a service. `Err` contains the rule that excludes the host.
pub type Fitness = Result<(), String>;

/// Returns every node with its fitness for the service.
///
/// # Errors
///
/// [`PlanError::Constraint`] if a constraint has invalid syntax.
pub fn fitness<'a>(
    service: &Service,
    nodes: &'a [ObservedNode],
) -> Result<Vec<(&'a ObservedNode, Fitness)>, PlanError> {
    let mut constraints = parsed(&service.name, &service.deploy.constraints)?;
    // A Cinder volume that no host has yet can go to any.
    constraints.retain(|(text, own)| cinder::of_constraint(text).is_none() || nodes.iter().any(|node| own.holds(node)));
    Ok(nodes.iter().map(|node| (node, node_fits(node, &constraints))).collect())
}

/// Parses constraints and returns them with their texts.
pub(super) fn parsed<'a>(service: &str, texts: &'a [String]) -> Result<Vec<(&'a str, Constraint)>, PlanError> {
    let parsed = texts.iter().map(|text| match Constraint::parse(text) {
        Some(constraint) => Ok((text.as_str(), constraint)),
        None => Err(PlanError::Constraint {
            service: service.to_owned(),
            constraint: text.clone(),
        }),
    });
    parsed.collect()
}

/// Returns whether the node accepts replicas and meets the constraints.
pub(super) fn node_fits(node: &ObservedNode, constraints: &[(&str, Constraint)]) -> Fitness {
    if !node.ready {
        return Err("is down".to_owned());
    }
    if !node.active {
        return Err("is drained".to_owned());
    }
    match constraints.iter().find(|(_, constraint)| !constraint.holds(node)) {
        Some((text, _)) => Err(format!("`{text}` is not met")),
        None => Ok(()),
    }
}

/// Returns the first constraint that the node does not meet. Ignores constraints with invalid
/// syntax, because the cluster has accepted them.
pub fn broken<'a>(constraints: &'a [String], node: &ObservedNode) -> Option<&'a str> {
    let holds = |text: &&String| Constraint::parse(text).is_none_or(|constraint| constraint.holds(node));
    constraints.iter().find(|text| !holds(text)).map(String::as_str)
}

/// Returns whether the constraints of a running Swarm service allow a node.
pub fn may_run_on(service: &ObservedService, node: &ObservedNode) -> bool {
    broken(spec_parts::constraints(&service.spec), node).is_none()
}

/// Returns the nodes that fit the service.
///
/// # Errors
///
/// [`PlanError::NoHost`] if there is none, with the rule that excludes each host.
pub fn fitting<'a>(service: &Service, nodes: &'a [ObservedNode]) -> Result<Vec<&'a ObservedNode>, PlanError> {
    let fitness = fitness(service, nodes)?;
    let fitting: Vec<_> = fitness
        .iter()
        .filter(|(_, fits)| fits.is_ok())
        .map(|(node, _)| *node)
        .collect();
    if fitting.is_empty() {
        let mut reasons: Vec<(String, String)> = fitness
            .into_iter()
            .filter_map(|(node, fits)| Some((node.host_name().to_owned(), fits.err()?)))
            .collect();
        reasons.sort();
        return Err(PlanError::NoHost {
            service: service.name.clone(),
            reasons,
        });
    }
    Ok(fitting)
}

/// Checks that there are enough hosts for replicas that each publish the same host port.
///
/// # Errors
///
/// [`PlanError::TooFewHostsForPort`] if there are fewer hosts than replicas.
pub fn check_hosts_for_port(
    service: &Service,
    port: Option<u16>,
    replicas: u64,
    hosts: usize,
) -> Result<(), PlanError> {
    match port {
        Some(port) if replicas > hosts as u64 => Err(PlanError::TooFewHostsForPort {
            service: service.name.clone(),
            port,
            replicas,
            hosts,
        }),
        _ => Ok(()),
    }
}
