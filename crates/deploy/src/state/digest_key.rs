//! Provides the key for the digests that detect changed configs and secrets.
//!
//! For a pool, it is the pool key, which all its operators have. For a single engine, it is a file
//! in the state directory.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::error::DeployError;
use crate::operator::Operator;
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
/// The state directory cannot be read or written.
pub(super) fn of(state: &Path, pool: Option<&str>) -> Result<Vec<u8>, DeployError> {
    let fail = |path: &Path, error: std::io::Error| DeployError::content("digest key", path.display(), error);
    if let Some(pool) = pool {
        let key =
            hoist_bootstrap::pki::pool_key(state, pool).map_err(|error| DeployError::Cluster(error.of_pool(pool)))?;
        // A pool without hosts has no stored digests to compare with.
        return Ok(key.unwrap_or_default());
    }
    let path = state.join("digest-key");
    let existing = || match std::fs::read(&path) {
        // An interrupted run of an older version can have left an empty file.
        Ok(key) => Ok(Some(key).filter(|key| !key.is_empty())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(fail(&path, error)),
    };
    if let Some(key) = existing()? {
        return Ok(key);
    }
    std::fs::create_dir_all(state).map_err(|error| fail(state, error))?;
    let mut key = [0_u8; 32];
    aws_lc_rs::rand::fill(&mut key).map_err(|_| fail(&path, std::io::Error::other("no random numbers")))?;
    // Other processes see the whole key or none.
    let new = state.join(format!("digest-key.{}", std::process::id()));
    let written = std::fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&new)
        .and_then(|mut file| file.write_all(&key));
    written.map_err(|error| fail(&new, error))?;
    let linked = std::fs::hard_link(&new, &path);
    if linked.is_err() {
        // Another process created the key first, so use that one.
        if let Some(key) = existing()? {
            std::fs::remove_file(&new).map_err(|error| fail(&new, error))?;
            return Ok(key);
        }
        std::fs::rename(&new, &path).map_err(|error| fail(&path, error))?;
        return Ok(key.to_vec());
    }
    std::fs::remove_file(&new).map_err(|error| fail(&new, error))?;
    Ok(key.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_key_is_reused_and_replaced_if_empty() {
        let state = tempfile::tempdir().unwrap();
        let key = of(state.path(), None).unwrap();
        assert_eq!(key.len(), 32);
        assert_eq!(of(state.path(), None).unwrap(), key);
        std::fs::write(state.path().join("digest-key"), "").unwrap();
        let new = of(state.path(), None).unwrap();
        assert_eq!((new.len(), of(state.path(), None).unwrap() == new), (32, true));
        assert_eq!(std::fs::read_dir(state.path()).unwrap().count(), 1);
    }
}
