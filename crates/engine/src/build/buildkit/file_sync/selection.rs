//! Finds the parts of a context that the instructions of a Dockerfile read.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::build::dockerignore;

/// The limit of Linux for symbolic links in one path.
const MOST_LINKS: u8 = 40;

/// Paths relative to the context. They only narrow the listing: no file is opened by them.
pub(super) struct Selection {
    /// These are selected with their content. The empty path is the whole context.
    paths: BTreeSet<String>,
}

impl Selection {
    /// Expands wildcards, and adds the targets of symbolic links. Without patterns, selects all.
    pub(super) fn new(root: &Path, patterns: &[String]) -> Selection {
        let mut selection = Selection { paths: BTreeSet::new() };
        for pattern in patterns {
            selection.add(root, "", pattern, MOST_LINKS);
        }
        if patterns.is_empty() {
            selection.paths.insert(String::new());
        }
        selection
    }

    /// Adds `pattern` below `folder`, whose path has no links. As in the builder, the context is
    /// the root for `..` and for absolute links.
    fn add(&mut self, root: &Path, folder: &str, pattern: &str, links: u8) {
        let (part, rest) = pattern.split_once('/').unwrap_or((pattern, ""));
        match part {
            _ if pattern.is_empty() || part.contains("**") => drop(self.paths.insert(folder.to_owned())),
            "" | "." => self.add(root, folder, rest, links),
            ".." => self.add(
                root,
                folder.rsplit_once('/').map_or("", |(parent, _)| parent),
                rest,
                links,
            ),
            _ => {
                for name in matching(&root.join(folder), part) {
                    let path = join(folder, &name);
                    let Ok(target) = fs::read_link(root.join(&path)) else {
                        self.add(root, &path, rest, links);
                        continue;
                    };
                    self.paths.insert(path);
                    if let (Some(links), Some(text)) = (links.checked_sub(1), target.to_str()) {
                        let start = if target.is_absolute() { "" } else { folder };
                        self.add(root, start, &format!("{text}/{rest}"), links);
                    }
                }
            }
        }
    }

    /// Returns whether a path, or one of the folders that contain it, is selected.
    pub(super) fn contains(&self, path: &str) -> bool {
        let ends = path.match_indices('/').map(|(at, _)| at);
        ends.chain([0, path.len()]).any(|end| self.paths.contains(&path[..end]))
    }

    /// Returns whether a selected path is in this folder.
    pub(super) fn leads_through(&self, folder: &str) -> bool {
        let prefix = format!("{folder}/");
        let next = self.paths.range(prefix.clone()..).next();
        next.is_some_and(|path| path.starts_with(&prefix))
    }
}

/// Returns the names in a folder that equal or match one part of a pattern.
fn matching(folder: &Path, part: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::from([part.to_owned()]);
    if part.contains(['*', '?', '[', '\\'])
        && let (Ok(matcher), Ok(entries)) = (dockerignore::matcher(part), fs::read_dir(folder))
    {
        let all = entries
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok());
        names.extend(all.filter(|name| matcher.is_match(name)));
    }
    names
}

fn join(folder: &str, name: &str) -> String {
    match folder {
        "" => name.to_owned(),
        _ => format!("{folder}/{name}"),
    }
}
