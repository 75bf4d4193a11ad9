//! Finds images that are older than their sources, and foresees builds in a dry run.

use super::Session;
use crate::builders::deployed;
use crate::builders::inputs;
use crate::state::built_from;
use hoist_compose::Service;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedService;
use hoist_engine::{ImageName, Observation, labels};
use hoist_plan::operations::revision::Applied;
use hoist_plan::resources::images;
use hoist_plan::{Intent, Note, Plan};

/// Stands for the id of an image that is not built yet.
pub(super) const NEW_BUILD: &str = "new build";

impl Session {
    /// Gives the images that the real command would build another id, unless they are known to have
    /// the present inputs.
    pub(super) async fn foresee_builds(&self, intent: &Intent, observed: &mut Observation) {
        let builder = self.builder.as_ref().map(|builder| builder.name.as_str());
        for service in images::to_build(&self.project, observed, builder, intent.images()) {
            if self.is_current(service, observed).await == Some(true) {
                continue;
            }
            let image = images::name(&self.project, service);
            if let Some(build) = observed.builds.get_mut(&image) {
                build.exact = build.exact.take().map(|_| ImageName::parse(NEW_BUILD));
            } else if let Some(found) = builder.and_then(|name| observed.images.get_mut(name)?.get_mut(&image)) {
                NEW_BUILD.clone_into(&mut found.id);
            }
        }
    }

    /// Returns whether the image of a service has the present inputs of its build, if that is known.
    async fn is_current(&self, service: &Service, observed: &Observation) -> Option<bool> {
        let (name, id) = self.built(service, observed)?;
        built_from::is_current(&self.operator, &name, id, &inputs::settings(&self.project, service)?).await
    }

    /// Returns the name and the id that the image of a service has on its builder.
    fn built<'a>(&'a self, service: &Service, observed: &'a Observation) -> Option<(ImageName, &'a str)> {
        let image = images::name(&self.project, service);
        match self.builders.of(&image).and_then(|builds| builds.parts.first()) {
            Some(part) => Some((part.name.clone(), &part.built.as_ref()?.id)),
            None => {
                let found = images::at_builder(observed, Some(&self.builder.as_ref()?.name), &image)?;
                Some((image, &found.id))
            }
        }
    }

    /// Returns whether an image exists, and nothing tells which sources it has: another program has built it, or
    /// Hoist with another state directory.
    async fn is_of_unknown_sources(&self, service: &Service, observed: &Observation) -> bool {
        let Some((name, id)) = self.built(service, observed) else {
            return false;
        };
        let has_sources = service.build.as_ref().is_some_and(|build| build.context.is_dir());
        if !has_sources || service.pull_policy.is_some() || built_from::is_own(&self.operator, &name, id) {
            return false;
        }
        let alias = observed.builds.get(&images::name(&self.project, service));
        let alias = alias.and_then(|build| build.exact.as_ref()).map(ImageName::as_str);
        let is_deployed = async {
            let (last, sources) = self.revisions().last_with_sources().await.logged()??;
            let builds = deployed::builds(&self.project, &last.applied)?;
            builds
                .iter()
                .find(|one| one.exact == id || Some(one.exact.as_str()) == alias)?;
            Some(deployed::sources_digest(&self.project, &self.operator, &builds).await? == sources)
        };
        is_deployed.await != Some(true)
    }

    /// Returns [`labels::REVISION_SOURCES`] for a new revision. Unless this machine has built what runs
    /// from its present sources, the former value stays: it matches only as long as its images run.
    pub(super) async fn sources_digest(&self, observed: &Observation, applied: &Applied) -> Option<String> {
        let own = async {
            observed.cluster.as_ref()?;
            let (builds, builder) = (deployed::builds(&self.project, applied)?, self.builder.as_ref()?);
            for one in &builds {
                let image = images::name(&self.project, one.service);
                // One host cannot stand in for the builders of several platforms.
                if self.builders.of(&image).is_some_and(|builds| builds.parts.len() > 1) {
                    return None;
                }
                let built = images::local_image_id(observed, Some(&builder.name), one.service, &image)?;
                (built == one.exact && self.is_current(one.service, observed).await?).then_some(())?;
            }
            deployed::sources_digest(&self.project, &self.operator, &builds).await
        };
        own.await.or_else(|| {
            observed
                .last_revision
                .as_ref()?
                .labels
                .get(labels::REVISION_SOURCES)
                .cloned()
        })
    }

    /// Returns a note for each image that the command leaves older than its source.
    pub(crate) async fn stale_images(&self, intent: &Intent, observed: &Observation, plan: &Plan) -> Vec<Note> {
        let mut notes = Vec::new();
        let Some(options) = intent.up().map(|options| options.images) else {
            return notes;
        };
        let project = &*self.project;
        for service in project
            .services
            .values()
            .filter(|service| intent.involves(project, service))
        {
            let (name, image) = (&service.name, images::name(project, service));
            let is_built = options.build || options.policy_of(service) == hoist_compose::model::PullPolicy::Build;
            let message = if observed.promoted.contains_key(&image) {
                let may_surprise =
                    self.promotion.is_none() && (service.build.is_some() || service.pull_policy.is_some());
                may_surprise.then(|| format!("image `{image}` stays as it was promoted"))
            } else if service.build.is_some() {
                let age = if is_built || options.no_build {
                    None
                } else {
                    match self.is_current(service, observed).await {
                        Some(is_current) => (!is_current).then_some("is older than its build context"),
                        None => (self.is_of_unknown_sources(service, observed).await)
                            .then_some("may be older than its build context, since Hoist has no record of its build"),
                    }
                };
                age.map(|age| format!("image `{image}` {age}; use `--build`, or run `hoist build {name}`"))
            } else if let Some(found) = observed.service(name) {
                let is_replaced = observed.pulled.contains_key(&image) || plan.images().contains(&image);
                (!is_replaced && self.has_newer_image(found, &image, observed).await).then(|| {
                    format!("service `{name}` runs an older `{image}` than its hosts have pulled; use `--pull always`")
                })
            } else {
                None
            };
            notes.extend(message.map(Note::of).filter(|note| !notes.contains(note)));
        }
        notes
    }

    /// Makes no call if the name of the image stands for what the replicas run.
    async fn has_newer_image(&self, service: &ObservedService, image: &ImageName, observed: &Observation) -> bool {
        let mut own = observed
            .replicas
            .iter()
            .filter(|found| found.labels.get(labels::TASK_SERVICE) == Some(&service.id));
        let differing = own.find_map(|replica| {
            let named = observed.images.get(&replica.host)?.get(image)?;
            let engine = self.pool.engines.hosts.get(&replica.host)?;
            let differs = replica.is_running() && named.id != replica.image_id;
            differs.then_some((engine, &named.id, &replica.image_id))
        });
        let Some((engine, named, running)) = differing.filter(|_| images::has_name(service, image)) else {
            return false;
        };
        let (Ok(named), Ok(running)) = tokio::join!(engine.inspect_image(named), engine.inspect_image(running)) else {
            return false;
        };
        // A list of images by their tags has no digests.
        let is_pulled = named.repo_digests.is_some_and(|digests| !digests.is_empty());
        let time = |created: Option<String>| created?.parse::<jiff::Timestamp>().ok();
        // The containerd image store has a digest for a copied image too.
        is_pulled
            && time(named.created) > time(running.created)
            && !matches!(engine.has_pulled(image).await, Ok(Some(false)))
    }
}
