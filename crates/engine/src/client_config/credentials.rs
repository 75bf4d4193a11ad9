//! Holds the credentials that a call sends to registries.

use std::collections::{BTreeMap, HashMap};

use bollard::auth::DockerCredentials;

use crate::api::image_name::ImageName;

/// The name of Docker Hub in `config.json` and for credential helpers.
pub(crate) const DOCKER_HUB: &str = "https://index.docker.io/v1/";

/// Credentials by registry. [`Logins`](super::logins::Logins) finds them.
#[derive(Clone, Default)]
pub struct Credentials {
    by_registry: BTreeMap<String, DockerCredentials>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Credentials").field(&self.by_registry.keys()).finish()
    }
}

impl FromIterator<(String, DockerCredentials)> for Credentials {
    fn from_iter<I: IntoIterator<Item = (String, DockerCredentials)>>(found: I) -> Self {
        Credentials {
            by_registry: found.into_iter().collect(),
        }
    }
}

impl Credentials {
    /// Returns whether there is no login.
    pub fn is_empty(&self) -> bool {
        self.by_registry.is_empty()
    }

    /// Returns the credentials for the registry of an image.
    pub(crate) fn for_image(&self, image: &ImageName) -> Option<DockerCredentials> {
        self.by_registry.get(image.registry()?).cloned()
    }

    /// Returns all credentials, with the keys that the engine's builder expects
    /// (`X-Registry-Config`).
    pub(crate) fn for_build(&self) -> HashMap<String, DockerCredentials> {
        self.by_registry
            .iter()
            .map(|(registry, found)| (key_of(registry).to_owned(), found.clone()))
            .collect()
    }
}

/// Returns the name that the Docker client uses for a registry: its host, except for Docker Hub.
pub(super) fn key_of(registry: &str) -> &str {
    if registry == "docker.io" { DOCKER_HUB } else { registry }
}
