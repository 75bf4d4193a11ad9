//! Resolves `include`: adds the definitions of other files to a document (Compose Specification,
//! *include*).
//!
//! Each entry is a separate set of files with its own directory and variables. The set is merged
//! and checked by itself. If the document and the set define the same name, the document's
//! definition is merged over the included one.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::assemble::{Assembler, ComposeFile, FileSet};
use super::reset::Resets;
use super::source::{Diagnostic, Place};
use super::tree::{Node, Value};
use super::{dotenv, merge, nearest, paths};

/// The sections that an included set adds to the project.
const KINDS: [&str; 6] = ["services", "volumes", "networks", "secrets", "configs", "models"];

/// Adds the included definitions to the document and removes `include`.
pub fn apply(
    document: &mut Node,
    resets: &Resets,
    set: &FileSet,
    including: &[PathBuf],
    assembler: &mut Assembler<'_>,
) {
    let Some(root) = document.as_map_mut() else { return };
    let Some(include) = root.shift_remove("include") else {
        return;
    };
    let entries = match include.value.value {
        Value::List(entries) => entries,
        Value::Null | Value::Invalid => return,
        _ => {
            let message = format!("`include` must be a list, not {}", include.value.kind());
            assembler.findings.error(message, &include.value.place);
            return;
        }
    };
    for entry in &entries {
        let Some(entry) = IncludeEntry::read(entry, assembler) else {
            continue;
        };
        let mut joining = IncludeResolver {
            set,
            including,
            assembler,
        };
        if let Some(included) = joining.load(&entry) {
            joining.join(document, resets, included, &entry.place);
        }
    }
}

/// An entry of `include` in long form.
struct IncludeEntry {
    place: Place,
    paths: Vec<Node>,
    project_directory: Option<Node>,
    env_files: Vec<Node>,
}

impl IncludeEntry {
    fn read(node: &Node, assembler: &mut Assembler<'_>) -> Option<Self> {
        let mut entry = IncludeEntry {
            place: node.place.clone(),
            paths: Vec::new(),
            project_directory: None,
            env_files: Vec::new(),
        };
        match &node.value {
            Value::Text(_) => entry.paths.push(node.clone()),
            Value::Map(mapping) => {
                for (key, value) in mapping.iter() {
                    match key.as_str() {
                        "path" => entry.paths = texts(&value.value, key, assembler)?,
                        "env_file" => entry.env_files = texts(&value.value, key, assembler)?,
                        "project_directory" => {
                            entry.project_directory = directory(&value.value, assembler)?;
                        }
                        // docker compose ignores these keys without a warning.
                        _ if key.starts_with("x-") => {}
                        _ => {
                            let hint = nearest::hint(key, ["path", "project_directory", "env_file"]);
                            let mut found =
                                Diagnostic::warning(format!("`{key}` has no effect"), Some(value.key.clone()));
                            found.hint = hint;
                            assembler.findings.push(found);
                        }
                    }
                }
            }
            Value::Null | Value::Invalid => return None,
            _ => {
                let message = format!(
                    "an entry of `include` must be a string or a mapping, not {}",
                    node.kind()
                );
                assembler.findings.error(message, &node.place);
                return None;
            }
        }
        Some(entry)
    }
}

/// Returns a string or a list of strings as a list. Reports other values and returns `None`.
fn texts(node: &Node, key: &str, assembler: &mut Assembler<'_>) -> Option<Vec<Node>> {
    let items = match &node.value {
        Value::Text(_) => return Some(vec![node.clone()]),
        Value::Null => return Some(Vec::new()),
        Value::List(items) => items,
        _ => {
            wrong(node, key, assembler);
            return None;
        }
    };
    for item in items {
        if item.as_text().is_none() {
            wrong(item, key, assembler);
            return None;
        }
    }
    Some(items.clone())
}

/// Returns the directory, or `Some(None)` if it is unset or empty. Numbers become strings. Reports
/// other values and returns `None`.
fn directory(node: &Node, assembler: &mut Assembler<'_>) -> Option<Option<Node>> {
    let text = match &node.value {
        Value::Null => None,
        Value::Text(_) | Value::Integer(_) => node.scalar_text(),
        _ => {
            wrong(node, "project_directory", assembler);
            return None;
        }
    };
    Some(
        text.filter(|text| !text.is_empty())
            .map(|text| Node::text(text, &node.place)),
    )
}

fn wrong(node: &Node, key: &str, assembler: &mut Assembler<'_>) {
    if !node.is_invalid() {
        let message = format!("`{key}` must be a string, not {}", node.kind());
        assembler.findings.error(message, &node.place);
    }
}

struct IncludeResolver<'j, 'a> {
    set: &'j FileSet,
    including: &'j [PathBuf],
    assembler: &'j mut Assembler<'a>,
}

impl IncludeResolver<'_, '_> {
    /// Loads and merges the files of an entry.
    fn load(&mut self, entry: &IncludeEntry) -> Option<Node> {
        let mut located: Vec<(PathBuf, &Node)> = Vec::new();
        for path in &entry.paths {
            if self.assembler.refuses_remote(path) {
                return None;
            }
            located.push((join(&self.set.folder, path), path));
        }
        let (main, named) = located.first().cloned()?;
        let (base, folder) = self.folders(entry, &main);
        if let Some(at) = self.including.iter().position(|file| *file == main) {
            self.report_cycle(&self.including[at..], &main, named);
            return None;
        }
        let variables = self.variables(entry, &folder)?;
        let files: Vec<Option<ComposeFile>> = located
            .into_iter()
            .map(|(path, named)| {
                let documents = self.assembler.read(&path, "included from", &named.place)?;
                Some(ComposeFile { path, documents })
            })
            .collect();
        let files = files.into_iter().collect::<Option<Vec<ComposeFile>>>()?;
        let set = FileSet {
            base,
            folder,
            variables,
            including: self.including.to_vec(),
            is_own: false,
        };
        self.assembler.assemble(files, &set)
    }

    /// Returns two directories for the files of an entry: the base of relative paths, and the base
    /// of the files that they extend or include.
    fn folders(&self, entry: &IncludeEntry, main: &Path) -> (PathBuf, PathBuf) {
        let of_main = main.parent().unwrap_or(Path::new("/")).to_owned();
        let Some(directory) = entry.project_directory.as_ref().and_then(Node::as_text) else {
            return (paths::relative(&self.set.folder, &of_main), of_main);
        };
        if directory.starts_with('/') {
            return (PathBuf::from(directory), PathBuf::from(directory));
        }
        let meant = self.set.folder.join(directory);
        let exists = match (self.assembler.request.read)(&meant) {
            Ok(_) => false,
            Err(error) => error.kind() == ErrorKind::IsADirectory,
        };
        // docker compose uses the parent directory if the directory does not exist.
        let base = if exists {
            meant
        } else {
            meant.parent().unwrap_or(Path::new("/")).to_owned()
        };
        let folder = PathBuf::from(paths::normal(&self.set.base.join(directory).display().to_string()));
        (paths::relative(&self.set.folder, &base), folder)
    }

    /// Returns the variables for the files of an entry. Variables of the document take precedence
    /// over those of the entry's environment files or `.env`.
    fn variables(&mut self, entry: &IncludeEntry, folder: &Path) -> Option<BTreeMap<String, String>> {
        let mut variables = self.set.variables.clone();
        let files: Vec<(PathBuf, &Place, bool)> = if entry.env_files.is_empty() {
            vec![(folder.join(".env"), &entry.place, false)]
        } else {
            let named = entry.env_files.iter();
            named
                .map(|file| (join(&self.set.base, file), &file.place, true))
                .collect()
        };
        let mut own = dotenv::Variables::new();
        for (path, place, required) in files {
            let shown = self.assembler.shown(&path);
            let bytes = match (self.assembler.request.read)(&path) {
                Ok(bytes) => bytes,
                Err(_) if !required => continue,
                Err(error) => {
                    let message = match error.kind() {
                        ErrorKind::NotFound => format!("the environment file `{shown}` does not exist"),
                        _ => format!("cannot read the environment file `{shown}`: {error}"),
                    };
                    self.assembler.findings.error(message, place);
                    return None;
                }
            };
            let Ok(text) = String::from_utf8(bytes) else {
                let message = format!("the environment file `{shown}` is not valid UTF-8");
                self.assembler.findings.error(message, place);
                return None;
            };
            let known = |name: &str| self.set.variables.get(name).cloned();
            let parsed = dotenv::parse_with_warnings(&shown, &text, &known, &mut own);
            let has_failed = parsed.is_err();
            for found in parsed.unwrap_or_else(|found| vec![*found]) {
                let trail = vec![("referenced here".to_owned(), place.clone())];
                self.assembler.findings.push(Diagnostic { trail, ..found });
            }
            if has_failed {
                return None;
            }
        }
        for (name, value) in own {
            variables.entry(name).or_insert(value);
        }
        Some(variables)
    }

    fn report_cycle(&mut self, between: &[PathBuf], main: &Path, named: &Node) {
        let mut steps: Vec<String> = between.iter().map(|file| self.assembler.shown(file)).collect();
        steps.dedup();
        steps.push(self.assembler.shown(main));
        let message = format!("`include` cycle: {}", steps.join(" → "));
        self.assembler.findings.error(message, &named.place);
    }

    /// Adds the included definitions to the document. Its own ones take precedence.
    fn join(&mut self, document: &mut Node, resets: &Resets, mut included: Node, place: &Place) {
        self.warn_of_ignored_keys(&included);
        let Some(root) = document.as_map_mut() else { return };
        for kind in KINDS {
            let Some(from) = included.get_mut(kind).and_then(Node::as_map_mut) else {
                continue;
            };
            let from = std::mem::take(from);
            let to = root.entry(kind.to_owned()).or_insert_with(|| super::tree::Entry {
                key: place.clone(),
                value: Node::empty_map(place),
            });
            let Some(to) = to.value.as_map_mut() else { continue };
            for (name, mut definition) in from {
                match to.get_mut(&name) {
                    None => drop(to.insert(name, definition)),
                    Some(own) if resets.replaces(kind, &name) || own.value.is_invalid() => {}
                    Some(own) => {
                        resets.apply_to_definition(kind, &name, &mut definition.value);
                        let over = std::mem::replace(&mut own.value, definition.value);
                        merge::definition(kind, &mut own.value, over, self.assembler.findings);
                    }
                }
            }
        }
    }

    /// Warns about Hoist's own keys in an included file: only the project's own files can set them.
    fn warn_of_ignored_keys(&mut self, included: &Node) {
        let backup = crate::backup::settings(included).map(|_| "x-backup");
        for key in ["x-hosts", "x-pool", "x-openstack"].into_iter().chain(backup) {
            if let Some(entry) = included.as_map().and_then(|root| root.get(key)) {
                let message = format!("`{key}` has no effect in an included file");
                let found = Diagnostic::warning(message, Some(entry.key.clone()));
                self.assembler
                    .findings
                    .push(found.hint("move it to the main Compose file"));
            }
        }
    }
}

/// Returns the path of a file that a Compose file refers to.
fn join(folder: &Path, named: &Node) -> PathBuf {
    let joined = folder.join(named.as_text().unwrap_or_default());
    PathBuf::from(paths::normal(&joined.display().to_string()))
}

#[cfg(test)]
mod tests;
