//! Finds the attributes whose values stand in no Compose file.

use hoist_base::difference::supplied::SuppliedAttributes;

use crate::tree::{Node, Value};
use crate::typed::read::entries;
use crate::variables;

const SECTIONS: [&str; 5] = ["services", "networks", "volumes", "configs", "secrets"];
/// Names, addresses and numbers, which `ps` and `status` show anyway.
const NEVER_SECRET: [&str; 16] = [
    "name",
    "image",
    "container_name",
    "hostname",
    "ports",
    "expose",
    "volumes",
    "networks",
    "configs",
    "secrets",
    "file",
    "x-ingress",
    "deploy.placement",
    "deploy.resources",
    "deploy.update_config",
    "deploy.rollback_config",
];

/// Examines a tree whose `env_file`s are resolved. Paths are those of `hoist diff`.
pub(crate) fn attributes(tree: &Node) -> SuppliedAttributes {
    let mut found = SuppliedAttributes::default();
    for (key, entry) in tree.as_map().into_iter().flatten() {
        if SECTIONS.contains(&key.as_str()) {
            entries(tree, key).for_each(|(_, object)| collect("", &object.value, &mut found));
        } else {
            collect(key, &entry.value, &mut found);
        }
    }
    found
}

fn collect(path: &str, node: &Node, found: &mut SuppliedAttributes) {
    if NEVER_SECRET.contains(&path) {
        return;
    }
    if let Value::Map(mapping) = &node.value {
        for (key, entry) in mapping.iter() {
            collect(format!("{path}.{key}").trim_start_matches('.'), &entry.value, found);
        }
    } else if is_supplied(node, is_open_to_files(path)) {
        found.0.insert(path.to_owned());
    }
}

/// Returns whether an attribute can get a value without a `$`: from a file, or by naming only a variable.
fn is_open_to_files(path: &str) -> bool {
    ["environment.", "build.args.", "labels."]
        .iter()
        .any(|start| path.starts_with(start))
}

fn is_supplied(node: &Node, is_open_to_files: bool) -> bool {
    match &node.value {
        Value::List(items) => items.iter().any(|item| is_supplied(item, false)),
        Value::Map(mapping) => {
            (mapping.iter()).any(|(key, entry)| is_supplied(&entry.value, is_open_to_files || key == "environment"))
        }
        Value::Text(text) => {
            let written = node.place.text();
            let has_variable = written.contains('$') && !variables::of(&written.into()).is_empty();
            // A default stands in the file.
            (has_variable || is_open_to_files) && !written.contains(text.as_str())
        }
        _ => false,
    }
}
