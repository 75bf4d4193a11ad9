//! Provides the key for the digests that detect changed configs and secrets.
//!
//! For a pool, it is the pool key, which all its operators have. For a single engine, it is a file
//! in the state directory.

use std::io;
use std::path::Path;

use crate::error::DeployError;
use crate::operator::Operator;
use hoist_base::private_file;
use hoist_compose::{Project, Service};
use hoist_plan::resources::project_files;

/// Returns the key for the digests that detect changed configs and secrets. It belongs to the pool,
/// so that all of its operators compute the same digests.
pub(crate) fn of_project(project: &Project, operator: &Operator) -> Result<Vec<u8>, DeployError> {
    let certified = |service: &Service| {
        service
            .ingress
            .iter()
            .any(|route| route.tls.is_some() || route.options.automatic_tls)
    };
    if project_files::sources(project).is_empty()
        && project.configs.is_empty()
        && project.secrets.is_empty()
        && !project.services.values().any(certified)
    {
        return Ok(Vec::new());
    }
    of(
        &operator.state,
        (!project.hosts.is_empty()).then_some(project.pool.name.as_str()),
    )
}

/// Returns the key of a project's pool, whether the project needs digests or not.
pub fn of_pool(project: &Project, operator: &Operator) -> Result<Vec<u8>, DeployError> {
    of(&operator.state, Some(&project.pool.name))
}

/// Returns the key of a pool, or that of this machine's own engine.
///
/// # Errors
///
/// The state directory cannot be read or written, or the key is empty.
pub(super) fn of(state: &Path, pool: Option<&str>) -> Result<Vec<u8>, DeployError> {
    if let Some(pool) = pool {
        let key =
            hoist_bootstrap::pki::pool_key(state, pool).map_err(|error| DeployError::Cluster(error.of_pool(pool)))?;
        // A pool without hosts has no stored digests to compare with.
        return Ok(key.unwrap_or_default());
    }
    let path = state.join("digest-key");
    read_or_create(&path).map_err(|error| DeployError::content("digest key", path.display(), error))
}

fn read_or_create(path: &Path) -> io::Result<Vec<u8>> {
    if !path.try_exists()? {
        let mut key = [0_u8; 32];
        aws_lc_rs::rand::fill(&mut key).map_err(|_| io::Error::other("no random numbers"))?;
        match private_file::create(path, key) {
            // Another process was first, and its key counts.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => created?,
        }
    }
    let key = std::fs::read(path)?;
    if key.is_empty() {
        return Err(io::Error::other(
            "the file is empty; restore it, or delete it to get a new key, with which `hoist up` replaces all \
             containers that have configs or secrets",
        ));
    }
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_key_is_reused_and_refused_if_empty() {
        let state = tempfile::tempdir().unwrap();
        let path = state.path().join("digest-key");
        let key = of(state.path(), None).unwrap();
        assert_eq!(key.len(), 32);
        assert_eq!(of(state.path(), None).unwrap(), key);

        std::fs::write(&path, "").unwrap();
        let refusal = of(state.path(), None).unwrap_err().to_string();
        assert!(refusal.contains("is empty"), "{refusal}");

        std::fs::remove_file(&path).unwrap();
        assert_ne!(of(state.path(), None).unwrap(), key);
        assert_eq!(std::fs::read_dir(state.path()).unwrap().count(), 1);
    }
}
