//! Finds the ports that services publish, for the rules of a cloud.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hoist_compose::{Project, Service};
use hoist_engine::observation::{ObservedContainer, ObservedService};
use hoist_engine::{Observation, labels, models};
use hoist_hosts::PortUse;
use hoist_hosts::openstack::PublishedHostPort;
use hoist_plan::ingress::{ClaimedRoute, redirects};

/// Host ports that must be reachable from outside: those of routes, and published ones with a fixed
/// number, except on loopback addresses.
pub(crate) type Ports = BTreeSet<PublishedHostPort>;

fn port(protocol: &str, port: u16) -> PublishedHostPort {
    let protocol = ["udp", "sctp"].into_iter().find(|known| *known == protocol);
    PublishedHostPort {
        protocol: protocol.unwrap_or("tcp"),
        port,
    }
}

fn is_loopback(address: Option<&String>) -> bool {
    address.is_some_and(|address| address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
}

pub(crate) fn of_project(project: &Project) -> Ports {
    project.services.values().flat_map(of_file).collect()
}

pub(crate) fn of_file(service: &Service) -> Ports {
    let public = service.ports.iter().filter(|one| !is_loopback(one.host_ip.as_ref()));
    let published = public.filter_map(|one| Some(port(one.protocol.as_str(), one.published?)));
    published
        .chain(
            service
                .ingress
                .iter()
                .flat_map(|route| of_route(route.listen, route.is_https())),
        )
        .collect()
}

pub(crate) fn of_spec(spec: &models::ServiceSpec) -> Ports {
    let published = spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports).flatten();
    let published = published.filter_map(|one| {
        let number = u16::try_from(one.published_port?).ok().filter(|number| *number > 0)?;
        Some(port(
            &one.protocol.map(|name| name.to_string()).unwrap_or_default(),
            number,
        ))
    });
    published.chain(of_routes(spec)).collect()
}

fn of_route(listen: u16, is_https: bool) -> impl Iterator<Item = PublishedHostPort> {
    std::iter::once(listen)
        .chain(is_https.then_some(redirects::PORT))
        .map(|number| port("tcp", number))
}

fn of_routes(spec: &models::ServiceSpec) -> Ports {
    (ClaimedRoute::of_spec(spec)
        .iter()
        .flat_map(|route| of_route(route.listen, route.is_https())))
    .collect()
}

pub(crate) fn of_container(container: &ObservedContainer) -> Ports {
    of_host_config(container.definition.as_ref().map(|definition| &definition.host_config))
}

pub(crate) fn of_host_config(config: Option<&models::HostConfig>) -> Ports {
    let mut all = Ports::new();
    for (target, bindings) in config.iter().flat_map(|config| &config.port_bindings).flatten() {
        let protocol = target.split_once('/').map_or("tcp", |(_, protocol)| protocol);
        let public = bindings
            .iter()
            .flatten()
            .filter(|one| !is_loopback(one.host_ip.as_ref()));
        let numbers = public.filter_map(|one| one.host_port.as_ref()?.parse().ok().filter(|number| *number > 0));
        all.extend(numbers.map(|number| port(protocol, number)));
    }
    all
}

/// Returns the use of ports in which `own` are the project's.
pub(crate) fn usage(observed: &Observation, own: Ports) -> PortUse {
    let is_project = |found: &&ObservedService| !found.labels.contains_key(labels::SYSTEM);
    let others = observed.other_services.iter().filter(is_project);
    PortUse {
        needed: own,
        kept: Some(others.flat_map(|found| of_spec(&found.spec)).collect()),
        shared: observed
            .services
            .iter()
            .flat_map(|found| of_routes(&found.spec))
            .collect(),
    }
}
