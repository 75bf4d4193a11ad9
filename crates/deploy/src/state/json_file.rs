//! Reads and writes small JSON files in the state directory.

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns the content of a file; `None` if it is missing or invalid.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Writes a file that only the user can read.
pub(crate) fn write(path: &Path, content: &impl Serialize) -> std::io::Result<()> {
    hoist_base::private_file::write(path, serde_json::to_vec_pretty(content)?)
}
