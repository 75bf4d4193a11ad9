//! Runs `image ls`, `image push`, `image rm` and `image prune` on the selected hosts.

use futures_util::future::{BoxFuture, join_all, try_join_all};
use futures_util::{StreamExt, TryStreamExt, stream};

pub use crate::steps::images::pruning::Pruned;

use super::selection::{Selection, answered, unless_failed};
use crate::error::{DeployError, StepFailure};
use crate::lock;
use crate::operator::Operator;
use crate::pool::Pool;
use crate::state::{audit, brought_images, command_text};
use crate::steps::images;
use crate::steps::images::pruning::{self, NeededImages};
use hoist_compose::model::ImagePruning;
use hoist_engine::image_list::ListedImage;
use hoist_engine::{Engine, EngineError, Engines, ImageName};
use hoist_plan::resources::platforms;

/// How many images of one host are inspected at the same time.
const INSPECTIONS: usize = 8;

/// An image of a host.
#[derive(Debug, Clone)]
pub struct HostImage {
    pub host: String,
    pub image: ListedImage,
    /// Such as `linux/amd64`. Empty if the engine does not report it.
    pub platform: String,
    /// Whether a container, a service or a revision needs the image.
    pub in_use: bool,
}

/// Lists the images of the hosts, the newest of each host first. Also returns the errors of hosts
/// that did not answer.
///
/// # Errors
///
/// The pool does not answer.
pub async fn list(
    selection: &Selection,
    operator: &Operator,
) -> Result<(Vec<HostImage>, Vec<EngineError>), DeployError> {
    let pool = selection.connect(operator).await?;
    let (engines, mut failures) = selection.connections(&pool);
    let needed = NeededImages::read(&selection.project, operator, &engines).await?;
    let outcomes = join_all(engines.hosts.values().map(|engine| list_on(engine, &needed))).await;
    let all = answered(outcomes, &mut failures);
    Ok((all, failures))
}

async fn list_on(engine: &Engine, needed: &NeededImages) -> Result<Vec<HostImage>, EngineError> {
    let (mut images, needed) = tokio::try_join!(engine.all_images(), needed.ids_on(engine))?;
    images.sort_by_key(|image| -image.created);
    let described = stream::iter(images).map(async |image| {
        let platforms = match engine.image_properties(&ImageName::parse(&image.id)).await {
            Err(error) if error.is_not_found() => return Ok(None),
            found => found?.platforms,
        };
        Ok::<_, EngineError>(Some(HostImage {
            host: engine.name.clone(),
            platform: platforms.into_iter().next().unwrap_or_default(),
            in_use: needed.contains(&image.id),
            image,
        }))
    });
    let described: Vec<Option<HostImage>> = described.buffered(INSPECTIONS).try_collect().await?;
    Ok(described.into_iter().flatten().collect())
}

/// Sends images of the operator's engine to the hosts. Returns the names of the hosts.
///
/// # Errors
///
/// This machine lacks an image, or, unless `force` is set, a host has another platform. Nothing is
/// sent then. Otherwise names the images and hosts that failed.
pub fn push<'a>(
    selection: &'a Selection,
    names: &'a [String],
    force: bool,
    dry_run: bool,
    operator: &'a Operator,
) -> BoxFuture<'a, Result<Vec<String>, DeployError>> {
    Box::pin(async move {
        let work = async {
            let source = operator.local_engine()?;
            let pool = selection.connect(operator).await?;
            let (engines, failures) = selection.connections(&pool);
            let mut sendable = Vec::new();
            for name in names {
                let image = ImageName::parse(name);
                let Some(found) = source.image(name).await? else {
                    return Err(DeployError::Image {
                        image: name.clone(),
                        reason: "this machine does not have it".to_owned(),
                        hint: "build or pull it first; `docker image ls` lists the images of this machine",
                    });
                };
                if !force {
                    check_platform(&source, &image, &pool, &engines).await?;
                }
                sendable.push((image, found.id));
            }
            let hosts: Vec<String> = engines.hosts.keys().cloned().collect();
            if dry_run {
                return Ok(hosts);
            }
            let context = selection.step_context(operator, engines);
            let mut failed = Vec::new();
            for (image, id) in sendable {
                let subject = format!("image `{image}`");
                let error = images::send(&context, &source, &image, &id, &hosts).await.err();
                if operator.interrupt.is_cancelled() {
                    let unfinished = vec![subject];
                    return Err(DeployError::Interrupted { unfinished });
                }
                failed.extend(error.map(|error| StepFailure { subject, error }));
            }
            if !failed.is_empty() {
                let skipped = Vec::new();
                return Err(DeployError::Steps { failed, skipped });
            }
            unless_failed(failures).map(|()| hosts)
        };
        if dry_run {
            return Box::pin(work).await;
        }
        let words = command_text::of("image push", &[("--force", force)], names);
        audit::recorded(&selection.project.name, operator, &words, work).await
    })
}

async fn check_platform(source: &Engine, image: &ImageName, pool: &Pool, engines: &Engines) -> Result<(), DeployError> {
    let of_image = source.image_properties(image).await?.platforms;
    let nodes = pool
        .nodes
        .iter()
        .filter(|node| engines.hosts.contains_key(node.host_name()));
    let mut others: Vec<String> = nodes
        .filter_map(|node| {
            let runnable = platforms::runnable(&node.operating_system, &node.architecture);
            let own = runnable
                .first()
                .filter(|_| !runnable.iter().any(|one| of_image.contains(one)))?;
            Some(format!("{} is {own}", node.host_name()))
        })
        .collect();
    others.sort();
    match of_image.first().filter(|_| !others.is_empty()) {
        Some(platform) => Err(DeployError::Image {
            image: image.to_string(),
            reason: format!("it is for {platform}, but {}", others.join(", ")),
            hint: "choose other hosts with `--host`, or use `--force` if these hosts have an emulator",
        }),
        None => Ok(()),
    }
}

/// Removes images from the hosts that have them. Calls `removed` with each image and host.
///
/// # Errors
///
/// No host has one of the images, or, unless `force` is set, it is in use. Nothing is removed then.
/// Otherwise names the hosts that failed.
pub async fn remove(
    selection: &Selection,
    names: &[String],
    force: bool,
    dry_run: bool,
    operator: &Operator,
    removed: impl Fn(&str, &str),
) -> Result<(), DeployError> {
    let words = command_text::of("image rm", &[("--force", force)], names);
    changing(
        selection,
        operator,
        &words,
        dry_run,
        async |engines, mut failures, operator| {
            let needed = match force {
                true => None,
                false => Some(NeededImages::read(&selection.project, operator, engines).await?),
            };
            let find = async |engine: &Engine| {
                let in_use = match &needed {
                    Some(needed) => needed.ids_on(engine).await?,
                    None => Default::default(),
                };
                let found = try_join_all(names.iter().map(|name| engine.image(name))).await?;
                let found = names
                    .iter()
                    .zip(found)
                    .filter_map(|(name, image)| Some((name, image?.id)));
                let found = found.map(|(name, id)| (name, engine.clone(), in_use.contains(&id), id));
                Ok::<Vec<_>, EngineError>(found.collect())
            };
            let found = answered(join_all(engines.hosts.values().map(find)).await, &mut failures);
            for name in names {
                let copies = || found.iter().filter(|(own, ..)| *own == name);
                let users = copies().filter(|(_, _, in_use, _)| *in_use);
                let hosts: Vec<&str> = users.map(|(_, engine, ..)| engine.name.as_str()).collect();
                let (reason, hint) = match (copies().next(), hosts.join(", ")) {
                    (None, _) if failures.is_empty() => (
                        "no selected host has it".to_owned(),
                        "run `hoist image ls` to list the images",
                    ),
                    (Some(_), hosts) if !hosts.is_empty() => (
                        format!("a container, a service or a revision needs it on {hosts}"),
                        "use `--force` to remove it anyway; new replicas and rollbacks that need it may then fail",
                    ),
                    _ => continue,
                };
                let image = name.clone();
                return Err(DeployError::Image { image, reason, hint });
            }
            for (name, engine, _, id) in &found {
                let removal = async {
                    if !dry_run {
                        // An engine refuses an id without `force` if the image has several names.
                        let is_id = id
                            .trim_start_matches("sha256:")
                            .starts_with(name.trim_start_matches("sha256:"));
                        engine.remove_image(name, force || is_id).await?;
                        brought_images::remove_if_only_marked(engine, id).await?;
                    }
                    Ok::<_, EngineError>(())
                };
                match operator.unless_interrupted(&format!("image `{name}`"), removal).await? {
                    Ok(()) => removed(name, &engine.name),
                    Err(error) => failures.push(error),
                }
            }
            unless_failed(failures)
        },
    )
    .await
}

/// Removes the old images of the pool's projects.
///
/// # Errors
///
/// The pool does not answer, or the images that must stay are unknown.
pub fn prune<'a>(
    selection: &'a Selection,
    rule: ImagePruning,
    dry_run: bool,
    operator: &'a Operator,
) -> BoxFuture<'a, Result<Pruned, DeployError>> {
    Box::pin(async move {
        changing(
            selection,
            operator,
            "image prune",
            dry_run,
            async |engines, failures, operator| {
                let mut pruned = pruning::prune(
                    &selection.project,
                    operator,
                    engines,
                    rule,
                    pruning::Scope::Pool,
                    dry_run,
                )
                .await?;
                pruned.failures.extend(failures);
                Ok(pruned)
            },
        )
        .await
    })
}

/// Runs `work` with the result of [`Selection::connections`]. Holds the project's lock, except in a dry run.
async fn changing<T>(
    selection: &Selection,
    operator: &Operator,
    words: &str,
    dry_run: bool,
    work: impl AsyncFnOnce(&Engines, Vec<EngineError>, &Operator) -> Result<T, DeployError>,
) -> Result<T, DeployError> {
    lock::while_holding(&selection.project.name, operator, words, async |lock, operator| {
        let pool = selection.connect(operator).await?;
        if !dry_run {
            lock.take(&pool).await?;
        }
        let (engines, failures) = selection.connections(&pool);
        work(&engines, failures, operator).await
    })
    .await
}
