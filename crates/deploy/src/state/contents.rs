//! Reads the contents of configs and secrets, and computes the keyed digests that detect changes.
//!
//! Contents go to engines only. They never appear in `Debug` output, events or errors.

pub mod bind_sources;
pub mod in_cluster;
mod receivers;
pub(crate) mod routes;
#[doc(hidden)]
pub mod withheld;

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::error::DeployError;
use hoist_base::difference::confidential::SecretValues;
use hoist_compose::Project;
use hoist_compose::model::{Encrypted, FileObject, FileSource};
use hoist_plan::{ObjectKind, digest};

/// The contents of configs and secrets, with their keyed digests.
#[derive(Clone, Default)]
pub struct Contents {
    configs: HashMap<String, Vec<u8>>,
    secrets: HashMap<String, Vec<u8>>,
    /// Digests by the key in the Compose file. Without the pool's key, a digest reveals nothing
    /// about the content.
    pub config_digests: BTreeMap<String, String>,
    pub secret_digests: BTreeMap<String, String>,
    /// The sources of bind mounts, by their path in the project folder.
    pub sources: BTreeMap<PathBuf, bind_sources::BindSource>,
}

impl std::fmt::Debug for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Contents({} configs, {} secrets)",
            self.configs.len(),
            self.secrets.len()
        )
    }
}

impl Contents {
    /// Reads the configs and secrets that the project's services use.
    ///
    /// # Errors
    ///
    /// [`DeployError::Content`] if a file cannot be read or an environment variable is not set.
    pub fn read(project: &Project) -> Result<Contents, DeployError> {
        Contents::default().with_files(project)
    }

    /// Reads those contents of a project that are still missing.
    pub(crate) fn with_files(mut self, project: &Project) -> Result<Contents, DeployError> {
        let assumed = |kind, key: &str| {
            project
                .encrypted
                .assumed
                .as_ref()?
                .get(&withheld::key_of(kind, key))
                .cloned()
        };
        for (kind, key, object) in used(project) {
            let word = if kind == ObjectKind::Config { "config" } else { "secret" };
            if let Some(digest) = assumed(kind, key) {
                let all = if kind == ObjectKind::Config {
                    &mut self.config_digests
                } else {
                    &mut self.secret_digests
                };
                all.entry(key.clone()).or_insert(digest);
            } else if !self.has(kind, key)
                && let Some(content) = content_of(word, key, object)?
            {
                self.insert(kind, key, content);
            }
        }
        for secret in routes::all(project) {
            if let Some(digest) = assumed(ObjectKind::Secret, &secret.key) {
                self.secret_digests.entry(secret.key).or_insert(digest);
            } else if !self.has(ObjectKind::Secret, &secret.key) {
                self.insert(ObjectKind::Secret, &secret.key, secret.content()?);
            }
        }
        Ok(self)
    }

    /// Reads the files that `x-pool` names. A backup does not decide them.
    ///
    /// # Errors
    ///
    /// As for [`Contents::read`].
    pub fn read_pool_files(&mut self, project: &Project) -> Result<(), DeployError> {
        for secret in routes::all(project).iter().filter(|secret| secret.is_of_pool()) {
            self.insert(ObjectKind::Secret, &secret.key, secret.content()?);
        }
        Ok(())
    }

    pub(crate) fn secret_values(&self) -> SecretValues {
        SecretValues::of(self.secrets.values())
    }

    /// Adds a content that comes from no file.
    pub fn insert(&mut self, kind: ObjectKind, key: &str, content: Vec<u8>) {
        let all = match kind {
            ObjectKind::Config => &mut self.configs,
            ObjectKind::Secret => &mut self.secrets,
        };
        all.insert(key.to_owned(), content);
    }

    /// Returns whether a content is known, or at least its digest.
    pub(crate) fn has(&self, kind: ObjectKind, key: &str) -> bool {
        let digests = if kind == ObjectKind::Config {
            &self.config_digests
        } else {
            &self.secret_digests
        };
        self.get(kind, key).is_some() || digests.contains_key(key)
    }

    /// Returns the key of a content that `Contents::with_files` would read.
    pub fn first_missing(&self, project: &Project) -> Option<String> {
        let objects = used(project).filter(|(_, _, object)| !object.external);
        let certificates = routes::all(project)
            .into_iter()
            .map(|secret| (ObjectKind::Secret, secret.key));
        let mut all = objects.map(|(kind, key, _)| (kind, key.clone())).chain(certificates);
        all.find(|(kind, key)| !self.has(*kind, key)).map(|(_, key)| key)
    }

    /// Adds the sources of bind mounts. Without `read`, they count as missing on this machine, so
    /// the hosts keep what they have. A project from a revision must not be read.
    pub(crate) fn with_sources(mut self, project: &Project, read: bool) -> Result<Contents, DeployError> {
        self.sources = bind_sources::of(project, read)?;
        Ok(self)
    }

    /// Computes the digests with a key that only the pool's operators have.
    pub fn with_digests(mut self, key: &[u8]) -> Contents {
        let digests = |all: &HashMap<String, Vec<u8>>| {
            all.iter()
                .map(|(name, content)| (name.clone(), keyed_digest(key, content)))
                .collect::<Vec<_>>()
        };
        self.config_digests.extend(digests(&self.configs));
        self.secret_digests.extend(digests(&self.secrets));
        for source in self.sources.values_mut() {
            source.digest = source.description().map(|text| keyed_digest(key, text.as_bytes()));
        }
        self
    }

    /// Returns the content of a config or secret by its key in the Compose file.
    pub(crate) fn get(&self, kind: ObjectKind, key: &str) -> Option<&[u8]> {
        let all = match kind {
            ObjectKind::Config => &self.configs,
            ObjectKind::Secret => &self.secrets,
        };
        all.get(key).map(Vec::as_slice)
    }
}

/// Returns the configs and secrets that the project's services use, with their keys.
fn used(project: &Project) -> impl Iterator<Item = (ObjectKind, &String, &FileObject)> {
    let configs = (project.configs.iter()).map(|(key, object)| (ObjectKind::Config, key, object));
    let secrets = (project.secrets.iter()).map(|(key, object)| (ObjectKind::Secret, key, object));
    configs.chain(secrets).filter(|(kind, key, _)| {
        let mut references = project.services.values().flat_map(|service| match kind {
            ObjectKind::Config => &service.configs,
            ObjectKind::Secret => &service.secrets,
        });
        references.any(|reference| reference.source == **key)
    })
}

/// Returns whether only a command or `sops` has the content.
#[doc(hidden)]
pub fn is_withheld(source: &FileSource) -> bool {
    match source {
        FileSource::Command(_) => true,
        FileSource::File(path) => hoist_base::sops::is_encrypted(path),
        FileSource::Content(text) | FileSource::Environment { value: Some(text), .. } => {
            text.contains(Encrypted::PLACEHOLDER)
        }
        _ => false,
    }
}

/// Reads a config or secret; `None` if it is external.
pub(crate) fn content_of(kind: &'static str, key: &str, object: &FileObject) -> Result<Option<Vec<u8>>, DeployError> {
    let fail = |reason: String| DeployError::content(kind, key, reason);
    // A config may be meant to stay encrypted.
    let is_read_as_it_is = kind == "config" && matches!(object.source, FileSource::File(_));
    let not_fetched =
        || fail("it needs a command or `sops`, which Hoist runs only to deploy the Compose file".to_owned());
    match &object.source {
        FileSource::Command(_) => Err(not_fetched()),
        source if !is_read_as_it_is && is_withheld(source) => Err(not_fetched()),
        FileSource::Fetched(content) => Ok(Some(content.clone())),
        FileSource::External => Ok(None),
        FileSource::File(path) => std::fs::read(path)
            .map(Some)
            .map_err(|error| fail(format!("cannot read {}: {error}", path.display()))),
        FileSource::Content(text) => Ok(Some(text.clone().into_bytes())),
        FileSource::Environment { value: Some(value), .. } => Ok(Some(value.clone().into_bytes())),
        FileSource::Environment { variable, value: None } => {
            Err(fail(format!("the environment variable `{variable}` is not set")))
        }
    }
}

pub fn keyed_digest(key: &[u8], content: &[u8]) -> String {
    // HMAC accepts keys of any length, so this never fails.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else {
        return String::new();
    };
    mac.update(content);
    digest::hexadecimal(&mac.finalize().into_bytes())
}
