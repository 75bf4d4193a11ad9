//! Finds what a file would give to the whole internet: the port of a database, or a password without TLS.

use std::collections::BTreeSet;

use super::{Acceptance, Hazard};
use crate::databases;
use crate::running_service::RunningService;
use crate::shell::word;
use hoist_compose::model::{GroupProvider, Port, Project, Service};
use hoist_engine::Observation;

/// The usual ports of servers for other services only.
const PORTS: [(&str, &[u16]); 4] = [
    (
        "database",
        &[1433, 1521, 2181, 2379, 3306, 5432, 5984, 6432, 7687, 9042, 26257, 27017],
    ),
    ("cache", &[6379, 11211]),
    ("broker", &[1883, 4222, 5672, 9092, 11300, 15672, 61616]),
    ("debugger", &[9229]),
];
/// Those of Delve, the JVM and debugpy. Published images serve pages there, so they count only in the project's own.
const DEBUGGERS: [u16; 3] = [2345, 5005, 5678];

pub(super) fn find(project: &Project, service: &Service) -> Vec<Hazard> {
    let unstated = service.ports.iter().filter(|port| port.host_ip.is_none());
    let ports = unstated.filter_map(|port| Some((port, private_kind(project, service, port.target)?)));
    let mut hazards: Vec<Hazard> = ports.map(|(port, kind)| of_port(service, port, kind)).collect();
    hazards.extend(of_plain_login(project, service));
    hazards
}

/// Returns a sentence for each private port that a service has open now, with the port in its replicas.
pub(super) fn open_ports(project: &Project, service: &Service, observed: &Observation) -> Vec<(String, u16)> {
    let running = RunningService::of(observed, &service.name);
    let of_swarm = (running.service.iter()).flat_map(|found| found.spec.endpoint_spec.iter());
    let of_swarm = of_swarm.flat_map(|endpoint| endpoint.ports.iter().flatten());
    let mut targets: BTreeSet<u16> = of_swarm.filter_map(|port| port.target_port?.try_into().ok()).collect();
    let of_containers = running.containers.iter().flat_map(|found| &found.ports);
    let on_all_addresses =
        of_containers.filter(|port| matches!(port.host_ip.as_deref(), None | Some("0.0.0.0" | "::")));
    targets.extend(on_all_addresses.map(|port| port.target));
    targets.retain(|target| !(service.ports.iter()).any(|port| port.target == *target && port.host_ip.is_some()));
    let describe = |target| {
        let kind = private_kind(project, service, target)?;
        Some((
            format!("the port {target} of this {kind} is open to the internet"),
            target,
        ))
    };
    targets.into_iter().filter_map(describe).collect()
}

/// Returns the kind of server behind a port, if publishing it would open it to everybody, and hardly anybody wants that.
fn private_kind(project: &Project, service: &Service, target: u16) -> Option<&'static str> {
    if !is_open_to_all(project) {
        return None;
    }
    let image = service.image.as_deref().unwrap_or_default();
    let by_port = PORTS.iter().find(|(_, ports)| ports.contains(&target));
    (by_port.map(|(kind, _)| *kind))
        .or(databases::kind_of_store(image))
        .or((service.build.is_some() && DEBUGGERS.contains(&target)).then_some("debugger"))
}

/// Returns whether the pool has servers for which the file does not say who may reach their published ports.
fn is_open_to_all(project: &Project) -> bool {
    let firewall = &project.pool.firewall;
    let is_limited = firewall.enabled == Some(true) && firewall.publish_to.is_some();
    let states = |settings: &str| project.places.has(&format!("{settings}.publish_to"));
    !is_limited
        && project.hosts.values().any(|group| match group.provider {
            GroupProvider::Local(_) => false,
            GroupProvider::Ssh(_) => true,
            GroupProvider::Openstack(_) => {
                !states("x-openstack") && !states(&format!("x-hosts.{}.openstack", group.name))
            }
        })
}

fn of_port(service: &Service, port: &Port, kind: &str) -> Hazard {
    let (name, target) = (&service.name, port.target);
    let published = port.published.map(|number| number.to_string()).unwrap_or_default();
    Hazard {
        path: format!("services.{name}.ports"),
        harm: format!("the port {target} of the {kind} `{name}` would be open to the internet"),
        remedy: format!(
            "move the port to `compose.override.yaml`, which only `docker compose` reads: services reach `{name}` by its \
             name, and you with `hoist forward {} {target}`",
            word(name)
        ),
        acceptance: Some(Acceptance::Line {
            purpose: "if it is meant to be public".to_owned(),
            line: "0.0.0.0:".to_owned(),
            within: format!("the port, as in `0.0.0.0:{published}:{target}`"),
        }),
    }
}

fn of_plain_login(project: &Project, service: &Service) -> Option<Hazard> {
    let mut routes = service.ingress.iter();
    let has_plain_login =
        routes.any(|route| route.options.basic_auth.is_some() && route.tls.is_none() && !route.options.automatic_tls);
    let is_behind_proxy = !project.pool.ingress.trusted_proxies.is_empty();
    (has_plain_login && !is_behind_proxy && !project.hosts.is_empty()).then(|| Hazard {
        path: format!("services.{}.x-ingress", service.name),
        harm: format!(
            "clients of service `{}` would send the password of `basic_auth` unencrypted",
            service.name
        ),
        remedy: "add `tls: auto` to the route".to_owned(),
        acceptance: Some(Acceptance::Line {
            purpose: "if a proxy in front of the pool has the certificate".to_owned(),
            line: "trusted_proxies: [NETWORK]".to_owned(),
            within: "`x-pool.ingress`".to_owned(),
        }),
    })
}
