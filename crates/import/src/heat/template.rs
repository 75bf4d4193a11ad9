//! Reads the sections of a template in both formats of Heat, HOT and CloudFormation, into one
//! structure.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use indexmap::IndexMap;

use crate::conversion::{Conversion, at};
use crate::did_you_mean;
use hoist_compose::print::as_portable_yaml;
use hoist_compose::source::Place;
use hoist_compose::tree::{Node, Value};

use super::nested::{is_file, joined};
use super::parameters::Parameter;
use super::types;

/// The sections of a template. Functions in their values are not evaluated yet.
#[derive(Default)]
pub(crate) struct HeatTemplate {
    /// Determines the functions that values can use.
    pub dialect: Dialect,
    pub parameters: IndexMap<String, Parameter>,
    pub resources: IndexMap<String, Resource>,
    pub outputs: Option<Node>,
    pub conditions: IndexMap<String, Node>,
    /// Resources whose condition is false, and those that became a part of another resource.
    pub left_out: BTreeSet<String>,
    /// Types that an environment file maps to files or to other types (`resource_registry`).
    pub registered: IndexMap<String, String>,
    /// `parameter_defaults` of the environment files, which also apply to templates in templates.
    pub defaults: Vec<(String, Node)>,
    /// Types that are other templates and cannot be used, with the reasons.
    pub unread: IndexMap<String, String>,
    /// Section `Mappings` of a template in CloudFormation format.
    pub mappings: Option<Node>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Dialect {
    #[default]
    Hot,
    /// `AWSTemplateFormatVersion` and `HeatTemplateFormatVersion`.
    Cfn,
}

pub(crate) struct Resource {
    pub kind: String,
    pub kind_place: Place,
    /// Location of the resource's name.
    pub place: Place,
    pub properties: Option<Node>,
    pub depends_on: Vec<(String, Place)>,
    /// Other attributes such as `metadata` and `deletion_policy`: the key, its location, the value.
    pub rest: Vec<(String, Place, Node)>,
}

impl Resource {
    /// Returns the property with the definition that a group repeats.
    pub(crate) fn definition_key(&self) -> Option<&'static str> {
        match self.kind.as_str() {
            types::RESOURCE_GROUP => Some("resource_def"),
            types::AUTO_SCALING_GROUP => Some("resource"),
            _ => None,
        }
    }

    /// Returns the definition that a group of resources repeats.
    pub(crate) fn definition(&self) -> Option<&Node> {
        self.properties.as_ref()?.get(self.definition_key()?)
    }

    /// Returns the type. For a group, returns the type that it repeats.
    pub(crate) fn repeated_kind(&self) -> &str {
        match self.definition() {
            Some(definition) => definition.get("type").and_then(Node::as_text).unwrap_or_default(),
            None => &self.kind,
        }
    }

    /// Changes the type that [`Resource::repeated_kind`] returns.
    pub(crate) fn set_repeated_kind(&mut self, kind: &str) {
        let key = self.definition_key().filter(|_| self.definition().is_some());
        let Some(key) = key else {
            kind.clone_into(&mut self.kind);
            return;
        };
        let definition = self.properties.as_mut().and_then(|node| node.get_mut(key));
        if let Some(node) = definition.and_then(|node| node.get_mut("type")) {
            node.value = Value::Text(kind.to_owned());
        }
    }
}

/// Names of the sections, in HOT and in CloudFormation format.
const SECTIONS: &[(&str, &str)] = &[
    ("description", "Description"),
    ("parameters", "Parameters"),
    ("resources", "Resources"),
    ("outputs", "Outputs"),
    ("parameter_groups", ""),
    ("conditions", "Conditions"),
    ("heat_template_version", "AWSTemplateFormatVersion"),
    ("", "HeatTemplateFormatVersion"),
    ("", "Mappings"),
    ("", "Metadata"),
];

impl HeatTemplate {
    /// Reads the template and its environment files. Returns `None` if there is no template.
    pub(crate) fn read(documents: &[Node], conversion: &mut Conversion) -> Option<HeatTemplate> {
        let is_template = |node: &&Node| node.get("resources").or_else(|| node.get("Resources")).is_some();
        let mut templates = documents.iter().filter(is_template);
        let Some(document) = templates.next() else {
            let place = &documents.first()?.place;
            conversion.error("the template has no `resources`", place, None);
            return None;
        };
        if let Some(second) = templates.next() {
            let hint = "import each template separately".to_owned();
            conversion.error("more than one template", &second.place, Some(hint));
        }
        let cfn = ["AWSTemplateFormatVersion", "HeatTemplateFormatVersion", "Resources"];
        let dialect = match cfn.iter().any(|key| document.get(key).is_some()) {
            true => Dialect::Cfn,
            false => Dialect::Hot,
        };
        let document = &match dialect {
            Dialect::Hot => super::older::current_template(document),
            Dialect::Cfn => document.clone(),
        };
        let word = |pair: &(&'static str, &'static str)| match dialect {
            Dialect::Hot => pair.0,
            Dialect::Cfn => pair.1,
        };
        let mut template = HeatTemplate {
            dialect,
            ..HeatTemplate::default()
        };
        for (name, entry) in document.as_map()? {
            let Some(pair) = SECTIONS.iter().find(|pair| word(pair) == name) else {
                let hint = did_you_mean(name, SECTIONS.iter().map(word).filter(|word| !word.is_empty()));
                conversion.unknown_key(name, "a template", &entry.key, hint);
                continue;
            };
            match pair {
                ("description", _) => conversion
                    .head
                    .extend(entry.value.scalar_text().map(|text| text.trim().to_owned())),
                ("parameters", _) => template.parameters = Parameter::read_all(&entry.value, dialect, conversion),
                ("resources", _) => template.read_resources(&entry.value, conversion),
                ("outputs", _) => template.outputs = Some(entry.value.clone()),
                (_, "Mappings") => template.mappings = Some(entry.value.clone()),
                ("conditions", _) => {
                    let conditions = entry.value.as_map().into_iter().flatten();
                    template.conditions = conditions
                        .map(|(name, entry)| (name.clone(), entry.value.clone()))
                        .collect();
                }
                (_, "AWSTemplateFormatVersion" | "HeatTemplateFormatVersion") => {}
                _ => {
                    let shown = as_portable_yaml(&entry.value.to_json());
                    conversion.note(at([]), name, Some(&shown), "Compose files have no such section");
                }
            }
        }
        for environment in documents.iter().filter(|node| !is_template(node)) {
            template.read_environment(environment, document, conversion);
        }
        Some(template)
    }

    fn read_resources(&mut self, node: &Node, conversion: &mut Conversion) {
        let Some(mapping) = node.as_map() else {
            return conversion.error(
                format!("`resources` must be a mapping, not {}", node.kind()),
                &node.place,
                None,
            );
        };
        for (name, entry) in mapping {
            if let Some(resource) = self.resource(name, &entry.key, &entry.value, conversion) {
                self.resources.insert(name.clone(), resource);
            }
        }
    }

    fn resource(&self, name: &str, key: &Place, node: &Node, conversion: &mut Conversion) -> Option<Resource> {
        let Some(mapping) = node.as_map() else {
            conversion.error(
                format!("the resource `{name}` must be a mapping, not {}", node.kind()),
                key,
                None,
            );
            return None;
        };
        let words = match self.dialect {
            Dialect::Hot => ["type", "properties", "depends_on"],
            Dialect::Cfn => ["Type", "Properties", "DependsOn"],
        };
        let known_rest: &[&str] = match self.dialect {
            Dialect::Hot => &[
                "metadata",
                "deletion_policy",
                "update_policy",
                "external_id",
                "condition",
                "description",
            ],
            Dialect::Cfn => &["Metadata", "DeletionPolicy", "UpdatePolicy", "Condition", "Description"],
        };
        let Some(kind) = node.get(words[0]).filter(|node| node.as_text().is_some()) else {
            conversion.error(format!("the resource `{name}` has no `{}`", words[0]), key, None);
            return None;
        };
        let mut resource = Resource {
            kind: kind.as_text().unwrap_or_default().to_owned(),
            kind_place: kind.place.clone(),
            place: key.clone(),
            properties: None,
            depends_on: Vec::new(),
            rest: Vec::new(),
        };
        for (key, entry) in mapping {
            if key == words[1] {
                resource.properties = Some(entry.value.clone()).filter(|node| !node.is_null());
            } else if key == words[2] {
                let one = [entry.value.clone()];
                for node in entry.value.as_list().unwrap_or(&one) {
                    match node.as_text() {
                        Some(text) => resource.depends_on.push((text.to_owned(), node.place.clone())),
                        None => conversion.error(format!("`{key}` must contain names of resources"), &node.place, None),
                    }
                }
            } else if known_rest.contains(&key.as_str()) {
                resource
                    .rest
                    .push((key.clone(), entry.key.clone(), entry.value.clone()));
            } else if key != words[0] {
                let hint = did_you_mean(key, words.into_iter().chain(known_rest.iter().copied()));
                conversion.unknown_key(key, "a resource", &entry.key, hint);
            }
        }
        Some(resource)
    }

    /// Reads an environment file. Its parameters replace the defaults of the template, and its
    /// `resource_registry` defines types.
    fn read_environment(&mut self, document: &Node, template: &Node, conversion: &mut Conversion) {
        for (section, entry) in document.as_map().into_iter().flatten() {
            if section == "resource_registry" {
                let folder = folder_from(&template.place.source.name, &document.place.source.name);
                for (name, target) in entry.value.as_map().into_iter().flatten() {
                    match target.value.as_text() {
                        Some(text) if name != "base_url" => {
                            let is_relative = is_file(text) && !text.contains("://");
                            let target = match is_relative {
                                true => joined(&folder, text),
                                false => text.to_owned(),
                            };
                            self.registered.insert(name.clone(), target);
                        }
                        _ => {
                            let shown = as_portable_yaml(&target.value.to_json());
                            let why = "import uses only the types of a registry";
                            let what = format!("{section}.{name}");
                            conversion.not_converted_value(at([]), &what, Some(&shown), why, &target.key);
                        }
                    }
                }
                continue;
            }
            if section != "parameters" && section != "parameter_defaults" {
                let shown = as_portable_yaml(&entry.value.to_json());
                let why = "import uses only the parameters and types of an environment file";
                conversion.note(at([]), section, Some(&shown), why);
                continue;
            }
            for (name, value) in entry.value.as_map().into_iter().flatten() {
                if section == "parameter_defaults" {
                    self.defaults.push((name.clone(), value.value.clone()));
                }
                match self.parameters.get_mut(name) {
                    Some(parameter) if parameter.hidden => {}
                    Some(parameter) => parameter.default = Some(value.value.clone()),
                    // `parameter_defaults` can contain parameters of other templates.
                    None if section == "parameter_defaults" => {}
                    None => {
                        let hint = did_you_mean(name, self.parameters.keys().map(String::as_str));
                        conversion.error(format!("the template has no parameter `{name}`"), &value.key, hint);
                    }
                }
            }
        }
    }
}

/// Returns the directory of the second file, relative to the directory of the first one.
fn folder_from(first: &str, second: &str) -> PathBuf {
    let folder = |name: &str| Path::new(name).parent().map(Path::to_path_buf).unwrap_or_default();
    let (first, second) = (folder(first), folder(second));
    if first == second {
        return PathBuf::new();
    }
    let up = first.components().map(|_| "..").collect::<PathBuf>();
    // An absolute path replaces the path before it.
    up.join(second)
}

/// Returns whether a file has only the sections of an environment file.
pub(crate) fn is_environment(document: &Node) -> bool {
    const SECTIONS: [&str; 6] = [
        "parameters",
        "parameter_defaults",
        "parameter_merge_strategies",
        "encrypted_param_names",
        "event_sinks",
        "resource_registry",
    ];
    let sections = document.as_map().filter(|sections| !sections.is_empty());
    sections.is_some_and(|sections| sections.keys().all(|name| SECTIONS.contains(&name.as_str())))
}

/// Returns a boolean that is written in any form that Heat accepts.
pub(crate) fn truth(node: &Node) -> Option<bool> {
    match &node.value {
        Value::Bool(value) => Some(*value),
        Value::Integer(1) => Some(true),
        Value::Integer(0) => Some(false),
        Value::Text(text) => truth_of(text),
        _ => None,
    }
}

pub(crate) fn truth_of(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}
