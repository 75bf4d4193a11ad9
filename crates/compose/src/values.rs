//! Converts every value of the merged project to the type that `schema` defines for its attribute.
//!
//! For example, `"3"` becomes 3, `90s` becomes `1m30s`, `64m` becomes 67108864, and a list of
//! `NAME=VALUE` becomes a mapping. A value is an error if docker compose cannot convert it. A second
//! conversion changes nothing.

mod command;
mod lists;
mod mappings;
mod texts;

use super::findings::Findings;
use super::schema::{self, Object, Type};
use super::tree::{Node, Value};

pub use command::words;
pub use texts::go_text;

/// Converts the values of the whole project.
pub fn convert(project: &mut Node, findings: &mut Findings) {
    let mut converter = ValueConverter { findings };
    converter.object(project, &schema::ROOT, "the file");
    for group in project.values_mut("x-hosts") {
        if let Some(labels) = group.get_mut("labels") {
            converter.value(labels, Type::TextMap, "`labels`");
        }
    }
}

const INTEGER: Type = Type::of(&schema::INTEGER);

struct ValueConverter<'a> {
    findings: &'a mut Findings,
}

impl ValueConverter<'_> {
    fn value(&mut self, node: &mut Node, loaded: Type, name: &str) {
        if node.is_null() || node.is_invalid() {
            return;
        }
        match loaded {
            Type::Written => {}
            Type::Text => self.text(node, name),
            Type::Scalar(scalar) => {
                schema::scalar(node, &scalar, name, self.findings);
                if let Value::Float(number) = &mut node.value {
                    *number = single_precision(*number);
                }
            }
            Type::Texts => self.texts(node, name),
            Type::TextList => self.text_list(node, name),
            Type::TextMap => self.text_map(node, name),
            Type::Environment => self.environment(node, name),
            Type::StrictTextMap => self.strict_text_map(node, name),
            Type::Options => self.options(node, name),
            Type::Hosts => self.hosts(node, name),
            Type::Command => self.command(node, name),
            Type::HealthTest => self.health_test(node, name),
            Type::Ulimits => self.each(node, name, ValueConverter::ulimit),
            Type::SshKeys => self.each(node, name, |_, path, _| {
                if !path.is_null() {
                    path.value = Value::Text(go_text(path));
                }
            }),
            Type::Object(object) => self.object(node, object, name),
            Type::List(object) | Type::EnvFiles(object) => self.list(node, object, name),
            Type::Map(object) | Type::OptionalMap(object) => {
                self.each(node, name, |converter, entry, name| {
                    if !entry.is_null() {
                        converter.object(entry, object, name);
                    }
                });
            }
        }
    }

    fn object(&mut self, node: &mut Node, object: &'static Object, name: &str) {
        let Some(mapping) = node.as_map_mut() else {
            return self.mismatch(node, name, "a mapping");
        };
        for (key, entry) in mapping.iter_mut() {
            if let Some(attribute) = object.key(key) {
                self.value(&mut entry.value, attribute.loaded, &format!("`{key}`"));
            }
        }
    }

    fn list(&mut self, node: &mut Node, object: &'static Object, name: &str) {
        let Some(items) = node.as_list_mut() else {
            return self.mismatch(node, name, "a list");
        };
        for item in items {
            if item.is_null() {
                item.value = Value::map(super::tree::Mapping::default());
            }
            if !item.is_invalid() {
                self.object(item, object, &format!("an entry of {name}"));
            }
        }
    }

    /// Calls `step` for every value of a mapping.
    fn each(&mut self, node: &mut Node, name: &str, mut step: impl FnMut(&mut Self, &mut Node, &str)) {
        let Some(mapping) = node.as_map_mut() else {
            return self.mismatch(node, name, "a mapping");
        };
        for (key, entry) in mapping.iter_mut() {
            if !entry.value.is_invalid() {
                step(self, &mut entry.value, &format!("`{key}`"));
            }
        }
    }

    /// Converts a limit: a whole number, or a mapping with `soft` and `hard`.
    fn ulimit(&mut self, node: &mut Node, name: &str) {
        match &node.value {
            Value::Map(_) => self.each(node, name, |converter, limit, name| {
                if name == "`soft`" || name == "`hard`" || matches!(limit.value, Value::Float(_)) {
                    converter.limit(limit, name);
                }
            }),
            _ => self.limit(node, name),
        }
    }

    fn limit(&mut self, node: &mut Node, name: &str) {
        match node.value {
            Value::Null | Value::Float(_) => self.mismatch(node, name, "a whole number"),
            _ => self.value(node, INTEGER, name),
        }
    }

    /// Reports a value of the wrong type and marks it as invalid.
    fn mismatch(&mut self, node: &mut Node, name: &str, expected: &str) {
        schema::mismatch(node, name, expected, self.findings);
    }

    fn wrong(&mut self, node: &mut Node, message: String) {
        self.findings.error(message, &node.place);
        node.value = Value::Invalid;
    }
}

/// Returns the shortest decimal number with the same value in single precision, which docker
/// compose uses.
fn single_precision(number: f64) -> f64 {
    #[expect(clippy::cast_possible_truncation, reason = "the result has single precision")]
    let number = number as f32;
    number.to_string().parse().unwrap_or_default()
}

#[cfg(test)]
mod tests;
