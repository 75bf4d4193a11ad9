//! Normalizes the values of an attribute to the same syntax, so that they can be merged.

use crate::source::Place;
use crate::tree::{Entry, Node, Value, float_text};

/// Appends a list of strings to another. `once` skips items that the first list already contains.
pub fn append(base: &mut Node, over: Node, once: bool) {
    let place = if over.is_null() {
        base.place.clone()
    } else {
        over.place.clone()
    };
    let mut list = sequence(std::mem::replace(base, Node::null(&place)));
    let mut later = sequence(over);
    if once {
        later.retain(|item| !list.iter().any(|known| known.as_text() == item.as_text()));
    }
    list.extend(later);
    *base = Node::new(Value::List(list), place);
}

/// Converts a mapping to sorted `KEY=VALUE` lines, and a string to a list with one item.
fn sequence(node: Node) -> Vec<Node> {
    let place = node.place.clone();
    match node.value {
        Value::List(list) => list,
        Value::Text(text) => vec![Node::text(text, &place)],
        Value::Map(mapping) => {
            let mut lines: Vec<Node> = mapping
                .into_iter()
                .flat_map(|(key, entry)| lines(&key, entry))
                .collect();
            lines.sort_by(|left, right| left.as_text().cmp(&right.as_text()));
            lines
        }
        Value::Invalid => vec![Node::new(Value::Invalid, place)],
        Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(_) | Value::Timestamp(_) => Vec::new(),
    }
}

fn lines(key: &str, entry: Entry) -> Vec<Node> {
    let place = entry.value.place.clone();
    match entry.value.value {
        Value::Null => vec![Node::text(key, &entry.key)],
        Value::Invalid => vec![Node::new(Value::Invalid, place)],
        Value::List(items) => items
            .iter()
            .map(|item| Node::text(format!("{key}={}", printed(item)), &item.place))
            .collect(),
        value => {
            let text = format!("{key}={}", printed(&Node::new(value, place.clone())));
            vec![Node::text(text, &place)]
        }
    }
}

/// Returns a value as Go prints it with `%v`, because docker compose writes it so.
fn printed(node: &Node) -> String {
    match &node.value {
        Value::Null | Value::Invalid => "<nil>".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Integer(value) => value.to_string(),
        Value::Float(value) => float_text(*value),
        Value::Text(text) | Value::Timestamp(text) => text.clone(),
        Value::List(list) => {
            let items: Vec<String> = list.iter().map(printed).collect();
            format!("[{}]", items.join(" "))
        }
        Value::Map(mapping) => {
            let mut entries: Vec<String> = mapping
                .iter()
                .map(|(key, entry)| format!("{key}:{}", printed(&entry.value)))
                .collect();
            entries.sort();
            format!("map[{}]", entries.join(" "))
        }
    }
}

/// Returns the settings of a dependency that is only a name.
pub fn started(place: &Place) -> Node {
    Node::map(
        place,
        [
            ("condition", Node::text("service_started", place)),
            ("required", Node::boolean(true, place)),
        ],
    )
}
