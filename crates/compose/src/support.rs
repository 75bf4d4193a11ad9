//! Describes how Hoist supports the attributes that a project uses.
//!
//! If Hoist does not fully support an attribute, the loader reports a warning, or an error for
//! commands that deploy.

#[cfg(test)]
mod page;
#[cfg(test)]
pub(crate) mod table;

use std::collections::HashSet;

pub use super::schema::{Implementer, Support};

use super::model::runtime::is_single_address;
use super::schema::{ROOT, SERVICE, Syntax};
use super::source::{Diagnostic, Place};
use super::tree::{Entry, Node, Value};

/// An attribute that a project uses.
#[derive(Debug, Clone)]
pub struct UsedAttribute {
    /// The path in the project: `services.web.ports[0].target`.
    pub path: String,
    /// The path with `*` for names from the file, and without indexes: `services.*.ports[].target`.
    pub attribute: String,
    /// The position of the key in the last file that sets it.
    pub place: Place,
    /// The support of the attribute, or of the closest parent that has its own explanation.
    pub support: Support,
    /// The key of the attribute, for messages.
    name: String,
    /// Whether the schema describes the support of this attribute itself, not only of a parent.
    own: bool,
    /// Whether the service of this attribute runs as containers instead of a Swarm service.
    containers: bool,
    hint: Option<&'static str>,
}

impl UsedAttribute {
    /// Returns whether the attribute belongs to a service that `is_service` accepts. Service names
    /// can contain dots.
    pub(crate) fn is_of_service(&self, is_service: impl Fn(&str) -> bool) -> bool {
        let Some(rest) = self.path.strip_prefix("services.") else {
            return false;
        };
        let ends = rest.match_indices(['.', '[']).map(|(end, _)| end);
        ends.chain([rest.len()]).any(|end| is_service(&rest[..end]))
    }

    /// Returns whether the attribute belongs to a service.
    pub(crate) fn is_of_services(&self) -> bool {
        self.path.starts_with("services.")
    }

    /// Returns the explanation of the support, if the schema describes this attribute itself.
    pub fn words(&self) -> Option<&'static str> {
        self.own.then(|| self.support.words()).flatten()
    }

    /// Returns the warning about this attribute, or the error for commands that deploy.
    pub(crate) fn finding(&self) -> Option<Diagnostic> {
        if !self.own {
            return None;
        }
        let name = &self.name;
        let place = Some(self.place.clone());
        match self.support {
            Support::Approximated(words) => {
                let warning = Diagnostic::warning(format!("`{name}` {words}"), place);
                Some(match self.hint {
                    Some(hint) => warning.hint(hint),
                    None => warning,
                })
            }
            Support::Services(words) if self.containers => {
                let message = format!("`{name}` has no effect on containers: {words}");
                Some(Diagnostic::warning(message, place))
            }
            Support::Containers(words) if !self.containers => {
                let message = format!("`{name}` has no effect on Swarm services: {words}");
                let hint = "set `x-runtime: container` to run the service as containers that Hoist places";
                Some(Diagnostic::warning(message, place).hint(hint))
            }
            Support::Refused(words) => Some(Diagnostic::error(format!("`{name}` is not supported: {words}"), place)),
            _ => None,
        }
    }
}

impl Support {
    /// Returns the summary for the table: `honoured by both`, `approximated` or `refused`.
    pub fn summary(self) -> String {
        match self.by() {
            Some(_) if self == Support::Honoured(Implementer::Placed) => "honoured as containers".to_owned(),
            Some(by) => format!("{} by {by}", self.level()),
            None => self.level().to_owned(),
        }
    }

    /// Returns `honoured`, `approximated` or `refused`.
    pub fn level(self) -> &'static str {
        match self {
            Support::Honoured(_) | Support::Services(_) | Support::Containers(_) => "honoured",
            Support::Approximated(_) => "approximated",
            Support::Refused(_) => "refused",
        }
    }

    /// Returns the name of the component that implements the attribute.
    pub fn by(self) -> Option<&'static str> {
        match self {
            Support::Honoured(Implementer::Both) => Some("both"),
            Support::Honoured(Implementer::Placed) => Some("placing"),
            Support::Honoured(Implementer::Loader) => Some("the loader"),
            Support::Honoured(Implementer::Builder) => Some("the builder"),
            Support::Services(_) => Some("services"),
            Support::Containers(_) => Some("containers"),
            Support::Approximated(_) | Support::Refused(_) => None,
        }
    }

    /// Returns the explanation for attributes that are not fully supported.
    pub fn words(self) -> Option<&'static str> {
        match self {
            Support::Services(words)
            | Support::Containers(words)
            | Support::Approximated(words)
            | Support::Refused(words) => Some(words),
            Support::Honoured(_) => None,
        }
    }
}

/// Returns the attributes that a merged project uses, in the order of the tree. Without `all`,
/// leaves out those that are fully supported.
pub(crate) fn uses(project: &Node, all: bool) -> Vec<UsedAttribute> {
    let pool = project.get("x-hosts").and_then(Node::as_map);
    let mut walk = AttributeCollector {
        on_pool: pool.is_some_and(|groups| !groups.is_empty()),
        containers: false,
        all,
        uses: Vec::new(),
    };
    walk.node(
        project,
        &Syntax::Object(&ROOT),
        &mut AttributePath::default(),
        Support::Honoured(Implementer::Both),
    );
    walk.uses
}

/// The current position, as a path in the project and a path in the support table.
#[derive(Debug, Default)]
struct AttributePath {
    path: String,
    attribute: String,
}

impl AttributePath {
    /// Visits the value of a key. `attribute` is the key in the support table.
    fn at_key(&mut self, name: &str, attribute: &str, visit: impl FnOnce(&mut Self)) {
        let dot = if self.path.is_empty() { "" } else { "." };
        self.within(&[dot, name], &[dot, attribute], visit);
    }

    fn at_item(&mut self, index: usize, visit: impl FnOnce(&mut Self)) {
        self.within(&["[", &index.to_string(), "]"], &["[]"], visit);
    }

    fn within(&mut self, path: &[&str], attribute: &[&str], visit: impl FnOnce(&mut Self)) {
        let lengths = (self.path.len(), self.attribute.len());
        self.path.extend(path.iter().copied());
        self.attribute.extend(attribute.iter().copied());
        visit(self);
        self.path.truncate(lengths.0);
        self.attribute.truncate(lengths.1);
    }
}

struct AttributeCollector {
    on_pool: bool,
    containers: bool,
    all: bool,
    uses: Vec<UsedAttribute>,
}

impl AttributeCollector {
    fn node(&mut self, node: &Node, syntax: &'static Syntax, at: &mut AttributePath, inherited: Support) {
        let Some(syntax) = syntax.alternative(&node.value) else {
            return;
        };
        if at.attribute.starts_with("services.*.tmpfs") && !self.containers {
            self.tmpfs_option(node, at);
        }
        match (&node.value, syntax) {
            (Value::List(list), Syntax::List(item) | Syntax::Set(item)) => {
                for (index, node) in list.iter().enumerate() {
                    at.at_item(index, |at| self.node(node, item, at, inherited));
                }
            }
            (Value::Map(mapping), Syntax::Map(names, syntax)) => {
                let services = mapping
                    .values()
                    .take_while(|_| self.on_pool && at.attribute == "services");
                let shared: HashSet<&str> = services.flat_map(|entry| partners(&entry.value)).collect();
                for (name, entry) in mapping.iter().filter(|(name, _)| (names.fits)(name)) {
                    if at.attribute == "services" {
                        self.containers = !self.on_pool || is_placed(&entry.value) || shared.contains(name.as_str());
                    }
                    at.at_key(name, "*", |at| self.node(&entry.value, syntax, at, inherited));
                }
            }
            (Value::Map(mapping), Syntax::Object(object)) => {
                for (name, entry) in mapping.iter() {
                    let Some(key) = object.key(name) else { continue };
                    let support = key.support.unwrap_or(inherited);
                    let is_listed = self.all || key.support.is_some_and(|own| own.words().is_some());
                    at.at_key(name, name, |at| {
                        if is_listed && is_written(entry) {
                            self.uses.push(UsedAttribute {
                                path: at.path.clone(),
                                attribute: at.attribute.clone(),
                                place: entry.key.clone(),
                                support,
                                name: name.clone(),
                                own: key.support.is_some(),
                                containers: self.containers,
                                hint: None,
                            });
                        }
                        self.node(&entry.value, &key.syntax, at, support);
                    });
                }
            }
            _ => {}
        }
    }
}

impl AttributeCollector {
    fn tmpfs_option(&mut self, entry: &Node, at: &AttributePath) {
        if let Some(option) = entry.as_text().and_then(crate::typed::option_beyond_mounts) {
            self.uses.push(UsedAttribute {
                path: at.path.clone(),
                attribute: at.attribute.clone(),
                place: entry.place.clone(),
                support: Support::Containers("their tmpfs has only a `mode` and a `size` in bytes"),
                name: option.to_owned(),
                own: true,
                containers: false,
                hint: None,
            });
        }
    }
}

/// Returns whether a file contains the key. A key that was created from a short form has the same
/// position as its value.
fn is_written(entry: &Entry) -> bool {
    entry.key != entry.value.place
}

/// Returns whether a service of a pool runs as containers, because of `x-runtime` or of an
/// attribute.
fn is_placed(service: &Node) -> bool {
    let by_word = service.get("x-runtime").and_then(Node::as_text);
    by_word == Some("container") || asks_for_placing(service, &Syntax::Object(&SERVICE))
}

/// Returns the services whose namespaces or volumes a service uses. They run as containers too.
fn partners(service: &Node) -> impl Iterator<Item = &str> {
    let modes = ["network_mode", "pid", "ipc"].into_iter();
    let modes = modes.filter_map(|key| service.get(key)?.as_text()?.strip_prefix("service:"));
    let sources = service.get("volumes_from").and_then(Node::as_list).unwrap_or_default();
    let sources = sources.iter().filter_map(|source| source.as_text()?.split(':').next());
    modes.chain(sources)
}

/// Returns whether a value contains an attribute that only containers support, at any depth.
fn asks_for_placing(node: &Node, syntax: &'static Syntax) -> bool {
    let Some(syntax) = syntax.alternative(&node.value) else {
        return false;
    };
    match (&node.value, syntax) {
        (Value::List(list), Syntax::List(item) | Syntax::Set(item)) => {
            list.iter().any(|node| asks_for_placing(node, item))
        }
        (Value::Map(mapping), Syntax::Map(_, syntax)) => {
            mapping.values().any(|entry| asks_for_placing(&entry.value, syntax))
        }
        (Value::Map(mapping), Syntax::Object(object)) => mapping.iter().any(|(name, entry)| {
            let key = object.key(name);
            key.is_some_and(|key| {
                (key.support == Some(Support::Honoured(Implementer::Placed)) && has_effect(name, &entry.value))
                    || asks_for_placing(&entry.value, &key.syntax)
            })
        }),
        _ => false,
    }
}

/// Returns whether an attribute asks for more than a Swarm service does without it.
fn has_effect(name: &str, node: &Node) -> bool {
    match &node.value {
        Value::Null | Value::Bool(false) => false,
        Value::List(list) => !list.is_empty(),
        Value::Map(mapping) => !mapping.is_empty(),
        Value::Text(address) if name == "host_ip" => is_single_address(address),
        _ => true,
    }
}

#[cfg(test)]
mod tests;
