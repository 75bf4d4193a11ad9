//! Converts an object of the Engine API to attributes of the Compose file, and compares them.

use std::collections::BTreeMap;

use serde_json::Value;

use super::confidential::is_confidential;
use super::shown::FieldUnit;
use super::{Consequence, Difference, Values};
use hoist_engine::services::is_empty;

/// Maps a field of the Engine API to an attribute of the Compose file.
#[derive(Clone, Copy)]
pub(super) struct FieldRule {
    /// Path of the field: `TaskTemplate.ContainerSpec.Env`.
    field: &'static str,
    /// The attribute. Alternative paths in the file are separated by `|`.
    attribute: &'static str,
    layout: FieldLayout,
    unit: FieldUnit,
    /// Values that mean the same as no value, as JSON. Without any, these are `false`, 0 and empty
    /// values.
    defaults: &'static [&'static str],
    /// The engine chooses a value if the file has none.
    assigned: bool,
    /// `None`: that of the object.
    consequence: Option<Consequence>,
}

/// How a field contains the values.
#[derive(Clone, Copy)]
enum FieldLayout {
    /// One value, or a list whose order matters.
    Value,
    /// `true` stands for this value.
    Flag(&'static str),
    /// A list whose order does not matter, or a mapping whose values have no meaning.
    Set,
    /// A mapping. Each entry is an attribute.
    Entries,
    /// A list of `KEY=VALUE`. Each entry is an attribute.
    Pairs,
    /// A list of objects. Each is identified by a key and has attributes of its own.
    Items(Items),
    /// The name of a config or secret, which ends with the digest of its content.
    Content,
    /// Not compared: it has no meaning for the Compose file, or is compared elsewhere.
    Ignored,
}

#[derive(Clone, Copy)]
struct Items {
    /// `None`: the position in the list.
    key: Option<fn(&Value) -> String>,
    rules: &'static [FieldRule],
    /// The Compose file has a mapping here: `networks.front` instead of `networks[front]`.
    mapping: bool,
}

/// Returns the rule for a field with one value.
pub(super) const fn value(field: &'static str, attribute: &'static str) -> FieldRule {
    FieldRule {
        field,
        attribute,
        layout: FieldLayout::Value,
        unit: FieldUnit::None,
        defaults: &[],
        assigned: false,
        consequence: None,
    }
}

/// Returns the rule for a field that stands for one value of an attribute.
pub(super) const fn flag(field: &'static str, attribute: &'static str, meaning: &'static str) -> FieldRule {
    value(field, attribute).layout(FieldLayout::Flag(meaning))
}

/// Returns the rule for a list whose order does not matter.
pub(super) const fn set(field: &'static str, attribute: &'static str) -> FieldRule {
    value(field, attribute).layout(FieldLayout::Set)
}

/// Returns the rule for a mapping.
pub(super) const fn entries(field: &'static str, attribute: &'static str) -> FieldRule {
    value(field, attribute).layout(FieldLayout::Entries)
}

/// Returns the rule for a list of `KEY=VALUE`.
pub(super) const fn pairs(field: &'static str, attribute: &'static str) -> FieldRule {
    value(field, attribute).layout(FieldLayout::Pairs)
}

/// Returns the rule for the name of a config or secret.
pub(super) const fn content(field: &'static str) -> FieldRule {
    value(field, "").layout(FieldLayout::Content)
}

/// Returns the rule for a field that is not compared.
pub(super) const fn ignored(field: &'static str) -> FieldRule {
    value(field, "").layout(FieldLayout::Ignored)
}

/// Returns the rule for a list of objects that a key identifies.
pub(super) const fn items(
    field: &'static str,
    attribute: &'static str,
    key: fn(&Value) -> String,
    rules: &'static [FieldRule],
) -> FieldRule {
    list_of_objects(field, attribute, Some(key), rules, false)
}

/// Returns the rule for a list of objects that the Compose file has as a mapping.
pub(super) const fn named_items(
    field: &'static str,
    attribute: &'static str,
    key: fn(&Value) -> String,
    rules: &'static [FieldRule],
) -> FieldRule {
    list_of_objects(field, attribute, Some(key), rules, true)
}

/// Returns the rule for a list of objects that their position identifies.
pub(super) const fn numbered_items(
    field: &'static str,
    attribute: &'static str,
    rules: &'static [FieldRule],
) -> FieldRule {
    list_of_objects(field, attribute, None, rules, false)
}

const fn list_of_objects(
    field: &'static str,
    attribute: &'static str,
    key: Option<fn(&Value) -> String>,
    rules: &'static [FieldRule],
    mapping: bool,
) -> FieldRule {
    value(field, attribute).layout(FieldLayout::Items(Items { key, rules, mapping }))
}

impl FieldRule {
    const fn layout(mut self, layout: FieldLayout) -> FieldRule {
        self.layout = layout;
        self
    }

    pub(super) const fn unit(mut self, unit: FieldUnit) -> FieldRule {
        self.unit = unit;
        self
    }

    pub(super) const fn or(mut self, defaults: &'static [&'static str]) -> FieldRule {
        self.defaults = defaults;
        self
    }

    pub(super) const fn assigned(mut self) -> FieldRule {
        self.assigned = true;
        self
    }

    pub(super) const fn with(mut self, consequence: Consequence) -> FieldRule {
        self.consequence = Some(consequence);
        self
    }

    fn is_default(&self, value: &Value) -> bool {
        if self.defaults.is_empty() {
            return is_empty(value);
        }
        let is = |default: &&str| serde_json::from_str::<Value>(default).is_ok_and(|default| default == *value);
        value.is_null() || self.defaults.iter().any(is)
    }
}

/// The attributes of an object that differ from their defaults, by path.
#[derive(Debug, Default)]
pub(super) struct Attributes(BTreeMap<String, Attribute>);

#[derive(Debug)]
struct Attribute {
    value: Value,
    unit: FieldUnit,
    assigned: bool,
    /// The attribute is an entry of a list, which has attributes of its own.
    is_item: bool,
    consequence: Consequence,
}

impl Attributes {
    /// Returns the attributes of an object. `consequence` applies to fields whose rule has none.
    pub(super) fn of(object: &Value, rules: &'static [FieldRule], consequence: Consequence) -> Attributes {
        let mut attributes = Attributes::default();
        FieldReader {
            rules,
            prefix: "",
            consequence,
            into: &mut attributes,
        }
        .read("", object);
        attributes
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Keeps the attributes for which `condition` is true. It gets the path.
    pub(super) fn retain(&mut self, condition: impl Fn(&str) -> bool) {
        self.0.retain(|path, _| condition(path));
    }

    /// Returns the value of an attribute. `None` if it has its default.
    pub(super) fn value(&self, path: &str) -> Option<&Value> {
        self.0.get(path).map(|attribute| &attribute.value)
    }

    /// Returns the paths of attributes for which the engine would otherwise choose a value.
    pub(super) fn assigned(&self) -> impl Iterator<Item = &String> {
        let assigned = self.0.iter().filter(|(_, attribute)| attribute.assigned);
        assigned.map(|(path, _)| path)
    }

    /// Marks the attributes that an earlier version of the file set. Their values are not defaults
    /// of the engine.
    pub(super) fn mark_set(&mut self, was_set: impl Fn(&str) -> bool) {
        for (path, attribute) in &mut self.0 {
            attribute.assigned &= !was_set(path);
        }
    }

    /// Returns the differences to the attributes that the file asks for. `is_in_file` returns
    /// whether the file has an attribute, which decides between several names of it.
    pub(super) fn differences_to(&self, wanted: &Attributes, is_in_file: &dyn Fn(&str) -> bool) -> Vec<Difference> {
        let mut paths: Vec<&String> = self.0.keys().chain(wanted.0.keys()).collect();
        paths.sort_unstable();
        paths.dedup();
        let mut found: Vec<Difference> = Vec::new();
        // Items that only one side has. Their own attributes are not listed.
        let mut whole: Vec<&String> = Vec::new();
        for path in paths {
            let is_below = |item: &&String| {
                path.strip_prefix(item.as_str())
                    .is_some_and(|rest| rest.starts_with('.'))
            };
            if whole.iter().any(is_below) {
                continue;
            }
            let (old, new) = (self.0.get(path), wanted.0.get(path));
            let Some(either) = new.or(old) else { continue };
            if either.is_item && (old.is_none() || new.is_none()) {
                whole.push(path);
            }
            let is_assigned = new.is_none() && either.assigned;
            if is_assigned || old.map(|old| &old.value) == new.map(|new| &new.value) {
                continue;
            }
            found.push(Difference {
                path: name_in_file(path, is_in_file),
                values: values(path, old, new),
                consequence: either.consequence,
            });
        }
        found
    }
}

/// Returns the name that the file uses for an attribute, or else the first of its names.
fn name_in_file(path: &str, is_in_file: &dyn Fn(&str) -> bool) -> String {
    let mut names = path.split('|');
    let first = names.next().unwrap_or_default();
    let used = std::iter::once(first).chain(names).find(|name| is_in_file(name));
    used.unwrap_or(first).to_owned()
}

fn values(path: &str, old: Option<&Attribute>, new: Option<&Attribute>) -> Values {
    let text = |side: Option<&Attribute>| side.map(|side| side.unit.text(&side.value));
    let is_digest = |side: &Attribute| matches!(side.unit, FieldUnit::Digest);
    match (old, new) {
        (None, Some(new)) if new.is_item => Values::Added,
        (Some(old), None) if old.is_item => Values::Removed,
        _ if new.or(old).is_some_and(is_digest) => Values::Hidden,
        _ if is_confidential(path, [old, new].into_iter().flatten().map(|side| &side.value)) => {
            Values::hidden(old.is_some(), new.is_some())
        }
        _ => Values::Changed {
            old: text(old),
            new: text(new),
        },
    }
}

/// Reads the fields of one object.
struct FieldReader<'a> {
    rules: &'static [FieldRule],
    /// The path of the object in the Compose file.
    prefix: &'a str,
    consequence: Consequence,
    into: &'a mut Attributes,
}

impl FieldReader<'_> {
    fn read(&mut self, field: &str, value: &Value) {
        if let Some(rule) = self.rules.iter().find(|rule| rule.field == field) {
            return self.apply(rule, value);
        }
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    let field = if field.is_empty() {
                        name.clone()
                    } else {
                        format!("{field}.{name}")
                    };
                    self.read(&field, value);
                }
            }
            // The Compose file cannot express this, but someone changed it on the engine.
            other => self.put(&self::value("", ""), self.path(field), other.clone()),
        }
    }

    fn apply(&mut self, rule: &FieldRule, value: &Value) {
        let path = self.path(rule.attribute);
        let fields = || value.as_object().into_iter().flatten();
        let entries = || value.as_array().into_iter().flatten();
        match rule.layout {
            FieldLayout::Ignored => {}
            FieldLayout::Value => self.put(rule, path, value.clone()),
            FieldLayout::Flag(meaning) => {
                let set = value.as_bool().unwrap_or_default();
                self.put(rule, path, if set { meaning.into() } else { Value::Null });
            }
            FieldLayout::Set => {
                let keys = fields().map(|(key, _)| Value::from(key.as_str()));
                let mut all: Vec<Value> = entries().cloned().chain(keys).collect();
                all.sort_by_key(Value::to_string);
                all.dedup();
                self.put(rule, path, Value::Array(all));
            }
            FieldLayout::Entries => {
                for (key, value) in fields() {
                    // An empty value is not the same as a missing one.
                    self.insert(rule, format!("{path}.{key}"), value.clone(), false);
                }
            }
            FieldLayout::Pairs => {
                for entry in entries().filter_map(Value::as_str) {
                    let (key, value) = match entry.split_once('=') {
                        Some((key, value)) => (key, Value::from(value)),
                        // The variable is removed from the environment of the image.
                        None => (entry, Value::Null),
                    };
                    self.insert(rule, format!("{path}.{key}"), value, false);
                }
            }
            FieldLayout::Content => {
                let name = value.as_str().unwrap_or_default();
                let (stem, digest) = name_and_digest(name);
                self.insert(rule, self.path("source"), stem.into(), false);
                if let Some(digest) = digest {
                    let rule = rule.unit(FieldUnit::Digest);
                    self.insert(&rule, self.path("content"), digest.into(), false);
                }
            }
            FieldLayout::Items(items) => {
                let mut all: Vec<(String, &Value)> = (entries().enumerate())
                    .map(|(index, item)| (items.key.map_or_else(|| index.to_string(), |key| key(item)), item))
                    .collect();
                all.sort_by(|one, other| (&one.0, one.1.to_string()).cmp(&(&other.0, other.1.to_string())));
                let mut before: Option<(String, usize)> = None;
                for (key, item) in all {
                    // Two entries can have the same key, such as two ports for one target.
                    let same = before
                        .take()
                        .filter(|(last, _)| *last == key)
                        .map_or(1, |(_, same)| same + 1);
                    let number = if same > 1 { format!("#{same}") } else { String::new() };
                    let prefix = match items.mapping {
                        true => format!("{path}.{key}{number}"),
                        false => format!("{path}[{key}{number}]"),
                    };
                    before = Some((key, same));
                    self.insert(rule, prefix.clone(), Value::Null, true);
                    FieldReader {
                        rules: items.rules,
                        prefix: &prefix,
                        consequence: rule.consequence.unwrap_or(self.consequence),
                        into: self.into,
                    }
                    .read("", item);
                }
            }
        }
    }

    fn path(&self, attribute: &str) -> String {
        match self.prefix {
            "" => attribute.to_owned(),
            prefix => format!("{prefix}.{attribute}"),
        }
    }

    fn put(&mut self, rule: &FieldRule, path: String, value: Value) {
        if !rule.is_default(&value) {
            self.insert(rule, path, value, false);
        }
    }

    fn insert(&mut self, rule: &FieldRule, path: String, value: Value, is_item: bool) {
        let attribute = Attribute {
            value,
            unit: rule.unit,
            assigned: rule.assigned,
            is_item,
            consequence: rule.consequence.unwrap_or(self.consequence),
        };
        self.into.0.insert(path, attribute);
    }
}

/// Splits the name of a config or secret that Hoist created into its stem and the digest of its
/// content.
fn name_and_digest(name: &str) -> (&str, Option<&str>) {
    let is_digest = |digest: &str| digest.len() == 12 && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
    match name.rsplit_once('_') {
        Some((stem, digest)) if is_digest(digest) => (stem, Some(digest)),
        _ => (name, None),
    }
}
