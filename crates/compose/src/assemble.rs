//! Merges the documents of a set of files into one tree.
//!
//! Each document is interpolated, completed with its includes, extended, merged over the previous
//! documents and converted to long form. The order of these stages is the order of docker compose.
//! [`super::load`] runs the stages that need the whole project.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use super::extends::{self, Extended};
use super::findings::Findings;
use super::request::LoadRequest;
use super::reset::Resets;
use super::source::{Diagnostic, Place, Source, text_of};
use super::tree::{Node, Value};
use super::{backup, jobs};
use super::{
    canonical, defaults, include, interpolate, limits, lookups, merge, parse, paths, schema, unique, validate,
};

/// A Compose file: its path and its parsed documents.
pub struct ComposeFile {
    pub path: PathBuf,
    pub documents: Vec<Node>,
}

/// Files that are loaded together: the project's own, or those of one entry of `include`.
pub struct FileSet {
    /// The directory that relative paths are resolved against. For an included set it is a relative
    /// path, because the including file resolves the paths again.
    pub base: PathBuf,
    /// The directory that the files named in `extends` and `include` are relative to.
    pub folder: PathBuf,
    pub variables: BTreeMap<String, String>,
    /// The chain of files whose `include` led to this set, outermost first.
    pub including: Vec<PathBuf>,
    /// Whether these are the files that the request names, not included ones.
    pub is_own: bool,
}

/// The state that all sets of one load share.
pub struct Assembler<'a> {
    pub request: &'a LoadRequest<'a>,
    pub findings: &'a mut Findings,
    /// Variables from the `.env` files of included sets that secrets refer to.
    pub outside: BTreeMap<String, String>,
    /// The absolute sources of the bind mounts that the files name by a relative path.
    pub relative_sources: Vec<PathBuf>,
}

/// The state of the stages while they process one set.
pub struct SetMerger<'s> {
    pub set: &'s FileSet,
    pub variables: interpolate::Interpolator<'s>,
    pub extended: HashMap<PathBuf, Option<Rc<Extended>>>,
}

impl Assembler<'_> {
    /// Merges a set into one tree. Returns `None` if the set has no documents.
    pub fn assemble(&mut self, files: Vec<ComposeFile>, set: &FileSet) -> Option<Node> {
        let mut work = SetMerger {
            set,
            variables: interpolate::Interpolator::new(&set.variables),
            extended: HashMap::new(),
        };
        let mut tree = None;
        for file in files {
            let mut including = set.including.clone();
            including.push(file.path);
            for mut document in file.documents {
                let kinds = jobs::fold(&mut document, self.findings);
                let resets = self.prepare(&mut document, &mut work);
                include::apply(&mut document, &resets, set, &including, self);
                limits::check_services(&document, self.findings);
                extends::apply(&mut document, &resets, &mut work, self);
                jobs::mark(&mut document, &kinds, tree.as_ref(), self.findings);
                if self.findings.is_too_large {
                    return None;
                }
                self.merge_document(&mut tree, document, &resets, true);
            }
        }
        let mut tree = tree?;
        limits::check_services(&tree, self.findings);
        if self.findings.is_too_large {
            return None;
        }
        defaults::fill(&mut tree);
        validate::check(&tree, self.findings);
        if self.request.stages.path_resolution || !set.is_own {
            self.resolve_paths(&mut tree, &set.base, set);
        }
        if self.request.stages.interpolation {
            lookups::entries(&mut tree, &set.variables);
        }
        if !set.is_own {
            lookups::contents(&mut tree, &set.variables);
            lookups::remember(&tree, &set.variables, &mut self.outside);
        }
        Some(tree)
    }

    /// Merges the documents of a file that a service extends. Does not check them against the
    /// schema and does not resolve `extends` in them.
    pub fn extended_file(&mut self, documents: Vec<Node>, work: &mut SetMerger<'_>) -> (Option<Node>, Resets) {
        let mut tree = None;
        let mut last = Resets::default();
        for mut document in documents {
            jobs::fold(&mut document, self.findings);
            last = self.prepare(&mut document, work);
            self.merge_document(&mut tree, document, &last, false);
        }
        (tree, last)
    }

    fn prepare(&mut self, document: &mut Node, work: &mut SetMerger<'_>) -> Resets {
        let resets = Resets::taken_from(document);
        limits::count(document, &document.place, self.findings);
        if self.request.stages.interpolation {
            interpolate::tree(document, &mut work.variables, self.findings);
        }
        resets
    }

    fn merge_document(&mut self, tree: &mut Option<Node>, document: Node, resets: &Resets, checked: bool) {
        let tree = match tree {
            Some(tree) => {
                resets.apply(tree);
                merge::merge(tree, document, self.findings);
                tree
            }
            None => tree.insert(document),
        };
        unique::unify(tree, self.findings);
        if checked {
            backup::without_anchor(tree, |tree| {
                schema::check(tree, self.request.stages.interpolation, self.findings);
                schema::check_whole(tree, self.findings);
            });
            let version = tree.as_map_mut().and_then(|root| root.shift_remove("version"));
            if let Some(entry) = version {
                let words = "`version` is obsolete and has no effect";
                let found = Diagnostic::warning(words, Some(entry.key));
                self.findings.push(found.hint("remove it"));
            }
        }
        canonical::canonical(tree, !self.request.stages.interpolation, self.findings);
        drop_empty_servers(tree);
        unique::unify(tree, self.findings);
    }

    pub fn resolve_paths(&mut self, tree: &mut Node, directory: &Path, set: &FileSet) {
        let base = paths::Base {
            directory,
            home: set.variables.get("HOME").map(String::as_str),
        };
        if directory.is_absolute() {
            self.relative_sources.extend(paths::relative_sources(tree, &base));
        }
        paths::resolve(tree, &base);
    }

    /// Reads and parses a file that another file refers to at `place`. `why` describes the
    /// reference in the trail of a message (`extended from`).
    pub fn read(&mut self, path: &Path, why: &str, place: &Place) -> Option<Vec<Node>> {
        if self.findings.is_too_large {
            return None;
        }
        let shown = self.shown(path);
        let text = match (self.request.read)(path).map(text_of) {
            Ok(Ok(text)) => text,
            Ok(Err(found)) => {
                self.findings
                    .error(format!("cannot read the file `{shown}`: {found}"), place);
                return None;
            }
            Err(error) => {
                let message = match error.kind() {
                    std::io::ErrorKind::NotFound => format!("the file `{shown}` does not exist"),
                    _ => format!("cannot read the file `{shown}`: {error}"),
                };
                self.findings.error(message, place);
                return None;
            }
        };
        if !limits::count_bytes(text.len().max(limits::LEAST_FILE_BYTES), place, self.findings) {
            return None;
        }
        let source = Arc::new(Source::new(shown, text).referenced(why, place.clone()));
        match parse::parse(&source) {
            Ok(documents) => Some(documents),
            Err(found) => {
                self.findings.push(*found);
                None
            }
        }
    }

    /// Returns the name of a file for messages: relative to the project directory if it is inside.
    pub fn shown(&self, path: &Path) -> String {
        let inside = path.strip_prefix(&self.request.directory);
        inside.unwrap_or(path).display().to_string()
    }

    /// Reports an error and returns `true` if `name` is a remote resource.
    pub fn refuses_remote(&mut self, name: &Node) -> bool {
        let remote = name.as_text().is_some_and(is_remote);
        if remote {
            let found = Diagnostic::error("remote files are not supported", Some(name.place.clone()));
            self.findings.push(found.hint("download it, and use its local path"));
        }
        remote
    }
}

/// Returns whether docker compose would fetch `name` from a Git repository or a registry.
fn is_remote(name: &str) -> bool {
    [
        "oci://",
        "https://",
        "http://",
        "git://",
        "ssh://",
        "git@",
        "github.com/",
    ]
    .iter()
    .any(|prefix| name.starts_with(prefix))
}

/// Removes empty entries from `dns`, which an unset variable can leave behind.
fn drop_empty_servers(tree: &mut Node) {
    for service in tree.values_mut("services") {
        if let Some(servers) = service.get_mut("dns").and_then(Node::as_list_mut) {
            servers.retain(|server| !matches!(&server.value, Value::Null) && server.as_text() != Some(""));
        }
    }
}
