//! Stores the SSH client key of a pool's local hosts on this machine.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::HostError;
use crate::key_pair::{KeyPair, PROGRAM, run, without_comment};
use crate::records::unless_missing;

pub(super) const CLIENT_KEY: &str = "id_ed25519";

/// The client key that all local hosts of a pool accept.
#[derive(Debug, Clone, PartialEq)]
pub struct ClientKey {
    pub file: PathBuf,
    /// `ssh-ed25519 AAAA…`, without a comment.
    pub public: String,
}

/// Returns the path of a pool's client key.
pub fn client_key_file(state: &Path, pool: &str) -> PathBuf {
    state.join("pools").join(pool).join(CLIENT_KEY)
}

/// Reads the pool's client key; `None` if the file does not exist.
pub async fn read_client_key(file: &Path) -> Result<Option<ClientKey>, HostError> {
    if !file.exists() {
        return Ok(None);
    }
    // Derive the public key from the private one. The `.pub` file is only for users and may be
    // outdated or missing.
    let mut command = Command::new(PROGRAM);
    command.args(["-y", "-P", "", "-f"]).arg(file);
    let public = run(command).await?;
    Ok(Some(ClientKey {
        file: file.to_owned(),
        public: without_comment(&public),
    }))
}

/// Writes a new client key. If two runs do this in parallel, the first one wins and both return its
/// key.
pub async fn write_client_key(file: &Path, pair: &KeyPair) -> Result<ClientKey, HostError> {
    let failed = |source| HostError::State {
        action: "writing",
        path: file.to_owned(),
        source,
    };
    match hoist_base::private_file::create(file, &pair.private) {
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {
            return read_client_key(file).await?.ok_or_else(|| failed(error));
        }
        created => created.map_err(failed)?,
    }
    hoist_base::private_file::write(&file.with_extension("pub"), format!("{}\n", pair.public)).map_err(failed)?;
    Ok(ClientKey {
        file: file.to_owned(),
        public: pair.public.clone(),
    })
}

/// Removes the pool's client key. A missing key is no error.
pub fn remove_client_key(file: &Path) -> Result<(), HostError> {
    for path in [file.to_owned(), file.with_extension("pub")] {
        unless_missing(std::fs::remove_file(&path)).map_err(|source| HostError::State {
            action: "removing",
            path,
            source,
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[tokio::test]
    async fn client_key_is_saved_with_owner_only_permissions() {
        let state = tempfile::tempdir().unwrap();
        let file = client_key_file(state.path(), "dev");
        assert_eq!(read_client_key(&file).await.unwrap(), None);
        let written = write_client_key(&file, &KeyPair::generate("test").await.unwrap())
            .await
            .unwrap();
        assert!(written.public.starts_with("ssh-ed25519 AAAA"), "{}", written.public);
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let folder = std::fs::metadata(file.parent().unwrap()).unwrap();
        assert_eq!(folder.permissions().mode() & 0o777, 0o700);
        assert_eq!(read_client_key(&file).await.unwrap(), Some(written));
    }

    #[tokio::test]
    async fn existing_client_key_is_not_overwritten() {
        let state = tempfile::tempdir().unwrap();
        let file = client_key_file(state.path(), "dev");
        let first = write_client_key(&file, &KeyPair::generate("first").await.unwrap())
            .await
            .unwrap();
        let second = write_client_key(&file, &KeyPair::generate("second").await.unwrap())
            .await
            .unwrap();
        assert_eq!(first, second);
    }

    #[tokio::test]
    async fn invalid_client_key_is_an_error() {
        let state = tempfile::tempdir().unwrap();
        let file = state.path().join(CLIENT_KEY);
        std::fs::write(&file, "not a key").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
        let error = read_client_key(&file).await.unwrap_err();
        assert!(matches!(error, HostError::Program { .. }), "{error}");
    }

    #[tokio::test]
    async fn removing_a_missing_client_key_succeeds() {
        let state = tempfile::tempdir().unwrap();
        let file = client_key_file(state.path(), "dev");
        write_client_key(&file, &KeyPair::generate("test").await.unwrap())
            .await
            .unwrap();
        remove_client_key(&file).unwrap();
        remove_client_key(&file).unwrap();
        assert!(std::fs::read_dir(file.parent().unwrap()).unwrap().next().is_none());
    }
}
