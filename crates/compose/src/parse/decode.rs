//! Converts the node graph of a file to one tree for each document.
//!
//! Resolves aliases, merge keys (`<<`) and scalars by the rules of docker compose.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::graph::{Content, Graph, Id, RawNode, place};
use super::scalar::{self, MERGE};
use super::{DEPTH, KeyTypes, Overridden};
use crate::limits;
use crate::source::{Diagnostic, Place, Source};
use crate::tree::{Entry, Mapping, Node, Tag, Value};

/// The maximum number of decoded nodes, in addition to ten for each node of the file. Without a
/// limit, nested aliases expand exponentially.
const NODES: usize = 400_000;

type Decoded<T> = Result<T, Box<Diagnostic>>;

/// Decodes a document. Adds entries that a later entry with the same key replaces to `overridden`.
///
/// # Errors
///
/// Returns the first duplicate key, key that is not a string, invalid tag, invalid merge, or alias
/// inside its own anchor. Also fails if the result is too large.
pub fn document(
    graph: &Graph,
    root: Id,
    source: &Arc<Source>,
    keys: KeyTypes,
    overridden: &mut Vec<Overridden>,
    expanded: &mut Expanded,
) -> Decoded<Node> {
    let mut decoder = Decoder {
        graph,
        source: Arc::clone(source),
        keys,
        expanded,
        path: Vec::new(),
        followed: HashMap::new(),
        open: Vec::new(),
        aliases: 0,
        overriding: 0,
        overridden,
    };
    decoder.node(root)
}

/// What all documents of a file have been decoded to so far.
#[derive(Default)]
pub struct Expanded {
    nodes: usize,
    bytes: usize,
}

/// The paths at which aliases of an anchor are used, and all parents of these paths.
#[derive(Default)]
struct Followed {
    paths: HashSet<String>,
    above: HashSet<String>,
}

struct Decoder<'g> {
    graph: &'g Graph,
    /// The file. Inside an alias, it refers to the alias, so that findings show both places.
    source: Arc<Source>,
    keys: KeyTypes,
    expanded: &'g mut Expanded,
    /// The keys and indexes from the root to the current node, without merge keys.
    path: Vec<String>,
    followed: HashMap<Id, Followed>,
    /// The nodes that contain the current node.
    open: Vec<Id>,
    /// The number of aliases between the root and the current node.
    aliases: usize,
    /// The number of tagged nodes (`!reset` or `!override`) above the current node. Tags inside
    /// them have no effect.
    overriding: usize,
    overridden: &'g mut Vec<Overridden>,
}

impl<'g> Decoder<'g> {
    fn node(&mut self, id: Id) -> Decoded<Node> {
        let raw = &self.graph.nodes[id];
        self.enter(id, raw)?;
        let node = self.inside(id, raw);
        self.open.pop();
        node
    }

    /// Counts a node and adds it to `open`.
    fn enter(&mut self, id: Id, raw: &RawNode) -> Decoded<()> {
        self.expanded.nodes += 1;
        if self.expanded.nodes > NODES + 10 * self.graph.nodes.len() || self.open.len() > 2 * DEPTH {
            let message = "the file is too large or too deeply nested after its aliases are expanded";
            return Err(self.error(message, raw).into());
        }
        self.expanded.bytes += match &self.graph.nodes[id].content {
            Content::Scalar(text) => text.len(),
            Content::Map(entries) => entries.iter().map(|(key, _)| self.key_length(*key)).sum(),
            Content::List(_) | Content::Alias(..) => 0,
        };
        if self.expanded.bytes + self.expanded.nodes * limits::VALUE_BYTES > limits::EXPANDED_BYTES {
            return Err(limits::too_large(self.place(raw)).into());
        }
        self.open.push(id);
        Ok(())
    }

    fn key_length(&self, key: Id) -> usize {
        match self.graph.nodes[key].content {
            Content::Alias(_, target) => self.written(target).len(),
            _ => self.written(key).len(),
        }
    }

    fn inside(&mut self, id: Id, raw: &'g RawNode) -> Decoded<Node> {
        if let Content::Alias(_, target) = raw.content {
            return self.alias(id, target);
        }
        let tag = match raw.tag.as_deref() {
            _ if self.overriding > 0 => None,
            Some("!reset") => Some(Tag::Reset),
            Some("!override") => Some(Tag::Override),
            _ => None,
        };
        self.overriding += usize::from(tag.is_some());
        let value = match &raw.content {
            Content::Scalar(text) if self.keys == KeyTypes::Version1_1 && raw.tag.is_none() => {
                Ok(super::version_1_1::plain(text))
            }
            Content::Scalar(text) => match scalar::resolve(raw.tag.as_deref(), text) {
                Ok(Value::Timestamp(_)) if self.keys != KeyTypes::Texts => Ok(Value::Text(text.clone())),
                resolved => resolved.map_err(|found| self.error(found, raw).into()),
            },
            Content::List(items) => self.list(items),
            Content::Map(entries) => self.map(entries).map(Value::map),
            Content::Alias(..) => Ok(Value::Null),
        };
        self.overriding -= usize::from(tag.is_some());
        let mut node = Node::new(value?, self.place(raw));
        node.tag = tag;
        Ok(node)
    }

    fn alias(&mut self, id: Id, target: Id) -> Decoded<Node> {
        self.follow(id, target)?;
        self.through(id, |decoder| decoder.node(target))
    }

    /// Decodes the target of an alias.
    fn through<T>(&mut self, alias: Id, decode: impl FnOnce(&mut Self) -> T) -> T {
        // Of nested aliases, the outermost one is in the document itself.
        let outside = (self.aliases == 0).then(|| {
            let used = self.place(&self.graph.nodes[alias]);
            let inside = Arc::new(self.source.referenced("used here", used));
            std::mem::replace(&mut self.source, inside)
        });
        self.aliases += 1;
        let decoded = decode(self);
        self.aliases -= 1;
        if let Some(outside) = outside {
            self.source = outside;
        }
        decoded
    }

    /// Checks an alias for cycles. It must not be inside its own anchor. As in docker compose, it
    /// must also not be above or below another alias of the same anchor.
    fn follow(&mut self, id: Id, target: Id) -> Decoded<()> {
        let mut cycle = self.open.contains(&target);
        let path = self.path.join(".");
        // docker compose does not check aliases inside an alias.
        if self.aliases == 0 && self.overriding == 0 && !path.is_empty() && !path.contains("<<") {
            let followed = self.followed.entry(target).or_default();
            let above = || path.match_indices('.').map(|(at, _)| &path[..at]);
            cycle |= followed.above.contains(&path) || above().any(|above| followed.paths.contains(above));
            followed.above.extend(above().map(str::to_owned));
            followed.paths.insert(path);
        }
        if !cycle {
            return Ok(());
        }
        let found = self.error("this alias creates a cycle", &self.graph.nodes[id]);
        let (line, _) = self.place(&self.graph.nodes[target]).line_column();
        let hint = format!(
            "the anchor is in line {line}; an alias cannot be inside its own anchor or inside another alias of it"
        );
        Err(Box::new(found.hint(hint)))
    }

    fn list(&mut self, items: &[Id]) -> Decoded<Value> {
        let mut list = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            self.path.push(index.to_string());
            let node = self.node(*item);
            self.path.pop();
            let node = node?;
            // Paths in docker compose cannot refer to list items, so `!reset` only removes the item
            // from this list.
            if node.tag != Some(Tag::Reset) {
                list.push(node);
            }
        }
        Ok(Value::List(list))
    }

    fn map(&mut self, entries: &[(Id, Id)]) -> Decoded<Mapping> {
        let entries = &self.unique(entries)?;
        let mut mapping = Mapping::with_capacity_and_hasher(entries.len(), foldhash::fast::RandomState::default());
        self.own(entries, &mut mapping, false)?;
        self.merged(entries, &mut mapping)?;
        Ok(mapping)
    }

    /// Adds the entries that a mapping defines itself. If `merging` is set, existing entries stay.
    fn own(&mut self, entries: &[(Id, Id)], mapping: &mut Mapping, merging: bool) -> Decoded<()> {
        for (key, value) in entries {
            if self.is_merge(*key) {
                continue;
            }
            let Some(name) = self.key(*key, *value, merging)? else {
                continue;
            };
            self.path.push(name);
            let node = self.node(*value);
            let name = self.path.pop().unwrap_or_default();
            let node = node?;
            // `!reset` in an anchor has an effect only where the anchor is defined, not where an
            // alias uses it.
            if (node.tag == Some(Tag::Reset) && self.aliases > 0) || (merging && mapping.contains_key(&name)) {
                continue;
            }
            let key = self.place(&self.graph.nodes[*key]);
            mapping.insert(name, Entry { key, value: node });
        }
        Ok(())
    }

    /// Adds the entries of `<<`. If several mappings have the same key, the first one takes
    /// precedence.
    fn merged(&mut self, entries: &[(Id, Id)], mapping: &mut Mapping) -> Decoded<()> {
        // If there are several `<<`, the last one takes precedence.
        for (key, value) in entries.iter().rev() {
            if self.is_merge(*key) {
                self.merge(*value, mapping)?;
            }
        }
        Ok(())
    }

    /// Adds the entries of a single `<<`.
    fn merge(&mut self, value: Id, mapping: &mut Mapping) -> Decoded<()> {
        let raw = &self.graph.nodes[value];
        if raw.tag.as_deref() == Some("!reset") && self.overriding == 0 {
            return Ok(());
        }
        // An alias can refer to the list too. docker compose replaces the alias by the list first.
        let (target, aliased) = match raw.content {
            Content::Alias(_, target) => (target, true),
            _ => (value, false),
        };
        match &self.graph.nodes[target].content {
            Content::List(items) if aliased => {
                self.follow(value, target)?;
                self.through(value, |decoder| decoder.merge_each(items, mapping))
            }
            Content::List(items) => self.merge_each(items, mapping),
            _ => self.merge_one(value, mapping),
        }
    }

    fn merge_each(&mut self, items: &[Id], mapping: &mut Mapping) -> Decoded<()> {
        for (index, item) in items.iter().enumerate() {
            self.path.push(index.to_string());
            let done = self.merge_one(*item, mapping);
            self.path.pop();
            done?;
        }
        Ok(())
    }

    fn merge_one(&mut self, id: Id, mapping: &mut Mapping) -> Decoded<()> {
        let raw = &self.graph.nodes[id];
        let (target, aliased) = match raw.content {
            Content::Alias(_, target) => (target, true),
            _ => (id, false),
        };
        let Content::Map(entries) = &self.graph.nodes[target].content else {
            return Err(self.error("`<<` takes a mapping or a list of mappings", raw).into());
        };
        if aliased {
            self.follow(id, target)?;
        }
        let entries = &self.unique(entries)?;
        self.enter(target, raw)?;
        let mut merge = |decoder: &mut Self| {
            decoder.own(entries, mapping, true)?;
            decoder.merged(entries, mapping)
        };
        let done = if aliased { self.through(id, merge) } else { merge(self) };
        self.open.pop();
        done
    }

    /// Removes duplicate keys. They are an error in Compose files; in other files the last one is
    /// used.
    fn unique<'e>(&mut self, entries: &'e [(Id, Id)]) -> Decoded<Cow<'e, [(Id, Id)]>> {
        let mut last: HashMap<&str, Id> = HashMap::with_capacity(entries.len());
        let mut is_unique = true;
        for (key, _) in entries {
            let name = self.written(*key);
            let Some(earlier) = last.insert(name, *key) else {
                continue;
            };
            is_unique = false;
            if self.keys == KeyTypes::Texts {
                let (line, _) = self.place(&self.graph.nodes[earlier]).line_column();
                let found = self.error(format!("duplicate key `{name}`"), &self.graph.nodes[*key]);
                return Err(Box::new(found.hint(format!("the first one is in line {line}"))));
            }
        }
        if is_unique {
            return Ok(Cow::Borrowed(entries));
        }
        let mut counted = Vec::new();
        for (key, value) in entries {
            let name = self.written(*key);
            // Each `<<` adds its own entries.
            if last[name] == *key || self.is_merge(*key) {
                counted.push((*key, *value));
            } else {
                self.override_entry(name, (*key, *value), last[name])?;
            }
        }
        Ok(Cow::Owned(counted))
    }

    /// Returns a key as written. Returns an empty string for a list or mapping, which cannot be a
    /// key.
    fn written(&self, key: Id) -> &'g str {
        match &self.graph.nodes[key].content {
            Content::Scalar(text) | Content::Alias(text, _) => text,
            Content::List(_) | Content::Map(_) => "",
        }
    }

    /// Records an entry that the entry with the key `later` replaces.
    fn override_entry(&mut self, name: &str, (key, value): (Id, Id), later: Id) -> Decoded<()> {
        let place = self.place(&self.graph.nodes[key]);
        // Aliases can lead to the same entry several times. Record it once.
        if self
            .overridden
            .iter()
            .any(|known| known.warning.place.as_ref().map(|known| known.start) == Some(place.start))
        {
            return Ok(());
        }
        // Aliases in the value are not part of the document. Treat them like aliases inside an
        // alias.
        self.aliases += 1;
        let value = self.node(value);
        self.aliases -= 1;
        let (line, _) = self.place(&self.graph.nodes[later]).line_column();
        let message = format!("duplicate key `{name}`: the one in line {line} is used, and this one is ignored");
        let warning = Diagnostic::warning(message, Some(place));
        self.overridden.push(Overridden {
            key: name.to_owned(),
            value: value?,
            warning,
        });
        Ok(())
    }

    /// Returns the name of a key. In merged mappings, other scalars are used as written, and null
    /// keys are ignored.
    fn key(&self, id: Id, value: Id, merging: bool) -> Decoded<Option<String>> {
        let key = &self.graph.nodes[id];
        let target = match key.content {
            Content::Alias(_, target) => &self.graph.nodes[target],
            _ => key,
        };
        let Content::Scalar(text) = &target.content else {
            return Err(self
                .error("a key must be a string, not a list or a mapping", key)
                .into());
        };
        let resolved = scalar::resolve(target.tag.as_deref(), text);
        match resolved.map_err(|found| Box::new(self.error(found, key)))? {
            Value::Text(name) => Ok(Some(name)),
            Value::Null if merging => Ok(None),
            Value::Null => Err(self.no_key(&Value::Null, text, key, value)),
            _ if merging || self.keys != KeyTypes::Texts => Ok(Some(text.clone())),
            other => Err(self.no_key(&other, text, key, value)),
        }
    }

    /// Reports a key that is not a string. `text` is the key as written, and `value` its value.
    fn no_key(&self, found: &Value, text: &str, key: &RawNode, value: Id) -> Box<Diagnostic> {
        let error = self.error(format!("a key must be a string, not {}", found.kind()), key);
        let is_port = self.path.iter().rev().take(2).any(|name| name == "ports");
        let hint = match &self.graph.nodes[value].content {
            Content::Scalar(target) if is_port => {
                format!("write a port as a string without a space: `- \"{text}:{target}\"`")
            }
            _ => format!("put it in quotes: `\"{text}\"`"),
        };
        Box::new(error.hint(hint))
    }

    fn is_merge(&self, key: Id) -> bool {
        let raw = &self.graph.nodes[key];
        raw.tag.as_deref() == Some(MERGE) && matches!(&raw.content, Content::Scalar(text) if text == "<<")
    }

    fn place(&self, raw: &RawNode) -> Place {
        place(&self.source, raw.start, raw.end)
    }

    fn error(&self, message: impl Into<String>, raw: &RawNode) -> Diagnostic {
        Diagnostic::error(message, Some(self.place(raw)))
    }
}
