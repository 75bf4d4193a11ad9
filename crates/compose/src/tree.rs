//! Defines the tree of a YAML file, with the source position of every key and value.

use indexmap::IndexMap;

use super::source::Place;

/// A value and its position in the source.
#[derive(Debug, Clone)]
pub struct Node {
    /// The data. Lists and mappings contain further nodes.
    pub value: Value,
    /// The range of the source text that the value comes from.
    pub place: Place,
    /// A Compose tag in front of the value. Other tags only determine the type of a scalar.
    pub tag: Option<Tag>,
}

/// The YAML tags that the Compose Specification defines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tag {
    /// `!reset` removes the attribute.
    Reset,
    /// `!override` replaces the attribute instead of merging it.
    Override,
}

/// The data of a node. Scalars have the types that docker compose gives them: `0440` is a number,
/// and `yes` is a string.
#[derive(Debug, Clone)]
pub enum Value {
    /// `null`, `~` or nothing.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number from `i64::MIN` to `u64::MAX`.
    Integer(i128),
    /// A number with a fraction or an exponent, a whole number that does not fit into `Integer`,
    /// `.inf` or `.nan`.
    Float(f64),
    /// A string, without quotes and escapes.
    Text(String),
    /// A timestamp in RFC 3339 format. Compose attributes do not accept it; extensions keep it.
    Timestamp(String),
    /// A sequence in file order.
    List(Vec<Node>),
    /// A mapping. Merge keys (`<<`) are resolved.
    Map(Box<Mapping>),
    /// An invalid value that is already reported. Later stages ignore it.
    Invalid,
}

impl Value {
    /// Creates a mapping value.
    pub(crate) fn map(mapping: Mapping) -> Self {
        Value::Map(Box::new(mapping))
    }

    /// Returns the type of the value for messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Integer(_) => "a whole number",
            Value::Float(_) => "a number",
            Value::Text(_) => "a string",
            Value::Timestamp(_) => "a timestamp",
            Value::List(_) => "a list",
            Value::Map(_) => "a mapping",
            Value::Invalid => "an invalid value",
        }
    }
}

/// A mapping in file order. The hash function is fast, because files have many small mappings. Each
/// process uses a new random seed.
pub type Mapping = IndexMap<String, Entry, foldhash::fast::RandomState>;

/// An entry of a mapping: the position of its key, and its value.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The position of the key.
    pub key: Place,
    /// The value with its own position.
    pub value: Node,
}

impl Node {
    pub(crate) fn new(value: Value, place: Place) -> Self {
        Node {
            value,
            place,
            tag: None,
        }
    }

    pub(crate) fn text(text: impl Into<String>, place: &Place) -> Self {
        Node::new(Value::Text(text.into()), place.clone())
    }

    pub(crate) fn boolean(value: bool, place: &Place) -> Self {
        Node::new(Value::Bool(value), place.clone())
    }

    pub(crate) fn null(place: &Place) -> Self {
        Node::new(Value::Null, place.clone())
    }

    pub(crate) fn empty_map(place: &Place) -> Self {
        Node::new(Value::map(Mapping::default()), place.clone())
    }

    /// Creates a mapping from a short form. The position of each key is that of its value.
    pub(crate) fn map<'a>(place: &Place, entries: impl IntoIterator<Item = (&'a str, Node)>) -> Self {
        let mut mapping = Mapping::default();
        for (key, value) in entries {
            mapping.put(key, value);
        }
        Node::new(Value::map(mapping), place.clone())
    }

    /// Returns the entries, or `None` if this is not a mapping.
    pub fn as_map(&self) -> Option<&Mapping> {
        match &self.value {
            Value::Map(mapping) => Some(mapping),
            _ => None,
        }
    }

    /// Returns the entries for changes, or `None` if this is not a mapping.
    pub fn as_map_mut(&mut self) -> Option<&mut Mapping> {
        match &mut self.value {
            Value::Map(mapping) => Some(mapping),
            _ => None,
        }
    }

    /// Returns the items, or `None` if this is not a list.
    pub fn as_list(&self) -> Option<&[Node]> {
        match &self.value {
            Value::List(list) => Some(list),
            _ => None,
        }
    }

    pub(crate) fn as_list_mut(&mut self) -> Option<&mut Vec<Node>> {
        match &mut self.value {
            Value::List(list) => Some(list),
            _ => None,
        }
    }

    /// Returns the string, or `None` if this is another type. [`Node::scalar_text`] also converts
    /// numbers and booleans.
    pub fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns whether the value is null, such as that of a key without a value.
    pub fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(crate) fn is_invalid(&self) -> bool {
        matches!(self.value, Value::Invalid)
    }

    pub(crate) fn is_true(&self) -> bool {
        matches!(self.value, Value::Bool(true))
    }

    /// Returns the value of a key, or `None` if this is not a mapping or has no such key.
    pub fn get(&self, key: &str) -> Option<&Node> {
        /// Up to this size, comparing the keys is faster than hashing one.
        const SMALL: usize = 16;
        let mapping = self.as_map()?;
        let entry = match mapping.len() <= SMALL {
            true => mapping.iter().find(|(own, _)| *own == key).map(|(_, entry)| entry),
            false => mapping.get(key),
        };
        entry.map(|entry| &entry.value)
    }

    /// Returns the value of a key for changes. As [`Node::get`] in other respects.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.as_map_mut()?.get_mut(key).map(|entry| &mut entry.value)
    }

    /// Returns the entries of the mapping under `key`.
    pub(crate) fn entries_mut(&mut self, key: &str) -> impl Iterator<Item = (&String, &mut Entry)> {
        self.get_mut(key).and_then(Node::as_map_mut).into_iter().flatten()
    }

    /// Returns the values of the mapping under `key`.
    pub(crate) fn values_mut(&mut self, key: &str) -> impl Iterator<Item = &mut Node> {
        self.entries_mut(key).map(|(_, entry)| &mut entry.value)
    }

    /// Returns the items of the list under `key`.
    pub(crate) fn items_mut(&mut self, key: &str) -> impl Iterator<Item = &mut Node> {
        self.get_mut(key).and_then(Node::as_list_mut).into_iter().flatten()
    }

    /// Adds a value with the place of this node, if this is a mapping without `key`.
    pub(crate) fn set_default(&mut self, key: &str, value: Value) {
        if let Value::Map(mapping) = &mut self.value {
            mapping.put_default(key, Node::new(value, self.place.clone()));
        }
    }

    /// Returns a scalar as text, as docker compose writes it into labels and variables.
    pub fn scalar_text(&self) -> Option<String> {
        match &self.value {
            Value::Text(text) => Some(text.clone()),
            Value::Bool(value) => Some(value.to_string()),
            Value::Integer(value) => Some(value.to_string()),
            Value::Float(value) => Some(float_text(*value)),
            Value::Null | Value::Timestamp(_) | Value::List(_) | Value::Map(_) | Value::Invalid => None,
        }
    }

    /// Returns the type of the value for messages.
    pub fn kind(&self) -> &'static str {
        self.value.kind()
    }

    /// Returns the tree as plain data without positions.
    pub fn to_json(&self) -> serde_json::Value {
        use serde_json::Value as Json;
        match &self.value {
            Value::Null | Value::Invalid => Json::Null,
            Value::Bool(value) => Json::Bool(*value),
            Value::Integer(value) => integer_json(*value),
            Value::Float(value) => serde_json::Number::from_f64(*value).map_or(Json::Null, Json::Number),
            Value::Text(text) | Value::Timestamp(text) => Json::String(text.clone()),
            Value::List(list) => Json::Array(list.iter().map(Node::to_json).collect()),
            Value::Map(mapping) => Json::Object(
                mapping
                    .iter()
                    .map(|(key, entry)| (key.clone(), entry.value.to_json()))
                    .collect(),
            ),
        }
    }
}

/// Changes mappings and keeps the positions of their keys.
pub(crate) trait Put {
    /// Sets the value of a key. A new key gets the position of its value.
    fn put(&mut self, key: &str, value: Node);
    /// Sets the value of a key only if the key is missing.
    fn put_default(&mut self, key: &str, value: Node);
}

impl Put for Mapping {
    fn put(&mut self, key: &str, value: Node) {
        match self.get_mut(key) {
            Some(entry) => entry.value = value,
            None => {
                let key_place = value.place.clone();
                self.insert(key.to_owned(), Entry { key: key_place, value });
            }
        }
    }

    fn put_default(&mut self, key: &str, value: Node) {
        if !self.contains_key(key) {
            self.put(key, value);
        }
    }
}

fn integer_json(value: i128) -> serde_json::Value {
    if let Ok(value) = i64::try_from(value) {
        return value.into();
    }
    match u64::try_from(value) {
        Ok(value) => value.into(),
        Err(_) => serde_json::Value::String(value.to_string()),
    }
}

/// Formats a float as Go does (`%v`): with the fewest digits that read back as the same number.
pub(crate) fn float_text(value: f64) -> String {
    if value == 0.0 || (1e-4..1e6).contains(&value.abs()) {
        return format!("{value}");
    }
    let text = format!("{value:e}");
    let Some((mantissa, exponent)) = text.split_once('e') else {
        return text;
    };
    let (sign, digits) = match exponent.strip_prefix('-') {
        Some(digits) => ('-', digits),
        None => ('+', exponent),
    };
    format!("{mantissa}e{sign}{digits:0>2}")
}
