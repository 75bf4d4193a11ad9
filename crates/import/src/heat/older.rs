//! Replaces the spellings and type names of early releases of Heat by the current ones.

use hoist_compose::tree::{Node, Value};

use super::types;

/// Attributes of a resource that early HOT templates could write as in CloudFormation format.
const ATTRIBUTES: [(&str, &str); 6] = [
    ("Type", "type"),
    ("Properties", "properties"),
    ("DependsOn", "depends_on"),
    ("Metadata", "metadata"),
    ("DeletionPolicy", "deletion_policy"),
    ("UpdatePolicy", "update_policy"),
];

/// Returns the current name of a resource type.
pub(crate) fn current_type(kind: &str) -> String {
    match kind {
        "Rackspace::Cloud::Server" | "Rackspace::Cloud::WinServer" => types::SERVER.to_owned(),
        _ => kind.replace("OS::Quantum::", "OS::Neutron::"),
    }
}

/// Returns a HOT template without the attributes and references of the CloudFormation format.
pub(crate) fn current_template(original: &Node) -> Node {
    let mut template = original.clone();
    for (_, resource) in template
        .get_mut("resources")
        .and_then(Node::as_map_mut)
        .into_iter()
        .flatten()
    {
        for (old, new) in ATTRIBUTES {
            rename(&mut resource.value, old, new);
        }
    }
    rename_references(&mut template, original);
    template
}

fn rename_references(node: &mut Node, template: &Node) {
    if node.as_map().is_some_and(|mapping| mapping.len() == 1) {
        let name = node.get("Ref").and_then(Node::as_text).unwrap_or_default();
        let is_in = |section: &str| template.get(section).is_some_and(|all| all.get(name).is_some());
        if is_in("resources") {
            rename(node, "Ref", "get_resource");
        } else if is_in("parameters") || name.contains("::") {
            rename(node, "Ref", "get_param");
        }
        rename(node, "Fn::GetAtt", "get_attr");
    }
    match &mut node.value {
        Value::List(list) => list.iter_mut().for_each(|item| rename_references(item, template)),
        Value::Map(mapping) => mapping
            .values_mut()
            .for_each(|entry| rename_references(&mut entry.value, template)),
        _ => {}
    }
}

fn rename(node: &mut Node, old: &str, new: &str) {
    if let Some(mapping) = node.as_map_mut().filter(|mapping| !mapping.contains_key(new))
        && let Some(entry) = mapping.shift_remove(old)
    {
        mapping.insert(new.to_owned(), entry);
    }
}
