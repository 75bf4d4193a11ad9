//! Parses placement constraints and evaluates them against the attributes of nodes.

use std::net::IpAddr;

use hoist_compose::model::Cidr;
use hoist_engine::observation::ObservedNode;

/// `ATTRIBUTE == VALUE` or `ATTRIBUTE != VALUE` (Compose Specification:
/// *deploy.placement.constraints*).
///
/// The attributes are those of Swarm, which ignores case when it compares values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Constraint {
    attribute: String,
    equal: bool,
    value: String,
}

impl Constraint {
    /// Parses a constraint. `None` if the syntax is invalid.
    pub(super) fn parse(text: &str) -> Option<Constraint> {
        let (equal, (attribute, value)) = match text.split_once("==") {
            Some(parts) => (true, parts),
            None => (false, text.split_once("!=")?),
        };
        let (attribute, value) = (attribute.trim(), value.trim());
        (!attribute.is_empty() && !value.is_empty()).then(|| Constraint {
            attribute: attribute.to_owned(),
            equal,
            value: value.to_owned(),
        })
    }

    pub(super) fn holds(&self, node: &ObservedNode) -> bool {
        let found = match self.attribute.as_str() {
            "node.ip" => Some(is_address_in(&node.address, &self.value)),
            other => attribute(node, other).map(|found| found.eq_ignore_ascii_case(&self.value)),
        };
        found.unwrap_or(false) == self.equal
    }
}

/// Returns a node's value of a Swarm attribute (`node.hostname`, `node.labels.zone`, …). `None` if
/// it has none.
pub(super) fn attribute<'a>(node: &'a ObservedNode, name: &str) -> Option<&'a str> {
    match name {
        "node.id" => Some(&node.id),
        "node.hostname" => Some(&node.name),
        "node.ip" => Some(&node.address),
        "node.role" => Some(if node.manager { "manager" } else { "worker" }),
        "node.platform.os" => Some(&node.operating_system),
        "node.platform.arch" => Some(&node.architecture),
        other => match (other.strip_prefix("node.labels."), other.strip_prefix("engine.labels.")) {
            (Some(label), _) => node.labels.get(label).map(String::as_str),
            (_, Some(label)) => node.engine_labels.get(label).map(String::as_str),
            _ => None,
        },
    }
}

/// Returns whether an address equals `pattern`, or belongs to it if `pattern` is a network
/// (`10.0.0.0/8`).
fn is_address_in(address: &str, pattern: &str) -> bool {
    let Ok(address) = address.parse::<IpAddr>() else {
        return false;
    };
    let Some((network, bits)) = pattern.split_once('/') else {
        return pattern.parse::<IpAddr>().is_ok_and(|pattern| pattern == address);
    };
    let (Ok(network), Ok(prefix)) = (network.parse::<IpAddr>(), bits.parse::<u8>()) else {
        return false;
    };
    let longest = if address.is_ipv4() { 32 } else { 128 };
    let first = |address| Cidr { address, prefix }.network();
    address.is_ipv4() == network.is_ipv4() && prefix <= longest && first(address) == first(network)
}

#[cfg(test)]
mod tests {
    use super::is_address_in;

    #[test]
    fn node_ip_matches_an_address_or_a_subnet() {
        for (address, range, is_in) in [
            ("10.0.0.5", "10.0.0.5", true),
            ("10.0.0.5", "10.0.0.6", false),
            ("10.0.0.5", "10.0.0.0/24", true),
            ("10.0.1.5", "10.0.0.0/24", false),
            ("10.0.1.5", "0.0.0.0/0", true),
            ("10.0.0.5", "10.0.0.0/33", false),
            ("fd00::5", "fd00::/8", true),
            ("fd00::5", "10.0.0.0/8", false),
            ("fd00::5", "::/0", true),
            ("", "0.0.0.0/0", false),
        ] {
            assert_eq!(is_address_in(address, range), is_in, "{address} in {range}");
        }
    }
}
