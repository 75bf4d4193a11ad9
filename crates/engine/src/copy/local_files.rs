//! Lists files of the operator's machine, and mirrors them into containers. Needs no program in the
//! container, which does not even have to run.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::query_parameters::UploadToContainerOptions;
use futures_util::stream;
use serde::{Deserialize, Serialize};

use crate::archive::{Entry, Packer, Unreadable, in_background, walk};
use crate::build::dockerignore::Ignore;
use crate::error::{EngineError, unless_missing};
use crate::transport::connection::Engine;

/// The engine responds only after it has received all files.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3600);

/// The types of files that are copied. Sockets, pipes and devices are not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileKind {
    /// A folder, without its content.
    Folder,
    /// A regular file.
    File,
    /// A symbolic link.
    Link,
}

/// The metadata by which a change of a file is detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileState {
    /// The type of the file.
    pub kind: FileKind,
    /// The permissions, such as `0o644`.
    pub mode: u32,
    /// In bytes; 0 for a folder.
    pub size: u64,
    /// Seconds since the epoch, and nanoseconds; 0 for a folder.
    pub modified: (i64, i64),
}

impl FileState {
    fn new(kind: FileKind, mode: u32, size: u64, modified: (i64, i64)) -> Self {
        let (size, modified) = if kind == FileKind::Folder {
            (0, (0, 0))
        } else {
            (size, modified)
        };
        FileState {
            kind,
            mode: mode & 0o777,
            size,
            modified,
        }
    }

    /// Returns whether this is an unchanged copy of `original`. Archives have whole seconds.
    pub fn is_copy_of(&self, original: &FileState) -> bool {
        (self.kind, self.size, self.modified) == (original.kind, original.size, (original.modified.0, 0))
    }
}

/// The owner of copied files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileOwner {
    /// The ids that each file has on the operator's machine.
    Same,
    /// The ids of a user and a group.
    Ids(u64, u64),
    /// The user of the container, which the engine looks up by its name.
    Named,
}

/// Joins two paths. Unlike [`Path::join`], an empty `name` adds no slash.
pub fn below(root: impl AsRef<Path>, name: impl AsRef<Path>) -> PathBuf {
    root.as_ref().components().chain(name.as_ref().components()).collect()
}

/// Lists `path` under `name`, and everything below it, except for names that one of `ignored`
/// excludes. Follows no symbolic link. A missing path has no entries.
///
/// # Errors
///
/// A folder cannot be read. The message contains its path.
pub fn scan(path: &Path, name: &Path, ignored: &[(PathBuf, Ignore)]) -> io::Result<BTreeMap<PathBuf, FileState>> {
    let mut found = BTreeMap::new();
    walk(path, name, &mut |Entry { name, metadata, .. }| {
        let (mut is_excluded, mut has_exceptions) = (false, true);
        // Each list has the prefix that makes a name relative to the root of its patterns.
        for (prefix, ignore) in ignored {
            let text = below(prefix, name).to_string_lossy().into_owned();
            if !text.is_empty() && ignore.excludes(&text) {
                is_excluded = true;
                has_exceptions &= ignore.may_include_again(&text);
            }
        }
        let kind = match metadata.file_type() {
            kind if kind.is_dir() => FileKind::Folder,
            kind if kind.is_file() => FileKind::File,
            kind if kind.is_symlink() => FileKind::Link,
            _ => return Ok(false),
        };
        if !is_excluded {
            let modified = (metadata.mtime(), metadata.mtime_nsec());
            found.insert(
                name.to_path_buf(),
                FileState::new(kind, metadata.mode(), metadata.len(), modified),
            );
        }
        Ok(has_exceptions)
    })?;
    Ok(found)
}

fn pack(writer: impl Write, files: &[(PathBuf, PathBuf)], owner: FileOwner) -> Result<(), Unreadable> {
    let mut packer = Packer::new(writer);
    let ids = match owner {
        FileOwner::Same => None,
        FileOwner::Ids(user, group) => Some((user, group)),
        FileOwner::Named => Some((0, 0)),
    };
    for (name, path) in files {
        let added = fs::symlink_metadata(path).and_then(|metadata| packer.add(&Entry { path, name, metadata }, ids));
        added.map_err(Unreadable::at(path))?;
    }
    packer.finish().map(drop).map_err(Unreadable::at(Path::new("")))
}

impl Engine {
    /// Streams files into an existing folder of a container. Each has its name in that folder, and
    /// its path on this machine.
    pub async fn send_files(
        &self,
        container: &str,
        folder: &Path,
        files: Vec<(PathBuf, PathBuf)>,
        owner: FileOwner,
    ) -> Result<(), EngineError> {
        if files.is_empty() {
            return Ok(());
        }
        let (mut chunks, packing) = in_background(move |writer| pack(writer, &files, owner));
        let options = UploadToContainerOptions {
            path: folder.display().to_string(),
            copy_uidgid: (owner == FileOwner::Named).then(|| "true".to_owned()),
            ..UploadToContainerOptions::default()
        };
        let body = bollard::body_try_stream(stream::poll_fn(move |context| chunks.poll_recv(context)));
        let long_running = self.with_timeout(UPLOAD_TIMEOUT);
        let sent = long_running
            .docker
            .upload_to_container(container, Some(options), body)
            .await;
        let action = "copy files";
        match packing.await {
            Ok(Err(error)) if error.cause.kind() != ErrorKind::BrokenPipe => {
                Err(self.refused(action, None, &error.to_string()))
            }
            _ => sent.map_err(self.failed(action)),
        }
    }

    /// Returns the state of a file in a container; `None` if one of the two does not exist.
    pub(crate) async fn file_state(&self, container: &str, path: &Path) -> Result<Option<FileState>, EngineError> {
        // The bits of Go's `fs.FileMode`.
        const FOLDER: u32 = 1 << 31;
        const LINK: u32 = 1 << 27;
        let Some(found) = self.path_status(container, &path.to_string_lossy()).await? else {
            return Ok(None);
        };
        let kind = match found.mode & (FOLDER | LINK) {
            FOLDER => FileKind::Folder,
            LINK => FileKind::Link,
            _ => FileKind::File,
        };
        let time: jiff::Timestamp = found.mtime.parse().unwrap_or_default();
        let modified = (time.as_second(), time.subsec_nanosecond().into());
        Ok(Some(FileState::new(kind, found.mode, found.size, modified)))
    }

    /// Deletes a file of a container, or a folder with its content. It need not exist.
    ///
    /// The API has no call for this. But an engine removes an existing file at the path of an
    /// archive's entry before it reads the entry's type, and creates nothing for an unknown type.
    pub async fn delete_file(&self, container: &str, path: &Path) -> Result<(), EngineError> {
        let sent = self
            .send_entry(container, path, tar::EntryType::new(b'Z'), Path::new("-"))
            .await;
        if self.file_state(container, path).await?.is_none() {
            return Ok(());
        }
        unless_missing(sent)?;
        Err(self.refused(&format!("delete `{}`", path.display()), None, "the engine keeps it"))
    }

    /// Sends one entry without content. Its folder must exist.
    pub(crate) async fn send_entry(
        &self,
        container: &str,
        path: &Path,
        kind: tar::EntryType,
        target: &Path,
    ) -> Result<(), EngineError> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(0);
        header.set_mode(0o777);
        let mut archive = tar::Builder::new(Vec::new());
        let packed = archive.append_link(&mut header, path.file_name().unwrap_or_default(), target);
        let packed = packed.and_then(|()| archive.into_inner()).map(bytes::Bytes::from);
        let folder = path.parent().unwrap_or(path).to_string_lossy();
        self.upload_archive(container, &folder, stream::iter([packed])).await
    }
}
