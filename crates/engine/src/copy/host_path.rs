//! Reads, writes and deletes one file or folder of a host as a whole, by its absolute path.
//!
//! The entries of its archive begin with the last part of the path.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use tokio::sync::mpsc;

use super::archive_digest::ArchiveDigest;
use super::local_files::{FileKind, FileState};
use super::volume_copy;
use crate::api::host_paths::HostFolder;
use crate::archive::ChunkReader;
use crate::error::EngineError;
use crate::transport::connection::Engine;

/// Returns the name of a path in the folder of [`Engine::open_path`].
pub fn last_part(path: &str) -> &Path {
    Path::new(Path::new(path).file_name().unwrap_or_default())
}

impl Engine {
    /// Opens a read-only folder that contains only this existing path, or its target if it is a
    /// symbolic link. The path must not be open already for the same `purpose`.
    pub async fn open_path(&self, path: &str, purpose: &str) -> Result<HostFolder, EngineError> {
        let bind = format!("{path}:/path/{}:ro", last_part(path).display());
        self.open_bind(&format!("{purpose} {path}"), bind).await
    }

    /// Leaves the SELinux labels as they are: the folder may be one of the system.
    async fn open_parent(&self, path: &str) -> Result<HostFolder, EngineError> {
        let parent = Path::new(path).parent().unwrap_or(Path::new("/")).display();
        self.open_bind(&format!("write {path}"), format!("{parent}:/path"))
            .await
    }

    /// Returns whether an existing path has a file or link that is no unchanged copy of a `known`
    /// one. Their names are relative to the path. Reads only as far as the first such file.
    pub async fn has_other_files(&self, path: &str, known: BTreeMap<PathBuf, FileState>) -> Result<bool, EngineError> {
        let folder = self.open_path(path, "examine").await?;
        let found = self.search(folder.pack(last_part(path)), known).await;
        folder.close().await.and(found)
    }

    async fn search(
        &self,
        mut archive: BoxStream<'static, Result<Bytes, EngineError>>,
        known: BTreeMap<PathBuf, FileState>,
    ) -> Result<bool, EngineError> {
        let (sender, queue) = mpsc::channel(2);
        let rest = archive.next().await.transpose()?.unwrap_or_default();
        let searching = tokio::task::spawn_blocking(move || has_other_entry(ChunkReader { queue, rest }, &known));
        while let Some(chunk) = archive.next().await.transpose()? {
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
        drop(sender);
        let found = searching.await.map_err(io::Error::other).flatten();
        found.map_err(|error| self.refused("read a path of the host", None, &error.to_string()))
    }

    /// Returns the digest of an existing path.
    pub async fn digest_of_path(&self, path: &str) -> Result<ArchiveDigest, EngineError> {
        let folder = self.open_path(path, "read").await?;
        let digest = self.digest_of(folder.pack(last_part(path))).await;
        folder.close().await.and(digest)
    }

    /// Writes an archive to a path that is missing or has no files.
    pub async fn unpack_path(
        &self,
        path: &str,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), EngineError> {
        let parent = self.open_parent(path).await?;
        let written = parent.unpack(Path::new(""), archive).await;
        parent.close().await.and(written)
    }

    /// Copies a path to a host where it is missing or has no files, as [`volume_copy::copy`] does.
    pub async fn copy_path(
        &self,
        path: &str,
        to: &Engine,
        progress: impl Fn(u64),
    ) -> Result<ArchiveDigest, EngineError> {
        let folder = self.open_path(path, "read").await?;
        let unpack = |archive| to.unpack_path(path, archive);
        let sent = volume_copy::send(self, folder.pack(last_part(path)), unpack, progress).await;
        folder.close().await.and(sent)
    }

    /// Returns whether a path is a symbolic link.
    pub async fn is_link(&self, path: &str) -> Result<bool, EngineError> {
        if !self.has_path(path).await? {
            return Ok(false);
        }
        let parent = self.open_parent(path).await?;
        let found = parent.state(last_part(path)).await;
        Ok(parent
            .close()
            .await
            .and(found)?
            .is_some_and(|found| found.kind == FileKind::Link))
    }

    /// Deletes a path with its content. A mount point stays as an empty folder, and the target of a
    /// symbolic link stays as it is.
    pub async fn delete_path(&self, path: &str) -> Result<(), EngineError> {
        let (parent, name) = (self.open_parent(path).await?, last_part(path));
        let mut deleted = parent.delete(name).await;
        if deleted.is_err() && matches!(parent.has_files(name).await, Ok(false)) {
            deleted = Ok(());
        }
        parent.close().await.and(deleted)
    }
}

fn has_other_entry(archive: impl Read, known: &BTreeMap<PathBuf, FileState>) -> io::Result<bool> {
    use tar::EntryType::{Block, Char, Directory, Fifo, Symlink};
    for entry in tar::Archive::new(archive).entries()? {
        let entry = entry?;
        let name: PathBuf = entry.path()?.components().skip(1).collect();
        let modified = i64::try_from(entry.header().mtime()?).unwrap_or(i64::MAX);
        let is_unwritten = match (entry.header().entry_type(), known.get(&name)) {
            (Directory | Block | Char | Fifo, _) => true,
            (_, None) => false,
            (Symlink, Some(state)) => (state.kind, state.modified.0) == (FileKind::Link, modified),
            (_, Some(state)) => (state.kind, state.size, state.modified.0) == (FileKind::File, entry.size(), modified),
        };
        if !is_unwritten {
            return Ok(true);
        }
    }
    Ok(false)
}
