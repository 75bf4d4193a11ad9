//! Records on each host which files Hoist has copied there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::checkout::Checkout;
use crate::state::contents::bind_sources::{BindSource, FileEntry, Origin};
use crate::steps::container_files::empty;
use hoist_engine::containers::UploadedFile;
use hoist_engine::local_files::FileKind;
use hoist_engine::{EngineError, HostFolder};
use hoist_plan::data::disposable::is_disposable;
use hoist_plan::digest;

/// The folder with the copies and their manifest.
pub(super) const PRIVATE: &str = "files";
const FILE: &str = "files/manifest.json";
const MARKERS: &str = "files/versions";

pub(super) type Changes = BTreeMap<PathBuf, Option<FileEntry>>;

/// All paths are relative to the project folder, or to the parent of it that the manifest is for.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The files as Hoist has written them.
    pub entries: BTreeMap<PathBuf, FileEntry>,
    /// Changes that have begun. After an interruption, the host has either version.
    pub pending: BTreeMap<PathBuf, Option<FileEntry>>,
    /// The [`version`] of each source; `None` if it is out of date.
    pub versions: BTreeMap<PathBuf, Option<String>>,
    /// Sources to which containers could write at any time.
    pub writable: BTreeSet<PathBuf>,
    /// Sources that are symbolic links to existing data of the host.
    pub linked: BTreeSet<PathBuf>,
    /// Sources that `hoist restore` has begun to write.
    #[serde(default)]
    pub restoring: BTreeSet<PathBuf>,
}

/// Returns the marker folder, which exists if the host has a copy of the source. The name of a file
/// in it is the version, so a plan can query both without a helper container.
pub(super) fn marker(source: &Path) -> String {
    format!("{MARKERS}/{}", digest::of(&source))
}

pub(super) fn version(source: &BindSource) -> String {
    let access = if source.writable { "rw" } else { "ro" };
    format!("{}-{access}", source.digest.as_deref().unwrap_or("missing"))
}

impl Manifest {
    pub async fn read(folder: &HostFolder) -> Result<Manifest, EngineError> {
        let Some(text) = folder.read(Path::new(FILE)).await? else {
            return Ok(Manifest::default());
        };
        // Without a readable manifest, any file may be data of a container.
        Ok(serde_json::from_slice(&text).unwrap_or_else(|_| Manifest {
            writable: [PathBuf::new()].into(),
            ..Manifest::default()
        }))
    }

    pub async fn write(&self, folder: &HostFolder) -> Result<(), EngineError> {
        let mut files = vec![
            // Mode 0700 on the folder denies access to the host's users, regardless of the file
            // modes.
            empty(format!("{PRIVATE}/"), 0o700),
            // Overwriting the folder with a file deletes all old markers.
            empty(MARKERS.to_owned(), 0o600),
            empty(format!("{MARKERS}/"), 0o700),
            UploadedFile {
                content: serde_json::json!(self).to_string().into_bytes(),
                ..empty(FILE.to_owned(), 0o600)
            },
        ];
        for (source, version) in &self.versions {
            let version = version.as_deref().unwrap_or("outdated");
            files.push(empty(format!("{}/{version}", marker(source)), 0o600));
        }
        folder.write(&files).await
    }

    /// Forgets all paths but those to keep.
    pub fn retain(&mut self, keep: impl Fn(&PathBuf) -> bool) {
        self.entries.retain(|name, _| keep(name));
        self.pending.retain(|name, _| keep(name));
        self.versions.retain(|name, _| keep(name));
        for names in [&mut self.writable, &mut self.linked, &mut self.restoring] {
            names.retain(&keep);
        }
    }

    /// Returns whether containers could write to a path or to something in it.
    pub fn may_hold_data(&self, name: &Path) -> bool {
        self.writable
            .iter()
            .any(|other| other.starts_with(name) || name.starts_with(other))
    }

    /// Returns whether a source is reached through a symbolic link on the host.
    pub fn is_behind_link(&self, name: &Path) -> bool {
        let is_link = |name: &Path| {
            self.entries
                .get(name)
                .is_some_and(|entry| entry.state.kind == FileKind::Link)
        };
        name.ancestors().any(|name| self.linked.contains(name) || is_link(name))
    }

    /// Returns whether a copied file is no code, and containers could write to it.
    fn is_data(&self, path: &Path) -> bool {
        let begun = self.pending.get(path).and_then(Option::as_ref);
        let mut versions = self.entries.get(path).into_iter().chain(begun);
        self.may_hold_data(path) && versions.any(|entry| !entry.origin.is_code())
    }

    /// Returns the paths of a source that are for Hoist to change. `parent` leads from the project folder to the
    /// folder of this manifest.
    fn paths_of(&self, parent: &Path, name: &Path, source: &BindSource) -> BTreeSet<PathBuf> {
        let known = self.entries.keys().chain(self.pending.keys());
        let known = known.filter(|path| path.starts_with(name) && !source.entries.contains_key(*path));
        let is_managed = |path: PathBuf| !source.ignore.excludes(&path.to_string_lossy()) || source.withholds(&path);
        known
            .filter(|path| is_managed(parent.join(path)))
            .chain(source.entries.keys())
            .filter(|path| !path.ancestors().any(|above| self.linked.contains(above)))
            .cloned()
            .collect()
    }

    /// Records what a checkout tells about the files that were copied before. Returns the files that are
    /// [left](Origin::Left) from now on.
    pub fn update_origins(
        &mut self,
        parent: &Path,
        name: &Path,
        source: &BindSource,
        checkout: &Checkout,
    ) -> Vec<PathBuf> {
        let mut left = Vec::new();
        for path in self.paths_of(parent, name, source) {
            let may_hold_data = self.may_hold_data(&path) && !source.withholds(&parent.join(&path));
            let Some(entry) = self.entries.get_mut(&path) else {
                continue;
            };
            if entry.origin == Origin::ReadOnly && checkout.is_writable(&path) {
                entry.origin = Origin::Unknown;
            }
            match source.entries.get(&path) {
                Some(new) if new.version() == entry.version() && checkout.tracked.contains(&path) => {
                    entry.origin = Origin::Git;
                }
                None if may_hold_data && matches!(entry.origin, Origin::Checkout(_) | Origin::Unknown) => {
                    entry.origin = Origin::Left;
                    if entry.state.kind != FileKind::Folder {
                        left.push(path);
                    }
                }
                _ => {}
            }
        }
        left
    }

    /// Returns the new version of each path that must change; `None` means that it is deleted.
    pub fn changes(&self, parent: &Path, name: &Path, source: &BindSource, checkout: &Checkout) -> Changes {
        let mut changes = Changes::new();
        // A checkout without `./data` must not affect the data on the hosts.
        if source.entries.is_empty() {
            return changes;
        }
        for path in self.paths_of(parent, name, source) {
            let (old, new) = (self.entries.get(&path), source.entries.get(&path));
            let differs =
                self.pending.contains_key(&path) || old.map(FileEntry::version) != new.map(FileEntry::version);
            if differs && (new.is_some() || !self.is_data(&path) || source.withholds(&parent.join(&path))) {
                let origin = checkout.origin_of(&path);
                changes.insert(path, new.map(|new| FileEntry { origin, ..new.clone() }));
            }
        }
        changes
    }

    /// Returns the files that get another content, although they may be data that this checkout never had.
    pub fn replaced_data<'a>(&self, changes: &'a Changes, checkout: &Checkout) -> Vec<&'a Path> {
        let of_this_checkout = Origin::Checkout(checkout.id.clone());
        let is_replaced = |path: &Path, new: &FileEntry| {
            let is_cache = path
                .parent()
                .is_some_and(|folder| is_disposable(&folder.to_string_lossy()));
            self.entries.get(path).is_some_and(|old| {
                let has_content = old.state.kind == FileKind::File && old.state.size > 0;
                let is_lost = old.content != new.content && old.origin != of_this_checkout;
                has_content && is_lost && !is_cache && self.is_data(path)
            })
        };
        let written = changes
            .iter()
            .filter_map(|(path, new)| Some((path.as_path(), new.as_ref()?)));
        written
            .filter(|(path, new)| is_replaced(path, new))
            .map(|(path, _)| path)
            .collect()
    }
}

#[cfg(test)]
mod tests;
