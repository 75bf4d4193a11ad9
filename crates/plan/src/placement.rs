//! Determines which hosts a service fits, and chooses hosts for pinned volumes and containers.
//!
//! The same input always gives the same hosts. Swarm places the replicas of Swarm services itself.
//! The rules here are Swarm's own, so that a Compose file has the same effect on both runtimes.

mod constraint;
mod fitness;
mod place;
mod reservation;
mod spread;

pub use fitness::{broken, check_hosts_for_port, fitness, fitting, may_run_on};
pub use place::{ClaimedPort, HostAffinity, PlacementFailure, PlacementRequest, Placer, ReplicaCount};
pub use reservation::Reservation;

use hoist_compose::Service;
use hoist_engine::models;
use hoist_engine::observation::ObservedNode;

/// Returns whether every host's kernel has a feature, according to a node label that bootstrap
/// sets. Hosts without the label count as having it.
pub fn every_kernel_has(nodes: &[ObservedNode], label: &str) -> bool {
    nodes
        .iter()
        .all(|node| node.labels.get(label).is_none_or(|value| value == "true"))
}

/// Returns the ports that each replica of a Swarm service publishes on its own host.
pub fn host_ports(spec: &models::ServiceSpec) -> Vec<ClaimedPort> {
    let ports = spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports).flatten();
    let of_host = ports.filter(|port| port.publish_mode == Some(models::EndpointPortConfigPublishModeEnum::HOST));
    let claimed = of_host.filter_map(|port| {
        let number = u16::try_from(port.published_port?).ok().filter(|number| *number > 0)?;
        let protocol = port.protocol.map(|protocol| protocol.to_string());
        Some((number, protocol.unwrap_or_else(|| "tcp".to_owned())))
    });
    claimed.collect()
}

/// Returns the ports that each container of a service publishes on its host.
pub(crate) fn claimed_ports(service: &Service) -> Vec<ClaimedPort> {
    let ports = service.ports.iter();
    ports
        .filter_map(|port| Some((port.published?, port.protocol.as_str().to_owned())))
        .collect()
}

#[cfg(test)]
mod tests;
