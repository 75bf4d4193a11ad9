//! Removes the images of services, for `down --rmi`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

use crate::commands::selection::unless_failed;
use crate::error::DeployError;
use crate::event::ImageProgress;
use crate::operator::Operator;
use hoist_compose::Project;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, EngineError, Engines, ImageName, Observation, RetryPolicy, labels, retry};
use hoist_plan::DownPlanOptions;
use hoist_plan::operations::revision::{self, AppliedService};
use hoist_plan::resources::{images, own_names};

/// Retries of the removal. A host removes the containers of a Swarm service shortly after they
/// stop.
pub(super) const CONTAINERS_REMOVED: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(200),
    longest: Duration::from_secs(1),
    attempts: 8,
    limit: Duration::from_secs(5),
};

/// The values of `--rmi`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovedImages {
    /// Images that are named after the project and the service, because it has no `image`.
    Local,
    All,
}

/// Returns the images of the services that `down` removes. `last` has the services of the last revision.
pub(super) fn select(
    project: &Project,
    observed: &Observation,
    last: &BTreeMap<String, AppliedService>,
    what: &DownPlanOptions,
    which: RemovedImages,
) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for service in project
        .services
        .values()
        .filter(|service| what.is_chosen(&service.name))
    {
        if which == RemovedImages::All || service.image.is_none() {
            names.insert(images::name(project, service).to_string());
        }
    }
    for container in &observed.containers {
        let service = container.service();
        let is_local = ['-', '_'].iter().any(|separator| {
            container.image.trim_end_matches(":latest") == format!("{}{separator}{service}", project.name)
        });
        let only_labelled = what.whole && !project.services.contains_key(service);
        if only_labelled && what.is_chosen(service) && (which == RemovedImages::All || is_local) {
            names.insert(container.image.clone());
        }
    }
    // Hosts pull the images of Swarm services by digest, so these have no tag there.
    for service in &observed.services {
        if service
            .labels
            .get(labels::STACK_IMAGE)
            .is_some_and(|name| names.contains(name))
        {
            names.extend(
                images::image_of(service)
                    .filter(|exact| !exact.is_id())
                    .map(|exact| exact.to_string()),
            );
        }
    }
    // An interrupted run may have removed the services already.
    let existing = revision::running(observed);
    let is_gone = |service: &String| observed.target().is_cluster() && !existing.contains_key(service);
    for (_, applied) in last.iter().filter(|(service, _)| is_gone(service)) {
        let is_selected = |exact: &&String| exact.split_once('@').is_some_and(|(name, _)| names.contains(name));
        let exact = applied.image.as_ref().filter(is_selected);
        names.extend(exact.cloned());
    }
    names
}

/// Removes images from all hosts, unless something else uses them. Returns their number.
pub(super) async fn remove(
    names: &BTreeSet<String>,
    engines: &Engines,
    operator: &Operator,
) -> Result<usize, DeployError> {
    let services = match engines.manager.as_ref().filter(|_| !names.is_empty()) {
        Some(manager) => manager.services(&[]).await?,
        None => Vec::new(),
    };
    let (mut count, mut failures) = (0, Vec::new());
    for name in names {
        let on_hosts = engines
            .hosts
            .values()
            .map(|engine| remove_on(engine, name, &services, engines.manager.is_some()));
        let mut removed = false;
        for (host, outcome) in engines.hosts.keys().zip(join_all(on_hosts).await) {
            match outcome {
                Ok(true) => removed = true,
                Ok(false) => operator
                    .events
                    .note(format!("image `{name}` is kept on {host}: it is still in use")),
                Err(error) if error.is_not_found() => {}
                Err(error) => failures.push(error),
            }
        }
        if removed {
            count += 1;
            operator.events.image(name, ImageProgress::Removed);
        }
    }
    unless_failed(failures).map(|()| count)
}

/// Returns `false` if the image is in use.
async fn remove_on(
    engine: &Engine,
    name: &str,
    services: &[ObservedService],
    in_pool: bool,
) -> Result<bool, EngineError> {
    let found = engine.inspect_image(name).await?;
    let id = ImageName::parse(&found.id.unwrap_or_default());
    // A replica of another service may move to this host, and no registry may have the image.
    let mut needed = services.iter().filter_map(images::image_of);
    if needed.any(|image| image == id || image.as_str() == name) {
        return Ok(false);
    }
    // The marks go first. With them, the engine would take the name from an image in use, and after an interruption
    // no name would lead to the image.
    let mut marks = found.repo_tags.unwrap_or_default();
    marks.retain(|tag| tag != name && own_names::is_mark(tag, id.as_str()));
    let passes = |error: &EngineError| in_pool && error.is_conflict();
    let remove_all = || async {
        for reference in marks.iter().map(String::as_str).chain([name]) {
            unless_missing(engine.remove_image(reference, false).await)?;
        }
        Ok::<_, EngineError>(())
    };
    let is_removed = match retry(CONTAINERS_REMOVED, passes, remove_all).await {
        Err(error) if error.is_conflict() => false,
        outcome => outcome.map(|()| true)?,
    };
    // An image that stays, also under another name, must still be pruned one day.
    for mark in &marks {
        unless_missing(engine.tag(id.as_str(), &ImageName::parse(mark)).await)?;
    }
    Ok(is_removed)
}
