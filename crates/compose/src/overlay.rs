//! Turns the files of a project into those of one environment: its name, its pool, and names of its own for
//! what two projects cannot share.

mod inheritance;
mod own_names;
mod pool;
pub mod preview;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use self::inheritance::SOURCES;
use crate::assemble::ComposeFile;
use crate::findings::Findings;
use crate::model::Environment;
use crate::tree::{Node, Put, Value};
use crate::typed::read::{entries, flag, text, texts};

pub use crate::names::is_group_name as is_name;

/// What a request has only because of `--env`.
#[derive(Debug, Clone)]
pub struct Overlay {
    /// The value of `--env`.
    pub name: String,
    /// The number of the request's files that are not the environment's. They come first.
    pub base_files: usize,
    /// The request's name without the environment.
    pub base_name: Option<String>,
    /// The request's variables without the environment.
    pub base_variables: BTreeMap<String, String>,
    /// The variables that only the project's environment files set, each with its file.
    pub inherited_variables: BTreeMap<String, PathBuf>,
    /// The variables that the environment's own files set.
    pub own_variables: BTreeSet<String>,
}

/// Returns the names that the environment's version of a file can have: `web.staging.env`, `web.env.staging`.
pub fn siblings(file: &Path, environment: &str) -> Vec<PathBuf> {
    let inside = file
        .extension()
        .map(|end| file.with_extension(format!("{environment}.{}", end.display())));
    inside
        .into_iter()
        .chain([format!("{}.{environment}", file.display()).into()])
        .collect()
}

/// An environment between the stages of a load.
pub(crate) struct Derivation<'a> {
    overlay: &'a Overlay,
    /// The merged files without the environment, and their name. They may have errors.
    base: Option<Node>,
    base_name: String,
    /// The documents of the environment, before interpolation.
    own: Vec<Node>,
}

impl<'a> Derivation<'a> {
    /// Removes from the other files what those of the environment replace.
    pub(crate) fn begin(overlay: &'a Overlay, base: Option<(Node, String)>, files: &mut [ComposeFile]) -> Self {
        let (others, own) = files.split_at_mut(overlay.base_files);
        let (base, base_name) = base.unzip();
        let derivation = Derivation {
            overlay,
            base,
            base_name: base_name.unwrap_or_default(),
            own: own.iter().flat_map(|file| file.documents.clone()).collect(),
        };
        for document in others.iter_mut().flat_map(|file| &mut file.documents) {
            derivation.drop_replaced_settings(document);
            derivation.drop_replaced_sources(document);
            derivation.drop_replaced_routes(document);
            derivation.drop_receivers(document);
        }
        derivation
    }

    /// Returns the name of the project. `written` is the one that all files and variables give.
    pub(crate) fn name(&self, written: String) -> String {
        let end = format!("-{}", self.overlay.name);
        if written != self.base_name && written.ends_with(&end) {
            written
        } else {
            written + &end
        }
    }

    /// Completes the merged files.
    pub(crate) fn finish(&self, tree: &mut Node, variables: &BTreeMap<String, String>, findings: &mut Findings) {
        let (name, place) = (&self.overlay.name, tree.place.clone());
        let shares_pool = self.shares_pool(tree, variables);
        if !shares_pool {
            self.separate_pool(tree);
        }
        let preview = self.finish_preview(tree, findings).map(|own| ("preview", own));
        own_names::of_builds(tree, name);
        if let Some(base) = &self.base {
            own_names::of_resources(tree, base, name);
        }
        let states = self.own.iter().flat_map(|own| entries(own, "x-pool"));
        let states = Value::List(states.map(|(key, _)| Node::text(key, &place)).collect());
        let fields = [
            ("name", Node::text(name, &place)),
            ("of", Node::text(&self.base_name, &place)),
            ("shares_pool", Node::boolean(shares_pool, &place)),
            ("states", Node::new(states, place.clone())),
        ];
        if let Some(root) = tree.as_map_mut() {
            root.put(Environment::KEY, Node::map(&place, fields.into_iter().chain(preview)));
        }
    }

    /// Returns the word in the names of the environment's files and of its pool.
    pub(crate) fn family(&self) -> &'a str {
        if self.is_preview() {
            preview::NAME
        } else {
            &self.overlay.name
        }
    }

    /// Returns what the environment's own files have at a path.
    fn stated(&self, path: &[&str]) -> Option<&Node> {
        self.own.iter().rev().find_map(|document| at(document, path))
    }

    /// A merge of lists would claim the names of production too.
    fn drop_replaced_routes(&self, document: &mut Node) {
        for (name, entry) in document.entries_mut("services") {
            let both = self
                .stated(&["services", name, "x-ingress"])
                .zip(entry.value.get("x-ingress"));
            if both.is_some_and(|(own, other)| own.as_list().or(other.as_list()).is_some()) {
                remove(&mut entry.value, &["x-ingress"]);
            }
        }
    }

    /// A merge would keep both sources of a secret, and production's command would win.
    fn drop_replaced_sources(&self, document: &mut Node) {
        for (name, entry) in document.entries_mut("secrets") {
            if SOURCES.iter().any(|key| self.stated(&["secrets", name, key]).is_some()) {
                remove(&mut entry.value, &SOURCES);
            }
        }
    }
}

fn at<'n>(node: &'n Node, path: &[&str]) -> Option<&'n Node> {
    path.iter().try_fold(node, |node, key| node.get(key))
}

fn remove(node: &mut Node, keys: &[&str]) {
    if let Some(mapping) = node.as_map_mut() {
        mapping.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

/// Reads what [`Derivation::finish`] has written, in this load or before the project was stored.
pub(crate) fn read(tree: &Node) -> Environment {
    let read = |node| Environment {
        name: text(node, "name"),
        base: text(node, "of").unwrap_or_default(),
        shares_pool: flag(node, "shares_pool"),
        states: texts(node, "states"),
        preview: node.get("preview").and_then(preview::read),
        ..Environment::default()
    };
    tree.get(Environment::KEY).map(read).unwrap_or_default()
}
