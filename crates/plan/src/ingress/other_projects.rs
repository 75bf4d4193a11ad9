//! Recognises a change of the ingress that only other projects need.

use super::system::{digest_of_project, system_on};
use super::{Claim, NAME, network_of};
use crate::resources::kept_images;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::{Observation, labels};

/// Returns whether the ingress is outdated or changing, but serves a project as its `claims` want. The
/// command of another project is then at work, or its next one completes the change.
pub(crate) fn is_their_change(project: &str, claims: &[Claim], observed: &Observation) -> bool {
    let (ingress, nodes) = (&observed.ingress, observed.nodes());
    // Any project can add a host, which then needs the image.
    if ingress
        .system
        .iter()
        .any(|own| kept_images::missing(observed, own).is_some())
    {
        return false;
    }
    let Ok(Some(wanted)) = system_on(claims, nodes, &ingress.system) else {
        return false;
    };
    let digest = digest_of_project(claims, project, nodes.len());
    let Some(routers) = ingress.system.iter().find(|found| found.name == NAME) else {
        return digest.is_none() && !has_network(project, observed);
    };
    let mut tasks = ingress
        .tasks
        .iter()
        .filter(|task| task.service_id == routers.id && task.desired_state <= TaskState::Running);
    let are_current = wanted.routers.is_met_by(routers) && tasks.clone().all(|task| task.is_of(routers));
    let Some(digest) = digest else {
        // Unused configs are all that an interrupted `down` leaves after the network.
        return !has_network(project, observed) && (!are_current || ingress.unused_configs.is_empty());
    };
    let routes = claims
        .iter()
        .filter(|claim| claim.project == project)
        .flat_map(|claim| &claim.routes);
    let has_listener = |port| {
        ingress
            .system
            .iter()
            .any(|found| wanted.listeners[&port].is_met_by(found))
    };
    let serves = |task: &ObservedTask| {
        task.labels
            .get(labels::SERVED_ROUTES)
            .is_some_and(|all| all.contains(&digest))
    };
    !are_current
        && tasks.all(serves)
        && routes.flat_map(|route| route.required_ports()).all(has_listener)
        && super::problem(observed).is_none()
}

fn has_network(project: &str, observed: &Observation) -> bool {
    let name = network_of(project);
    observed.networks.iter().any(|found| found.name == name)
}
