//! Removes images from hosts, and finds out which ones must stay.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use jiff::Timestamp;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::revisions::Revisions;
use crate::steps::previous_version;
use hoist_compose::Project;
use hoist_compose::model::ImagePruning;
use hoist_engine::error::{cause_chain, unless_missing};
use hoist_engine::image_list::ListedImage;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, EngineError, Engines, ImageName, labels};
use hoist_plan::resources::{images, old_images, own_names};

/// The exact images of all services and revisions of a pool, of all projects.
pub(crate) struct NeededImages(Vec<ImageName>);

impl NeededImages {
    /// Reads services and revisions. Fails if one is unreadable, because it may need any image.
    pub(crate) async fn read(project: &Project, operator: &Operator, engines: &Engines) -> Result<Self, DeployError> {
        let mut projects = BTreeSet::from([project.name.clone()]);
        let mut needed = BTreeSet::new();
        if let Some(manager) = &engines.manager {
            let (services, revisions) = tokio::try_join!(manager.services(&[]), manager.configs(&[labels::REVISION]))?;
            projects.extend((revisions.into_iter()).filter_map(|mut config| config.labels.remove(labels::REVISION)));
            needed.extend(services.iter().filter_map(images::image_of));
            for service in services.iter().filter(|one| one.labels.contains_key(labels::UPGRADED)) {
                let before = previous_version::of_service(manager, &service.name, service).await;
                let spec = before.map_err(|error| error.of_service(&service.name))?.spec;
                needed.extend(images::image_of(&ObservedService {
                    spec,
                    ..ObservedService::default()
                }));
            }
        }
        let of_project = async |name: &String| Revisions::of(name, operator, engines).all().await;
        for revision in try_join_all(projects.iter().map(of_project)).await?.concat() {
            let services = revision.applied.services.into_values();
            needed.extend(services.filter_map(|service| Some(ImageName::parse(&service.image?))));
        }
        Ok(NeededImages(needed.into_iter().collect()))
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.0.iter().any(|own| own.as_str() == name)
    }

    /// Returns their ids on a host.
    pub(crate) async fn named_on(&self, engine: &Engine) -> Result<BTreeSet<String>, EngineError> {
        Ok(engine
            .images(&self.0)
            .await?
            .into_values()
            .map(|image| image.id)
            .collect())
    }

    /// Returns the same, and the ids of the images of all its containers.
    pub(crate) async fn ids_on(&self, engine: &Engine) -> Result<BTreeSet<String>, EngineError> {
        let (named, containers) = tokio::try_join!(self.named_on(engine), engine.containers(&[]))?;
        let used = containers.into_iter().map(|container| container.image_id);
        Ok(named.into_iter().chain(used).collect())
    }
}

/// The result of pruning.
#[derive(Debug, Default)]
pub struct Pruned {
    /// The removed images with their hosts.
    pub removed: Vec<(String, ListedImage)>,
    /// The errors of hosts. The other hosts are pruned nevertheless.
    pub failures: Vec<EngineError>,
}

/// The projects whose images are pruned.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Pool,
    /// Other projects may have other rules.
    Project,
}

/// Removes old images from the hosts of `engines`.
///
/// # Errors
///
/// The needed images are unknown: the cluster does not answer, a revision is unreadable, or a
/// command changes another project.
pub(crate) async fn prune(
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    rule: ImagePruning,
    scope: Scope,
    dry_run: bool,
) -> Result<Pruned, DeployError> {
    let mut all = Pruned::default();
    let lists = engines.hosts.values().map(async |engine| {
        let brought = brought_to(engine, rule).await;
        (engine, brought)
    });
    let mut hosts = Vec::new();
    for (engine, brought) in operator.unless_interrupted("old images", join_all(lists)).await? {
        match brought {
            Ok(brought) => hosts.push((engine, brought)),
            Err(error) => all.failures.push(error),
        }
    }
    let is_in_scope = |image: &ListedImage| {
        scope == Scope::Pool
            || image
                .tags
                .iter()
                .any(|tag| own_names::is_of_project(tag, &project.name))
    };
    // Most deployments end here, without reading any revision.
    hosts.retain(|(_, brought)| {
        old_images::select(brought, &BTreeSet::new(), rule)
            .into_iter()
            .any(is_in_scope)
    });
    if hosts.is_empty() {
        return Ok(all);
    }
    if !dry_run {
        check_no_other_command(project, engines).await?;
    }
    let needed = NeededImages::read(project, operator, engines).await?;
    let on_hosts = hosts.iter().map(async |(engine, brought)| {
        let mut pruned = Pruned::default();
        let removing = async {
            for image in old_images::select(brought, &needed.ids_on(engine).await?, rule) {
                if is_in_scope(image) && (dry_run || remove(engine, image).await?) {
                    pruned.removed.push((engine.name.clone(), image.clone()));
                }
            }
            Ok::<_, EngineError>(())
        };
        let outcome = removing.await;
        pruned.failures.extend(outcome.err());
        pruned
    });
    for pruned in operator.unless_interrupted("old images", join_all(on_hosts)).await? {
        all.removed.extend(pruned.removed);
        all.failures.extend(pruned.failures);
    }
    Ok(all)
}

/// The plan of another project may rely on an image that no service and no revision names yet.
async fn check_no_other_command(project: &Project, engines: &Engines) -> Result<(), DeployError> {
    let Some(manager) = &engines.manager else { return Ok(()) };
    let locks = manager.configs(&[labels::LOCK]).await?.into_iter();
    let mut locked = locks.filter_map(|mut lock| lock.labels.remove(labels::LOCK));
    match locked.find(|name| *name != project.name && name != labels::LOCK_OF_POOL) {
        Some(other) => Err(DeployError::OtherProjectLocked { project: other }),
        None => Ok(()),
    }
}

/// Returns the images that Hoist has brought to a host, each with the time since it arrived. Returns none if the rule
/// keeps them all whatever their age.
async fn brought_to(engine: &Engine, rule: ImagePruning) -> Result<Vec<(ListedImage, Duration)>, EngineError> {
    let listed = engine.all_images().await?.into_iter();
    let brought = listed.filter(old_images::is_brought);
    let brought: Vec<_> = brought.map(|image| (image, Duration::MAX)).collect();
    if old_images::select(&brought, &BTreeSet::new(), rule).is_empty() {
        return Ok(Vec::new());
    }
    let with_ages = brought.into_iter().map(async |(image, _)| {
        let tagged = engine.image_tagged_at(&image.id).await?;
        let tagged: Option<Timestamp> = tagged.and_then(|time| time.parse().ok());
        let age = tagged.and_then(|time| Duration::try_from(Timestamp::now().duration_since(time)).ok());
        Ok::<_, EngineError>((image, age.unwrap_or_default()))
    });
    try_join_all(with_ages).await
}

/// Removes an image with all its names. Returns `false` if a container uses it by now.
async fn remove(engine: &Engine, image: &ListedImage) -> Result<bool, EngineError> {
    // Hoist's own names are the last, so that the next run completes an interrupted removal.
    let mut names: Vec<&String> = image.tags.iter().chain(&image.digests).collect();
    names.sort_by_key(|name| own_names::is_own(name));
    for name in names {
        // A command may have given the name to a newer image.
        if engine.image(name).await?.is_none_or(|found| found.id != image.id) {
            continue;
        }
        match unless_missing(engine.remove_image(name, false).await) {
            Err(error) if error.is_conflict() => return Ok(false),
            other => other?,
        }
    }
    Ok(true)
}

/// Applies `x-pool.prune` after a successful deployment. A failure is only a warning.
pub(crate) async fn after_deployment(project: &Project, operator: &Operator, engines: &Engines) {
    let Some(rule) = project.pool.prune.filter(|_| engines.manager.is_some()) else {
        return;
    };
    let reasons = match Box::pin(prune(project, operator, engines, rule, Scope::Project, false)).await {
        Ok(pruned) => {
            for (host, image) in &pruned.removed {
                operator
                    .events
                    .note(format!("removed old image {} from {host}", images::short_id(&image.id)));
            }
            pruned.failures.iter().map(|error| cause_chain(error)).collect()
        }
        // That is usual on a shared pool, and the next deployment removes them.
        Err(DeployError::OtherProjectLocked { .. }) => Vec::new(),
        Err(error) => vec![cause_chain(&error)],
    };
    for reason in reasons {
        operator.events.warn_with(
            format!("old images are not removed: {reason}"),
            "the next deployment or `hoist image prune` removes them",
        );
    }
}
