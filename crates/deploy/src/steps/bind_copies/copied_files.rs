//! Reads and replaces the part of a host's manifest that is about one path. A path outside the
//! copies has no such part.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::Value;

use super::manifest::{Manifest, PRIVATE};
use crate::state::contents::bind_sources::Origin;
use hoist_engine::local_files::FileState;
use hoist_engine::{Engine, EngineError};
use hoist_plan::resources::project_files;

/// The files that Hoist has copied to a path.
#[derive(Default)]
pub struct CopiedFiles {
    name: PathBuf,
    part: Manifest,
}

impl CopiedFiles {
    /// Returns the files by their names below the path, except those of which the host may have the only copy.
    pub fn states(&self) -> BTreeMap<PathBuf, FileState> {
        let entries = self
            .part
            .entries
            .iter()
            .filter(|(_, entry)| entry.origin != Origin::Left);
        let below = entries.filter_map(|(name, entry)| Some((name.strip_prefix(&self.name).ok()?.into(), entry.state)));
        below.collect()
    }

    /// Returns whether Hoist has provided the path.
    pub fn is_known(&self) -> bool {
        self.part.versions.contains_key(&self.name)
    }

    /// Returns the files as a backup stores them.
    pub fn to_json(&self) -> Value {
        serde_json::json!(self.part.entries)
    }
}

fn place(path: &str) -> Option<(String, PathBuf)> {
    project_files::copy_at(path).map(|(project, source)| project_files::place(project, &source))
}

/// Has its own helper, so that a command without a lock does not disturb one that copies files.
async fn manifest(engine: &Engine, root: &str) -> Result<Manifest, EngineError> {
    let private = format!("{root}/{PRIVATE}");
    if !engine.has_path(&private).await? {
        return Ok(Manifest::default());
    }
    let folder = engine.open_path(&private, "examine").await?;
    let manifest = Manifest::read(&folder).await;
    folder.close().await.and(manifest)
}

pub async fn read(engine: &Engine, path: &str) -> Result<CopiedFiles, EngineError> {
    let Some((root, name)) = place(path) else {
        return Ok(CopiedFiles::default());
    };
    let mut part = manifest(engine, &root).await?;
    part.retain(|other| other.starts_with(&name));
    Ok(CopiedFiles { name, part })
}

pub(crate) async fn write(engine: &Engine, path: &str, copied: CopiedFiles) -> Result<(), EngineError> {
    let Some((root, name)) = place(path) else {
        return Ok(());
    };
    let folder = engine.open_folder(&root, true).await?;
    let writing = async {
        let mut manifest = Manifest::read(&folder).await?;
        manifest.retain(|other| !other.starts_with(&name));
        manifest.entries.extend(copied.part.entries);
        manifest.pending.extend(copied.part.pending);
        manifest.versions.extend(copied.part.versions);
        manifest.writable.extend(copied.part.writable);
        manifest.write(&folder).await
    };
    let written = writing.await;
    folder.close().await.and(written)
}

/// Returns the copies in the project folder to which containers could ever write on a host.
pub(crate) async fn writable(engine: &Engine, project: &str) -> Result<Vec<String>, EngineError> {
    let manifest = manifest(engine, &project_files::host_folder(project)).await?;
    let sources = manifest.writable.iter();
    Ok(sources.map(|source| project_files::on_host(project, source)).collect())
}
