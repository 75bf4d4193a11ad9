//! Merges a document over earlier documents, and a service over the one that it extends (Compose
//! Specification, *merge*).
//!
//! Mappings merge, lists append, and scalars are replaced; [`rule`] lists the exceptions. The base
//! can already be in long form while the later document is as written. [`super::reset`] handles the
//! tags `!reset` and `!override`.

mod normalize;
mod pools;

use std::collections::HashSet;

use super::canonical::{long, name_map};
use super::findings::Findings;
use super::tree::{Mapping, Node, Value};

/// Merges a document over the project so far.
pub fn merge(base: &mut Node, over: Node, findings: &mut Findings) {
    Merger { findings }.at(base, over, &mut Vec::new());
}

/// Merges a service or resource over an extended or included one. `kind` is its section.
pub fn definition(kind: &str, base: &mut Node, over: Node, findings: &mut Findings) {
    let mut path = vec![kind.to_owned(), String::new()];
    Merger { findings }.at(base, over, &mut path);
}

/// How two values of an attribute merge.
#[derive(Clone, Copy)]
enum MergeRule {
    /// Mappings merge, lists get the entries that they lack, scalars are replaced.
    Usual,
    /// The later value replaces the earlier one, even if it is null.
    Replace,
    /// Two mappings merge. Otherwise as [`MergeRule::Replace`].
    Limit,
    /// Both values become lists of strings, and the later list is appended.
    Sequence,
    /// As [`MergeRule::Sequence`], without duplicates.
    Hosts,
    /// Lists of names become mappings, which merge.
    Names,
    /// As [`MergeRule::Names`]; a dependency without settings waits until the service has started.
    Dependencies,
    /// Strings become mappings with `context`, which merge.
    Build,
    /// As [`MergeRule::Usual`], but a later value with another driver replaces the earlier one.
    Driver,
    /// Address pools with the same subnet merge.
    Pools,
}

fn rule(path: &[String]) -> MergeRule {
    let mut parts = [""; 6];
    if path.len() > parts.len() {
        return MergeRule::Usual;
    }
    for (part, name) in parts.iter_mut().zip(path) {
        *part = name;
    }
    match parts[..path.len()] {
        ["services", _, "command" | "entrypoint"] | ["services", _, "healthcheck", "test"] => MergeRule::Replace,
        ["services", _, "ulimits", _] => MergeRule::Limit,
        [
            "services",
            _,
            "annotations" | "dns" | "dns_opt" | "dns_search" | "env_file" | "environment" | "label_file" | "labels"
            | "sysctls" | "tmpfs",
        ]
        | ["services", _, "build", "args" | "additional_contexts" | "labels"]
        | ["services", _, "deploy", "labels"]
        | ["networks" | "volumes", _, "labels"] => MergeRule::Sequence,
        ["services", _, "extra_hosts"] | ["services", _, "build", "extra_hosts"] => MergeRule::Hosts,
        ["services", _, "networks" | "models"] => MergeRule::Names,
        ["services", _, "depends_on"] => MergeRule::Dependencies,
        ["services", _, "build"] => MergeRule::Build,
        ["services", _, "logging"] => MergeRule::Driver,
        ["networks", _, "ipam", "config"] => MergeRule::Pools,
        ["x-hosts", _, "ssh"] | ["secrets", _, "x-command"] => MergeRule::Replace,
        _ => MergeRule::Usual,
    }
}

fn append_new(base: &mut Vec<Node>, over: Vec<Node>) {
    let data = |node: &Node| {
        let mut data = node.to_json();
        data.sort_all_objects();
        data.to_string()
    };
    let mut present: HashSet<String> = base.iter().map(data).collect();
    base.extend(over.into_iter().filter(|node| present.insert(data(node))));
}

struct Merger<'a> {
    findings: &'a mut Findings,
}

impl Merger<'_> {
    fn at(&mut self, base: &mut Node, over: Node, path: &mut Vec<String>) {
        if base.is_invalid() {
            return;
        }
        match rule(path) {
            MergeRule::Usual => self.usual(base, over, path),
            MergeRule::Limit if base.as_map().is_some() && over.as_map().is_some() => self.usual(base, over, path),
            MergeRule::Replace | MergeRule::Limit => *base = over,
            MergeRule::Sequence => self.sequences(base, over, path, false),
            MergeRule::Hosts => self.sequences(base, over, path, true),
            MergeRule::Names => self.mappings_of(base, over, path, |node| name_map(node, Node::null)),
            MergeRule::Dependencies => self.mappings_of(base, over, path, |node| name_map(node, normalize::started)),
            MergeRule::Build => self.mappings_of(base, over, path, |node| long(node, "context")),
            MergeRule::Driver => self.driver(base, over, path),
            MergeRule::Pools => {
                if pools::are_lists(base, &over) {
                    pools::merge(base, over, &mut |base, over| self.usual(base, over, &mut Vec::new()));
                } else {
                    self.refuse(base, &over, path);
                }
            }
        }
    }

    fn usual(&mut self, base: &mut Node, over: Node, path: &mut Vec<String>) {
        match (&mut base.value, over.value) {
            (_, Value::Null) => {}
            (Value::Map(base), Value::Map(over)) => self.mappings(base, *over, path),
            (Value::List(base), Value::List(over)) => append_new(base, over),
            (Value::Map(_) | Value::List(_), value) => {
                let over = Node { value, ..over };
                self.refuse(base, &over, path);
            }
            (_, value) => *base = Node { value, ..over },
        }
    }

    fn mappings(&mut self, base: &mut Mapping, over: Mapping, path: &mut Vec<String>) {
        for (key, entry) in over {
            let Some(there) = base.get_mut(&key) else {
                base.insert(key, entry);
                continue;
            };
            there.key = entry.key;
            path.push(key);
            self.at(&mut there.value, entry.value, path);
            path.pop();
        }
    }

    /// Converts both values with `form` and merges them. As in docker compose, a later value that
    /// is neither a list nor a mapping has no effect.
    fn mappings_of(&mut self, base: &mut Node, over: Node, path: &mut Vec<String>, form: impl Fn(&mut Node)) {
        let mut over = over;
        form(base);
        form(&mut over);
        match (&base.value, &over.value) {
            (Value::Map(_), Value::Map(_) | Value::Null) | (Value::Null, _) => self.usual(base, over, path),
            (Value::Map(_), _) => self.without_effect(&over, path),
            _ => *base = over,
        }
    }

    fn sequences(&mut self, base: &mut Node, over: Node, path: &[String], once: bool) {
        if matches!(over.value, Value::Bool(_) | Value::Integer(_) | Value::Float(_)) {
            self.without_effect(&over, path);
        }
        normalize::append(base, over, once);
    }

    fn without_effect(&mut self, over: &Node, path: &[String]) {
        if !over.is_invalid() {
            let name = path.last().map_or("", String::as_str);
            let message = format!("{} cannot be merged into `{name}` and is ignored", over.kind());
            self.findings.warning(message, &over.place);
        }
    }

    fn driver(&mut self, base: &mut Node, over: Node, path: &mut Vec<String>) {
        let of = |node: &Node| node.get("driver").and_then(Node::scalar_text);
        let (under, above) = (of(base), of(&over));
        if under.is_some() && above.is_some() && under != above {
            *base = over;
        } else {
            self.usual(base, over, path);
        }
    }

    fn refuse(&mut self, base: &mut Node, over: &Node, path: &[String]) {
        if !over.is_invalid() {
            let name = path.last().map_or("the file", String::as_str);
            let message = format!("cannot merge {} into {} in `{name}`", over.kind(), base.kind());
            let hint = "use the same type, or replace the earlier value with `!override`";
            self.findings.error_hint(message, &over.place, hint);
        }
        base.value = Value::Invalid;
    }
}
