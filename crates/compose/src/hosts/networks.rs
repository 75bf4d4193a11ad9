//! Reads `x-pool.networks`: the addresses and the MTU of overlay networks.

use crate::findings::Findings;
use crate::model::{Cidr, PoolNetworks};
use crate::tree::Node;
use crate::typed::read::whole;

/// The prefix length of subnets if `networks` is only a range.
const SHORT_FORM_SIZE: u8 = 24;
/// A range has at least four subnets: Swarm and the ingress take three.
const LEAST_SUBNET_BITS: u8 = 2;

/// Returns the settings, from a range or from a mapping.
pub(super) fn settings(pool: &Node, findings: &mut Findings) -> PoolNetworks {
    let defaults = PoolNetworks::default();
    let Some(node) = pool.get("networks") else {
        return defaults;
    };
    if node.as_text().is_some() {
        return PoolNetworks {
            range: address_range(node, findings),
            default_size: SHORT_FORM_SIZE,
            ..defaults
        };
    }
    let settings = PoolNetworks {
        range: node.get("pool").and_then(|range| address_range(range, findings)),
        size: whole(node, "size", 16, 26, findings),
        mtu: whole(node, "mtu", 1280, 9216, findings),
        ..defaults
    };
    let size = settings.subnet_size();
    if let Some(range) = settings.range.filter(|range| range.prefix + LEAST_SUBNET_BITS > size) {
        findings.error_hint(
            format!("the range {range} has fewer than four subnets of size /{size}"),
            &node.get("size").unwrap_or(node).place,
            format!(
                "use a larger `pool`, or set `size` to {} or more",
                range.prefix + LEAST_SUBNET_BITS
            ),
        );
    }
    settings
}

fn address_range(node: &Node, findings: &mut Findings) -> Option<Cidr> {
    let text = node.as_text()?;
    let is_valid =
        |range: &Cidr| range.address.is_ipv4() && range.network() == range.address && (8..=22).contains(&range.prefix);
    let range = Cidr::parse(text).filter(is_valid);
    if range.is_none() {
        let hint = "use an IPv4 network with a prefix length from 8 to 22, such as `10.128.0.0/16`";
        findings.error_hint(format!("invalid address range `{text}`"), &node.place, hint);
    }
    range
}
