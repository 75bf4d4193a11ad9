//! Takes the images that a pool runs in place of builds from the same sources.
//!
//! Builds are not reproducible, so each new machine would otherwise replace all replicas. A host that
//! has an image then acts as its builder. It holds for all images of a project or for none, because one
//! Dockerfile can start from the image of another.

use std::collections::BTreeMap;

use super::{Builders, BuiltImage, PlatformBuild, PlatformBuilds, platform_of};
use crate::builders::inputs;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::revisions::Revisions;
use crate::state::{built_from, digest_key};
use hoist_compose::model::{Build, PullPolicy};
use hoist_compose::{Project, Service};
use hoist_engine::error::Logged;
use hoist_engine::{Engine, Engines, Fingerprint, ImageName};
use hoist_plan::digest;
use hoist_plan::operations::revision::Applied;
use hoist_plan::resources::builders::has_builder;
use hoist_plan::resources::images::{self, ImageOptions};

/// An image that the operator's engine builds, and the exact one of a revision.
pub(crate) struct DeployedBuild<'a> {
    pub service: &'a Service,
    pub exact: String,
    image: ImageName,
    build: Build,
}

/// Returns the services that have `build`, but no `x-build`.
pub(super) fn built_here(project: &Project) -> impl Iterator<Item = &Service> {
    project
        .services
        .values()
        .filter(|service| service.build.is_some() && !has_builder(project, service))
}

/// Returns the builds of a project. `None` if it has none, or if the revision lacks one.
pub(crate) fn builds<'a>(project: &'a Project, applied: &Applied) -> Option<Vec<DeployedBuild<'a>>> {
    let all = built_here(project).map(|service| {
        Some(DeployedBuild {
            service,
            exact: applied.services.get(&service.name)?.image.clone()?,
            image: images::name(project, service),
            build: inputs::settings(project, service)?,
        })
    });
    all.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
}

/// Returns the digest that ties the images to the sources on this machine. Reads all of them.
pub(crate) async fn sources_digest(
    project: &Project,
    operator: &Operator,
    builds: &[DeployedBuild<'_>],
) -> Option<String> {
    let mut all = BTreeMap::new();
    for one in builds {
        let build = one.build.clone();
        let sources = tokio::task::spawn_blocking(move || Fingerprint::of_sources(&build))
            .await
            .logged()??;
        all.insert(&one.service.name, (one.image.as_str(), &one.exact, sources));
    }
    // Build arguments may be secret.
    Some(digest::of(&(digest_key::of_pool(project, operator).ok()?, all)))
}

/// Returns the hosts' images as builds, if this machine lacks them or has outdated ones.
pub(crate) async fn find(
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    here: Option<&Engine>,
    options: ImageOptions,
) -> Result<Option<Builders>, DeployError> {
    let must_build = |service: &Service| options.build || options.policy_of(service) == PullPolicy::Build;
    if built_here(project).next().is_none() || options.no_build || built_here(project).any(must_build) {
        return Ok(None);
    }
    let last = Revisions::of(&project.name, operator, engines)
        .last_with_sources()
        .await?;
    let Some((builds, sources)) = last.and_then(|(last, sources)| Some((builds(project, &last.applied)?, sources)))
    else {
        return Ok(None);
    };
    let local = match here {
        Some(here) => here.images(&images::names(project)).await?,
        None => BTreeMap::new(),
    };
    let mut lacks_one = false;
    for one in &builds {
        match local.get(&one.image) {
            Some(found) if built_from::is_current(operator, &one.image, &found.id, &one.build).await == Some(true) => {
                // The operator may have built it on purpose, such as for a newer base image.
                if found.id != one.exact {
                    return Ok(None);
                }
            }
            _ => lacks_one = true,
        }
    }
    if !lacks_one || sources_digest(project, operator, &builds).await != Some(sources) {
        return Ok(None);
    }
    let mut found = Builders::default();
    for one in builds {
        let Some(builds) = on_a_host(engines, &one).await? else {
            return Ok(None);
        };
        found.0.insert(one.image, builds);
    }
    Ok(Some(found))
}

/// Finds a host on which the name of the file stands for the exact image.
async fn on_a_host(engines: &Engines, one: &DeployedBuild<'_>) -> Result<Option<PlatformBuilds>, DeployError> {
    for engine in engines.hosts.values() {
        if let (Some(named), Some(exact)) =
            tokio::try_join!(engine.image(one.image.as_str()), engine.image(&one.exact))?
            && named.id == exact.id
        {
            let part = PlatformBuild {
                platform: platform_of(engine).await?,
                name: one.image.clone(),
                engine: Ok(engine.clone()),
                built: Some(BuiltImage {
                    id: named.id,
                    size: None,
                    tagged: None,
                }),
                hosts: engines.hosts.keys().cloned().collect(),
                is_on_host: true,
                reason: None,
            };
            return Ok(Some(PlatformBuilds {
                parts: vec![part],
                exact: Some(ImageName::parse(&one.exact)),
                is_deployed: true,
            }));
        }
    }
    Ok(None)
}
