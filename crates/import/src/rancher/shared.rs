//! Translates settings that refer to another service: its network, processes, volumes or settings.
//!
//! If the other service is not in the output, the setting is dropped and reported.

use std::collections::BTreeSet;

use indexmap::IndexMap;

use crate::conversion::Conversion;
use hoist_compose::tree::Node;

use super::stack::{ServiceRole, Stack, place_of, warn_if_variable};
use super::values;

/// Target of `container:NAME` or `service:NAME`.
enum NamespaceOwner {
    Service(String),
    /// A container outside of the stack, or one whose name is a variable.
    Container(String),
    /// A service of the stack that is not in the output, with the reason.
    Gone(String),
}

fn owner(stack: &Stack, text: &str) -> Option<NamespaceOwner> {
    let name = text
        .strip_prefix("container:")
        .or_else(|| text.strip_prefix("service:"))?;
    Some(match stack.role(name) {
        _ if name.is_empty() => NamespaceOwner::Gone("the name of the container is empty".to_owned()),
        _ if !stack.labels.contains_key(name) => NamespaceOwner::Container(format!("container:{name}")),
        ServiceRole::Normal => NamespaceOwner::Service(name.to_owned()),
        _ => NamespaceOwner::Gone(format!("the service `{name}` is not in the output")),
    })
}

/// Translates `net` and `network_mode`. Returns `false` if the value is not a text.
pub(crate) fn network_mode(conversion: &mut Conversion, stack: &Stack, name: &str, key: &str, node: &Node) -> bool {
    let Some(mode) = node.as_text() else { return false };
    warn_if_variable(
        conversion,
        place_of(name),
        key,
        node,
        "a network mode of Docker, not `managed` or a service",
    );
    let mode = match owner(stack, mode) {
        Some(NamespaceOwner::Service(service)) => format!("service:{service}"),
        Some(NamespaceOwner::Container(container)) => container,
        Some(NamespaceOwner::Gone(why)) => {
            let why = format!("{why}; this service uses the project's network instead");
            conversion.not_converted_value(place_of(name), key, Some(mode), &why, &node.place);
            return true;
        }
        // The project's network replaces Rancher's own network.
        None if mode.is_empty() || mode == "managed" => return true,
        None if mode == "bridge" => {
            let why = "this service uses the project's network instead, where the other services can reach it";
            conversion.not_converted_value(place_of(name), key, Some(mode), why, &node.place);
            return true;
        }
        None if mode == "ipsec"
            || mode == "vxlan"
            || stack.networks_of_drivers.iter().any(|network| network == mode) =>
        {
            let text = format!("{key}: {mode} (the project's network replaces Rancher's own network)");
            conversion.add_comment(place_of(name), text);
            return true;
        }
        None => mode.to_owned(),
    };
    conversion.service(name).network_mode = Some(mode);
    true
}

/// Translates `pid` and `ipc`. Returns `false` if the value is not a scalar.
pub(crate) fn namespace(conversion: &mut Conversion, stack: &Stack, name: &str, key: &str, node: &Node) -> bool {
    let Some(text) = values::text(node) else { return false };
    let text = match owner(stack, &text) {
        Some(NamespaceOwner::Service(service)) => format!("service:{service}"),
        Some(NamespaceOwner::Container(container)) => container,
        Some(NamespaceOwner::Gone(why)) => {
            conversion.not_converted_value(place_of(name), key, Some(&text), &why, &node.place);
            return true;
        }
        None => text,
    };
    let service = conversion.service(name);
    let field = if key == "pid" {
        &mut service.pid
    } else {
        &mut service.ipc
    };
    *field = Some(text);
    true
}

/// Translates `volumes_from`, which refers to services or to other containers.
pub(crate) fn volumes_from(conversion: &mut Conversion, stack: &Stack, name: &str, node: &Node) {
    warn_if_variable(
        conversion,
        place_of(name),
        "volumes_from",
        node,
        "that it names a container, not a service",
    );
    let mut kept = Vec::new();
    for text in values::texts(node, ':') {
        let plain = text.trim_prefix("container:");
        let (from, mode) = plain
            .split_once(':')
            .map_or((plain, None), |(from, mode)| (from, Some(mode)));
        let with_mode = |from: &str| mode.map_or_else(|| from.to_owned(), |mode| format!("{from}:{mode}"));
        match owner(stack, &format!("container:{from}")) {
            Some(NamespaceOwner::Service(service)) => kept.push(with_mode(&service)),
            Some(NamespaceOwner::Container(container)) => kept.push(with_mode(&container)),
            Some(NamespaceOwner::Gone(why)) => {
                conversion.not_converted_value(place_of(name), "volumes_from", Some(&text), &why, &node.place);
            }
            None => kept.push(text),
        }
    }
    // Rancher accepts the same service twice, Compose does not.
    let mut seen = BTreeSet::new();
    kept.retain(|from| seen.insert(from.clone()));
    conversion.service(name).volumes_from = kept;
}

/// Translates `extends`.
pub(crate) fn extends(conversion: &mut Conversion, stack: &Stack, name: &str, node: &Node) {
    let extends = match node.as_text() {
        Some(service) => IndexMap::from([("service".to_owned(), service.to_owned())]),
        None => values::pairs(node),
    };
    let service = extends.get("service").filter(|_| !extends.contains_key("file"));
    if let Some(NamespaceOwner::Gone(why)) = service.and_then(|service| owner(stack, &format!("service:{service}"))) {
        return conversion.not_converted_node(place_of(name), "extends", node, &why);
    }
    conversion.service(name).extends = extends;
}
