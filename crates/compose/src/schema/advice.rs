//! Suggests corrections for keys and values that the schema does not accept.

use super::attribute::{Object, Syntax};
use super::resources::ROOT;
use super::scalar::{Scalar, ScalarKinds, ScalarRule, TargetType};
use super::service::SERVICE;
use crate::nearest;
use crate::tree::{Entry, Mapping, Node, Value};

/// The objects around a value, outermost first, each with the key that leads to the value.
pub type Ancestors = [(&'static Object, &'static str)];

/// The maximum number of valid parents that a hint names for a misplaced key.
const MOST: usize = 3;
/// The maximum depth of the search for the parent of a misplaced key.
const DEPTH: usize = 4;

/// Keys of a service in version 1 of the file format, each with its replacement.
const VERSION_1: [(&str, &str); 4] = [
    ("net", "`network_mode`"),
    ("log_driver", "`driver` under `logging`"),
    ("log_opt", "`options` under `logging`"),
    ("volume_driver", "`driver` of the volume under the top-level `volumes:`"),
];

/// Returns the hint for an unknown key of an object. `name` is the name of the object in messages.
pub fn unknown(key: &str, entry: &Entry, object: &'static Object, name: &str, above: &Ancestors) -> Option<String> {
    if is_service(above) && ROOT.key(name.trim_matches('`')).is_some() {
        return Some(format!(
            "{name} is a service here: give it the indentation of `services`"
        ));
    }
    if is_service(above)
        && let Some((_, new)) = VERSION_1.iter().find(|(old, _)| *old == key)
    {
        return Some(format!("`{key}` is from version 1 of the file format: use {new}"));
    }
    let is_defined = |key: &str| entry.value.get(key).is_some();
    if above.is_empty() && (is_defined("image") || is_defined("build")) {
        return Some(format!(
            "services belong under the top-level `services:`: move `{key}` there"
        ));
    }
    let is_port = object.key("published").is_some() && key.bytes().all(|byte| byte.is_ascii_digit());
    if let Some(target) = entry.value.scalar_text().filter(|_| is_port) {
        return Some(format!(
            "write a port as a string without a space: `- \"{key}:{target}\"`"
        ));
    }
    let near = nearest::nearest(key, object.keys.iter().map(|key| key.name));
    if let Some(near) = near.filter(|near| plain(near) == plain(key)) {
        return Some(format!("did you mean `{near}`?"));
    }
    // Users often shorten `environment` to `env`.
    let near = near.or_else(|| {
        let mut names = object.keys.iter().map(|key| key.name);
        names.find(|name| key.len() >= 3 && name.starts_with(key))
    });
    let near = near.map(|near| format!("did you mean `{near}`?"));
    // The top level does not count: many of its keys have the same names as keys of a service.
    let outside = above.iter().skip(1).rev().find(|(object, _)| object.key(key).is_some());
    let misplaced = match outside {
        Some((_, child)) => Some(format!("`{key}` belongs next to `{child}`, not under it")),
        None => below(object, key),
    };
    match (near, misplaced) {
        (Some(near), Some(misplaced)) => Some(format!("{near} {misplaced}")),
        (None, None) => nearest::hint(key, object.keys.iter().map(|key| key.name)),
        (near, misplaced) => near.or(misplaced),
    }
}

/// Returns a key without the parts that users often confuse: case, separators and the plural.
fn plain(key: &str) -> String {
    let key = key.to_lowercase().replace(['-', '_'], "");
    key.trim_end_matches('s').to_owned()
}

/// Returns whether the value is a service.
fn is_service(above: &Ancestors) -> bool {
    matches!(above, [(_, "services")])
}

/// Returns the hint for a key that belongs to an object inside this one.
fn below(object: &'static Object, key: &str) -> Option<String> {
    let mut level = vec![(String::new(), object)];
    for _ in 0..DEPTH {
        let mut next = Vec::new();
        for (path, object) in level {
            for child in object.keys {
                inner(&format!("{path}{}", child.name), &child.syntax, &mut next);
            }
        }
        let owners = next.iter().filter(|(_, object)| object.key(key).is_some());
        let owners: Vec<String> = owners
            .map(|(path, _)| format!("`{}`", path.trim_end_matches('.')))
            .collect();
        match owners.len() {
            0 => level = next,
            1..=MOST => return Some(format!("`{key}` belongs under {}", owners.join(" or "))),
            _ => return None,
        }
    }
    None
}

/// Adds the objects that a value can have, with their paths.
fn inner(path: &str, syntax: &'static Syntax, objects: &mut Vec<(String, &'static Object)>) {
    match syntax {
        Syntax::Object(object) => objects.push((format!("{path}."), object)),
        Syntax::Map(_, syntax) => inner(&format!("{path}.NAME"), syntax, objects),
        Syntax::List(syntax) | Syntax::Set(syntax) | Syntax::Optional(syntax) => inner(path, syntax, objects),
        Syntax::Either(choices) => choices.iter().for_each(|syntax| inner(path, syntax, objects)),
        Syntax::Any | Syntax::Scalar(_) => {}
    }
}

/// Returns the hint for a value of the wrong type. `name` is its name in messages.
pub fn mismatch(node: &Node, syntax: &'static Syntax, name: &str, above: &Ancestors) -> Option<String> {
    let written = node
        .place
        .source
        .text
        .get(node.place.start..)?
        .get(..node.place.length)?;
    if is_service(above) && matches!(syntax, Syntax::Object(_)) {
        if SERVICE.key(name.trim_matches('`')).is_some() {
            return Some(format!(
                "{name} is a key of a service: indent it deeper than the name of the service"
            ));
        }
        if node.is_null() {
            return Some("indent the keys of a service deeper than its name".to_owned());
        }
    }
    let accepts = |value: &Value| syntax.accepts(value);
    let takes_list = accepts(&Value::List(Vec::new()));
    let takes_map = accepts(&Value::map(Mapping::default()));
    match &node.value {
        Value::Bool(false) if name == "`restart`" => Some("write `\"no\"`".to_owned()),
        Value::Integer(_) | Value::Float(_) | Value::Bool(_) | Value::Timestamp(_) => {
            let is_number = matches!(node.value, Value::Integer(_) | Value::Float(_));
            let is_date = matches!(node.value, Value::Timestamp(_));
            match text(syntax).map(|scalar| (scalar.becomes, scalar.rule)) {
                Some((TargetType::Duration, _)) if is_number => Some(format!("add a unit: `{written}s`")),
                Some((TargetType::Bytes, _)) if is_number => Some(format!("add a unit: `{written}m`")),
                Some((TargetType::Itself, ScalarRule::Nothing)) if is_date || !accepts(&Value::Bool(false)) => {
                    Some(format!("put it in quotes: `\"{written}\"`"))
                }
                None if takes_list && !takes_map => Some(format!("write a list: `- {written}`")),
                _ => None,
            }
        }
        Value::Text(_) => match written.strip_prefix('-') {
            Some(entry) if takes_list => Some(format!("write a space after `-`: `- {}`", entry.trim_start())),
            _ if takes_list && written.is_ascii() => Some(format!("write a list: `- {written}`")),
            _ => missing_level(written, syntax, name).or_else(|| key_without_colon(written, syntax)),
        },
        Value::Map(mapping) if takes_list => short_form(mapping, name).map(|form| format!("write a list: `- {form}`")),
        Value::Map(mapping) if text(syntax).is_some() && name.starts_with("an entry of") => {
            let (key, value) = only(mapping)?;
            Some(format!("write `{key}={value}`, or put text with `: ` in quotes"))
        }
        _ => None,
    }
}

/// Returns the scalar of a syntax that accepts strings.
fn text(syntax: &'static Syntax) -> Option<&'static Scalar> {
    match syntax {
        Syntax::Scalar(scalar) if scalar.kinds.has(ScalarKinds::TEXT) => Some(scalar),
        Syntax::Either(choices) => choices.iter().find_map(text),
        Syntax::Optional(syntax) => text(syntax),
        _ => None,
    }
}

/// Returns the hint for a key that is in place of a name, such as `condition` in `depends_on`.
fn missing_level(written: &str, syntax: &'static Syntax, name: &str) -> Option<String> {
    let key = name.trim_matches('`');
    has_key(syntax, key).then(|| format!("put it under a name: `NAME: {{{key}: {written}}}`"))
}

/// Returns the hint for `image:nginx` or `image nginx` in place of an object.
fn key_without_colon(written: &str, syntax: &'static Syntax) -> Option<String> {
    let separates = |character: char| character.is_whitespace() || matches!(character, ':' | '=');
    let key = written.split(separates).next()?;
    let value = written[key.len()..].trim_start_matches(separates);
    has_key(syntax, key).then(|| format!("write `{key}: {value}`, with a space after the colon"))
}

/// Returns whether the value can be an object with this key.
fn has_key(syntax: &'static Syntax, key: &str) -> bool {
    let mut objects = Vec::new();
    inner("", syntax, &mut objects);
    objects.iter().any(|(_, object)| object.key(key).is_some())
}

/// Returns a port or a mount in short form if a mapping has it as key and value.
fn short_form(mapping: &Mapping, name: &str) -> Option<String> {
    let (key, value) = only(mapping)?;
    matches!(name, "`ports`" | "`volumes`").then(|| format!("\"{key}:{value}\""))
}

/// Returns the first entry of a mapping if its value is a scalar.
fn only(mapping: &Mapping) -> Option<(&str, String)> {
    let (key, entry) = mapping.first()?;
    Some((key, entry.value.scalar_text()?))
}
