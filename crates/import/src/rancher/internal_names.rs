//! Warns about host names and addresses that exist only in Rancher's network.

use crate::conversion::Conversion;
use hoist_compose::tree::Node;

use super::stack::{Stack, place_of};

const NO_METADATA: &str = "Hoist has no metadata service, and Docker resolves the names of services";

/// Each name with advice.
const NAMES: [(&str, &str); 3] = [
    (".rancher.internal", "use the name of the service"),
    ("169.254.169.250", NO_METADATA),
    ("//rancher-metadata", NO_METADATA),
];

/// Keys whose values reach the container.
const KEYS: [&str; 6] = [
    "command",
    "entrypoint",
    "environment",
    "dns",
    "dns_search",
    "extra_hosts",
];

/// Checks the services of the output, before their translation takes the keys.
pub(crate) fn check(stack: &Stack, conversion: &mut Conversion) {
    for (service, keys) in stack.services.iter().filter(|(service, _)| stack.writes(service)) {
        for node in KEYS.into_iter().filter_map(|key| keys.get(key)) {
            check_value(node, service, conversion);
        }
    }
}

fn check_value(node: &Node, service: &str, conversion: &mut Conversion) {
    let entries = node.as_map().into_iter().flatten().map(|(_, entry)| &entry.value);
    for inner in entries.chain(node.as_list().unwrap_or_default()) {
        check_value(inner, service, conversion);
    }
    let text = node.as_text().unwrap_or_default();
    for (name, advice) in NAMES.into_iter().filter(|(name, _)| text.contains(name)) {
        let message = format!("`{}` exists only in Rancher: {advice}", name.trim_start_matches('/'));
        conversion.warn(place_of(service), &message, &node.place);
    }
}
