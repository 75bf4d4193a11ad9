//! Converts scalars, lists and mappings of Rancher files to the types of the output.

use indexmap::IndexMap;
use serde_yaml::Value as Yaml;

use crate::conversion::{Conversion, OutputPath};
use crate::did_you_mean;
use hoist_compose::tree::{Entry, Node, Value};

/// Returns the text of a scalar.
pub(crate) fn text(node: &Node) -> Option<String> {
    node.scalar_text()
}

/// Returns the items of a list as texts. A scalar is a list with one item. An entry of a mapping is
/// its key, the separator and its value.
pub(crate) fn texts(node: &Node, separator: char) -> Vec<String> {
    match &node.value {
        Value::List(list) => list.iter().flat_map(|item| texts(item, separator)).collect(),
        Value::Map(mapping) => mapping
            .iter()
            .map(|(key, entry)| match entry.value.scalar_text() {
                Some(value) => format!("{key}{separator}{value}"),
                None => key.clone(),
            })
            .collect(),
        _ => node.scalar_text().into_iter().collect(),
    }
}

/// Returns the result of [`texts`] with `:` as the separator, each text with its node.
pub(crate) fn items(node: &Node) -> Vec<(String, &Node)> {
    let of = |item| texts(item, ':').into_iter().map(move |text| (text, item));
    match &node.value {
        Value::List(list) => list.iter().flat_map(of).collect(),
        _ => of(node).collect(),
    }
}

/// Splits a text at the first separator outside of a variable: `${A:-b}:c` at the second colon.
pub(crate) fn cut(text: &str, separator: char) -> (&str, Option<&str>) {
    let mut depth = 0_usize;
    for (at, character) in text.char_indices() {
        match character {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ if character == separator && depth == 0 => {
                return (&text[..at], Some(&text[at + character.len_utf8()..]));
            }
            _ => {}
        }
    }
    (text, None)
}

/// Splits a text at the commas outside of variables.
pub(crate) fn list(text: &str) -> Vec<&str> {
    split(text, ',')
}

/// Splits a text at a separator outside of variables. Omits empty parts.
pub(crate) fn split(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = Some(text);
    while let Some(text) = rest {
        let (part, more) = cut(text, separator);
        parts.push(part.trim());
        rest = more;
    }
    parts.retain(|part| !part.is_empty());
    parts
}

/// Returns the reason why an unknown key has no effect in Rancher, with the most similar known key.
pub(crate) fn unknown(key: &str, known: &[&str]) -> String {
    match did_you_mean(key, known.iter().copied()) {
        Some(hint) => format!("Rancher ignores it: {hint}"),
        None => "Rancher ignores it".to_owned(),
    }
}

/// Returns the entries of a mapping, or of a list of `key=value`.
pub(crate) fn pairs(node: &Node) -> IndexMap<String, String> {
    let split = |text: String| {
        let (key, value) = cut(&text, '=');
        (key.to_owned(), value.unwrap_or_default().to_owned())
    };
    texts(node, '=').into_iter().map(split).collect()
}

/// Returns a boolean, which can also be written as a text.
pub(crate) fn flag(node: &Node) -> Option<bool> {
    truth(&node.scalar_text()?)
}

/// Reads the words for a boolean in YAML 1.1, the version that Rancher reads.
pub(crate) fn truth(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Returns any value as YAML data for the output.
pub(crate) fn yaml(node: &Node) -> Yaml {
    serde_yaml::to_value(node.to_json()).unwrap_or(Yaml::Null)
}

/// Returns the repository of one of Rancher's images, without registry, tag and digest. The default
/// of a variable counts. Returns an empty text for other images.
pub(crate) fn repository(image: &str) -> &str {
    let begins = |at: &usize| *at == 0 || ["/", "}", ":-"].iter().any(|end| image[..*at].ends_with(end));
    let start = image.rfind("rancher/").filter(begins).unwrap_or(image.len());
    image[start..].split([':', '@', '}']).next().unwrap_or_default()
}

/// Returns whether an item is in the long syntax for mounts and ports, which is newer than Rancher.
pub(crate) fn is_long(node: &Node) -> bool {
    node.get("target").is_some()
}

/// Returns a number, or the text if it contains a variable.
pub(crate) fn number(node: &Node) -> Yaml {
    match node.scalar_text() {
        Some(text) => text.parse::<i64>().map_or_else(|_| Yaml::from(text), Yaml::from),
        None => Yaml::Null,
    }
}

/// Returns a number of milliseconds as a duration, such as `2s` or `1m30s`.
pub(crate) fn milliseconds(node: &Node) -> Option<String> {
    let text = node.scalar_text().filter(|text| !text.is_empty())?;
    match text.parse::<u64>() {
        Ok(number) => Some(hoist_compose::units::duration_text(std::time::Duration::from_millis(
            number,
        ))),
        Err(_) => Some(format!("{text}ms")),
    }
}

/// Returns the text of a value for a comment.
pub(crate) fn shown(node: &Node) -> String {
    match &node.value {
        Value::List(_) | Value::Map(_) => node.to_json().to_string(),
        _ => node.scalar_text().unwrap_or_default(),
    }
}

impl Conversion {
    /// Reports a value without an equivalent. The warning points to the value.
    pub(super) fn not_converted_node(&mut self, at: OutputPath, what: &str, node: &Node, why: &str) {
        self.not_converted_value(at, what, Some(&shown(node)), why, &node.place);
    }

    /// Reports an entry without an equivalent. The warning points to its key.
    pub(super) fn not_converted_entry(&mut self, at: OutputPath, what: &str, entry: &Entry, why: &str) {
        self.not_converted_value(at, what, Some(&shown(&entry.value)), why, &entry.key);
    }
}
