//! Remembers the hosts of projects that this machine has deployed. Later, the name of a project is
//! enough to confirm, roll back or cancel.
//!
//! Stores only the host settings of the Compose file, and nothing about running services.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::json_file;
use crate::error::DeployError;
use hoist_compose::Project;

/// The part of a project's Compose file that defines its hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownProject {
    /// The directory that relative paths refer to.
    pub directory: PathBuf,
    /// A valid Compose file without services.
    pub compose: String,
}

/// Stores the host settings of a project.
///
/// # Errors
///
/// The state directory cannot be written.
pub fn remember(state: &Path, project: &Project) -> Result<(), DeployError> {
    let known = KnownProject {
        directory: project.directory.clone(),
        compose: project.hosts_part.clone(),
    };
    let path = path(state, &project.name);
    if recall(state, &project.name).as_ref() == Some(&known) {
        return Ok(());
    }
    json_file::write(&path, &known).map_err(|error| DeployError::content("state file", path.display(), error))
}

/// Returns the stored host settings of a project. `None` if there are none or they cannot be read.
pub fn recall(state: &Path, project: &str) -> Option<KnownProject> {
    json_file::read(&path(state, project))
}

/// Returns all stored projects with their names, the most recently changed one last.
pub fn all(state: &Path) -> Vec<(String, KnownProject)> {
    let mut files: Vec<_> = std::fs::read_dir(state.join("projects"))
        .into_iter()
        .flatten()
        .flatten()
        .collect();
    files.sort_by_cached_key(|file| file.metadata().and_then(|data| data.modified()).ok());
    let known = files.into_iter().filter_map(|file| {
        let name = file.file_name().to_str()?.strip_suffix(".json")?.to_owned();
        recall(state, &name).map(|known| (name, known))
    });
    known.collect()
}

fn path(state: &Path, project: &str) -> PathBuf {
    state.join("projects").join(format!("{project}.json"))
}
