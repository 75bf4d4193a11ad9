//! Converts attributes in the tree from short form to long form.
//!
//! This stage runs after each merged document. It converts the attributes with a short syntax of
//! their own: ports, volumes, `depends_on` and others. It adds only defaults that a later file
//! cannot change.
//!
//! The `values` stage converts all other values once, on the whole project, because merging must
//! still distinguish them. These are lists of `KEY=VALUE`, command lines, and strings in place of
//! lists.

mod lists;
mod mounts;
mod ports;

use super::findings::Findings;
use super::tree::{Node, Put, Value};

pub use lists::{name_map, to_list};

/// Converts the tree merged so far to long form. Attributes in long form stay unchanged.
///
/// `written` means that interpolation is off. An invalid short form then stays unchanged, because
/// it may contain a variable.
pub fn canonical(project: &mut Node, written: bool, findings: &mut Findings) {
    for service in project.values_mut("services") {
        self::service(service, written, findings);
    }
    for kind in ["networks", "volumes", "configs", "secrets"] {
        project.values_mut(kind).for_each(external);
    }
}

/// Calls `step` for every value of a mapping.
fn each(node: &mut Node, mut step: impl FnMut(&mut Node)) {
    if let Some(mapping) = node.as_map_mut() {
        mapping.values_mut().for_each(|entry| step(&mut entry.value));
    }
}

fn service(service: &mut Node, written: bool, findings: &mut Findings) {
    let Some(mapping) = service.as_map_mut() else { return };
    for (key, entry) in mapping.iter_mut() {
        let node = &mut entry.value;
        match key.as_str() {
            "build" => build(node, findings),
            "depends_on" => {
                name_map(node, Node::empty_map);
                each(node, dependency);
            }
            "networks" | "models" => name_map(node, Node::null),
            "env_file" => {
                to_list(node);
                items(node, env_file);
            }
            "extends" => long(node, "service"),
            "ports" => ports::canonical(node, written, findings),
            "volumes" => mounts::canonical(node, written, findings),
            "dns" | "label_file" => to_list(node),
            "configs" | "secrets" => items(node, file_use),
            "devices" => items(node, |item| device(item, written, findings)),
            "gpus" => gpus(node),
            "ulimits" if written => limits(node, "without interpolation, a limit in `ulimits`", findings),
            "triggers" => node.items_mut("schedule").for_each(cron),
            "develop" => node.items_mut("watch").for_each(patterns),
            _ => {}
        }
    }
}

fn build(node: &mut Node, findings: &mut Findings) {
    long(node, "context");
    if let Some(contexts) = node.get_mut("additional_contexts") {
        lists::pairs(contexts, "additional_contexts", findings);
    }
    if let Some(keys) = node.get_mut("ssh") {
        lists::ssh_keys(keys, findings);
    }
    node.items_mut("secrets").for_each(file_use);
    for key in ["provenance", "sbom"] {
        if let Some(node) = node.get_mut(key)
            && let Some(text) = node.scalar_text()
        {
            node.value = Value::Text(text);
        }
    }
    if let Some(node) = node.get_mut("ulimits") {
        limits(node, "a limit in `build.ulimits`", findings);
    }
}

/// Reports limits in quotes: no later stage converts these strings to numbers.
fn limits(node: &mut Node, which: &str, findings: &mut Findings) {
    each(node, |limit| {
        if limit.as_text().is_some() {
            findings.error(format!("{which} must be a number without quotes"), &limit.place);
            limit.value = Value::Invalid;
        }
    });
}

/// Adds the defaults of an entry of `depends_on`.
fn dependency(node: &mut Node) {
    node.set_default("condition", Value::Text("service_started".to_owned()));
    node.set_default("required", Value::Bool(true));
}

/// Converts an entry of `env_file`; its short form is the path.
fn env_file(node: &mut Node) {
    long(node, "path");
    node.set_default("required", Value::Bool(true));
}

/// Converts an entry of a job's `schedule`; its short form is the cron expression.
fn cron(node: &mut Node) {
    long(node, "cron");
}

/// Converts `gpus: all` to a request for all GPUs.
fn gpus(node: &mut Node) {
    if node.as_text().is_some() {
        let request = Node::map(&node.place, [("count", Node::text("all", &node.place))]);
        node.value = Value::List(vec![request]);
    }
}

/// Converts `ignore` and `include` of a watched directory to lists; each may be a single string.
fn patterns(watch: &mut Node) {
    for key in ["ignore", "include"] {
        if let Some(node) = watch.get_mut(key) {
            to_list(node);
        }
    }
}

/// Converts a device in short form: `SOURCE[:TARGET[:PERMISSIONS]]`.
fn device(node: &mut Node, written: bool, findings: &mut Findings) {
    let Some(text) = node.as_text().map(str::to_owned) else {
        return;
    };
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, permissions) = match parts[..] {
        [source] => (source, source, "rwm"),
        [source, target] => (source, target, "rwm"),
        [source, target, permissions] => (source, target, permissions),
        _ if written => ("", "", "rwm"),
        _ => {
            let message = format!("invalid device `{text}`: use `SOURCE[:TARGET[:PERMISSIONS]]`");
            findings.error(message, &node.place);
            node.value = Value::Invalid;
            return;
        }
    };
    let target = if target.is_empty() { source } else { target };
    let place = node.place.clone();
    *node = Node::map(
        &place,
        [
            ("source", Node::text(source, &place)),
            ("target", Node::text(target, &place)),
            ("permissions", Node::text(permissions, &place)),
        ],
    );
}

/// Converts a reference to a config or secret; its short form is the name.
fn file_use(node: &mut Node) {
    long(node, "source");
}

/// Converts the deprecated `external: {name: N}` to `external: true` and `name: N`.
fn external(resource: &mut Node) {
    let Some(node) = resource.get_mut("external") else {
        return;
    };
    let Some(inner) = node.as_map() else { return };
    let name = inner.get("name").map(|entry| entry.value.clone());
    node.value = Value::Bool(true);
    if let (Some(name), Some(mapping)) = (name, resource.as_map_mut()) {
        mapping.put_default("name", name);
    }
}

/// Calls `step` for every item of a list.
fn items(node: &mut Node, step: impl FnMut(&mut Node)) {
    if let Some(list) = node.as_list_mut() {
        list.iter_mut().for_each(step);
    }
}

/// Replaces a string by its long form, a mapping with the string under `key`, and keeps the tag of the node.
pub fn long(node: &mut Node, key: &str) {
    if let Some(text) = node.as_text() {
        node.value = Node::map(&node.place, [(key, Node::text(text, &node.place))]).value;
    }
}

/// Returns the first port of `FIRST[-LAST]`.
pub fn first_port_of_range(text: &str) -> Option<u16> {
    ports::first_of_range(text)
}
