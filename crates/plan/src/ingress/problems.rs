//! Finds what keeps the ingress itself from serving a project.

use std::collections::BTreeSet;

use crate::ingress::{self, address};
use crate::problem::{Problem, Severity::Error};
use crate::swarm::spec_parts;
use hoist_engine::observation::{Observation, ObservedNode, TaskState};

/// Names the hosts that lack a listener or a router of the project's routes.
pub fn problem(observed: &Observation) -> Option<Problem> {
    let serving = observed.services.iter().filter(|found| found.replicas != Some(0));
    let routes = serving.flat_map(|found| ingress::ClaimedRoute::of_spec(&found.spec));
    let ports = routes.flat_map(|route| route.required_ports());
    let needed =
        BTreeSet::from_iter(ports.flat_map(|port| [ingress::NAME.to_owned(), format!("{}-{port}", ingress::NAME)]));
    let mut hosts = BTreeSet::new();
    for name in needed {
        let Some(service) = observed.ingress.system.iter().find(|found| found.name == name) else {
            return Some(Problem::of_pool(
                Error,
                format!("the ingress lacks its service `{name}`"),
                "hoist up",
            ));
        };
        let variables = spec_parts::container(&service.spec).and_then(|own| own.env.as_deref());
        let balancer = address::balancer(observed.nodes()).filter(|_| name != ingress::NAME);
        if balancer.is_some_and(|own| !variables.unwrap_or_default().contains(&address::variable(own))) {
            return Some(Problem::of_pool(
                Error,
                "the ingress does not expect the load balancer yet",
                "hoist up",
            ));
        }
        let running =
            observed.ingress.tasks.iter().filter(|task| {
                task.service_id == service.id && task.state == TaskState::Running && !task.is_stopping()
            });
        let lacks = |node: &&ObservedNode| {
            node.ready && node.active && !running.clone().any(|task| task.node_id.as_ref() == Some(&node.id))
        };
        hosts.extend(observed.nodes().iter().filter(lacks).map(ObservedNode::host_name));
    }
    let hosts = Vec::from_iter(hosts).join(", ");
    (!hosts.is_empty()).then(|| Problem::of_pool(Error, format!("the ingress does not run on {hosts}"), "hoist doctor"))
}
