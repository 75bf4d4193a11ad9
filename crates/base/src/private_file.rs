//! Writes the files of the state directory, which only their owner may read.

use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates a folder and its parents with mode 0700.
pub fn create_folder(folder: &Path) -> std::io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Writes a file with mode 0600. Replaces it at once, so that an interruption leaves no partial
/// one.
pub fn write(path: &Path, content: impl AsRef<[u8]>) -> std::io::Result<()> {
    let folder = path.parent().unwrap_or(Path::new("."));
    create_folder(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(content.as_ref())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
