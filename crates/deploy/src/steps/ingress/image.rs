//! Provides HAProxy's image: the official one from its registry, or else one that the operator's engine
//! has or builds, and streams to the hosts.
//!
//! Keeps the image that the ingress already runs, unless the operator asks for the latest one.

use std::time::Duration;

use hoist_plan::resources::images::is_in_no_registry;
use hoist_plan::resources::platforms;

use crate::error::StepError;
use crate::event::ImageProgress;
use crate::step_context::StepContext;
use crate::steps::images::of_system::{exists, send};
use hoist_compose::model::Build;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, ImageName};
use hoist_plan::digest;
use hoist_plan::ingress::NAME;

/// A release line with long-term support.
const OFFICIAL: &str = "haproxy:3.2";
const DOCKERFILE: &str = include_str!("../../../../../provision/ingress/Dockerfile");
/// Time limit for the registry's answer.
const REGISTRY_LIMIT: Duration = Duration::from_secs(20);

/// Returns the image reference for the services of the ingress. Makes sure that all answering hosts
/// can run it.
pub(in crate::steps) async fn provide(
    context: &StepContext,
    current: Option<ImageName>,
    refresh: bool,
) -> Result<ImageName, StepError> {
    let work = async {
        // An image that is gone everywhere is replaced.
        let current = match current {
            Some(copied) if is_in_no_registry(&copied) && !exists(context, &copied).await? => None,
            other => other,
        };
        let reference = match current {
            Some(reference) if !refresh => reference,
            // Debian's package is older, so it never replaces the official image.
            Some(reference) if !is_in_no_registry(&reference) => {
                official(context).await?.map_err(|reason| missing(&reason))?
            }
            _ => choose(context, refresh).await?,
        };
        // Hosts pull an image with a registry digest themselves.
        if is_in_no_registry(&reference) {
            return send(context, &reference, NAME).await;
        }
        Ok(reference)
    };
    context.unless_interrupted(work).await?
}

/// Returns the name of the image that is built here.
fn own_name() -> String {
    let digest: String = digest::of(&DOCKERFILE).chars().take(12).collect();
    format!("{NAME}:{digest}")
}

async fn choose(context: &StepContext, refresh: bool) -> Result<ImageName, StepError> {
    let (own, here) = (own_name(), context.local_engine().await);
    let copy = usable(context, here.as_ref(), OFFICIAL).await?;
    // The registry did not answer when that image was built.
    if !refresh && let Some(built) = usable(context, here.as_ref(), &own).await? {
        return Ok(copy.unwrap_or(built));
    }
    let reason = match (official(context).await?, copy) {
        (Ok(image), _) | (Err(_), Some(image)) => return Ok(image),
        (Err(reason), None) => reason,
    };
    let Some(builder) = &here else {
        return Err(missing(&format!(
            "{reason}; and no Docker Engine answers on this machine to build it"
        )));
    };
    let built = build(context, builder, &own, refresh).await?;
    match mismatch(context, builder, &built).await? {
        Some(mismatch) => Err(missing(&format!("{reason}; and {mismatch}"))),
        None => Ok(ImageName::parse(&built)),
    }
}

/// Returns the id of an image of this machine, if it has one that all hosts can run.
async fn usable(context: &StepContext, here: Option<&Engine>, name: &str) -> Result<Option<ImageName>, StepError> {
    if let Some(engine) = here
        && let Some(found) = engine.image(name).await?
        && mismatch(context, engine, &found.id).await?.is_none()
    {
        return Ok(Some(ImageName::parse(&found.id)));
    }
    Ok(None)
}

/// Returns why a host cannot run an image that was built on this machine.
async fn mismatch(context: &StepContext, source: &Engine, id: &str) -> Result<Option<String>, StepError> {
    let built = source.image_properties(&ImageName::parse(id)).await?.platforms;
    let nodes = context.manager()?.nodes().await?;
    let other = nodes.iter().filter(|node| !node.architecture.is_empty()).find(|node| {
        let runnable = platforms::runnable(&node.operating_system, &node.architecture);
        !runnable.iter().any(|platform| built.contains(platform))
    });
    Ok(other.zip(built.first()).map(|(node, built)| {
        format!(
            "this machine builds its replacement for {built}, but {} is {}",
            node.host_name(),
            platforms::of_node(node)
        )
    }))
}

/// Returns the official image with its current digest, or the reason why it is not available.
async fn official(context: &StepContext) -> Result<Result<ImageName, String>, StepError> {
    let official = ImageName::parse(OFFICIAL);
    let credentials = context.credentials.for_image(&official).await;
    let digest = context.manager()?.registry_digest(&official, &credentials);
    Ok(match tokio::time::timeout(REGISTRY_LIMIT, digest).await {
        Ok(Ok(digest)) => Ok(official.with_digest(&digest)),
        Ok(Err(error)) => Err(cause_chain(&error)),
        Err(_) => Err(format!(
            "its registry does not answer within {} s",
            REGISTRY_LIMIT.as_secs()
        )),
    })
}

fn missing(reason: &str) -> StepError {
    StepError::image_missing(OFFICIAL, NAME, reason)
}

async fn build(context: &StepContext, builder: &Engine, name: &str, refresh: bool) -> Result<String, StepError> {
    let report_progress = |progress| context.events.image(name, progress);
    let empty = tempfile::tempdir()
        .map_err(|error| missing(&format!("cannot create a temporary folder to build it: {error}")))?;
    let build = Build {
        context: empty.path().to_owned(),
        dockerfile_inline: Some(DOCKERFILE.to_owned()),
        // A cached layer would keep the former package.
        no_cache: refresh,
        ..Build::default()
    };
    let line = |line: &str| report_progress(ImageProgress::Building { line: line.to_owned() });
    line("");
    let credentials = context.credentials.for_build().await;
    let id = builder.build(name, &build, &credentials, line).await?;
    report_progress(ImageProgress::Built);
    Ok(builder.image(name).await?.map_or(id, |built| built.id))
}
