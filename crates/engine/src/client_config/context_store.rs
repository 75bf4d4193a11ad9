//! Writes Docker contexts, in the format in which the `docker` command stores them.

use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::state::labels;
use hoist_base::private_file;

/// The contexts of one user.
pub struct ContextStore(PathBuf);

/// A context for a host of a pool.
#[derive(Debug, Clone)]
pub struct DockerContext {
    /// The name for `docker --context`.
    pub name: String,
    /// The name of the host.
    pub host: String,
    /// Such as `tcp://10.0.0.5:2376`.
    pub endpoint: String,
    /// The folder with `ca.pem`, `cert.pem` and `key.pem`. The context links to these files, so that
    /// it stays valid when they are renewed.
    pub certificates: Option<PathBuf>,
}

impl ContextStore {
    /// Opens the store below the client's folder, such as `~/.docker`.
    pub fn new(docker_config: &Path) -> Self {
        ContextStore(docker_config.join("contexts"))
    }

    /// Returns the file that describes a context.
    pub fn description(&self, name: &str) -> PathBuf {
        self.folder("meta", name).join("meta.json")
    }

    pub(super) fn certificates(&self, name: &str) -> PathBuf {
        self.folder("tls", name).join("docker")
    }

    fn folder(&self, kind: &str, name: &str) -> PathBuf {
        self.0.join(kind).join(hex::encode(Sha256::digest(name)))
    }

    /// Returns the sorted names of the contexts that were written for a pool.
    pub fn of_pool(&self, pool: &str) -> Vec<String> {
        let folders = std::fs::read_dir(self.0.join("meta")).into_iter().flatten().flatten();
        let names = folders.filter_map(|folder| {
            let found: Value = serde_json::from_slice(&std::fs::read(folder.path().join("meta.json")).ok()?).ok()?;
            let name = found["Name"].as_str()?;
            (found["Metadata"][labels::POOL] == pool).then(|| name.to_owned())
        });
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    /// Creates or replaces a context.
    ///
    /// # Errors
    ///
    /// A file cannot be written.
    pub fn write(&self, pool: &str, context: &DockerContext) -> io::Result<()> {
        self.remove(&context.name)?;
        if let Some(originals) = &context.certificates {
            let folder = self.certificates(&context.name);
            private_file::create_folder(&folder)?;
            for file in ["ca.pem", "cert.pem", "key.pem"] {
                symlink(originals.join(file), folder.join(file))?;
            }
        }
        let description = json!({
            "Name": context.name,
            "Metadata": {"Description": format!("host {} of pool {pool}", context.host), labels::POOL: pool},
            "Endpoints": {"docker": {"Host": context.endpoint, "SkipTLSVerify": false}},
        });
        // `docker` cannot list any context if one description is incomplete.
        private_file::write(&self.description(&context.name), description.to_string())
    }

    /// Removes a context, if it exists.
    ///
    /// # Errors
    ///
    /// A file cannot be removed.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        ["meta", "tls"]
            .iter()
            .try_for_each(|kind| match std::fs::remove_dir_all(self.folder(kind, name)) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                outcome => outcome,
            })
    }
}
