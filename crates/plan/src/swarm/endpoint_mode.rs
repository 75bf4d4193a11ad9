//! Decides whether the name of a Swarm service resolves to its replicas or to a virtual IP.
//!
//! A definition has a virtual IP wherever the hosts can provide one. If nothing requires it, the service
//! has a preferred mode, which it gets with new replicas. `docs/internals/decisions/service-names.md`
//! has the reasons.

use hoist_compose::model::{PortMode, Project, Service};
use hoist_engine::models::{
    EndpointSpecModeEnum as Mode, ServiceSpec, ServiceSpecRollbackConfigOrderEnum as RollbackOrder,
    ServiceSpecUpdateConfigOrderEnum as UpdateOrder,
};

use super::service_spec::port_mode;
use crate::databases;

/// Parts of the names of proxies that resolve a name only when they start.
const PROXIES: [&str; 8] = [
    "nginx",
    "openresty",
    "angie",
    "tengine",
    "swag",
    "haproxy",
    "varnish",
    "httpd",
];

/// Returns the mode that suits a service. `None` if it must have the mode of its definition.
pub(crate) fn preferred(project: &Project, service: &Service, ipvs: bool) -> Option<Mode> {
    let uses_mesh = (service.ports.iter()).any(|port| port_mode(service, port, ipvs) == PortMode::Ingress);
    if !ipvs || uses_mesh || service.deploy.endpoint_mode.is_some() {
        return None;
    }
    if databases::is_store(service) {
        return Some(Mode::DNSRR);
    }
    let shares_network = |other: &&Service| {
        other.name != service.name && other.networks.keys().any(|key| service.networks.contains_key(key))
    };
    let callers: Vec<&Service> = project.services.values().filter(shares_network).collect();
    let depends = |caller: &Service| caller.depends_on.contains_key(&service.name);
    if callers.iter().any(|caller| is_proxy(caller) && depends(caller)) {
        return None;
    }
    // An image that the project builds can be a proxy too, and so can a service of another project.
    let may_proxy = |caller: &&Service| is_proxy(caller) || (is_public(caller) && depends(caller));
    let is_external = |key: &String| project.networks.get(key).is_some_and(|network| network.external);
    // The replicas of a service with routes overlap, so it could not get a virtual IP later without an outage.
    if callers.iter().any(may_proxy) || !service.ingress.is_empty() || service.networks.keys().any(is_external) {
        Some(Mode::VIP)
    } else {
        Some(Mode::DNSRR)
    }
}

fn is_proxy(service: &Service) -> bool {
    let image = service.image.as_deref().unwrap_or_default();
    (PROXIES.iter()).any(|proxy| image.contains(proxy) || service.name.contains(proxy))
}

fn is_public(service: &Service) -> bool {
    !service.ports.is_empty() || !service.ingress.is_empty()
}

/// Returns the mode of a specification.
pub fn of(spec: &ServiceSpec) -> Mode {
    match spec.endpoint_spec.as_ref().and_then(|endpoint| endpoint.mode) {
        Some(Mode::DNSRR) => Mode::DNSRR,
        _ => Mode::VIP,
    }
}

pub(crate) fn set(spec: &mut ServiceSpec, mode: Mode) {
    spec.endpoint_spec.get_or_insert_default().mode = Some(mode);
}

/// Returns whether an update may take a service to the mode of `wanted`.
///
/// An engine takes the mode from the first replica that it hears of, and forgets it with the last one
/// (*moby, libnetwork*: `addServiceBinding`). If replicas of both modes overlap, the name keeps a virtual IP
/// that no longer exists, or resolves to nothing.
pub(crate) fn can_update(running: &ServiceSpec, wanted: &ServiceSpec) -> bool {
    let replicas = |spec: &ServiceSpec| spec.mode.as_ref()?.replicated.as_ref()?.replicas;
    let starts_first = wanted.update_config.as_ref().and_then(|config| config.order) == Some(UpdateOrder::START_FIRST)
        || wanted.rollback_config.as_ref().and_then(|config| config.order) == Some(RollbackOrder::START_FIRST);
    let may_overlap = match (replicas(running), replicas(wanted)) {
        (Some(0), _) | (_, Some(0)) => false,
        (Some(1), Some(1)) => starts_first,
        _ => true,
    };
    of(running) == of(wanted) || !may_overlap
}

/// Gives new replicas their preferred mode, unless the service would have to be created again for that.
pub(crate) fn prefer(spec: &mut ServiceSpec, mode: Mode, running: Option<&ServiceSpec>) {
    set(spec, mode);
    if let Some(running) = running.filter(|running| !can_update(running, spec)) {
        set(spec, of(running));
    }
}
