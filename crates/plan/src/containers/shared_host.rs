//! Finds the host of a service that shares a network, namespace or volumes with containers of
//! another service.
//!
//! Considers running and already planned containers. Dependencies are planned first.

use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use crate::swarm::service_changes::is_global;
use crate::{Action, placement};
use hoist_compose::model::Service;
pub(crate) use hoist_compose::model::runtime::group;
pub use hoist_compose::model::runtime::{partners, users};
use hoist_engine::observation::ObservedNode;

/// Returns the host that a service must run on because it shares something with other services.
/// `None` if any of its hosts suits them.
pub(crate) fn host(
    builder: &PlanBuilder<'_>,
    service: &Service,
    replicas: u64,
    nodes: &[ObservedNode],
) -> Option<String> {
    let (project, observed) = (builder.project(), builder.observed());
    if let Some(host) = partners(service).find_map(|name| host_of_containers(builder, name)) {
        return Some(host);
    }
    if replicas > 1 || is_global(service) {
        return None;
    }
    let others = group(project, service).split_off(1);
    let planned = |other: &&Service| builder.container_hosts(&other.name)?.first().cloned();
    let fits = |service: &Service, node: &ObservedNode| placement::broken(&service.deploy.constraints, node).is_none();
    let own = placement::fitting(service, nodes).ok()?;
    let common = own.iter().filter(|node| others.iter().all(|other| fits(other, node)));
    let mut common: Vec<&str> = common.map(|node| node.host_name()).collect();
    for other in &others {
        let holders = builder.pins().hosts_with_data(project, other, observed);
        common.retain(|host| holders.is_empty() || holders.iter().any(|holder| holder == host));
    }
    others.iter().find_map(planned).or_else(|| {
        let current = host_of_containers(builder, &service.name).filter(|host| common.contains(&host.as_str()));
        let chosen = current.or_else(|| common.first().map(|host| (*host).to_owned()));
        chosen.filter(|_| common.len() < own.len())
    })
}

/// Returns whether the plan replaces or creates the container that other services refer to.
pub(crate) fn gets_new_container(builder: &PlanBuilder<'_>, service: &str) -> bool {
    let is_first = |action: &Action| match action {
        Action::CreateContainer { container } => container.service == service && container.number == 1,
        _ => false,
    };
    builder.is_replaced(service) || builder.steps().any(|step| is_first(&step.action))
}

/// Returns the host of a service's first container, planned or running.
fn host_of_containers(builder: &PlanBuilder<'_>, service: &str) -> Option<String> {
    if let Some(planned) = builder.container_hosts(service) {
        return planned.first().cloned();
    }
    let running = RunningService::of(builder.observed(), service);
    running.first_container().map(|found| found.host.clone())
}
