//! Inspects the images and the data of the services that a command may change, before it plans.
//!
//! Only an image tells where its containers keep data, and only a host can read an image. So a new one is pulled here,
//! on a host that is likely to need it anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::{join_all, try_join_all};

use super::Session;
use super::stale::NEW_BUILD;
use crate::error::DeployError;
use crate::steps::images::{missing, pull};
use hoist_compose::model::{PullPolicy, Service};
use hoist_engine::error::Logged;
use hoist_engine::images::ImageSettings;
use hoist_engine::{Engine, EngineError, ImageName, Observation};
use hoist_plan::Intent;
use hoist_plan::data::implicit;
use hoist_plan::databases::postgres::{self, VersionFiles};
use hoist_plan::resources::images::ImageOptions;
use hoist_plan::resources::next_image::NextImage;
use hoist_plan::resources::platforms;

/// A service that a command may change, with its next image.
pub(crate) type Changing<'a> = (&'a Service, NextImage);

/// The result of [`Session::inspect`].
pub(crate) struct Inspected {
    /// The session whose project has its implicit volumes, if it lacked any.
    pub session: Option<Arc<Session>>,
    /// Why an image is unknown. The command must not deploy then, but the errors of its plan explain more.
    pub unpulled: Option<DeployError>,
}

impl Session {
    /// Returns the services of a pool that an intent may change. It leaves out those of an `up` with nothing to do, so
    /// that this needs no call.
    pub(crate) async fn may_change(&self, observed: &Observation, intent: &Intent) -> Vec<Changing<'_>> {
        let project = &*self.project;
        if !observed.target().is_cluster() {
            return Vec::new();
        }
        let last = self.revisions().last(observed).await.logged().flatten();
        let is_deployed = last.is_some_and(|last| last.applied.project == project.canonical.loadable_yaml());
        let mut changing = Vec::new();
        for service in project.services.values() {
            if !intent.selects(project, service) || implicit::ends(project, service) {
                continue;
            }
            let next = NextImage::of(project, service, self.situation(observed), intent);
            let is_scaled = intent.replicas(&service.name).is_some();
            if !next.runs_already || is_scaled || !(is_deployed || intent.keeps_definitions()) {
                changing.push((service, next));
            }
        }
        changing
    }

    /// Adds the settings of images and the versions of databases to an observation. `changing` are the services of
    /// [`Self::may_change`].
    pub(crate) async fn inspect(
        &self,
        observed: &mut Observation,
        intent: Option<&Intent>,
        changing: Vec<Changing<'_>>,
    ) -> Result<Inspected, DeployError> {
        let mut by_image: BTreeMap<&ImageName, (&Service, &NextImage)> = BTreeMap::new();
        for (service, next) in &changing {
            by_image.entry(&next.image).or_insert((service, next));
        }
        let options = intent.map(Intent::images).unwrap_or_default();
        let asked = by_image.values().enumerate();
        let asked: Vec<_> = asked
            .map(|(turn, (service, next))| self.settings(service, next, options, turn))
            .collect();
        let mut answers = Vec::new();
        if !asked.is_empty() {
            answers = self.operator.unless_interrupted("the images", join_all(asked)).await?;
        }
        let mut unpulled = None;
        for (image, answer) in by_image.keys().zip(answers) {
            match answer {
                Ok(None) => {}
                Ok(Some(settings)) => {
                    let users = changing.iter().filter(|(_, next)| next.image == **image);
                    let entries = users.map(|(service, _)| (service.name.clone(), settings.clone()));
                    observed.image_settings.extend(entries);
                }
                Err(error) => unpulled = unpulled.or(Some(error)),
            }
        }
        let completed = implicit::complete(&self.project, observed, intent).map(Arc::new);
        let project = completed.as_ref().unwrap_or(&self.project);
        for (service, next) in &changing {
            let service = &project.services[&service.name];
            if next.runs_already && postgres::keeps_its_files(project, service, observed) {
                continue;
            }
            for files in postgres::version_files(project, service, observed) {
                if let Some(version) = self.read_version(&files).await? {
                    observed.postgres_versions.insert(service.name.clone(), version);
                    break;
                }
            }
        }
        let session = completed.map(|project| Arc::new(self.with_project(project)));
        Ok(Inspected { session, unpulled })
    }

    /// Returns `None` if the image is not built yet, or a dry run would have to pull it. `turn` spreads the pulls of
    /// new services over the hosts.
    async fn settings(
        &self,
        service: &Service,
        next: &NextImage,
        options: ImageOptions,
        turn: usize,
    ) -> Result<Option<ImageSettings>, DeployError> {
        if let Some(known) = self.image_settings.lock().get(&next.image) {
            return Ok(Some(known.clone()));
        }
        let may_pull = next.is_pulled && !self.is_dry_run && options.policy_of(service) != PullPolicy::Never;
        let mut found = None;
        if !(may_pull && next.follows_its_tag) {
            found = self.present_settings(next).await?;
        }
        if found.is_none() && may_pull {
            found = match self.pulled_settings(service, next, turn).await {
                Ok(pulled) => pulled,
                // Hosts that have the image do without its registry.
                Err(error) => {
                    let present = self.present_settings(next).await?;
                    Some(present.ok_or_else(|| missing(&next.image, &service.name, &error).of_service(&service.name))?)
                }
            };
        }
        let known = found.iter().map(|settings| (next.image.clone(), settings.clone()));
        self.image_settings.lock().extend(known);
        Ok(found)
    }

    async fn present_settings(&self, next: &NextImage) -> Result<Option<ImageSettings>, EngineError> {
        for (name, image) in next.copies.iter().filter(|(_, image)| image.as_str() != NEW_BUILD) {
            let builder = self.builder.as_ref().filter(|builder| builder.name == *name);
            if let Some(engine) = self.pool.engines.hosts.get(name).or(builder)
                && let Some(settings) = engine.image_settings(image).await?
            {
                return Ok(Some(settings));
            }
        }
        Ok(None)
    }

    /// Tries one host of each processor, because the image may exist for only one of them.
    async fn pulled_settings(
        &self,
        service: &Service,
        next: &NextImage,
        turn: usize,
    ) -> Result<Option<ImageSettings>, EngineError> {
        let mut hosts: Vec<_> = next.hosts.iter().collect();
        if !next.has_a_host && !hosts.is_empty() {
            hosts.rotate_left(turn % next.hosts.len());
        }
        let mut processors = BTreeSet::new();
        hosts.retain(|(_, processor)| processors.insert(processor));
        let engines = hosts.iter().filter_map(|(host, _)| self.pool.engines.hosts.get(host));
        let context = self.step_context();
        let platform = platforms::of_service(&self.project, service);
        let mut outcome = Ok(None);
        for engine in engines.collect::<Vec<&Engine>>() {
            match pull(&context, &next.image, platform, engine).await {
                Ok(()) => return engine.image_settings(&next.image).await,
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    async fn read_version(&self, place: &VersionFiles) -> Result<Option<u32>, EngineError> {
        let Some(engine) = self.pool.engines.hosts.get(&place.host) else {
            return Ok(None);
        };
        if hoist_plan::data::is_path(&place.source) && !engine.has_path(&place.source).await? {
            return Ok(None);
        }
        let folder = engine.open_to_read(&place.source).await?;
        let reads: Vec<_> = place.files.iter().map(|file| folder.read(file)).collect();
        let contents = try_join_all(reads).await;
        folder.close().await?;
        let first = contents?.into_iter().flatten().next();
        Ok(first.and_then(|content| postgres::number(&String::from_utf8_lossy(&content))))
    }
}
