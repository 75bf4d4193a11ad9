//! Reads the contents of configs and secrets, and computes the keyed digests that detect changes.
//!
//! Contents go to engines only. They never appear in `Debug` output, events or errors.

pub(in crate::deploy) mod bind_sources;
mod certificates;

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use hmac::{Hmac, Mac};
use sha2::Sha256;

use crate::deploy::error::DeployError;
use crate::plan::{ObjectKind, digest};
use hoist_compose::Project;
use hoist_compose::model::{FileObject, FileSource};

/// The contents of configs and secrets, with their keyed digests.
#[derive(Default)]
pub struct Contents {
    configs: HashMap<String, Vec<u8>>,
    secrets: HashMap<String, Vec<u8>>,
    /// Digests by the key in the Compose file. Without the pool's key, a digest reveals nothing
    /// about the content.
    pub config_digests: BTreeMap<String, String>,
    pub secret_digests: BTreeMap<String, String>,
    /// The sources of bind mounts, by their path in the project folder.
    pub(in crate::deploy) sources: BTreeMap<PathBuf, bind_sources::BindSource>,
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
        let mut contents = Contents::default();
        let used = |references: fn(&hoist_compose::Service) -> &Vec<hoist_compose::model::FileReference>,
                    name: &str| {
            project
                .services
                .values()
                .any(|service| references(service).iter().any(|reference| reference.source == name))
        };
        for (name, object) in project
            .configs
            .iter()
            .filter(|(name, _)| used(|service| &service.configs, name))
        {
            if let Some(content) = content_of("config", name, object)? {
                contents.configs.insert(name.clone(), content);
            }
        }
        for (name, object) in project
            .secrets
            .iter()
            .filter(|(name, _)| used(|service| &service.secrets, name))
        {
            if let Some(content) = content_of("secret", name, object)? {
                contents.secrets.insert(name.clone(), content);
            }
        }
        contents.secrets.extend(certificates::read(project)?);
        Ok(contents)
    }

    /// Adds the sources of bind mounts. Without `read`, they count as missing on this machine, so
    /// the hosts keep what they have. A project from a revision must not be read.
    pub(in crate::deploy) fn with_sources(mut self, project: &Project, read: bool) -> Result<Contents, DeployError> {
        self.sources = bind_sources::of(project, read)?;
        Ok(self)
    }

    /// Computes the digests with a key that only the pool's operators have.
    pub fn with_digests(mut self, key: &[u8]) -> Contents {
        let digests = |all: &HashMap<String, Vec<u8>>| {
            all.iter()
                .map(|(name, content)| (name.clone(), keyed_digest(key, content)))
                .collect()
        };
        self.config_digests = digests(&self.configs);
        self.secret_digests = digests(&self.secrets);
        for source in self.sources.values_mut() {
            source.digest = source.description().map(|text| keyed_digest(key, text.as_bytes()));
        }
        self
    }

    /// Returns the content of a config or secret by its key in the Compose file.
    pub(in crate::deploy) fn get(&self, kind: ObjectKind, key: &str) -> Option<&[u8]> {
        let all = match kind {
            ObjectKind::Config => &self.configs,
            ObjectKind::Secret => &self.secrets,
        };
        all.get(key).map(Vec::as_slice)
    }
}

/// Reads a config or secret; `None` if it is external.
pub(in crate::deploy) fn content_of(
    kind: &'static str,
    key: &str,
    object: &FileObject,
) -> Result<Option<Vec<u8>>, DeployError> {
    let fail = |reason: String| DeployError::Content {
        kind,
        key: key.to_owned(),
        reason,
    };
    match &object.source {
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

fn keyed_digest(key: &[u8], content: &[u8]) -> String {
    // HMAC accepts keys of any length, so this never fails.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else {
        return String::new();
    };
    mac.update(content);
    digest::hexadecimal(&mac.finalize().into_bytes())
}
