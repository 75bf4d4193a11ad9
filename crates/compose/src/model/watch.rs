//! Defines what `watch` does when files change.

use std::path::PathBuf;

use super::hook::Hook;

/// An entry of `develop.watch`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WatchRule {
    /// The absolute path of a file or folder on the operator's machine.
    pub path: PathBuf,
    /// The action to run after a change.
    pub action: WatchAction,
    /// The location of `path` in the containers, for actions that copy files.
    pub target: Option<String>,
    /// The command of `sync+exec`.
    pub exec: Option<Hook>,
    /// Patterns of the files to watch, relative to `path`. Empty: all files.
    pub include: Vec<String>,
    /// Patterns of the files to ignore, relative to `path`.
    pub ignore: Vec<String>,
    /// Whether containers also get the files that have not changed.
    pub initial_sync: bool,
}

/// The values of `action`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum WatchAction {
    /// `sync`: copy the files into the containers.
    #[default]
    Sync,
    /// `sync+restart`: copy the files and restart the containers.
    SyncRestart,
    /// `sync+exec`: copy the files and run a command.
    SyncExec,
    /// `restart`: restart the containers.
    Restart,
    /// `rebuild`: build the image and replace the containers.
    Rebuild,
}
