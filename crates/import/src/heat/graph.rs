//! Checks the references between resources: missing names and dependency cycles.

use indexmap::IndexMap;

use crate::conversion::Conversion;
use crate::did_you_mean;
use hoist_compose::source::{Diagnostic, Place, Severity};
use hoist_compose::tree::{Node, Value};

use super::template::{Dialect, HeatTemplate, Resource};

/// Reports references to missing parameters and resources, and dependency cycles between resources.
/// A missing name is only a warning in the parts that become comments: outputs, and resources without
/// an equivalent.
pub(crate) fn check(template: &HeatTemplate, conversion: &mut Conversion) {
    let mut edges: IndexMap<&str, Vec<(String, Place)>> = IndexMap::new();
    let mut in_comments = Conversion::default();
    for (name, resource) in &template.resources {
        let conversion = match super::types::known(&resource.kind) {
            Some(_) => &mut *conversion,
            None => &mut in_comments,
        };
        let mut found = Vec::new();
        for (target, place) in &resource.depends_on {
            resource_named(template, target, place, conversion);
            found.push((target.clone(), place.clone()));
        }
        let nodes = resource
            .properties
            .iter()
            .chain(resource.rest.iter().map(|(_, _, node)| node));
        for node in nodes {
            references(template, node, &mut found, conversion);
        }
        edges.insert(name, found);
    }
    if let Some(outputs) = &template.outputs {
        references(template, outputs, &mut Vec::new(), &mut in_comments);
    }
    let severity = Severity::Warning;
    conversion.warnings.extend(
        in_comments
            .errors
            .into_iter()
            .map(|found| Diagnostic { severity, ..found }),
    );
    cycles(&edges, conversion);
}

/// Returns the resources that this one depends on, by `depends_on` or by references in its
/// properties.
pub(crate) fn needed(template: &HeatTemplate, resource: &Resource) -> Vec<String> {
    let mut found = resource.depends_on.clone();
    // `check` already reported the errors in these references.
    let mut reported = Conversion::default();
    if let Some(properties) = &resource.properties {
        references(template, properties, &mut found, &mut reported);
    }
    found.into_iter().map(|(name, _)| name).collect()
}

fn references(template: &HeatTemplate, node: &Node, found: &mut Vec<(String, Place)>, conversion: &mut Conversion) {
    match &node.value {
        Value::List(list) => list
            .iter()
            .for_each(|node| references(template, node, found, conversion)),
        Value::Map(mapping) => {
            if mapping.len() == 1 {
                let (key, entry) = &mapping.first().expect("the mapping has one entry");
                reference(template, key, &entry.value, found, conversion);
            }
            mapping
                .values()
                .for_each(|entry| references(template, &entry.value, found, conversion));
        }
        _ => {}
    }
}

fn reference(
    template: &HeatTemplate,
    key: &str,
    value: &Node,
    found: &mut Vec<(String, Place)>,
    conversion: &mut Conversion,
) {
    let first = value.as_list().and_then(<[Node]>::first).unwrap_or(value);
    let Some(name) = first.as_text() else { return };
    let name = match template.dialect {
        Dialect::Cfn => name.split('.').next().unwrap_or(name),
        Dialect::Hot => name,
    };
    match (template.dialect, key) {
        (Dialect::Hot, "get_param") => parameter_named(template, name, &first.place, conversion),
        (Dialect::Hot, "get_resource" | "get_attr") | (Dialect::Cfn, "Fn::GetAtt") => {
            resource_named(template, name, &first.place, conversion);
            found.push((name.to_owned(), first.place.clone()));
        }
        (Dialect::Cfn, "Ref") if template.left_out.contains(name) => {}
        (Dialect::Cfn, "Ref") if template.resources.contains_key(name) => {
            found.push((name.to_owned(), first.place.clone()));
        }
        (Dialect::Cfn, "Ref") => parameter_named(template, name, &first.place, conversion),
        _ => {}
    }
}

fn parameter_named(template: &HeatTemplate, name: &str, place: &Place, conversion: &mut Conversion) {
    let pseudo = name.starts_with("OS::") || name.starts_with("AWS::");
    if !pseudo && !template.parameters.contains_key(name) {
        let hint = did_you_mean(name, template.parameters.keys().map(String::as_str));
        conversion.error(format!("no parameter `{name}`"), place, hint);
    }
}

fn resource_named(template: &HeatTemplate, name: &str, place: &Place, conversion: &mut Conversion) {
    if !template.resources.contains_key(name) && !template.left_out.contains(name) {
        let hint = did_you_mean(name, template.resources.keys().map(String::as_str));
        conversion.error(format!("no resource `{name}`"), place, hint);
    }
}

fn cycles(edges: &IndexMap<&str, Vec<(String, Place)>>, conversion: &mut Conversion) {
    let mut done = Vec::new();
    for name in edges.keys() {
        visit(name, edges, &mut Vec::new(), &mut done, conversion);
    }
}

fn visit<'e>(
    name: &'e str,
    edges: &'e IndexMap<&str, Vec<(String, Place)>>,
    path: &mut Vec<&'e str>,
    done: &mut Vec<&'e str>,
    conversion: &mut Conversion,
) {
    if done.contains(&name) {
        return;
    }
    path.push(name);
    for (target, place) in edges.get(name).into_iter().flatten() {
        if let Some(from) = path.iter().position(|other| other == target) {
            let words: Vec<&str> = path[from..].iter().copied().chain([target.as_str()]).collect();
            conversion.error(
                format!("dependency cycle between resources: {}", words.join(" -> ")),
                place,
                None,
            );
        } else {
            visit(target, edges, path, done, conversion);
        }
    }
    path.pop();
    done.push(name);
}
