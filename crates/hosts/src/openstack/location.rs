//! Remembers on this machine in which project and region of a cloud a pool is.
//!
//! After a change of `cloud` or `region`, Hoist finds no servers. Without this record, it would
//! create the pool a second time and leave the first one running.

use std::fs;
use std::path::{Path, PathBuf};

use super::error::CloudError;
use super::request::CloudService;
use super::session::CloudSession;

/// The file with the location of one pool.
#[derive(Debug)]
pub struct LocationRecord {
    pool: String,
    folder: PathBuf,
}

/// Describes the project and region of a login.
///
/// # Errors
///
/// The region has no Nova.
pub fn of(session: &CloudSession) -> Result<String, CloudError> {
    let project = session.project_id.as_deref().unwrap_or_default();
    Ok(format!(
        "region `{}` of project {project}",
        session.endpoint(CloudService::Compute)?.region
    ))
}

impl LocationRecord {
    pub fn new(state: &Path, pool: &str) -> LocationRecord {
        LocationRecord {
            pool: pool.to_owned(),
            folder: state.join("pools").join(pool),
        }
    }

    fn file(&self) -> PathBuf {
        self.folder.join("cloud")
    }

    /// Fails if the pool was last seen in another location.
    ///
    /// # Errors
    ///
    /// [`CloudError::Configuration`] with both locations.
    pub fn check(&self, location: &str) -> Result<(), CloudError> {
        match fs::read_to_string(self.file()) {
            Ok(known) if !known.is_empty() && known != location => Err(CloudError::Configuration {
                message: format!(
                    "pool `{}` is in {known}, but `cloud` and `region` now select {location}",
                    self.pool
                ),
                hint: format!(
                    "restore them, or set another `x-pool.name` for a second pool; if the servers no longer exist, delete {}",
                    self.file().display()
                ),
            }),
            _ => Ok(()),
        }
    }

    /// Stores the location; an empty one after the pool was removed.
    ///
    /// # Errors
    ///
    /// [`CloudError::File`].
    pub fn store(&self, location: &str) -> Result<(), CloudError> {
        if fs::read_to_string(self.file()).unwrap_or_default() == location {
            return Ok(());
        }
        hoist_base::private_file::write(&self.file(), location)
            .map_err(|source| CloudError::file("writing", &self.file(), source))
    }
}
