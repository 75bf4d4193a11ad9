//! Converts strings.

use super::ValueConverter;
use crate::tree::{Node, Value};

impl ValueConverter<'_> {
    /// Converts a string. A whole number becomes its digits.
    pub fn text(&mut self, node: &mut Node, name: &str) {
        match &node.value {
            Value::Text(_) | Value::Invalid => {}
            Value::Integer(number) => node.value = Value::Text(number.to_string()),
            _ => self.mismatch(node, name, "a string"),
        }
    }
}

/// Formats a value as Go's `fmt.Sprint` does.
pub fn go_text(node: &Node) -> String {
    match &node.value {
        Value::Null | Value::Invalid => "<nil>".to_owned(),
        Value::List(items) => {
            let items: Vec<String> = items.iter().map(go_text).collect();
            format!("[{}]", items.join(" "))
        }
        Value::Map(mapping) => {
            let mut entries: Vec<_> = mapping.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            let entries: Vec<String> = entries
                .iter()
                .map(|(key, entry)| format!("{key}:{}", go_text(&entry.value)))
                .collect();
            format!("map[{}]", entries.join(" "))
        }
        _ => node.scalar_text().unwrap_or_default(),
    }
}
