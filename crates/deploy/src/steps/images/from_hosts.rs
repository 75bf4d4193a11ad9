//! Sends images that are not on the operator's engine: from the builders of `x-build`, or from
//! hosts that have them.

use std::collections::BTreeMap;

use futures_util::future::{join_all, try_join_all};

use crate::builders::{self, PlatformBuild, PlatformBuilds};
use crate::error::StepError;
use crate::step_context::StepContext;
use crate::steps::images::{self, aliases, of_system};
use hoist_engine::{Engine, EngineError, Engines, ImageName, transfer};
use hoist_plan::resources::own_names;

/// Makes an image available on these hosts, wherever it comes from.
pub(crate) async fn provide(
    context: &StepContext,
    image: &ImageName,
    service: &str,
    hosts: &[String],
) -> Result<(), StepError> {
    let on_pool = context.engines.manager.is_some();
    if let Some(builds) = context.builders.of(image).filter(|_| on_pool)
        && let Some(exact) = &builds.exact
    {
        Box::pin(send_builds(context, image, builds, exact, hosts)).await?;
    } else if on_pool && is_named_by_hosts(context, image).await? {
        match (host_with(&context.engines, image).await, &context.builder) {
            (Some(source), _) if image.is_id() => {
                return Box::pin(images::send(context, source, image, image.as_str(), hosts)).await;
            }
            (None, Some(here)) if aliases::add_to_source(here, image).await? => {
                let targets = Vec::from_iter(hosts.iter().filter_map(|host| context.engine(host).ok().cloned()));
                return Box::pin(of_system::copy(context, here, &targets, image)).await;
            }
            _ => {}
        }
        let copying = Box::pin(copy_among_hosts(&context.engines, image, hosts));
        let copied = context.unless_interrupted(copying).await?;
        copied.map_err(|error| images::missing(image, service, &error))?;
    } else {
        return Box::pin(images::provide(context, image, service, hosts)).await;
    }
    images::report_provided(context, image, hosts);
    Ok(())
}

/// Returns whether an image of a revision has an alias, or an id that this machine does not know.
async fn is_named_by_hosts(context: &StepContext, image: &ImageName) -> Result<bool, EngineError> {
    Ok(match &context.builder {
        Some(here) if image.is_id() => here.image(image.as_str()).await?.is_none(),
        _ => image.is_id() || own_names::is_own(image.as_str()),
    })
}

async fn host_with<'a>(engines: &'a Engines, image: &ImageName) -> Option<&'a Engine> {
    let found = join_all(engines.hosts.values().map(|host| host.image(image.as_str()))).await;
    let mut hosts = engines.hosts.values().zip(found);
    hosts.find_map(|(host, found)| found.ok()?.map(|_| host))
}

/// Sends each host the build for its platform.
async fn send_builds(
    context: &StepContext,
    image: &ImageName,
    builds: &PlatformBuilds,
    exact: &ImageName,
    hosts: &[String],
) -> Result<(), StepError> {
    // A host of another platform has passed the preflight checks, so it has an emulator.
    let part_of = |host: &String| (builds.parts.iter().position(|part| part.hosts.contains(host))).unwrap_or(0);
    let send = async |(index, part): (usize, &PlatformBuild)| {
        let targets: Vec<String> = hosts.iter().filter(|host| part_of(host) == index).cloned().collect();
        let (Ok(engine), Some(built), false) = (&part.engine, &part.built, targets.is_empty()) else {
            return Ok::<_, StepError>(());
        };
        images::send(context, engine, &part.name, &built.id, &targets).await?;
        if part.name != *image {
            let engines = targets.iter().filter_map(|host| context.engine(host).ok());
            let tags = engines.flat_map(|engine| [image, exact].map(|name| engine.tag(part.name.as_str(), name)));
            try_join_all(tags).await?;
        }
        Ok(())
    };
    let outcomes = join_all(builds.parts.iter().enumerate().map(send)).await;
    outcomes.into_iter().collect()
}

/// Copies an image to these hosts from others that have it. The name of builds for several
/// platforms stands for another image on each platform, so the source must have the same one.
pub(crate) async fn copy_among_hosts(
    engines: &Engines,
    image: &ImageName,
    hosts: &[String],
) -> Result<(), EngineError> {
    let state = async |engine: &Engine| {
        let platform = match image.is_id() {
            true => None,
            false => Some(builders::platform_of(engine).await?),
        };
        Ok::<_, EngineError>((platform, engine.image(image.as_str()).await?.is_some()))
    };
    let states = join_all(engines.hosts.values().map(state)).await;
    let (mut sources, mut targets) = (BTreeMap::new(), BTreeMap::<_, Vec<Engine>>::new());
    for ((host, engine), state) in engines.hosts.iter().zip(states) {
        match state {
            Ok((platform, true)) => drop(sources.insert(platform, engine)),
            _ if !hosts.contains(host) => {}
            Ok((platform, false)) => targets.entry(platform).or_default().push(engine.clone()),
            Err(error) => return Err(error),
        }
    }
    for (platform, targets) in targets {
        let Some(source) = sources.get(&platform) else {
            let of_platform = platform.map(|name| format!(" for {name}")).unwrap_or_default();
            return Err(EngineError::Image {
                engine: targets[0].name.clone(),
                image: image.to_string(),
                reason: format!("it is in no registry, and this machine and the hosts no longer have it{of_platform}"),
            });
        };
        copy_to(source, &targets, image).await?;
    }
    Ok(())
}

/// Copies an image without reports of progress. Fails unless it arrives on all targets.
pub(crate) async fn copy_to(source: &Engine, targets: &[Engine], image: &ImageName) -> Result<(), EngineError> {
    let outcomes = transfer(source, targets, image, |_, _| ()).await?;
    outcomes.into_values().try_for_each(|arrived| arrived.map(drop))
}
