//! Reads a host's copy of a source for a backup, and writes it to a host of another pool.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::BoxStream;
use serde_json::Value;

use super::manifest::{self, Manifest};
use crate::state::contents::bind_sources::{BindSource, FileEntry, Origin};
use crate::steps::container_files::empty;
use hoist_engine::local_files::below;
use hoist_engine::{Engine, EngineError, HostFolder};
use hoist_plan::resources::project_files::{TREE, on_host, place, split};

/// The state of a source on a host that a backup is restored to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyState {
    /// The host has no copy, or one that an interrupted restore has begun.
    Missing,
    /// Hoist has completed a copy of the same files. Containers may have written to it since.
    Complete,
    /// The host has other files there.
    Other,
}

/// Opens the project's folder, and returns it with the recorded files of a source. `None` if the host
/// has no complete copy.
pub async fn open(engine: &Engine, project: &str, source: &Path) -> Result<Option<(HostFolder, Value)>, EngineError> {
    if !engine.has_path(&on_host(project, source)).await? {
        return Ok(None);
    }
    let (root, source) = &place(project, source);
    let folder = engine.open_folder(root, false).await?;
    match Manifest::read(&folder).await {
        Ok(manifest) if is_complete(&manifest, source) && !manifest.is_behind_link(source) => {
            Ok(Some((folder, serde_json::json!(entries_of(&manifest, source)))))
        }
        other => folder.close().await.and(other).map(|_| None),
    }
}

/// Returns the copy as a tar archive.
pub fn pack(folder: &HostFolder, source: &Path) -> BoxStream<'static, Result<Bytes, EngineError>> {
    folder.pack(&below(TREE, split(source).1))
}

pub async fn state(engine: &Engine, project: &str, name: &Path, source: &BindSource) -> Result<CopyState, EngineError> {
    if !engine.has_path(&on_host(project, name)).await? {
        return Ok(CopyState::Missing);
    }
    let (root, name) = &place(project, name);
    let folder = engine.open_folder(root, false).await?;
    let manifest = Manifest::read(&folder).await;
    let manifest = folder.close().await.and(manifest)?;
    let is_known = |path: &Path| manifest.versions.contains_key(path);
    Ok(match manifest.versions.get(name) {
        _ if manifest.restoring.contains(name) => CopyState::Missing,
        Some(Some(_)) if entries_of(&manifest, name) == source.entries => CopyState::Complete,
        // It came with the folder around it, whose state decides.
        None if name
            .ancestors()
            .any(|above| is_known(above) || manifest.restoring.contains(above)) =>
        {
            CopyState::Missing
        }
        _ => CopyState::Other,
    })
}

/// Writes a copy whose state is [`CopyState::Missing`]. It stays so until [`record`].
pub async fn unpack(
    folder: &HostFolder,
    name: &Path,
    archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) -> Result<(), EngineError> {
    let mut manifest = Manifest::read(folder).await?;
    manifest.restoring.insert(name.to_owned());
    manifest.write(folder).await?;
    let copy = below(TREE, name);
    // The engine creates the parent folders of a file.
    folder.write(&[empty(copy.display().to_string(), 0o600)]).await?;
    folder.unpack(copy.parent().unwrap_or(Path::new("")), archive).await
}

/// Records a verified copy, so that `up` treats it as its own.
pub async fn record(folder: &HostFolder, name: &Path, source: &BindSource) -> Result<(), EngineError> {
    let mut manifest = Manifest::read(folder).await?;
    manifest.restoring.remove(name);
    manifest.entries.retain(|path, _| !path.starts_with(name));
    manifest.entries.extend(source.entries.clone());
    // A source that is read-only by now may have data from before.
    let may_be_data = |entry: &FileEntry| matches!(entry.origin, Origin::Checkout(_) | Origin::Left);
    if source.writable || source.entries.values().any(may_be_data) {
        manifest.writable.insert(name.to_owned());
    }
    (manifest.versions).insert(name.to_owned(), Some(manifest::version(source)));
    manifest.write(folder).await
}

fn is_complete(manifest: &Manifest, source: &Path) -> bool {
    matches!(manifest.versions.get(source), Some(Some(_)))
}

fn entries_of(manifest: &Manifest, source: &Path) -> BTreeMap<PathBuf, FileEntry> {
    let mut entries = manifest.entries.clone();
    entries.retain(|path, _| path.starts_with(source));
    entries
}
