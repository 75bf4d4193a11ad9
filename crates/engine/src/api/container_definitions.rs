//! Reads how containers were created: their own settings and those of their images.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::{EngineError, if_exists};
use crate::models;
use crate::state::labels;
use crate::state::observation::{ContainerDefinition, ObservedContainer};
use crate::transport::connection::Engine;

/// Maximum number of images or containers that are inspected at the same time.
const AT_ONCE: usize = 8;

/// Settings of images by image id. The id is a digest that covers the image's configuration, so
/// entries never become stale.
pub(crate) type ImageConfigs = Arc<Mutex<HashMap<String, Arc<models::ImageConfig>>>>;

impl Engine {
    /// Adds the definition to each container. A container that was removed in the meantime gets
    /// none.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn with_definitions(
        &self,
        containers: Vec<ObservedContainer>,
    ) -> Result<Vec<ObservedContainer>, EngineError> {
        let images = self.image_configs(&containers).await?;
        let define = |mut container: ObservedContainer| {
            let image = images.get(&container.image_id).map(Arc::clone);
            async move {
                let Some(found) = if_exists(self.inspect_container(&container.id).await)? else {
                    return Ok(container);
                };
                let networks = found.network_settings.and_then(|settings| settings.networks);
                let state = found.state.unwrap_or_default();
                let started = state.started_at.and_then(|at| at.parse::<jiff::Timestamp>().ok());
                container.definition = Some(Arc::new(ContainerDefinition {
                    config: found.config.unwrap_or_default(),
                    host_config: found.host_config.unwrap_or_default(),
                    networks: networks.unwrap_or_default().into_iter().collect(),
                    image,
                    started: started.map(|started| started.as_second()),
                    error: crate::error::without_environment(state.error.unwrap_or_default()),
                }));
                Ok::<_, EngineError>(container)
            }
        };
        stream::iter(containers)
            .map(define)
            .buffered(AT_ONCE)
            .try_collect()
            .await
    }

    /// Does the same as [`Self::with_definitions`] only for the replicas that have ended and are no
    /// tasks, to find [those that should run](ObservedContainer::failed_start).
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn with_failures(&self, mut all: Vec<ObservedContainer>) -> Result<Vec<ObservedContainer>, EngineError> {
        let is_replica = |found: &ObservedContainer| {
            found.labels.contains_key(labels::PROJECT)
                && !found.labels.contains_key(labels::TASK)
                && !found.is_one_off()
        };
        let ended = all
            .extract_if(.., |found| found.state == "exited" && is_replica(found))
            .collect();
        all.extend(self.with_definitions(ended).await?);
        Ok(all)
    }

    /// Returns the settings of the images of these containers by image id. An image can be missing:
    /// `docker rmi --force` removes it although a stopped container uses it.
    pub(super) async fn image_configs(
        &self,
        containers: &[ObservedContainer],
    ) -> Result<HashMap<String, Arc<models::ImageConfig>>, EngineError> {
        let ids: BTreeSet<String> = containers.iter().map(|found| found.image_id.clone()).collect();
        let found: Vec<Option<_>> = stream::iter(ids)
            .map(|id| async move {
                let config = self.image_config(&id).await?;
                Ok::<_, EngineError>(config.map(|config| (id, config)))
            })
            .buffer_unordered(AT_ONCE)
            .try_collect()
            .await?;
        Ok(found.into_iter().flatten().collect())
    }

    async fn image_config(&self, id: &str) -> Result<Option<Arc<models::ImageConfig>>, EngineError> {
        let known = || self.image_configs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = known().get(id) {
            return Ok(Some(Arc::clone(found)));
        }
        let Some(image) = if_exists(self.inspect_image(id).await)? else {
            return Ok(None);
        };
        let found = Arc::new(image.config.unwrap_or_default());
        known().insert(id.to_owned(), Arc::clone(&found));
        Ok(Some(found))
    }
}
