//! The Git commit from which this program is built.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// `main` calls this. If a library had the commit, each new one would compile all crates above it.
pub fn set(commit: &'static str) {
    COMMIT.get_or_init(|| commit.trim());
}

/// Returns `None` for a build without Git.
pub fn get() -> Option<&'static str> {
    COMMIT.get().copied().filter(|commit| !commit.is_empty())
}
