//! Writes the files of the state directory, which only their owner may read.
//!
//! A file gets its name only when its content is on the disk. After a power cut, it is therefore whole or as before.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use tempfile::NamedTempFile;

/// Creates a folder and its parents with mode 0700.
pub fn create_folder(folder: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Writes or replaces a file with mode 0600.
pub fn write(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    synced_next_to(path, content.as_ref())?.persist(path)?;
    sync_folder_of(path)
}

/// Writes a new file with mode 0600.
///
/// # Errors
///
/// [`io::ErrorKind::AlreadyExists`] if the file exists, which then stays as it is.
pub fn create(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    synced_next_to(path, content.as_ref())?.persist_noclobber(path)?;
    sync_folder_of(path)
}

/// Renames a synced file within its folder, and waits until the new name is on the disk.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)?;
    sync_folder_of(to)
}

fn synced_next_to(path: &Path, content: &[u8]) -> io::Result<NamedTempFile> {
    create_folder(folder_of(path))?;
    let mut file = NamedTempFile::new_in(folder_of(path))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    Ok(file)
}

fn sync_folder_of(path: &Path) -> io::Result<()> {
    match File::open(folder_of(path))?.sync_all() {
        // Some shared file systems cannot sync a folder.
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}

fn folder_of(path: &Path) -> &Path {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    folder.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn create_keeps_a_file_and_write_replaces_it() {
        let state = tempfile::tempdir().unwrap();
        let path = state.path().join("pool/key");
        create(&path, "first").unwrap();
        let refusal = create(&path, "second").unwrap_err();
        assert_eq!(refusal.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read(&path).unwrap(), b"first");
        write(&path, "third").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"third");
        assert_eq!(std::fs::read_dir(folder_of(&path)).unwrap().count(), 1);
    }
}
