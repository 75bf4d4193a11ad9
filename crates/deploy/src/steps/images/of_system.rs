//! Provides the images of the services that Hoist itself runs on a pool, on all of its hosts.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;

use super::aliases;
use super::copying::Copying;
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::{Engine, EngineError, ImageName, labels};
use hoist_plan::resources::images::is_in_no_registry;
use hoist_plan::resources::own_names;

/// Returns the exact image of a system service. As for services, an image of this machine that
/// came from no registry is sent to the hosts.
pub(crate) async fn pinned(
    context: &StepContext,
    name: &ImageName,
    service: &str,
    mut current: Option<ImageName>,
) -> Result<ImageName, StepError> {
    if let (None, Some(builder)) = (&current, &context.builder)
        && let Some(found) = builder.image(name.as_str()).await?
        && super::is_local(context, builder, name, &found).await
    {
        current = Some(ImageName::parse(&found.id));
    }
    match current {
        Some(copied) if is_in_no_registry(&copied) => send(context, &copied, service).await,
        Some(pinned) => Ok(pinned),
        None => {
            let credentials = context.credentials.for_image(name).await;
            let digest = context.manager()?.registry_digest(name, &credentials).await;
            let digest = digest.map_err(|error| super::missing(name, service, &error))?;
            Ok(name.with_digest(&digest))
        }
    }
}

/// Returns whether each host has an image.
async fn on_hosts<'a>(context: &'a StepContext, image: &ImageName) -> Result<Vec<(&'a Engine, bool)>, EngineError> {
    let has = async |host: &'a Engine| Ok((host, host.image(image.as_str()).await?.is_some()));
    try_join_all(context.engines.hosts.values().map(has)).await
}

async fn this_machine_with(context: &StepContext, image: &ImageName) -> Result<Option<Engine>, EngineError> {
    let Some(here) = context.local_engine().await else {
        return Ok(None);
    };
    Ok(here.image(image.as_str()).await?.map(|_| here))
}

/// Returns whether a host or this machine has an image.
pub(crate) async fn exists(context: &StepContext, image: &ImageName) -> Result<bool, EngineError> {
    let is_on_host = on_hosts(context, image).await?.iter().any(|(_, has)| *has);
    Ok(is_on_host || this_machine_with(context, image).await?.is_some())
}

/// Streams an image that no registry has to the hosts that lack it, from this machine or from a
/// host. Returns what all hosts know it by: an id, or an alias if their image stores differ.
pub(crate) async fn send(context: &StepContext, image: &ImageName, service: &str) -> Result<ImageName, StepError> {
    let (having, lacking): (Vec<_>, Vec<_>) = on_hosts(context, image).await?.into_iter().partition(|(_, has)| *has);
    if lacking.is_empty() {
        return Ok(image.clone());
    }
    let here = this_machine_with(context, image).await?;
    let source = here.as_ref().or(having.first().map(|(host, _)| *host));
    let reason = "neither this machine nor a host has the image that is in use";
    let source = source.ok_or_else(|| StepError::image_missing(image, service, reason))?;
    let targets = Vec::from_iter(lacking.into_iter().map(|(host, _)| host.clone()));
    if !image.is_id() {
        copy(context, source, &targets, image).await?;
        return Ok(image.clone());
    }
    // Send the image under its name, so that people recognize it on the hosts.
    let id = image.as_str();
    let tags = source.inspect_image(id).await?.repo_tags.unwrap_or_default();
    let own = tags.iter().find(|tag| tag.starts_with(&format!("{service}:")));
    let name = ImageName::parse(own.or(tags.first()).map_or(id, String::as_str));
    let alias = own_names::of_builds(labels::LOCK_OF_POOL, &ImageName::parse(service), &[id]);
    let copying = Copying {
        context,
        source,
        targets: &targets,
        name: &name,
    };
    let arrived = copying.build(id, &alias).await?;
    super::report_provided(context, &name, &Vec::from_iter(arrived.keys().cloned()));
    let mut ids = BTreeSet::from_iter(arrived.values().map(String::as_str));
    ids.extend(having.first().map(|_| id));
    if let [same] = Vec::from_iter(ids)[..] {
        return Ok(ImageName::parse(same));
    }
    aliases::add(&context.engines, &alias, id, &arrived).await?;
    Ok(alias)
}

/// Copies the image with this name, and reports its arrival.
pub(super) async fn copy(
    context: &StepContext,
    source: &Engine,
    targets: &[Engine],
    name: &ImageName,
) -> Result<(), StepError> {
    let copying = Copying {
        context,
        source,
        targets,
        name,
    };
    super::report_provided(context, name, &Vec::from_iter(copying.named().await?.into_keys()));
    Ok(())
}
