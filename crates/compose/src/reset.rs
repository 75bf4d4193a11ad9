//! Applies `!reset` and `!override`, which remove attributes of earlier files or of extended
//! services.
//!
//! [`Resets::taken_from`] removes the tags from a document and collects their paths. These paths
//! are then removed from each tree that the document is merged over.

use super::tree::{Entry, Mapping, Node, Tag, Value};

/// The paths of the attributes that a document resets.
#[derive(Debug, Clone, Default)]
pub struct Resets(Vec<Vec<String>>);

impl Resets {
    /// Removes the tags from a document, and the attributes with `!reset`. Returns their paths.
    pub fn taken_from(document: &mut Node) -> Self {
        let mut reader = ResetCollector::default();
        reader.node(document, true);
        Resets(reader.paths)
    }

    /// Removes the reset attributes from the tree that the document is merged over.
    pub fn apply(&self, under: &mut Node) {
        for path in &self.0 {
            remove(under, path);
        }
    }

    /// Removes the reset attributes of a service or resource from the one that it is merged over.
    pub fn apply_to_definition(&self, kind: &str, name: &str, under: &mut Node) {
        for path in &self.0 {
            if let [section, key, rest @ ..] = &path[..]
                && section == kind
                && matches(key, name)
            {
                remove(under, rest);
            }
        }
    }

    /// Returns whether a service or resource has `!override` as a whole.
    pub fn replaces(&self, kind: &str, name: &str) -> bool {
        self.0.iter().any(|path| *path == [kind, name])
    }
}

#[derive(Default)]
struct ResetCollector {
    path: Vec<String>,
    paths: Vec<Vec<String>>,
}

impl ResetCollector {
    /// Removes the tags of a node and its children. `recorded` is set if their paths can be applied
    /// later; items of lists have no such path. The parser drops tags inside `!override`.
    fn node(&mut self, node: &mut Node, recorded: bool) {
        if node.tag.take() == Some(Tag::Override) {
            self.record(recorded);
            return;
        }
        match &mut node.value {
            Value::Map(mapping) => {
                self.mapping(mapping, recorded);
            }
            Value::List(list) => {
                list.retain(|item| item.tag != Some(Tag::Reset));
                list.iter_mut().for_each(|item| self.node(item, false));
            }
            _ => {}
        }
    }

    fn mapping(&mut self, mapping: &mut Mapping, recorded: bool) {
        mapping.retain(|key, entry: &mut Entry| {
            self.path.push(key.clone());
            let stays = entry.value.tag != Some(Tag::Reset);
            if stays {
                self.node(&mut entry.value, recorded);
            } else {
                self.record(recorded);
            }
            self.path.pop();
            stays
        });
    }

    fn record(&mut self, recorded: bool) {
        if recorded {
            self.paths.push(self.path.clone());
        }
    }
}

fn remove(node: &mut Node, path: &[String]) {
    let Some(mapping) = node.as_map_mut() else { return };
    match path {
        [] => {}
        [key] => mapping.retain(|name, _| !matches(key, name)),
        [key, rest @ ..] if key == "*" => mapping.values_mut().for_each(|entry| remove(&mut entry.value, rest)),
        [key, rest @ ..] => {
            if let Some(entry) = mapping.get_mut(key) {
                remove(&mut entry.value, rest);
            }
        }
    }
}

/// Matches a key. The pattern `*` matches every key, as in docker compose.
fn matches(pattern: &str, name: &str) -> bool {
    pattern == "*" || pattern == name
}
