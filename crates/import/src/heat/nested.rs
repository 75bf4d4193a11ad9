//! Replaces resources whose type is another template by the resources of that template.
//!
//! A type is another template if it is a file name, or if `resource_registry` of an environment
//! file maps it to one. The first server or container of the other template gets the name of the
//! resource that it replaces, so references to that name stay valid. In a group, every server and
//! container becomes a group with the same number of copies.

mod scope;

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use crate::conversion::Conversion;
use crate::did_you_mean;
use hoist_compose::load::FileReader;
use hoist_compose::parse;
use hoist_compose::source::Source;
use hoist_compose::tree::{Entry, Mapping, Node, Value};

use super::aws;
use super::hidden::without_secrets;
use super::parameters::{ParameterType, variable_name};
use super::template::{Dialect, HeatTemplate, Resource};
use super::types;
pub(super) use scope::mapping_of;
use scope::{NestedScope, Outputs, insert_outputs, text, with};

/// Maximum depth of templates in templates, and of types that refer to other types.
const DEPTH: usize = 10;

/// Replaces all such resources. A template that cannot be used stays a resource, and
/// `HeatTemplate::unread` has the reason.
pub(crate) fn expand(template: &mut HeatTemplate, read: &FileReader<'_>, conversion: &mut Conversion) {
    expand_below(template, read, DEPTH, conversion);
}

fn expand_below(template: &mut HeatTemplate, read: &FileReader<'_>, depth: usize, conversion: &mut Conversion) {
    let mut outputs = Outputs::new();
    let resources = std::mem::take(&mut template.resources);
    let taken: Vec<String> = resources.keys().cloned().collect();
    for (name, mut resource) in resources {
        let written = resource.repeated_kind().to_owned();
        let kind = registered(template, &written);
        if !is_file(&kind) {
            if kind != written {
                resource.set_repeated_kind(&kind);
            }
            template.resources.insert(name, resource);
            continue;
        }
        match other_template(&kind, template, read, depth, conversion) {
            Ok(other) => {
                outputs.extend(adopt(template, &name, &resource, other, &taken, conversion));
            }
            Err(why) => {
                template.unread.insert(written, why);
                template.resources.insert(name, resource);
            }
        }
    }
    if outputs.is_empty() {
        return;
    }
    for resource in template.resources.values_mut() {
        let rest = resource.rest.iter_mut().map(|(_, _, node)| node);
        rest.chain(&mut resource.properties)
            .for_each(|node| insert_outputs(node, &outputs, DEPTH));
    }
    if let Some(node) = &mut template.outputs {
        insert_outputs(node, &outputs, DEPTH);
    }
}

/// Returns the type that the environment files give for a type.
fn registered(template: &HeatTemplate, kind: &str) -> String {
    let mut kind = kind.to_owned();
    for _ in 0..DEPTH {
        let of_all = template.registered.iter().find_map(|(pattern, target)| {
            let rest = kind.strip_prefix(pattern.strip_suffix('*')?)?;
            Some(match target.strip_suffix('*') {
                Some(start) => format!("{start}{rest}"),
                None => target.clone(),
            })
        });
        match template.registered.get(&kind).cloned().or(of_all) {
            Some(target) if target != kind => kind = target,
            _ => break,
        }
    }
    super::older::current_type(&kind)
}

/// Returns whether a type is the file name of another template.
pub(crate) fn is_file(kind: &str) -> bool {
    [".yaml", ".yml", ".template", ".json"]
        .iter()
        .any(|end| kind.ends_with(end))
}

/// Returns the path of a file that another file refers to, without `..` where possible.
pub(crate) fn joined(folder: &Path, file: &str) -> String {
    let mut path = PathBuf::new();
    for part in folder.join(file).components() {
        match part {
            Component::ParentDir if matches!(path.components().next_back(), Some(Component::Normal(_))) => {
                path.pop();
            }
            Component::CurDir => {}
            _ => path.push(part),
        }
    }
    path.display().to_string()
}

/// Reads another template. Returns the reason if it cannot be used.
fn other_template(
    file: &str,
    template: &HeatTemplate,
    read: &FileReader<'_>,
    depth: usize,
    conversion: &mut Conversion,
) -> Result<HeatTemplate, String> {
    let path = Path::new(file.trim_prefix("file://"));
    if path.to_string_lossy().contains("://") {
        return Err(format!(
            "Hoist does not download templates; download `{file}`, and use its file name as the type"
        ));
    }
    if depth == 0 {
        return Err(format!("more than {DEPTH} templates contain each other"));
    }
    let bytes = read(path).map_err(|error| {
        format!("the template `{file}` cannot be read ({error}); put it next to this file, and import again")
    })?;
    let text = without_secrets(path, &String::from_utf8_lossy(&bytes));
    let source = Arc::new(Source::new(path.display().to_string(), text));
    let parsed = parse::parse_foreign(&source).map_err(|found| {
        conversion.errors.push(*found);
        format!("`{file}` is not valid YAML")
    })?;
    let overridden = parsed.overridden.into_iter().map(|one| one.warning);
    conversion.warnings.extend(overridden);
    let Some(mut document) = parsed.documents.into_iter().next() else {
        return Err(format!("`{file}` is empty"));
    };
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        locate(&mut document, folder);
    }
    // The description of another template is not that of the output.
    let mut found = Conversion::default();
    let other = HeatTemplate::read(std::slice::from_ref(&document), &mut found);
    conversion.errors.extend(found.errors);
    conversion.warnings.extend(found.warnings);
    conversion.comments.extend(found.comments);
    let mut other = other.ok_or_else(|| format!("`{file}` has no resources"))?;
    if other.dialect != Dialect::Hot || template.dialect != Dialect::Hot {
        return Err(format!(
            "Hoist combines only templates in HOT format; import `{file}` separately"
        ));
    }
    other.registered = template.registered.clone();
    // In the template that replaces a type, the type has its usual meaning.
    other.registered.retain(|_, target| target != file);
    other.defaults = template.defaults.clone();
    for (name, value) in &template.defaults {
        if let Some(parameter) = other.parameters.get_mut(name).filter(|parameter| !parameter.hidden) {
            parameter.default = Some(value.clone());
        }
    }
    aws::rename(&mut other, conversion);
    expand_below(&mut other, read, depth - 1, conversion);
    match other.resources.is_empty() {
        true => Err(format!("`{file}` has no resources")),
        false => Ok(other),
    }
}

/// Makes the file names in a template relative to the directory of the first template.
fn locate(node: &mut Node, folder: &Path) {
    let moved = |text: &str| -> Option<String> {
        let is_relative = !text.contains("://") && Path::new(text).is_relative();
        is_relative.then(|| joined(folder, text))
    };
    match &mut node.value {
        Value::List(list) => list.iter_mut().for_each(|item| locate(item, folder)),
        Value::Map(mapping) => {
            for (key, entry) in mapping.iter_mut() {
                match &mut entry.value.value {
                    Value::Text(text) if key == "get_file" || (key == "type" && is_file(text)) => {
                        if let Some(moved) = moved(text) {
                            *text = moved;
                        }
                    }
                    _ => locate(&mut entry.value, folder),
                }
            }
        }
        _ => {}
    }
}

/// Adds the resources of another template in place of the resource that has it as its type. Returns
/// the outputs of the other template.
fn adopt(
    template: &mut HeatTemplate,
    name: &str,
    resource: &Resource,
    other: HeatTemplate,
    taken: &[String],
    conversion: &mut Conversion,
) -> Outputs {
    let definition = resource.definition();
    let given = match definition {
        Some(definition) => definition.get("properties"),
        None => resource.properties.as_ref(),
    };
    let given = given.and_then(Node::as_map);
    for (key, entry) in given.into_iter().flatten() {
        if !other.parameters.contains_key(key) {
            let hint = did_you_mean(key, other.parameters.keys().map(String::as_str));
            let message = format!("`{}` has no parameter `{key}`", resource.repeated_kind());
            conversion.error(message, &entry.key, hint);
        }
    }
    let runs = |resource: &&Resource| [types::SERVER, types::CONTAINER].contains(&resource.repeated_kind());
    let main = other
        .resources
        .values()
        .position(|resource| runs(&resource))
        .unwrap_or(0);
    let mut scope = NestedScope::default();
    for (number, own) in other.resources.keys().enumerate() {
        let new = match number == main {
            true => name.to_owned(),
            false => free(format!("{name}_{own}"), |new| {
                taken.iter().any(|taken| taken == new) || template.resources.contains_key(new)
            }),
        };
        scope.resources.insert(own.clone(), new);
    }
    for (own, mut parameter) in other.parameters {
        let value = match given.and_then(|given| given.get(&own)) {
            Some(entry) => as_list(&entry.value, parameter.kind),
            None => {
                let new = free(format!("{name}_{own}"), |new| template.parameters.contains_key(new));
                parameter.variable = free(variable_name(&new), |variable| {
                    template.parameters.values().any(|other| other.variable == variable)
                });
                template.parameters.insert(new.clone(), parameter);
                mapping_of("get_param", text(new, &resource.place))
            }
        };
        scope.parameters.insert(own, value);
    }
    for own in other.conditions.keys() {
        let new = free(format!("{name}_{own}"), |new| template.conditions.contains_key(new));
        scope.conditions.insert(own.clone(), new);
    }
    for (own, condition) in &other.conditions {
        let new = scope.conditions[own].clone();
        template.conditions.insert(new, scope.condition(condition));
    }
    for (own, inner) in other.resources {
        let is_main = scope.resources[&own] == name;
        let mut new = scope.resource(inner);
        if definition.is_some() && runs(&&new) {
            new = copies(resource, new, name, conversion);
        }
        if is_main {
            new.depends_on.extend(resource.depends_on.iter().cloned());
        }
        for (key, place, node) in &resource.rest {
            match new.rest.iter_mut().find(|(known, ..)| known == key) {
                Some((_, _, known)) if key == "condition" => {
                    let both = Value::List(vec![node.clone(), known.clone()]);
                    *known = mapping_of("and", with(both, place));
                }
                None if is_main || key == "condition" => new.rest.push((key.clone(), place.clone(), node.clone())),
                _ => {}
            }
        }
        template.resources.insert(scope.resources[&own].clone(), new);
    }
    let mut outputs = Outputs::new();
    if definition.is_none() {
        for (output, entry) in other.outputs.iter().filter_map(Node::as_map).flatten() {
            if let Some(value) = entry.value.get("value") {
                outputs.insert((name.to_owned(), output.clone()), scope.rewrite(value));
            }
        }
    }
    template.unread.extend(other.unread);
    outputs
}

/// Returns a group with the copies of a server or container.
fn copies(group: &Resource, one: Resource, name: &str, conversion: &mut Conversion) -> Resource {
    if one.definition().is_some() {
        let why = "it is a group in a group: the output contains the copies of one member";
        conversion.not_converted(Vec::new(), &format!("number of copies of {name}"), why, &group.place);
        return one;
    }
    let mut definition = Mapping::default();
    let mut put = |key: &str, value: Node| {
        let place = value.place.clone();
        definition.insert(key.to_owned(), Entry { key: place, value });
    };
    put("type", text(one.kind, &one.kind_place));
    if let Some(properties) = one.properties {
        put("properties", properties);
    }
    let mut properties = group.properties.clone();
    if let Some(node) = properties
        .as_mut()
        .and_then(|node| node.get_mut(group.definition_key()?))
    {
        node.value = Value::Map(Box::new(definition));
    }
    Resource {
        kind: group.kind.clone(),
        kind_place: group.kind_place.clone(),
        properties,
        ..one
    }
}

/// Returns the value for a parameter. A list can be a text with commas.
fn as_list(value: &Node, kind: ParameterType) -> Node {
    match value.as_text().filter(|_| kind == ParameterType::List) {
        Some(items) => {
            let items = items.split(',').filter(|item| !item.is_empty());
            with(
                Value::List(items.map(|item| text(item.trim(), &value.place)).collect()),
                &value.place,
            )
        }
        None => value.clone(),
    }
}

/// Returns the name, with underscores added until it is not taken.
fn free(mut name: String, taken: impl Fn(&str) -> bool) -> String {
    while taken(&name) {
        name.push('_');
    }
    name
}
