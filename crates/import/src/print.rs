//! Prints the Compose file: keys in the usual order, comments at their locations.
//!
//! YAML data cannot contain comments. Each comment is therefore printed as a unique key, and that
//! line is then replaced by the comment. `serde_yaml` only builds the data. Its printer omits the
//! quotes of strings that some parsers read as dates, numbers or merge keys.

use std::collections::BTreeSet;

use serde_yaml::{Mapping, Value};

use super::conversion::{Comment, Conversion};
use hoist_compose::print::as_portable_yaml;

/// Maximum length of a comment line in characters, including indentation.
const WIDTH: usize = 110;

const TOP: &[&str] = &[
    "name",
    "x-hosts",
    "x-pool",
    "x-openstack",
    "services",
    "networks",
    "volumes",
    "secrets",
];

const SERVICE: &[&str] = &[
    "image",
    "build",
    "extends",
    "container_name",
    "hostname",
    "domainname",
    "pull_policy",
    "entrypoint",
    "command",
    "user",
    "working_dir",
    "environment",
    "env_file",
    "depends_on",
    "network_mode",
    "networks",
    "links",
    "external_links",
    "extra_hosts",
    "dns",
    "ports",
    "expose",
    "volumes",
    "volumes_from",
    "devices",
    "secrets",
    "healthcheck",
    "restart",
    "labels",
    "logging",
    "privileged",
    "cap_add",
    "cap_drop",
    "read_only",
    "tty",
    "stdin_open",
];

/// Service keys that are printed after all others.
const SERVICE_END: &[&str] = &["deploy", "x-ingress"];

/// Returns the whole file as text.
///
/// # Errors
///
/// Fails if a mapping has a key that is not a scalar. The translation creates no such keys.
pub(crate) fn yaml(conversion: &Conversion) -> Result<String, Box<dyn std::error::Error>> {
    let mut root = match serde_yaml::to_value(&conversion.compose)? {
        Value::Mapping(root) => root,
        _ => Mapping::new(),
    };
    for (path, value) in &conversion.untyped {
        set(&mut root, path, value.clone());
    }
    root.entry(Value::from("services"))
        .or_insert(Value::Mapping(Mapping::new()));
    let mut root = ordered(root, TOP, &[]);
    if let Some(Value::Mapping(services)) = root.get_mut("services") {
        for (_, service) in services.iter_mut() {
            if let Value::Mapping(service) = service {
                *service = ordered(std::mem::take(service), SERVICE, SERVICE_END);
            }
        }
    }
    for invalid in &conversion.invalid {
        match &invalid.variable {
            Some(name) => {
                if let Some(value) = value_at(&mut root, &invalid.at, invalid.item) {
                    *value = Value::from(format!("${{{name}:?must be set}}"));
                }
            }
            None => remove(&mut root, &invalid.at, invalid.item),
        }
    }
    for (_, value) in root.iter_mut() {
        require_variables(value, &conversion.needed);
    }
    let mark = mark(&as_portable_yaml(&serde_json::to_value(&root)?));
    let mut head: Vec<String> = conversion.head.clone();
    for (number, comment) in conversion.comments.iter().enumerate() {
        if !insert(&mut root, &comment.at, &format!("{mark}{number}")) {
            head.push(comment.text.clone());
        }
    }
    let mut text = String::new();
    for paragraph in &head {
        push_comment(&mut text, 0, paragraph);
    }
    for line in as_portable_yaml(&serde_json::to_value(&root)?).lines() {
        match marked(line, &mark, &conversion.comments) {
            Some((indent, comment)) => push_comment(&mut text, indent, &comment.text),
            None => {
                // Separate top-level sections with a blank line. Blank lines of texts stay
                // unchanged.
                if !line.is_empty() && !line.starts_with(' ') {
                    text.push('\n');
                }
                text.push_str(line);
                text.push('\n');
            }
        }
    }
    Ok(text)
}

/// Marks variables that must be set: `${TAG}` and `${TAG:-}` become `${TAG:?must be set}`.
fn require_variables(value: &mut Value, names: &BTreeSet<String>) {
    match value {
        Value::String(text) if text.contains('$') => *text = with_required_variables(text, names),
        Value::Sequence(items) => items.iter_mut().for_each(|item| require_variables(item, names)),
        Value::Mapping(entries) => entries.values_mut().for_each(|value| require_variables(value, names)),
        _ => {}
    }
}

fn with_required_variables(text: &str, names: &BTreeSet<String>) -> String {
    let mut output = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        let (before, expression) = rest.split_at(at);
        output.push_str(before);
        let inner = &expression[1..];
        let braced = inner.strip_prefix('{');
        let name = braced.unwrap_or(inner);
        let length = name
            .find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .unwrap_or(name.len());
        let (name, behind) = name.split_at(length);
        let behind = if braced.is_some() {
            behind.trim_prefix(":-").strip_prefix('}')
        } else {
            Some(behind)
        };
        rest = match behind {
            Some(behind) if names.contains(name) => {
                output.push_str(&format!("${{{name}:?must be set}}"));
                behind
            }
            _ => {
                // `$$` is an escaped dollar sign, not a variable.
                let length = if inner.starts_with('$') { 2 } else { 1 };
                output.push_str(&expression[..length]);
                &expression[length..]
            }
        };
    }
    output + rest
}

/// Returns a word that does not occur in the text.
fn mark(text: &str) -> String {
    let mut mark = "comment-".to_owned();
    while text.contains(&mark) {
        mark.insert(0, 'a');
    }
    mark
}

fn marked<'c>(line: &str, mark: &str, comments: &'c [Comment]) -> Option<(usize, &'c Comment)> {
    let rest = line.trim_start();
    let number = rest.strip_prefix(mark)?.strip_suffix(": null")?;
    Some((line.len() - rest.len(), comments.get(number.parse::<usize>().ok()?)?))
}

fn set(mapping: &mut Mapping, path: &[String], value: Value) {
    let Some((first, rest)) = path.split_first() else {
        return;
    };
    if rest.is_empty() {
        mapping.insert(Value::from(first.as_str()), value);
        return;
    }
    let inner = mapping.entry(Value::from(first.as_str())).or_insert(Value::Null);
    if !inner.is_mapping() {
        *inner = Value::Mapping(Mapping::new());
    }
    if let Value::Mapping(inner) = inner {
        set(inner, rest, value);
    }
}

/// Returns the value at a path, or one item of the list there.
fn value_at<'m>(mapping: &'m mut Mapping, path: &[String], item: Option<usize>) -> Option<&'m mut Value> {
    let (first, rest) = path.split_first()?;
    let value = rest
        .iter()
        .try_fold(mapping.get_mut(first)?, |value, key| value.get_mut(key))?;
    match item {
        Some(item) => value.get_mut(item),
        None => Some(value),
    }
}

/// Removes the value at a path, or one item of the list there.
fn remove(mapping: &mut Mapping, path: &[String], item: Option<usize>) {
    let Some((first, rest)) = path.split_first() else {
        return;
    };
    match (mapping.get_mut(first.as_str()), item) {
        (Some(Value::Mapping(inner)), _) if !rest.is_empty() => remove(inner, rest, item),
        (Some(Value::Sequence(items)), Some(item)) if rest.is_empty() && items.len() > 1 => {
            items.remove(item);
        }
        _ if rest.is_empty() => {
            mapping.remove(first.as_str());
        }
        _ => {}
    }
}

fn ordered(mapping: Mapping, first: &[&str], last: &[&str]) -> Mapping {
    let rank = |key: &Value| {
        let key = key.as_str().unwrap_or_default();
        match (
            first.iter().position(|k| *k == key),
            last.iter().position(|k| *k == key),
        ) {
            (Some(at), _) => at,
            (None, Some(at)) => first.len() + 1 + at,
            (None, None) => first.len(),
        }
    };
    let mut entries: Vec<(Value, Value)> = mapping.into_iter().collect();
    entries.sort_by_key(|(key, _)| rank(key));
    entries.into_iter().collect()
}

/// Inserts a key at the path, or at the nearest parent that exists. Returns `false` if there is no
/// such parent, so the comment describes the whole file.
fn insert(mapping: &mut Mapping, path: &[String], key: &str) -> bool {
    let Some((first, rest)) = path.split_first() else {
        return false;
    };
    match mapping.get_mut(first.as_str()) {
        Some(Value::Mapping(inner)) if !inner.is_empty() => {
            if !insert(inner, rest, key) {
                inner.insert(Value::from(key), Value::Null);
            }
            true
        }
        Some(_) => {
            let entries = std::mem::take(mapping);
            for (name, value) in entries {
                if name.as_str() == Some(first) {
                    mapping.insert(Value::from(key), Value::Null);
                }
                mapping.insert(name, value);
            }
            true
        }
        None => false,
    }
}

/// Returns whether a character cannot be part of a comment: some parsers read it as a line break,
/// or YAML does not allow it.
fn ends_a_comment(character: char) -> bool {
    let is_break = matches!(character, '\u{2028}' | '\u{2029}');
    let is_none = matches!(character, '\u{feff}' | '\u{fffe}' | '\u{ffff}');
    is_break || is_none || (character.is_control() && character != '\t')
}

fn push_comment(text: &mut String, indent: usize, comment: &str) {
    for line in comment.lines() {
        let line: String = line.chars().map(|c| if ends_a_comment(c) { '?' } else { c }).collect();
        let wrapped = if line.starts_with('|') {
            vec![line]
        } else {
            wrap(&line, WIDTH.saturating_sub(indent + 2))
        };
        for line in wrapped {
            text.push_str(format!("{:indent$}# {line}", "").trim_end());
            text.push('\n');
        }
    }
}

fn wrap(line: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in line.split(' ') {
        let last = lines.last_mut().expect("there is one from the start");
        if !last.is_empty() && last.chars().count() + 1 + word.chars().count() > width {
            lines.push(format!("  {word}"));
        } else {
            if !last.is_empty() {
                last.push(' ');
            }
            last.push_str(word);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_variables_without_default_become_required() {
        let names = BTreeSet::from(["A".to_owned()]);
        let cases = [
            ("x:${A}-$A.", "x:${A:?must be set}-${A:?must be set}."),
            (
                "$$A $${A} $AB ${A:-b} ${A:?c} ${B} $",
                "$$A $${A} $AB ${A:-b} ${A:?c} ${B} $",
            ),
            ("${A:-}", "${A:?must be set}"),
            ("${B:-${A}}", "${B:-${A:?must be set}}"),
        ];
        for (text, expected) in cases {
            assert_eq!(with_required_variables(text, &names), expected);
        }
    }
}
