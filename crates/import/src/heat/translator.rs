//! State of the translation: the template, the output, and the result for each resource.

mod untranslated;

use std::collections::BTreeSet;

use indexmap::IndexMap;
use serde_yaml::Value as Yaml;

use crate::conversion::{Conversion, OutputPath, at};
use crate::did_you_mean;
use hoist_compose::load::FileReader;
use hoist_compose::source::Place;
use hoist_compose::tree::{Node, Value as Plain};

use super::functions::{EvaluationUsage, HeatValue, LocatedValue, Piece};
use super::parameters::variable_name;
use super::template::{HeatTemplate, Resource};
use super::types;

pub(crate) struct Translator<'a> {
    pub template: &'a HeatTemplate,
    pub read: &'a FileReader<'a>,
    pub conversion: &'a mut Conversion,
    pub roles: IndexMap<String, ResourceRole>,
    /// Settings that all servers have in common, by their key in `x-openstack`.
    pub openstack: IndexMap<&'static str, Yaml>,
    /// Group of the server for each port and floating IP.
    pub stands_for: IndexMap<String, String>,
    /// Ports that containers publish on hosts.
    pub published: Vec<super::ports::HeatPublishedPort>,
    /// Security groups of the servers.
    pub server_security_groups: BTreeSet<String>,
    /// Whether the output has servers that Hoist creates.
    pub has_servers: bool,
    /// Parameters that have a variable in the output.
    pub used_parameters: BTreeSet<String>,
    pub usage: EvaluationUsage,
    /// Variables for values that only Heat knows, by description of the value.
    extra_variables: IndexMap<String, String>,
    used: BTreeSet<String>,
}

/// Result of the translation of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ResourceRole {
    Service(String),
    Group(String),
    /// A variable for a generated string.
    Secret,
    Other,
}

/// A server or a container. It is a resource of its own, or the definition that a resource group
/// repeats.
pub(crate) struct ServerOrContainer {
    pub resource: String,
    /// Number of copies. `None` for a resource of its own.
    pub count: Option<LocatedValue>,
    pub properties: Properties,
}

/// Properties of one resource. Each translation step takes the properties that it translates.
pub(crate) struct Properties {
    kind: &'static types::HeatType,
    values: IndexMap<String, (Place, LocatedValue)>,
}

impl Properties {
    /// Takes a property. A value that cannot be evaluated stays, and is reported with the
    /// property's name.
    pub(crate) fn take(&mut self, name: &str) -> Option<LocatedValue> {
        if self.values.get(name)?.1.unknown().is_some() {
            return None;
        }
        self.take_to_show(name)
    }

    /// Takes a property that is a list. A missing one has no items.
    pub(crate) fn take_items(&mut self, name: &str) -> Vec<LocatedValue> {
        self.take(name).map(LocatedValue::items).unwrap_or_default()
    }

    /// Takes a property for a comment, even if its value cannot be evaluated.
    pub(crate) fn take_to_show(&mut self, name: &str) -> Option<LocatedValue> {
        let (_, found) = self.values.shift_remove(name)?;
        (!matches!(found.value, HeatValue::Null)).then_some(found)
    }

    /// Takes a property that has two names. The old name only applies if the new one is missing.
    pub(crate) fn either(&mut self, name: &str, old: &str) -> Option<LocatedValue> {
        self.take(name).or_else(|| self.take(old))
    }

    /// Returns a property without taking it, for a step that takes only a part of the value.
    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut LocatedValue> {
        self.values.get_mut(name).map(|(_, found)| found)
    }

    /// Returns whether the properties belong to a resource of this type.
    pub(crate) fn is(&self, kind: &str) -> bool {
        self.kind.name == kind
    }

    pub(crate) fn put_back(&mut self, name: &str, found: LocatedValue) {
        self.values.insert(name.to_owned(), (found.place.clone(), found));
    }
}

impl<'a> Translator<'a> {
    pub(crate) fn new(template: &'a HeatTemplate, read: &'a FileReader<'a>, conversion: &'a mut Conversion) -> Self {
        let mut translator = Translator {
            template,
            read,
            conversion,
            roles: IndexMap::new(),
            openstack: IndexMap::new(),
            stands_for: IndexMap::new(),
            published: Vec::new(),
            server_security_groups: BTreeSet::new(),
            has_servers: false,
            used_parameters: BTreeSet::new(),
            usage: EvaluationUsage::default(),
            extra_variables: IndexMap::new(),
            used: BTreeSet::new(),
        };
        for name in template.resources.keys() {
            let role = match translator.repeated(name) {
                types::CONTAINER => {
                    ResourceRole::Service(translator.unused(name, |c| c.is_ascii_alphanumeric() || "._-".contains(c)))
                }
                types::SERVER => {
                    let name = name.to_lowercase();
                    ResourceRole::Group(translator.unused(&name, |c| c.is_ascii_lowercase() || c.is_ascii_digit()))
                }
                types::RANDOM_STRING => ResourceRole::Secret,
                _ => ResourceRole::Other,
            };
            translator.roles.insert(name.clone(), role);
        }
        translator
    }

    /// Returns the type of a resource. For a resource group, returns the type that it repeats.
    fn repeated(&self, name: &str) -> &str {
        self.template.resources.get(name).map_or("", Resource::repeated_kind)
    }

    /// Returns a name that has only allowed characters and is not in use by another service or
    /// group.
    fn unused(&self, name: &str, allowed: impl Fn(char) -> bool) -> String {
        let mut name: String = name.chars().map(|c| if allowed(c) { c } else { '-' }).collect();
        name = name.trim_matches(['-', '.', '_']).to_owned();
        if name.is_empty() {
            name = "unnamed".to_owned();
        }
        let taken = |name: &str| {
            let same = |role: &ResourceRole| matches!(role, ResourceRole::Service(other) | ResourceRole::Group(other) if other == name);
            self.roles.values().any(same)
        };
        let mut number = 2;
        let first = name.clone();
        while taken(&name) {
            name = format!("{first}-{number}");
            number += 1;
        }
        name
    }

    /// Returns all resources of a type, including those in resource groups.
    pub(crate) fn units(&mut self, kind: &str) -> Vec<ServerOrContainer> {
        let template = self.template;
        let mut units = Vec::new();
        for (name, resource) in &template.resources {
            if self.repeated(name) != kind {
                continue;
            }
            if resource.kind == kind {
                let properties = self.open(name);
                units.push(ServerOrContainer {
                    resource: name.clone(),
                    count: None,
                    properties,
                });
                continue;
            }
            units.push(self.group(name, resource, kind));
        }
        units
    }

    /// Returns the definition that a resource group or an autoscaling group repeats, with the
    /// number of copies.
    fn group(&mut self, name: &str, resource: &Resource, kind: &str) -> ServerOrContainer {
        let mut group = self.open(name);
        let index = group.take("index_var").and_then(|found| found.literal());
        let index = index.filter(|index| !index.is_empty());
        let index = index.unwrap_or_else(|| "%index%".to_owned());
        let count = ["count", "desired_capacity", "min_size"];
        let count = count.into_iter().find_map(|property| group.take_to_show(property));
        let place = match self.roles.get(name) {
            Some(ResourceRole::Service(service)) => at(["services", service]),
            Some(ResourceRole::Group(group)) => at(["x-hosts", group]),
            _ => at([]),
        };
        let of = group.take("resource_def").or_else(|| group.take("resource"));
        let of = of.map_or_else(|| resource.place.clone(), |found| found.place);
        self.leftover(&place, name, group);
        let definition = resource.definition();
        if let Some(metadata) = definition.and_then(|node| node.get("metadata")) {
            let found = self.evaluate(metadata);
            let shown = self.shown(&found);
            let what = format!("metadata of {name}");
            self.conversion
                .not_converted_value(place, &what, Some(&shown), types::NO_METADATA, &metadata.place);
        }
        let count = count.unwrap_or(LocatedValue {
            value: HeatValue::Number("1".to_owned()),
            place: of.clone(),
        });
        let is_one = count.literal().as_deref() == Some("1");
        let mut inner = definition.and_then(|node| node.get("properties")).cloned();
        if let Some(inner) = inner.as_mut().filter(|_| is_one) {
            set_index(inner, &index);
        }
        let mut properties = self.properties(kind, inner.as_ref(), &of);
        for (_, found) in properties.values.values_mut() {
            mark_index(found, &index);
        }
        ServerOrContainer {
            resource: name.to_owned(),
            count: (!is_one).then_some(count),
            properties,
        }
    }

    /// Returns the names of all resources of a type.
    pub(crate) fn of_type(&self, kind: &str) -> Vec<String> {
        let all = self.template.resources.iter();
        all.filter(|(_, resource)| resource.kind == kind)
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns the properties of a resource, and marks it as translated. Returns no properties if
    /// its type cannot be translated.
    pub(crate) fn open(&mut self, name: &str) -> Properties {
        let template = self.template;
        match template.resources.get(name) {
            Some(resource) if types::known(&resource.kind).is_some() => {
                self.used.insert(name.to_owned());
                self.properties(&resource.kind, resource.properties.as_ref(), &resource.place)
            }
            _ => Properties {
                kind: types::OTHER,
                values: IndexMap::new(),
            },
        }
    }

    pub(crate) fn is_used(&self, name: &str) -> bool {
        self.used.contains(name)
    }

    /// Marks a resource as translated or reported.
    pub(crate) fn mark_used(&mut self, name: &str) {
        self.used.insert(name.to_owned());
    }

    /// Returns the name of the variable for a value that only Heat knows. No parameter has the same
    /// name.
    pub(crate) fn extra_variable(&mut self, what: &str) -> String {
        if let Some(variable) = self.extra_variables.get(what) {
            return variable.clone();
        }
        let mut variable = variable_name(what);
        let is_taken = |name: &String| {
            let parameters = self.template.parameters.values().map(|parameter| &parameter.variable);
            parameters
                .chain(self.extra_variables.values())
                .any(|other| other == name)
        };
        while is_taken(&variable) {
            variable.push('_');
        }
        self.extra_variables.insert(what.to_owned(), variable.clone());
        variable
    }

    /// Returns the `external_id` of a resource, which exists outside of the template.
    pub(crate) fn existing_id(&mut self, name: &str) -> Option<LocatedValue> {
        let template = self.template;
        let rest = &template.resources.get(name)?.rest;
        let (_, _, node) = rest.iter().find(|(key, ..)| key == "external_id")?;
        Some(self.evaluate(node))
    }

    /// Returns whether a value refers to a resource of this type.
    pub(crate) fn names(&self, found: &LocatedValue, kind: &str) -> bool {
        found.resource().is_some_and(|name| self.is_of_type(name, kind))
    }

    pub(crate) fn is_of_type(&self, name: &str, kind: &str) -> bool {
        let resource = self.template.resources.get(name);
        resource.is_some_and(|resource| resource.kind == kind)
    }

    /// Returns one property of a resource, without marking the resource as translated.
    pub(crate) fn peek(&mut self, resource: &str, property: &str) -> Option<LocatedValue> {
        let node = self
            .template
            .resources
            .get(resource)?
            .properties
            .as_ref()?
            .get(property)?;
        Some(self.evaluate(node))
    }

    fn properties(&mut self, kind: &str, node: Option<&Node>, place: &Place) -> Properties {
        let kind = types::known(kind).unwrap_or(types::OTHER);
        let mut values = IndexMap::new();
        let mapping = match node {
            Some(node) if node.as_map().is_none() => {
                self.conversion.error(
                    format!("`properties` must be a mapping, not {}", node.kind()),
                    place,
                    None,
                );
                None
            }
            other => other.and_then(Node::as_map),
        };
        for (name, entry) in mapping.into_iter().flatten() {
            if !kind.properties.iter().any(|(known, _)| known == name) {
                let hint = did_you_mean(name, kind.properties.iter().map(|(known, _)| *known));
                let hint = hint.map(|hint| format!(": {hint}")).unwrap_or_default();
                let why = format!("`{}` has no such property{hint}", kind.name);
                let found = self.evaluate(&entry.value);
                let shown = self.outline(&found);
                self.conversion
                    .not_converted_value(at([]), name, Some(&shown), &why, &entry.key);
                continue;
            }
            let found = self.evaluate(&entry.value);
            values.insert(name.clone(), (entry.key.clone(), found));
        }
        Properties { kind, values }
    }

    /// Reports the properties that no step took.
    pub(crate) fn leftover(&mut self, at: &OutputPath, owner: &str, properties: Properties) {
        for (name, (place, found)) in properties.values {
            let why = properties
                .kind
                .properties
                .iter()
                .find(|(known, _)| *known == name)
                .map_or("", |(_, why)| why);
            if types::IMPLIED
                .iter()
                .any(|(known, value)| *known == name && found.literal().as_deref() == Some(value))
            {
                continue;
            }
            let value = (!types::is_secret(&name)).then(|| self.outline(&found));
            let what = format!("{name} of {owner}");
            if name != "description" {
                let why = found
                    .unknown()
                    .filter(|_| why == types::TAKEN)
                    .map_or(why, |unknown| unknown.why.as_str());
                self.conversion
                    .not_converted_value(at.clone(), &what, value.as_deref(), why, &place);
            } else {
                self.conversion.note(at.clone(), &what, value.as_deref(), why);
            }
        }
    }

    /// Returns the host group of a server, of its port or of its floating IP.
    pub(crate) fn group_of(&self, resource: &str) -> Option<String> {
        match self.roles.get(resource) {
            Some(ResourceRole::Group(group)) => Some(group.clone()),
            _ => self.stands_for.get(resource).cloned(),
        }
    }
}

/// Replaces the index by 0, which is the index of the only copy.
fn set_index(node: &mut Node, index: &str) {
    match &mut node.value {
        Plain::Text(text) => *text = text.replace(index, "0"),
        Plain::List(list) => list.iter_mut().for_each(|item| set_index(item, index)),
        Plain::Map(mapping) => mapping
            .values_mut()
            .for_each(|entry| set_index(&mut entry.value, index)),
        _ => {}
    }
}

/// Separates the index, which is different for each copy, from the text around it.
fn mark_index(found: &mut LocatedValue, index: &str) {
    match &mut found.value {
        HeatValue::List(list) => list.iter_mut().for_each(|item| mark_index(item, index)),
        HeatValue::Map(map) => map.values_mut().for_each(|(_, item)| mark_index(item, index)),
        HeatValue::Text(pieces) => {
            let mut marked = Vec::new();
            for piece in std::mem::take(pieces) {
                let Piece::Literal(text) = &piece else {
                    marked.push(piece);
                    continue;
                };
                for (number, part) in text.split(index).enumerate() {
                    if number > 0 {
                        marked.push(Piece::Index(index.to_owned()));
                    }
                    if !part.is_empty() || text.is_empty() {
                        marked.push(Piece::Literal(part.to_owned()));
                    }
                }
            }
            *pieces = marked;
        }
        _ => {}
    }
}
