//! Reads the passphrase of a backup from a file. As an argument, other users could see it.

use std::path::Path;

use crate::cli::error::CliError;

/// Returns the first line of a file, which must not be empty.
pub fn read(path: &Path) -> Result<String, CliError> {
    let text = std::fs::read_to_string(path).map_err(CliError::unreadable(path))?;
    let line = text.lines().next().filter(|line| !line.is_empty());
    line.map(str::to_owned).ok_or_else(|| CliError::Usage {
        message: format!("the first line of {} is empty", path.display()),
        hint: Some("write the passphrase there".to_owned()),
    })
}
