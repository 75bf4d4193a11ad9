//! Applies the pull policies `always` and `never` before services are planned. Only then can the
//! plan tell which replicas run an older image.

use futures_util::future::try_join_all;

use super::DeploymentSession;
use crate::deploy::error::{DeployError, StepError};
use crate::deploy::steps::images::{missing, pull};
use crate::plan::Intent;
use crate::plan::resources::images;
use hoist_compose::model::{PullPolicy, Service};
use hoist_engine::{EngineError, ImageName};

impl DeploymentSession<'_> {
    /// Pulls the images with the policy `always`, and checks that those with `never` exist.
    pub(in crate::deploy) async fn with_pull_policies(mut self, intent: &Intent) -> Result<Self, DeployError> {
        let Some(options) = intent.up() else { return Ok(self) };
        let project = self.project;
        for service in project.services.values() {
            let is_built = images::source(project, service).build.is_some() && !options.images.no_build;
            if is_built || !intent.involves(project, service) {
                continue;
            }
            let image = images::name(project, service);
            match options.images.policy_of(service) {
                PullPolicy::Always => {
                    let subject = format!("image `{image}`");
                    let pulled = self
                        .operator
                        .unless_interrupted(&subject, self.pull(service, &image))
                        .await?;
                    let exact =
                        pulled.map_err(|error| missing(&image, &service.name, &error).of_service(&service.name))?;
                    self.pulled.insert(image, exact);
                }
                PullPolicy::Never => self
                    .require(service, &image)
                    .await
                    .map_err(|error| error.of_service(&service.name))?,
                PullPolicy::Missing | PullPolicy::Build => {}
            }
        }
        Ok(self)
    }

    async fn pull(&self, service: &Service, image: &ImageName) -> Result<ImageName, EngineError> {
        let deployment = self.deployment();
        let engines = deployment.engines_for(service).await?;
        try_join_all(
            engines
                .iter()
                .map(|engine| pull(&deployment, image, service.platform.as_deref(), engine)),
        )
        .await?;
        let Some(manager) = &self.pool.engines.manager else {
            return Ok(image.clone());
        };
        let credentials = deployment.credentials.for_image(image).await;
        Ok(image.with_digest(&manager.registry_digest(image, &credentials).await?))
    }

    async fn require(&self, service: &Service, image: &ImageName) -> Result<(), StepError> {
        if let Some(builder) = self.builder
            && let Some(found) = builder.image(image.as_str()).await?
            && (found.digest.is_none() || service.build.is_some())
        {
            // The hosts get it from this machine.
            return Ok(());
        }
        let deployment = self.deployment();
        for engine in deployment.engines_for(service).await? {
            if engine.image(image.as_str()).await?.is_none() {
                return Err(StepError::ImageMissing {
                    image: image.to_string(),
                    service: service.name.clone(),
                    reason: format!("{} does not have it, and the pull policy is `never`", engine.name),
                });
            }
        }
        Ok(())
    }
}
