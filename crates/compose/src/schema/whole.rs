//! Reports missing keys and duplicate list entries in a merged tree.

use super::attribute::{Object, Syntax};
use super::resources::ROOT;
use crate::findings::Findings;
use crate::source::Place;
use crate::tree::{Mapping, Node, Value};

/// Checks the merged tree, which [`super::check`] has already checked.
pub fn check_whole(node: &Node, findings: &mut Findings) {
    check_value(node, &Syntax::Object(&ROOT), "the file", findings);
}

/// Checks a value. `name` is its name in messages.
fn check_value(node: &Node, syntax: &'static Syntax, name: &str, findings: &mut Findings) {
    let Some(syntax) = syntax.alternative(&node.value) else {
        return;
    };
    match (&node.value, syntax) {
        (Value::List(list), Syntax::List(item) | Syntax::Set(item)) => {
            if matches!(syntax, Syntax::Set(_)) {
                distinct(list, name, findings);
            }
            for node in list {
                check_value(node, item, &format!("an entry of {name}"), findings);
            }
        }
        (Value::Map(mapping), Syntax::Map(names, value)) => {
            for (key, entry) in mapping.iter().filter(|(key, _)| (names.fits)(key)) {
                check_value(&entry.value, value, &format!("`{key}`"), findings);
            }
        }
        (Value::Map(mapping), Syntax::Object(object)) => {
            for (name, entry) in mapping.iter() {
                if let Some(key) = object.key(name) {
                    check_value(&entry.value, &key.syntax, &format!("`{name}`"), findings);
                }
            }
            required(mapping, object, name, &node.place, findings);
        }
        _ => {}
    }
}

fn required(mapping: &Mapping, object: &Object, name: &str, place: &Place, findings: &mut Findings) {
    // An unknown key may be the missing key with a spelling mistake.
    if mapping.values().any(|entry| entry.value.is_invalid()) {
        return;
    }
    for required in object.required {
        if !mapping.contains_key(*required) {
            findings.error(format!("{name} needs `{required}`"), place);
        }
    }
}

/// The maximum length of lists whose entries docker compose compares one by one.
const FEW: usize = 20;

/// Reports entries that equal an earlier entry.
///
/// In lists with up to [`FEW`] entries, a number also equals an earlier string with the same
/// number, as in docker compose. A string does not equal an earlier number.
pub fn distinct(list: &[Node], name: &str, findings: &mut Findings) {
    let mut seen = std::collections::HashSet::new();
    for (index, node) in list.iter().enumerate().filter(|(_, node)| !node.is_invalid()) {
        let same = |other: &Node| number(node).is_some() && number(node) == other.as_text().and_then(read_number);
        let is_read = list.len() <= FEW && list[..index].iter().any(same);
        let identity = number(node).map_or_else(|| node.to_json().to_string(), |number| number.to_string());
        if !seen.insert(identity) || is_read {
            let shown = node.scalar_text().unwrap_or_default();
            findings.error(format!("{name} has `{shown}` twice"), &node.place);
        }
    }
}

fn number(node: &Node) -> Option<f64> {
    match node.value {
        Value::Integer(_) | Value::Float(_) => node.scalar_text()?.parse().ok(),
        _ => None,
    }
}

fn read_number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}
