//! Applies the pull policies and loads images from Glance before services are planned. Only then
//! can the plan tell which replicas run an older image.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use jiff::Timestamp;

use super::Session;
use super::promoted::Promoted;
use crate::error::{DeployError, StepError};
use crate::steps::images::{glance, is_local, missing, pull};
use hoist_compose::model::{PullPolicy, Service};
use hoist_engine::pull_record::PullRecord;
use hoist_engine::{EngineError, ImageName, labels};
use hoist_plan::Intent;
use hoist_plan::resources::{images, platforms};

impl Session {
    /// Pulls the images with the policy `always` or an interval that has passed, and checks that
    /// those with `never` exist.
    pub(crate) async fn with_pull_policies(
        mut self,
        intent: &Intent,
        promoted: &Promoted,
    ) -> Result<Self, DeployError> {
        let Some(options) = intent.up() else { return Ok(self) };
        let project = &Arc::clone(&self.project);
        for service in project.services.values() {
            let is_built = images::source(project, service).build.is_some() && !options.images.no_build;
            let image = images::name(project, service);
            if is_built || promoted.contains_key(&image) || !intent.involves(project, service) {
                continue;
            }
            let policy = options.images.policy_of(service);
            let exact = if policy == PullPolicy::Never {
                self.require(service, &image).await.map(|()| None)
            } else if service.glance_image().is_some() {
                let chosen = options.images.policy.or(service.pull_policy);
                let newest = options.images.pull || chosen != Some(PullPolicy::Missing);
                self.load_from_glance(service, newest).await.map(Some)
            } else {
                let pulling = async {
                    match policy {
                        PullPolicy::Always => self.pull(service, &image).await.map(Some),
                        PullPolicy::Refresh(interval) => {
                            let interval = if options.images.pull { Duration::ZERO } else { interval };
                            self.refresh(service, &image, interval).await.map(Some)
                        }
                        PullPolicy::Missing | PullPolicy::Build | PullPolicy::Never => Ok(None),
                    }
                };
                let pulled = self
                    .operator
                    .unless_interrupted(&format!("image `{image}`"), pulling)
                    .await?;
                pulled.map_err(|error| missing(&image, &service.name, &error))
            };
            if let Some(exact) = exact.map_err(|error| error.of_service(&service.name))? {
                // The plan checks that the hosts have an image without a registry.
                self.exact_images.extend(exact.is_id().then(|| exact.clone()));
                self.pulled.insert(image, exact);
            }
        }
        Ok(self)
    }

    async fn pull(&self, service: &Service, image: &ImageName) -> Result<ImageName, EngineError> {
        let context = self.step_context();
        let engines = context.engines_for(service).await?;
        let platform = platforms::of_service(&self.project, service);
        try_join_all(engines.iter().map(|engine| pull(&context, image, platform, engine))).await?;
        let Some(manager) = &self.pool.engines.manager else {
            return Ok(image.clone());
        };
        let credentials = context.credentials.for_image(image).await;
        Ok(image.with_digest(&manager.registry_digest(image, &credentials).await?))
    }

    /// Pulls an image unless all hosts of the service pulled the same one within the interval.
    /// Returns the image that they have, so that the next run completes an interrupted update
    /// without the registry.
    async fn refresh(
        &self,
        service: &Service,
        image: &ImageName,
        interval: Duration,
    ) -> Result<ImageName, EngineError> {
        let context = self.step_context();
        let engines = context.engines_for(service).await?;
        let records = || try_join_all(engines.iter().map(|engine| engine.pull_record(image)));
        let mut found = records().await?;
        let now = Timestamp::now();
        // The content of a digest never changes.
        let is_current = |record: &PullRecord| image.has_digest() || is_recent(record, interval, now);
        let manager = self.pool.engines.manager.as_ref();
        let differ = manager.is_some() && shared_digests(&found).is_empty();
        if differ || !found.iter().all(|record| record.as_ref().is_some_and(is_current)) {
            let platform = platforms::of_service(&self.project, service);
            try_join_all(engines.iter().map(|engine| pull(&context, image, platform, engine))).await?;
            found = records().await?;
        }
        let Some(manager) = manager.filter(|_| !image.has_digest()) else {
            return Ok(image.clone());
        };
        let mut same: Vec<ImageName> = shared_digests(&found)
            .iter()
            .map(|one| image.with_digest(one))
            .collect();
        if same.len() > 1 {
            // Another digest of the same image is no reason to replace replicas.
            let project = format!("{}={}", labels::PROJECT, self.project.name);
            let running = manager.services(&[&project]).await?;
            let runs = running
                .iter()
                .filter_map(images::image_of)
                .find(|runs| same.contains(runs));
            same.extend(runs);
        }
        match same.pop() {
            Some(exact) => Ok(exact),
            None => {
                let credentials = context.credentials.for_image(image).await;
                Ok(image.with_digest(&manager.registry_digest(image, &credentials).await?))
            }
        }
    }

    async fn load_from_glance(&self, service: &Service, newest: bool) -> Result<ImageName, StepError> {
        let context = self.step_context();
        glance::provide(&context, service, &context.engines_for(service).await?, newest).await
    }

    async fn require(&self, service: &Service, image: &ImageName) -> Result<(), StepError> {
        let context = self.step_context();
        if let Some(builder) = &self.builder
            && let Some(found) = builder.image(image.as_str()).await?
            && (service.build.is_some() || is_local(&context, builder, image, &found).await)
        {
            // The hosts get it from this machine.
            return Ok(());
        }
        for engine in context.engines_for(service).await? {
            if engine.image(image.as_str()).await?.is_none() {
                let reason = format!("{} does not have it, and the pull policy is `never`", engine.name);
                return Err(StepError::image_missing(image, &service.name, reason));
            }
        }
        Ok(())
    }
}

/// Returns whether an image was pulled within the interval. The clock of a host may be ahead.
fn is_recent(record: &PullRecord, interval: Duration, now: Timestamp) -> bool {
    let age = record.time.map(|time| now.duration_since(time).unsigned_abs());
    age.is_some_and(|age| age < interval)
}

/// Returns the digests that the image has on all hosts.
fn shared_digests(records: &[Option<PullRecord>]) -> BTreeSet<String> {
    let digests = records.iter().map(|record| record.clone().unwrap_or_default().digests);
    digests.reduce(|shared, own| &shared & &own).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_is_recent_only_within_its_interval() {
        let now = "2025-03-02T12:00:00Z".parse().unwrap();
        for (time, expected) in [
            ("2025-03-01T12:00:01Z", true),
            ("2025-03-01T12:00:00Z", false),
            ("2025-03-02T12:00:05Z", true),
            ("2030-01-01T00:00:00Z", false),
            ("0001-01-01T00:00:00Z", false),
        ] {
            let record = PullRecord {
                time: time.parse().ok(),
                ..PullRecord::default()
            };
            assert_eq!(is_recent(&record, Duration::from_secs(86_400), now), expected, "{time}");
        }
    }

    #[test]
    fn digest_is_shared_only_if_all_hosts_have_it() {
        let with = |digests: &[&str]| {
            Some(PullRecord {
                time: None,
                digests: digests.iter().map(ToString::to_string).collect(),
            })
        };
        assert_eq!(
            shared_digests(&[with(&["a", "b"]), with(&["b"])]),
            ["b".to_owned()].into()
        );
        assert!(shared_digests(&[with(&["a"]), with(&["b"])]).is_empty());
        assert!(shared_digests(&[with(&["a"]), None]).is_empty());
    }
}
