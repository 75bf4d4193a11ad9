//! Determines which hosts a service fits, and chooses hosts for pinned volumes and containers.
//!
//! The same input always gives the same hosts. Swarm places the replicas of Swarm services itself.
//! The rules here are Swarm's own, so that a Compose file has the same effect on both runtimes.

mod constraint;
mod fitness;
mod place;
mod reservation;
mod spread;

pub use fitness::{broken, check_hosts_for_port, fitness, fitting};
pub use place::{ClaimedPort, HostAffinity, PlacementFailure, PlacementRequest, Placer, ReplicaCount};
pub use reservation::Reservation;

use hoist_engine::observation::ObservedNode;

/// Returns whether every host's kernel has a feature, according to a node label that bootstrap
/// sets. Hosts without the label count as having it.
pub fn every_kernel_has(nodes: &[ObservedNode], label: &str) -> bool {
    nodes
        .iter()
        .all(|node| node.labels.get(label).is_none_or(|value| value == "true"))
}

#[cfg(test)]
mod tests;
