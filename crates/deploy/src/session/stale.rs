//! Finds images that are older than their sources, and foresees builds in a dry run.

use super::Session;
use crate::builders::deployed;
use crate::builders::sources::ExistingBuilds;
use hoist_engine::EngineError;
use hoist_engine::observation::ObservedService;
use hoist_engine::{ImageName, Observation, labels};
use hoist_plan::operations::revision::{self, Applied};
use hoist_plan::resources::images;
use hoist_plan::{Intent, Note, Plan};

/// Stands for the id of an image that is not built yet.
pub(super) const NEW_BUILD: &str = "new build";

impl Session {
    /// Gives the images that the real command would build another id, unless they are known to have
    /// the present inputs.
    pub(super) async fn foresee_builds(&self, intent: &Intent, observed: &mut Observation) {
        let builder = self.builder.as_ref().map(|builder| builder.name.as_str());
        observed.outdated_builds = self.existing_builds(observed).outdated(intent).await;
        for service in images::to_build(&self.project, observed, builder, intent.images()) {
            if self.existing_builds(observed).is_current(service).await == Some(true) {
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

    fn existing_builds<'a>(&'a self, observed: &'a Observation) -> ExistingBuilds<'a> {
        ExistingBuilds {
            project: &self.project,
            operator: &self.operator,
            builders: &self.builders,
            observed,
            here: self.builder.as_ref().map(|builder| builder.name.as_str()),
        }
    }

    /// Adds [`Observation::kept_builds`]. An outdated image of this machine may be older than the one that runs.
    pub(super) async fn observe_kept_builds(&self, observed: &mut Observation) -> Result<(), EngineError> {
        let must_not_build = self.intent.as_ref().is_some_and(|intent| intent.images().no_build);
        if !must_not_build || !observed.target().is_cluster() {
            return Ok(());
        }
        for (name, applied) in revision::running(observed) {
            let (Some(service), Some(exact)) = (self.project.services.get(&name), applied.image) else {
                continue;
            };
            let image = images::name(&self.project, service);
            let is_renamed = observed
                .service(&name)
                .is_some_and(|found| !images::has_name(found, &image));
            if !is_renamed
                && !observed.promoted.contains_key(&image)
                && self.existing_builds(observed).is_current(service).await == Some(false)
            {
                observed.kept_builds.insert(image, ImageName::parse(&exact));
            }
        }
        let exact = observed.kept_builds.values().cloned().collect();
        self.observe_exact(exact, observed).await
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
                (built == one.exact && self.existing_builds(observed).is_current(one.service).await?).then_some(())?;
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
            } else if observed.kept_builds.contains_key(&image) {
                Some(format!(
                    "image `{image}` stays as it runs, although its sources have changed"
                ))
            } else if service.build.is_some() {
                // A pool gets a new build instead.
                let existing = self.existing_builds(observed);
                let age = if is_built || options.no_build || !project.hosts.is_empty() {
                    None
                } else {
                    match existing.is_current(service).await {
                        Some(is_current) => (!is_current).then_some("is older than its build context"),
                        None => (existing.is_of_unknown_sources(service))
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
