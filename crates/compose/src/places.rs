//! Finds the position of an attribute in the source files.
//!
//! Positions are looked up in the loaded tree on demand, because only a few are ever needed.

use std::sync::Arc;

use super::source::Place;
use super::tree::{Entry, Mapping, Node, Value};

/// Maps attribute paths (`services.web.ports.0`) to source positions. Clones share the tree.
#[derive(Debug, Clone)]
pub struct Places {
    tree: Arc<Node>,
}

impl Places {
    pub(super) fn of(tree: Arc<Node>) -> Self {
        Places { tree }
    }

    /// Returns the position of an attribute, or of its nearest parent that exists. For scalars and
    /// list items this is the value, for mappings and lists the key.
    pub fn nearest(&self, path: &str) -> Option<&Place> {
        below(&self.tree, path)
    }

    /// Returns whether the files have this attribute.
    pub fn has(&self, path: &str) -> bool {
        exists(&self.tree, path)
    }
}

fn exists(node: &Node, path: &str) -> bool {
    if path.is_empty() {
        return true;
    }
    match &node.value {
        Value::Map(mapping) => entry_of(mapping, path).is_some_and(|(entry, rest)| exists(&entry.value, rest)),
        Value::List(list) => {
            let (index, rest) = path.split_once('.').unwrap_or((path, ""));
            let item = index.parse::<usize>().ok().and_then(|index| list.get(index));
            item.is_some_and(|item| exists(item, rest))
        }
        _ => false,
    }
}

fn below<'a>(node: &'a Node, path: &str) -> Option<&'a Place> {
    match &node.value {
        Value::Map(mapping) => {
            let (entry, rest) = entry_of(mapping, path)?;
            let collection = matches!(entry.value.value, Value::Map(_) | Value::List(_) | Value::Null);
            let own = if collection { &entry.key } else { &entry.value.place };
            Some(below(&entry.value, rest).unwrap_or(own))
        }
        Value::List(list) => {
            let (index, rest) = path.split_once('.').unwrap_or((path, ""));
            let item = list.get(index.parse::<usize>().ok()?)?;
            Some(below(item, rest).unwrap_or(&item.place))
        }
        _ => None,
    }
}

/// Returns the entry at the start of a path, and the rest of the path. Keys can contain dots, so
/// the longest matching key is used.
fn entry_of<'a, 'p>(mapping: &'a Mapping, path: &'p str) -> Option<(&'a Entry, &'p str)> {
    let mut end = path.len();
    loop {
        if let Some(entry) = mapping.get(&path[..end]) {
            return Some((entry, path[end..].strip_prefix('.').unwrap_or_default()));
        }
        end = path[..end].rfind('.')?;
    }
}
