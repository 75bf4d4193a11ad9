//! Visits the files below a folder.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::error::EngineError;

/// A file or folder of this machine that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {cause}", path.display())]
pub struct Unreadable {
    /// Its path.
    pub path: PathBuf,
    /// The answer of the operating system.
    pub cause: io::Error,
}

impl Unreadable {
    /// Returns a function that adds this path to an error.
    pub fn at(path: &Path) -> impl Fn(io::Error) -> Unreadable {
        move |cause| Unreadable {
            path: path.to_owned(),
            cause,
        }
    }
}

impl From<Unreadable> for io::Error {
    fn from(error: Unreadable) -> Self {
        io::Error::new(error.cause.kind(), error)
    }
}

impl From<Unreadable> for EngineError {
    fn from(Unreadable { path, cause }: Unreadable) -> Self {
        EngineError::BuildContext { path, source: cause }
    }
}

/// A file, folder, link or special file.
pub struct Entry<'a> {
    /// Its path on this machine.
    pub path: &'a Path,
    /// Its name in a list or an archive.
    pub name: &'a Path,
    /// Of a link itself, not of its target.
    pub metadata: Metadata,
}

impl Entry<'_> {
    /// Returns the name for a builder, which accepts only UTF-8.
    pub(crate) fn text_name(&self) -> io::Result<&str> {
        let invalid = || io::Error::new(ErrorKind::InvalidData, "its name is not UTF-8");
        self.name.to_str().ok_or_else(invalid)
    }
}

/// Returns whether the content of a folder is wanted.
type Visit<'a> = dyn FnMut(&Entry<'_>) -> io::Result<bool> + 'a;

/// Visits `path` under `name` and all below it, sorted by name, each folder before its content. Never
/// follows a link. Leaves out what does not exist any more.
///
/// # Errors
///
/// An entry cannot be read, or `visit` fails for it.
pub fn walk(path: &Path, name: &Path, visit: &mut Visit<'_>) -> Result<(), Unreadable> {
    let Some(metadata) = unless_gone(fs::symlink_metadata(path), path)? else {
        return Ok(());
    };
    let entry = Entry { path, name, metadata };
    if visit(&entry).map_err(Unreadable::at(path))? && entry.metadata.is_dir() {
        walk_below(path, name, visit)?;
    }
    Ok(())
}

/// Does the same as [`walk`] for the content of a folder, which itself may be a link.
pub fn walk_below(folder: &Path, name: &Path, visit: &mut Visit<'_>) -> Result<(), Unreadable> {
    let listed = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.file_name())).collect());
    let mut children: Vec<_> = unless_gone(listed, folder)?.unwrap_or_default();
    children.sort();
    (children.iter()).try_for_each(|child| walk(&folder.join(child), &name.join(child), visit))
}

fn unless_gone<T>(read: io::Result<T>, path: &Path) -> Result<Option<T>, Unreadable> {
    match read {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        other => other.map(Some).map_err(Unreadable::at(path)),
    }
}
