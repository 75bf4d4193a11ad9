//! Reads the pool's one address from its nodes. No route has it, so it outlasts the rollback or removal of any.

use hoist_compose::model::{Cidr, PoolAddress};
use hoist_engine::labels::{ADDRESS, BALANCER};
use hoist_engine::observation::ObservedNode;

/// Returns the address that the pool has.
pub fn of(nodes: &[ObservedNode]) -> Option<&String> {
    ObservedNode::shared_label(nodes, ADDRESS)
}

/// Returns the subnet of its load balancer.
pub(super) fn balancer(nodes: &[ObservedNode]) -> Option<Cidr> {
    Cidr::parse(ObservedNode::shared_label(nodes, BALANCER)?)
}

/// Returns the variable by which a listener shows that it expects this balancer.
pub(super) fn variable(balancer: Cidr) -> String {
    format!("BALANCER={balancer}")
}

/// Gives the nodes of a dry run the load balancer of the file.
pub fn foresee(wanted: &PoolAddress, nodes: &mut [ObservedNode]) {
    for node in nodes {
        match wanted {
            PoolAddress::Balancer(own) => node.labels.insert(BALANCER.to_owned(), own.subnet.to_string()),
            _ => node.labels.remove(BALANCER),
        };
    }
}
