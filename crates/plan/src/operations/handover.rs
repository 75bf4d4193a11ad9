//! Orders services that hand over a published port, a container name or an address to each other.
//!
//! The service that releases the resource changes first. If it depends on the other service, it
//! stops before both change.

use std::collections::{BTreeMap, BTreeSet};

use super::rolling;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::resources::recreated;
use crate::running_service::RunningService;
use crate::{Intent, order};
use hoist_compose::model::{Project, Service};
use hoist_engine::Observation;

/// The handovers of ports, names and addresses between services.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    /// The services that must change first, by the name of the service that needs their resources.
    pub before: BTreeMap<String, BTreeSet<String>>,
    /// Services that must stop first.
    stops: Vec<HandoverStop>,
}

#[derive(Debug)]
struct HandoverStop {
    service: String,
    /// The service that needs something of it.
    taker: String,
    because: String,
}

/// Finds the services that need a resource that another running service of the file releases.
pub(crate) fn find(project: &Project, observed: &Observation, intent: &Intent) -> Handovers {
    let mut found = Handovers::default();
    if intent.keeps_definitions() {
        return found;
    }
    let chosen = || {
        project
            .services
            .values()
            .filter(|service| intent.selects(project, service))
    };
    for taker in chosen() {
        for giver in chosen().filter(|giver| giver.name != taker.name) {
            let Some(what) = given_up(project, observed, giver, taker) else {
                continue;
            };
            if waits_for(project, &found.before, &giver.name, &taker.name) {
                found.stops.push(HandoverStop {
                    service: giver.name.clone(),
                    taker: taker.name.clone(),
                    because: format!("`{}` takes over its {what}", taker.name),
                });
            } else {
                let before = found.before.entry(taker.name.clone()).or_default();
                before.insert(giver.name.clone());
            }
        }
    }
    found
}

/// Returns the resource that a running service releases and the other service needs.
fn given_up(project: &Project, observed: &Observation, giver: &Service, taker: &Service) -> Option<String> {
    let running = RunningService::of(observed, &giver.name);
    let port = rolling::shared_port(project, taker, observed, &running).map(|shared| shared.port);
    let keeps_port = |port: u16| giver.ports.iter().any(|own| own.published == Some(port));
    if let Some(port) = port.filter(|port| !keeps_port(*port)) {
        return Some(format!("port {port}"));
    }
    let mut containers = running.containers.iter();
    if let Some(name) = taker
        .container_name
        .as_ref()
        .filter(|name| giver.container_name.as_ref() != Some(name))
        && containers.any(|container| container.name == *name)
    {
        return Some("container name".to_owned());
    }
    let wanted = |service: &Service| -> BTreeSet<String> {
        let networks = service.networks.values();
        networks.filter_map(|network| network.ipv4_address.clone()).collect()
    };
    let addresses = running
        .containers
        .iter()
        .flat_map(|container| container.networks.values());
    let mut taken = addresses.filter(|address| wanted(taker).contains(*address) && !wanted(giver).contains(*address));
    taken.next().map(|address| format!("address {address}"))
}

/// Returns whether a service changes after another one, directly or through others.
fn waits_for(project: &Project, before: &BTreeMap<String, BTreeSet<String>>, service: &str, other: &str) -> bool {
    let mut seen = BTreeSet::new();
    let mut next = vec![service];
    while let Some(name) = next.pop() {
        if name == other {
            return true;
        }
        if seen.insert(name) {
            next.extend(project.services.get(name).map(order::dependencies).unwrap_or_default());
            next.extend(before.get(name).into_iter().flatten().map(String::as_str));
        }
    }
    false
}

impl Handovers {
    /// Plans the removal of the services that must stop first.
    pub(crate) fn stop_first(&self, builder: &mut PlanBuilder<'_>) {
        for stop in &self.stops {
            let steps = recreated::stop_service(builder, &stop.service, &stop.because);
            builder.before_service(&stop.taker, &steps);
        }
    }

    /// Makes a service wait for the services that release a resource for it.
    pub(crate) fn wait(&self, builder: &mut PlanBuilder<'_>, service: &Service) {
        let givers = self.before.get(&service.name).into_iter().flatten();
        let steps: Vec<StepId> = givers
            .filter_map(|giver| builder.steps_of(giver))
            .flatten()
            .copied()
            .collect();
        builder.before_service(&service.name, &steps);
    }
}
