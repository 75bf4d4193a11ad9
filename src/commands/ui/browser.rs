//! Opens a link in the user's browser.

use std::io::{self, Write};
use std::process::Stdio;

use tempfile::NamedTempFile;

/// Starts the browser with a private file that leads to the link, because other users can read
/// arguments. The file exists until it is dropped.
pub(super) fn open(link: &str) -> io::Result<NamedTempFile> {
    let mut file = tempfile::Builder::new()
        .prefix("hoist-ui-")
        .suffix(".html")
        .tempfile()?;
    write!(
        file,
        "<!doctype html><title>Hoist</title><meta http-equiv=refresh content='0;url={link}'>"
    )?;
    let mut opener = tokio::process::Command::new(if cfg!(target_os = "macos") { "open" } else { "xdg-open" });
    opener
        .arg(file.path())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    // Ctrl-C must not end the browser.
    opener.process_group(0).spawn()?;
    Ok(file)
}
