//! Lists files of the operator's machine, and mirrors them into containers. Needs no program in the
//! container, which does not even have to run.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::query_parameters::UploadToContainerOptions;
use futures_util::stream;
use serde::{Deserialize, Serialize};

use crate::build::context::{CHUNK, append, in_background, unreadable};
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
pub enum Owner {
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

fn unless_gone<T>(read: io::Result<T>, path: &Path) -> io::Result<Option<T>> {
    match read {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(io::Error::new(
            error.kind(),
            format!("cannot read {}: {error}", path.display()),
        )),
    }
}

/// Lists `path` under `name`, and everything below it, except for names that one of `ignored`
/// excludes. Follows no symbolic link. A missing path has no entries.
///
/// # Errors
///
/// A folder cannot be read. The message contains its path.
pub fn scan(path: &Path, name: &Path, ignored: &[(PathBuf, Ignore)]) -> io::Result<BTreeMap<PathBuf, FileState>> {
    let mut found = BTreeMap::new();
    let mut waiting = vec![(path.to_owned(), name.to_owned())];
    while let Some((path, name)) = waiting.pop() {
        let (mut is_excluded, mut has_exceptions) = (false, true);
        // Each list has the prefix that makes a name relative to the root of its patterns.
        for (prefix, ignore) in ignored {
            let text = below(prefix, &name).to_string_lossy().into_owned();
            if !text.is_empty() && ignore.excludes(&text) {
                is_excluded = true;
                has_exceptions &= ignore.may_take_back_in(&text);
            }
        }
        if !has_exceptions {
            continue;
        }
        let Some(metadata) = unless_gone(fs::symlink_metadata(&path), &path)? else {
            continue;
        };
        let kind = match metadata.file_type() {
            kind if kind.is_dir() => FileKind::Folder,
            kind if kind.is_file() => FileKind::File,
            kind if kind.is_symlink() => FileKind::Link,
            _ => continue,
        };
        if kind == FileKind::Folder {
            let entries = fs::read_dir(&path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
            let entries = unless_gone(entries, &path)?.unwrap_or_default();
            waiting.extend(entries.iter().map(|entry| (entry.path(), name.join(entry.file_name()))));
        }
        if !is_excluded {
            let modified = (metadata.mtime(), metadata.mtime_nsec());
            found.insert(name, FileState::new(kind, metadata.mode(), metadata.len(), modified));
        }
    }
    Ok(found)
}

fn pack(writer: &mut dyn Write, files: &[(PathBuf, PathBuf)], owner: Owner) -> Result<(), EngineError> {
    let mut archive = tar::Builder::new(BufWriter::with_capacity(CHUNK, writer));
    for (name, path) in files {
        let metadata = fs::symlink_metadata(path).map_err(|error| unreadable(path, error))?;
        let ids = match owner {
            Owner::Same => (metadata.uid().into(), metadata.gid().into()),
            Owner::Ids(user, group) => (user, group),
            Owner::Named => (0, 0),
        };
        append(&mut archive, path, &name.to_string_lossy(), &metadata, ids)?;
    }
    archive
        .into_inner()
        .and_then(|mut writer| writer.flush())
        .map_err(|error| unreadable(Path::new(""), error))
}

impl Engine {
    /// Streams files into an existing folder of a container. Each has its name in that folder, and
    /// its path on this machine.
    pub async fn send_files(
        &self,
        container: &str,
        folder: &Path,
        files: Vec<(PathBuf, PathBuf)>,
        owner: Owner,
    ) -> Result<(), EngineError> {
        if files.is_empty() {
            return Ok(());
        }
        let (mut chunks, packing) = in_background(move |writer| pack(writer, &files, owner));
        let options = UploadToContainerOptions {
            path: folder.display().to_string(),
            copy_uidgid: (owner == Owner::Named).then(|| "true".to_owned()),
            ..UploadToContainerOptions::default()
        };
        let body = bollard::body_try_stream(stream::poll_fn(move |context| chunks.poll_recv(context)));
        let patient = self.with_timeout(UPLOAD_TIMEOUT);
        let sent = patient.docker.upload_to_container(container, Some(options), body).await;
        let action = "copy files";
        match packing.await {
            Ok(Err(EngineError::BuildContext { path, source })) if source.kind() != ErrorKind::BrokenPipe => {
                Err(self.refused(action, None, &format!("cannot read {}: {source}", path.display())))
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
    /// The API has no call for this. But an engine removes what is in the way of an archive's entry
    /// before it reads the entry's type, and creates nothing for an unknown type.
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
