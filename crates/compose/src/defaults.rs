//! Adds the defaults of the Compose Specification where the merged files set nothing.
//!
//! There are two steps, as in docker compose. [`fill`] completes existing attributes in each set of
//! files. [`imply`] adds the networks, names and dependencies that the whole project implies.

use super::paths::normal;
use super::source::Place;
use super::tree::{Entry, Mapping, Node, Put, Value};

/// Adds the defaults of existing attributes, such as the context of a build or the target of a
/// secret.
pub fn fill(project: &mut Node) {
    for service in project.values_mut("services") {
        if let Some(entry) = service.as_map_mut().and_then(|keys| keys.get_mut("build"))
            && let Some(build) = entry.value.as_map_mut()
        {
            build.put_default("context", Node::text(".", &entry.key.clone()));
        }
        for secret in service.items_mut("secrets") {
            secret_target(secret);
        }
        for port in service.items_mut("ports") {
            port.set_default("protocol", Value::Text("tcp".to_owned()));
        }
        for request in service.items_mut("gpus") {
            device_count(request);
        }
        let reservations = service
            .get_mut("deploy")
            .and_then(|deploy| deploy.get_mut("resources"))
            .and_then(|resources| resources.get_mut("reservations"));
        for request in list(reservations.and_then(|reservations| reservations.get_mut("devices"))) {
            device_count(request);
        }
    }
}

/// Sets `mode: ingress` on ports without a mode, for the merged files as data.
///
/// docker compose does this in [`fill`]. Hoist does not, because a deployment needs to know whether
/// the file sets the mode.
pub fn fill_modes(project: &mut Node) {
    for service in project.values_mut("services") {
        for port in service.items_mut("ports") {
            port.set_default("mode", Value::Text("ingress".to_owned()));
        }
    }
}

fn list(node: Option<&mut Node>) -> impl Iterator<Item = &mut Node> {
    node.and_then(Node::as_list_mut).into_iter().flatten()
}

/// Requests all devices if the request has neither `count` nor `device_ids`.
fn device_count(request: &mut Node) {
    if request.get("device_ids").is_none() {
        request.set_default("count", Value::Text("all".to_owned()));
    }
}

fn secret_target(secret: &mut Node) {
    if let Some(name) = secret.get("source").and_then(Node::as_text) {
        let target = format!("/run/secrets/{name}");
        secret.set_default("target", Value::Text(target));
    }
}

/// Adds the default network, the names of resources and the dependencies that the project implies.
pub fn imply(project: &mut Node, name: &str) {
    let mut default_network = None;
    for (_, entry) in project.entries_mut("services") {
        let place = entry.key.clone();
        if let Some(service) = entry.value.as_map_mut() {
            self::service(service, &place);
            let uses_default = service
                .get("networks")
                .is_some_and(|networks| networks.value.get("default").is_some());
            let own_network = !service.contains_key("network_mode") && !service.contains_key("provider");
            if uses_default && own_network && default_network.is_none() {
                default_network = Some(place);
            }
        }
    }
    let Some(root) = project.as_map_mut() else { return };
    if let Some(place) = default_network {
        root.put_default("networks", Node::empty_map(&place));
        if let Some(networks) = root.get_mut("networks").and_then(|entry| entry.value.as_map_mut()) {
            networks.put_default("default", Node::null(&place));
        }
    }
    for kind in ["networks", "volumes", "configs", "secrets"] {
        for (key, entry) in project.entries_mut(kind) {
            resource_name(key, entry, name);
        }
    }
}

/// Sets the default name of a resource: `PROJECT_KEY`, or the key for an external resource.
fn resource_name(key: &str, entry: &mut Entry, project: &str) {
    if entry.value.is_null() {
        entry.value.value = Value::map(Mapping::default());
    }
    let external = entry.value.get("external").is_some_and(Node::is_true);
    let name = if external {
        key.to_owned()
    } else {
        format!("{project}_{key}")
    };
    let place = entry.key.clone();
    if let Some(mapping) = entry.value.as_map_mut() {
        mapping.put_default("name", Node::text(name, &place));
    }
}

fn service(service: &mut Mapping, place: &Place) {
    let has_networks = service
        .get("networks")
        .and_then(|networks| networks.value.as_map())
        .is_some_and(|networks| !networks.is_empty());
    let broken = service
        .get("networks")
        .is_some_and(|networks| networks.value.is_invalid());
    if !has_networks && !broken && !service.contains_key("network_mode") && !service.contains_key("provider") {
        service.put("networks", Node::map(place, [("default", Node::null(place))]));
    }
    if let Some(entry) = service.get_mut("build")
        && let Some(build) = entry.value.as_map_mut()
    {
        let place = entry.key.clone();
        let stated = |build: &Mapping, key: &str| build.get(key).is_some_and(|entry| !entry.value.is_null());
        if !stated(build, "dockerfile_inline") && !stated(build, "dockerfile") {
            build.put("dockerfile", Node::text("Dockerfile", &place));
        }
    }
    if let Some(policy) = service.get_mut("pull_policy")
        && policy.value.as_text() == Some("if_not_present")
    {
        policy.value.value = Value::Text("missing".to_owned());
    }
    for mount in list(service.get_mut("volumes").map(|entry| &mut entry.value)) {
        if let Some(target) = mount.get_mut("target")
            && let Some(text) = target.as_text()
        {
            // `/data/` and `/data` are the same target.
            target.value = Value::Text(normal(text));
        }
    }
    if let Some(image) = service.get("image").map(|entry| entry.value.clone()) {
        for hook in list(service.get_mut("pre_start").map(|entry| &mut entry.value)).filter_map(Node::as_map_mut) {
            hook.put_default("image", image.clone());
        }
    }
    for (name, restart) in implied_dependencies(service) {
        let dependency = Node::map(
            &name.place,
            [
                ("condition", Node::text("service_started", &name.place)),
                ("restart", Node::boolean(restart, &name.place)),
                ("required", Node::boolean(true, &name.place)),
            ],
        );
        service.put_default("depends_on", Node::empty_map(&name.place));
        let depends_on = service.get_mut("depends_on").and_then(|entry| entry.value.as_map_mut());
        if let (Some(depends_on), Some(name)) = (depends_on, name.as_text()) {
            depends_on.put_default(name, dependency);
        }
    }
}

/// Returns the services that a service depends on because it shares a resource with them. The flag
/// is set if it restarts with them.
pub(crate) fn implied_dependencies(service: &Mapping) -> Vec<(Node, bool)> {
    let mut names = Vec::new();
    let list = |key: &str| {
        let list = service.get(key).and_then(|entry| entry.value.as_list());
        list.unwrap_or_default().iter()
    };
    for item in list("links") {
        let Some(text) = item.as_text() else { continue };
        let name = text.split_once(':').filter(|(_, alias)| !alias.contains(':'));
        names.push((Node::text(name.map_or(text, |(name, _)| name), &item.place), true));
    }
    for key in ["network_mode", "ipc", "pid", "uts", "cgroup"] {
        let Some(node) = service.get(key).map(|entry| &entry.value) else {
            continue;
        };
        if let Some(name) = node.as_text().and_then(|text| text.strip_prefix("service:")) {
            names.push((Node::text(name, &node.place), true));
        }
    }
    for item in list("volumes_from") {
        let Some(text) = item.as_text() else { continue };
        if !text.starts_with("container:") {
            names.push((Node::text(text.split(':').next().unwrap_or(text), &item.place), false));
        }
    }
    names
}
