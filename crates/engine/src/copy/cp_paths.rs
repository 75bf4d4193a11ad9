//! Decides where a copy goes, by the rules of `docker cp`. They are the same in both directions.

use std::io;
use std::path::{Component, Path, PathBuf};

/// The kind of file at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathState {
    Nothing,
    File,
    Folder,
}

/// The file or folder to copy.
pub struct CopySource {
    pub path: PathBuf,
    /// The name of the copy if the destination is an existing folder; empty if only the content of
    /// the source is copied. It comes from the command line, never from a container.
    pub name: PathBuf,
    is_folder: bool,
}

impl CopySource {
    pub fn new(written: &str, path: PathBuf, is_folder: bool) -> CopySource {
        let last = written.trim_end_matches('/').rsplit('/').next();
        let name = last.filter(|name| !matches!(*name, "." | "..")).unwrap_or_default();
        CopySource {
            path,
            name: name.into(),
            is_folder,
        }
    }

    /// Returns the folder that receives the copy, and its name there. The arguments describe the
    /// destination.
    pub fn resolve_target(
        &self,
        written: &str,
        path: &Path,
        existing: PathState,
    ) -> Result<(PathBuf, PathBuf), &'static str> {
        match (existing, path.parent().zip(path.file_name())) {
            (PathState::Folder, _) => Ok((path.to_owned(), self.name.clone())),
            (PathState::File, _) if self.is_folder => Err("a folder cannot replace a file"),
            (_, Some((folder, name))) if self.is_folder || !names_folder(written) => Ok((folder.into(), name.into())),
            _ => Err("the destination folder does not exist"),
        }
    }
}

/// Returns whether the end of a path marks it as a folder.
pub fn names_folder(written: &str) -> bool {
    matches!(written.rsplit('/').next(), Some("" | "." | ".."))
}

/// Returns an absolute path without `.` and `..`. Relative paths start at the container's root.
pub fn in_container(written: &str) -> PathBuf {
    let mut path = PathBuf::from("/");
    for part in Path::new(written).components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => {
                path.pop();
            }
            _ => {}
        }
    }
    path
}

/// Adds the path to an error of the file system.
pub fn located(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
