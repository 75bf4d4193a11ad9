//! Records on each host which files Hoist has copied there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::state::contents::bind_sources::{BindSource, FileEntry};
use crate::steps::container_files::empty;
use hoist_engine::containers::UploadedFile;
use hoist_engine::local_files::FileKind;
use hoist_engine::{EngineError, HostFolder};
use hoist_plan::digest;

/// The folder with the copies and their manifest.
pub(super) const PRIVATE: &str = "files";
const FILE: &str = "files/manifest.json";
const MARKERS: &str = "files/versions";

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

    /// Returns the new version of each path that must change; `None` means that it is deleted.
    /// `parent` leads from the project folder to the folder of this manifest.
    pub fn changes(&self, parent: &Path, name: &Path, source: &BindSource) -> BTreeMap<PathBuf, Option<FileEntry>> {
        // A checkout without `./data` must not affect the data on the hosts.
        if source.entries.is_empty() {
            return BTreeMap::new();
        }
        let all = self
            .entries
            .keys()
            .chain(self.pending.keys())
            .chain(source.entries.keys());
        all.filter(|path| path.starts_with(name) && !path.ancestors().any(|above| self.linked.contains(above)))
            .filter(|path| {
                source.entries.contains_key(*path) || !source.ignore.excludes(&parent.join(path).to_string_lossy())
            })
            .filter(|path| {
                self.pending.contains_key(*path)
                    || self.entries.get(*path).map(FileEntry::version)
                        != source.entries.get(*path).map(FileEntry::version)
            })
            .map(|path| (path.clone(), source.entries.get(path).cloned()))
            .collect()
    }
}
