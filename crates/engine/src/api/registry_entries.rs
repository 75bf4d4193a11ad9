//! Asks registries about images, through an engine. Nothing is pulled.
//!
//! The engine fetches the manifest for that, which Docker Hub may count as a pull. So a handle keeps each
//! answer, and a command asks once for each image.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::OnceCell;

use super::image_name::ImageName;
use super::images::{ImageProperties, platform};
use super::rate_limit;
use crate::client_config::credentials::Credentials;
use crate::error::EngineError;
use crate::models::DistributionInspect;

use crate::transport::connection::Engine;

/// An image, and whether the question has a login.
type Question = (ImageName, bool);

/// The answers of registries. A question that has failed is asked again.
#[derive(Debug, Clone, Default)]
pub(crate) struct RegistryEntries(Arc<Mutex<HashMap<Question, Arc<OnceCell<DistributionInspect>>>>>);

impl Engine {
    /// Returns the digest of an image in its registry.
    pub async fn registry_digest(&self, name: &ImageName, credentials: &Credentials) -> Result<String, EngineError> {
        let entry = self.registry_entry(name, credentials).await;
        let digest = entry.map_err(|error| self.about_image(name, error))?.descriptor.digest;
        digest.ok_or_else(|| self.image_error(name, "the registry returned no digest".to_owned()))
    }

    /// Returns the platforms of an image in its registry.
    pub async fn registry_properties(
        &self,
        name: &ImageName,
        credentials: &Credentials,
    ) -> Result<ImageProperties, EngineError> {
        let listed = self.registry_entry(name, credentials).await?.platforms;
        Ok(ImageProperties {
            platforms: listed
                .into_iter()
                .filter_map(|one| platform(one.os, one.architecture))
                .collect(),
            size: None,
        })
    }

    /// Returns whether the registry has this image.
    ///
    /// # Errors
    ///
    /// The registry does not answer, or denies access to a repository that may be private.
    pub async fn registry_has(&self, name: &ImageName, credentials: &Credentials) -> Result<bool, EngineError> {
        // Docker Hub denies access to repositories that do not exist. None is private among those
        // without a user's name.
        let is_public = name.repository().is_some_and(|repository| !repository.contains('/'));
        match self.registry_entry(name, credentials).await {
            Ok(_) => Ok(true),
            Err(error) if error.is_not_found() => Ok(false),
            Err(EngineError::Call {
                status: Some(401 | 403),
                ..
            }) if is_public => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Checks that the registry offers an image to this engine now, whatever it has answered before.
    pub async fn check_registry(&self, name: &ImageName, credentials: &Credentials) -> Result<(), EngineError> {
        let answer = self.ask_registry(name, credentials).await;
        answer.map(drop).map_err(|error| self.about_image(name, error))
    }

    async fn registry_entry(
        &self,
        name: &ImageName,
        credentials: &Credentials,
    ) -> Result<DistributionInspect, EngineError> {
        let question = (name.clone(), credentials.for_image(name).is_some());
        let entry = {
            let mut entries = self.registry_entries.0.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(entries.entry(question).or_default())
        };
        let answer = entry.get_or_try_init(|| self.ask_registry(name, credentials));
        answer.await.cloned()
    }

    async fn ask_registry(
        &self,
        name: &ImageName,
        credentials: &Credentials,
    ) -> Result<DistributionInspect, EngineError> {
        let answer = self
            .docker
            .inspect_registry_image(name.as_str(), credentials.for_image(name));
        answer.await.map_err(self.failed("query the registry"))
    }

    /// Turns a refusal of the registry into an error about the image.
    fn about_image(&self, name: &ImageName, error: EngineError) -> EngineError {
        match error {
            EngineError::Call { message, .. } => self.image_error(name, message),
            other => other,
        }
    }

    fn image_error(&self, name: &ImageName, reason: String) -> EngineError {
        EngineError::Image {
            engine: self.name.clone(),
            image: name.to_string(),
            reason: rate_limit::explain(name, reason),
        }
    }
}
