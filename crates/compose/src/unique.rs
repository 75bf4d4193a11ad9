//! Removes duplicate entries from lists. A later entry replaces an earlier one and keeps its
//! position.
//!
//! Each list has its own rule for duplicates (Compose Specification, *merge*, unique resources).
//! The stage runs before and after the conversion to long form, which can reveal more duplicates.

use std::collections::HashMap;

use super::findings::Findings;
use super::tree::{Node, Value};

/// Removes the duplicate entries from all lists of the project.
pub fn unify(project: &mut Node, findings: &mut Findings) {
    walk(project, &mut Vec::new(), findings);
}

fn walk(node: &mut Node, path: &mut Vec<String>, findings: &mut Findings) {
    match &mut node.value {
        // No list with unique entries is nested more deeply.
        Value::Map(mapping) if path.len() < 5 => {
            for (key, entry) in mapping.iter_mut() {
                path.push(key.clone());
                walk(&mut entry.value, path, findings);
                path.pop();
            }
        }
        Value::List(list) => {
            if let Some(identity) = identity(path) {
                unify_list(list, identity, findings);
            }
        }
        _ => {}
    }
}

fn unify_list(list: &mut Vec<Node>, identity: DuplicateKey, findings: &mut Findings) {
    let mut kept: Vec<Node> = Vec::with_capacity(list.len());
    let mut positions: HashMap<String, usize> = HashMap::new();
    for mut item in std::mem::take(list) {
        let Some(key) = key(&mut item, identity, findings) else {
            kept.push(item);
            continue;
        };
        match positions.get(&key) {
            Some(at) => kept[*at] = item,
            None => {
                positions.insert(key, kept.len());
                kept.push(item);
            }
        }
    }
    *list = kept;
}

/// The part of an entry that identifies duplicates.
#[derive(Clone, Copy)]
enum DuplicateKey {
    /// The text up to the first `=`.
    Key,
    /// The number or string.
    Scalar,
    /// The target in the container. `what` is the word for an entry in messages.
    Target {
        what: &'static str,
    },
    /// The target in the container. The default is the name of the source in `folder`.
    File {
        folder: &'static str,
    },
    /// The address, published port, target port and protocol.
    Port,
    Path,
}

fn identity(path: &[String]) -> Option<DuplicateKey> {
    let mut parts = [""; 6];
    if path.len() > parts.len() {
        return None;
    }
    for (part, name) in parts.iter_mut().zip(path) {
        *part = name;
    }
    Some(match parts[..path.len()] {
        ["services", _, "expose"] => DuplicateKey::Scalar,
        ["services", _, "volumes"] => DuplicateKey::Target { what: "mount" },
        ["services", _, "devices"] => DuplicateKey::Target { what: "device" },
        ["services", _, "configs"] => DuplicateKey::File { folder: "" },
        ["services", _, "secrets"] => DuplicateKey::File { folder: "/run/secrets" },
        ["services", _, "ports"] => DuplicateKey::Port,
        ["services", _, "env_file"] => DuplicateKey::Path,
        [
            "services",
            _,
            "annotations" | "cap_add" | "cap_drop" | "dns" | "dns_opt" | "dns_search" | "environment" | "labels"
            | "links" | "profiles" | "sysctls" | "tmpfs",
        ]
        | [
            "services",
            _,
            "build",
            "args" | "additional_contexts" | "platform" | "tags" | "labels",
        ]
        | ["services", _, "deploy", "labels"]
        | ["services", _, "networks", _, "aliases" | "link_local_ips"]
        | ["networks", _, "labels"]
        | ["networks", _, "ipam", "options"] => DuplicateKey::Key,
        _ => return None,
    })
}

/// Returns the identity of an entry. An entry with `None` is never a duplicate.
fn key(item: &mut Node, identity: DuplicateKey, findings: &mut Findings) -> Option<String> {
    match identity {
        DuplicateKey::Key => {
            let text = item.as_text()?;
            Some(text.split_once('=').map_or(text, |(key, _)| key).to_owned())
        }
        DuplicateKey::Scalar => match item.value {
            Value::Text(_) | Value::Integer(_) => item.scalar_text(),
            _ => None,
        },
        DuplicateKey::Target { what } => match &item.value {
            // The target of a short form is known only after the conversion to long form.
            Value::Text(text) => Some(format!("short:{text}")),
            Value::Map(mapping) => {
                let target = mapping.get("target").map(|entry| &entry.value);
                if target.is_some_and(Node::is_invalid) {
                    return None;
                }
                let text = target.and_then(Node::as_text).map(|text| format!("target:{text}"));
                if text.is_none() {
                    let hint = match mapping.first() {
                        // `./source: /target` instead of `./source:/target`.
                        Some((source, entry)) if mapping.len() == 1 && source.contains(['/', '.']) => {
                            let target = entry.value.scalar_text().unwrap_or_default();
                            format!("write it without a space: `- {source}:{target}`")
                        }
                        _ => "set `target` to the path in the container".to_owned(),
                    };
                    findings.error_hint(format!("the {what} needs `target`"), &item.place, hint);
                    item.value = Value::Invalid;
                }
                text
            }
            _ => None,
        },
        DuplicateKey::File { folder } => match &item.value {
            Value::Text(name) => Some(format!("{folder}/{name}")),
            Value::Map(mapping) => {
                let part = |key: &str| mapping.get(key)?.value.scalar_text();
                part("target").or_else(|| Some(format!("{folder}/{}", part("source")?)))
            }
            _ => None,
        },
        DuplicateKey::Port => port(item),
        DuplicateKey::Path => match &item.value {
            Value::Text(path) => Some(path.clone()),
            _ => item.get("path")?.scalar_text(),
        },
    }
}

fn port(item: &Node) -> Option<String> {
    if let Value::Integer(_) | Value::Text(_) = item.value {
        return item.scalar_text();
    }
    item.as_map()?;
    let part = |key: &str| item.get(key).and_then(Node::scalar_text);
    let target = part("target")?;
    // A published port as a number differs from the same port as a string.
    let published = item.get("published").map_or_else(String::new, |node| match node.value {
        Value::Integer(number) => format!("number {number}"),
        _ => node.scalar_text().unwrap_or_default(),
    });
    let host = part("host_ip").unwrap_or_else(|| "0.0.0.0".to_owned());
    let protocol = part("protocol").unwrap_or_else(|| "tcp".to_owned());
    Some(format!("{host}:{published}:{target}/{protocol}"))
}
