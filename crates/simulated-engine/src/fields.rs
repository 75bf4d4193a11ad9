//! Reads fields of JSON objects. As in Go, a missing field equals an empty one.

use jiff::SignedDuration;
use serde_json::{Map, Value};

pub(crate) trait Fields {
    fn field(&self, name: &str) -> Option<&Value>;

    fn text(&self, name: &str) -> &str {
        self.field(name).and_then(Value::as_str).unwrap_or_default()
    }

    fn number(&self, name: &str) -> i64 {
        self.field(name).and_then(Value::as_i64).unwrap_or_default()
    }

    /// Returns a field in nanoseconds; `None` if it is missing or 0, which selects a default.
    fn duration(&self, name: &str) -> Option<SignedDuration> {
        self.given_duration(name).filter(SignedDuration::is_positive)
    }

    /// Returns a field in nanoseconds for which 0 differs from a missing value.
    fn given_duration(&self, name: &str) -> Option<SignedDuration> {
        self.field(name).and_then(Value::as_i64).map(SignedDuration::from_nanos)
    }

    fn flag(&self, name: &str) -> bool {
        self.field(name).and_then(Value::as_bool).unwrap_or_default()
    }

    fn items(&self, name: &str) -> &[Value] {
        let found = self.field(name).and_then(Value::as_array);
        found.map_or(&[][..], Vec::as_slice)
    }

    fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        self.items(name).iter().filter_map(Value::as_str)
    }

    fn entries(&self, name: &str) -> impl Iterator<Item = (&String, &Value)> {
        self.field(name).and_then(Value::as_object).into_iter().flatten()
    }

    /// Returns whether the field is missing, `null`, or an empty text, list or map.
    fn lacks(&self, name: &str) -> bool {
        match self.field(name) {
            None | Some(Value::Null) => true,
            Some(Value::String(text)) => text.is_empty(),
            Some(Value::Array(items)) => items.is_empty(),
            Some(Value::Object(fields)) => fields.is_empty(),
            Some(Value::Bool(_) | Value::Number(_)) => false,
        }
    }
}

impl Fields for Value {
    fn field(&self, name: &str) -> Option<&Value> {
        self.as_object()?.field(name)
    }
}

impl Fields for Map<String, Value> {
    fn field(&self, name: &str) -> Option<&Value> {
        // For the few fields of an object, this is faster than the hash of the name.
        self.iter().find(|(key, _)| *key == name).map(|(_, value)| value)
    }
}

/// Returns whether labels satisfy all conditions of a filter, each `key` or `key=value`.
pub(crate) fn has_labels(labels: Option<&Value>, conditions: Option<&Vec<String>>) -> bool {
    let value_of = |key: &str| labels.and_then(|labels| labels.field(key)).and_then(Value::as_str);
    conditions
        .into_iter()
        .flatten()
        .all(|condition| match condition.split_once('=') {
            Some((key, value)) => value_of(key) == Some(value),
            None => value_of(condition).is_some(),
        })
}
