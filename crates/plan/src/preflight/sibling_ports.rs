//! Finds the published ports that two environments of one project would both use.
//!
//! Even if each finds a host today, a replica could never move to a host of the other.

use std::collections::BTreeSet;

use crate::{Intent, placement};
use hoist_compose::model::{Port, Project, Service};
use hoist_engine::models::EndpointPortConfigPublishModeEnum::HOST;
use hoist_engine::observation::{ObservedContainer, ObservedNode, ObservedService};
use hoist_engine::{Observation, labels};

/// Returns the ports with a fixed number that the command publishes, if the project has environments.
pub fn wanted<'a>(project: &'a Project, intent: &Intent) -> Vec<(&'a Service, &'a Port)> {
    let has_siblings = project.environment.name.is_some() || !project.environment.known.is_empty();
    let services = (project.services.values()).filter(|own| has_siblings && intent.involves(project, own));
    let ports = services.flat_map(|service| service.ports.iter().map(move |port| (service, port)));
    ports
        .filter(|(_, port)| port.published.is_some() && port.last_published.is_none())
        .collect()
}

/// Returns the message and the hint for those that another environment has. What the project has already is no
/// conflict, so that the choice of one environment cannot block the other.
pub fn conflict(
    project: &Project,
    wanted: &[(&Service, &Port)],
    observed: &Observation,
    containers: &[ObservedContainer],
) -> Option<(String, String)> {
    let mut found = BTreeSet::new();
    for (service, port) in wanted {
        let may_use = |node: &&ObservedNode| placement::broken(&service.deploy.constraints, node).is_none();
        let nodes = Vec::from_iter(observed.nodes().iter().filter(may_use));
        let services = (observed.services.iter().chain(&observed.other_services))
            .filter(|own| takes(own, port, &nodes))
            .map(|own| &own.labels);
        let is_near = |own: &ObservedContainer| {
            observed.cluster.is_none() || nodes.iter().any(|node| node.host_name() == own.host)
        };
        let containers = (containers.iter())
            .filter(|own| !own.is_task() && is_near(own) && holds(own, port))
            .map(|own| &own.labels);
        let users = Vec::from_iter(services.chain(containers).filter_map(|own| own.get(labels::PROJECT)));
        if !users.contains(&&project.name) {
            let others = users.into_iter().filter(|user| project.is_sibling(user));
            let number = port.published.unwrap_or_default();
            found.extend(others.map(|user| format!("port {number} of `{}` with `{user}`", service.name)));
        }
    }
    let hint = "give each environment its own ports; in its file, `ports: !override` replaces the inherited ones";
    let (name, found) = (&project.name, Vec::from_iter(found).join(", "));
    (!found.is_empty()).then(|| {
        let message = format!("project `{name}` would share a port with another environment: {found}");
        (message, hint.to_owned())
    })
}

/// Returns whether a Swarm service may take a port on one of these nodes.
fn takes(service: &ObservedService, port: &Port, nodes: &[&ObservedNode]) -> bool {
    let mut all = service
        .spec
        .endpoint_spec
        .iter()
        .flat_map(|own| own.ports.iter().flatten());
    all.any(|own| {
        let is_same = own.published_port == port.published.map(i64::from)
            && own.protocol.is_none_or(|own| own.as_ref() == port.protocol.as_str());
        // The routing mesh takes a port on every host.
        is_same && (own.publish_mode != Some(HOST) || nodes.iter().any(|node| placement::may_run_on(service, node)))
    })
}

fn holds(container: &ObservedContainer, port: &Port) -> bool {
    let is_any = |address: &str| ["0.0.0.0", "::"].contains(&address);
    container.ports.iter().any(|own| {
        let addresses = own.host_ip.as_deref().zip(port.host_ip.as_deref());
        (Some(own.published), own.protocol.as_str()) == (port.published, port.protocol.as_str())
            && addresses.is_none_or(|(one, other)| one == other || is_any(one) || is_any(other))
    })
}
