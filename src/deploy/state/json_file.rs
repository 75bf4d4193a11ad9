//! Reads and writes small JSON files in the state directory.

use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns the content of a file; `None` if it is missing or invalid.
pub(in crate::deploy) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Writes a file. Only the user can enter the folders that this creates.
pub(in crate::deploy) fn write(path: &Path, content: &impl Serialize) -> std::io::Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    // Replace the file at once, so that an interruption leaves no partial one.
    let unfinished = path.with_extension(format!("{}.new", std::process::id()));
    std::fs::write(&unfinished, serde_json::to_vec_pretty(content)?)?;
    std::fs::rename(&unfinished, path)
}
