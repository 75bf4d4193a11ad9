//! Runs `build`, `pull` and `push`. They change no replica, so they take no lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};

use super::up::check_named;
use crate::builders::Builders;
use crate::builders::inputs;
use crate::commands::selection::Selection;
use crate::error::{DeployError, StepError, StepFailure};
use crate::event::ImageProgress;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::state::brought_images::ImagesBefore;
use crate::state::{audit, built_from, command_text};
use crate::steps;
use crate::steps::builds::{self, per_platform};
use hoist_compose::model::{Project, PullPolicy, Service};
use hoist_engine::error::cause_chain;
use hoist_engine::image_index::{self, PlatformImage};
use hoist_engine::{Engine, ImageName};
use hoist_plan::order;
use hoist_plan::resources::{builders, images, platforms};

/// Returns the named services, or all if there are no names.
///
/// # Errors
///
/// The project lacks one of them.
pub fn chosen<'a>(
    project: &'a Project,
    names: &[String],
    with_dependencies: bool,
) -> Result<Vec<&'a Service>, DeployError> {
    check_named(project, names)?;
    let all = project
        .services
        .keys()
        .filter(|name| names.is_empty() || names.contains(name));
    let all: Vec<&str> = all.map(String::as_str).collect();
    Ok(order::reachable(project, &all, &|service| match with_dependencies {
        true => order::dependencies(service),
        false => Vec::new(),
    }))
}

/// Returns those of the services that have `build`, and their additional contexts.
pub fn to_build<'a>(project: &'a Project, services: &[&Service]) -> Vec<&'a Service> {
    let names: Vec<&str> = services.iter().map(|service| service.name.as_str()).collect();
    let mut all = order::reachable(project, &names, &images::context_services);
    all.retain(|service| service.build.is_some());
    all
}

/// Builds images on the operator's engine, or on the builders for the platforms of the hosts.
///
/// # Errors
///
/// Names the builds that failed, and those that were skipped because of them.
pub fn build<'a>(
    project: &'a Arc<Project>,
    services: &'a [&'a Service],
    operator: &'a Operator,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        Builders::check(project, operator)?;
        let builder = operator.builder().await;
        if !needs_pool(project, services, operator) {
            return builds::in_order(project, operator, builder.as_ref(), services)
                .await
                .map(drop);
        }
        let work = async {
            let (found, pool) = find_builders(project, services, operator, builder.as_ref()).await?;
            let (elsewhere, here): (Vec<&Service>, Vec<&Service>) =
                (services.iter()).partition(|service| found.has(project, service));
            builds::in_order(project, operator, builder.as_ref(), &here).await?;
            let Some(pool) = pool else { return Ok(()) };
            let images_before = ImagesBefore::list(project, &pool.engines).await;
            let built = per_platform::build(project, operator, &found, &elsewhere).await;
            images_before.mark_new(project, operator, &pool.engines).await;
            built.map(drop)
        };
        let names: Vec<String> = services.iter().map(|service| service.name.clone()).collect();
        audit::recorded(&project.name, operator, &command_text::of("build", &[], &names), work).await
    })
}

/// Returns whether one of these services has `x-build`, or has been foreign. Other builds must work
/// without access to the hosts.
fn needs_pool(project: &Project, services: &[&Service], operator: &Operator) -> bool {
    services.iter().any(|service| {
        builders::has_builder(project, service)
            || !project.hosts.is_empty() && built_from::was_foreign(operator, &images::name(project, service))
    })
}

/// Connects to the pool, which only `x-build` cannot do without. The engines of the builders work as
/// long as the pool is not dropped.
async fn find_builders(
    project: &Project,
    services: &[&Service],
    operator: &Operator,
    here: Option<&Engine>,
) -> Result<(Builders, Option<Pool>), DeployError> {
    match pool::reached(project, operator).await {
        Ok(pool) => Ok((
            Builders::find(project, operator, &pool.engines, here).await?,
            Some(pool),
        )),
        Err(error) if services.iter().any(|service| builders::has_builder(project, service)) => Err(error),
        Err(error) => {
            let message = format!(
                "the images of this machine may not fit the hosts: {}",
                cause_chain(&error)
            );
            (operator.events).warn_with(message, "`hoist up --build` builds for the platforms of the hosts");
            Ok((Builders::default(), None))
        }
    }
}

/// Returns the builds for the platforms of the hosts, by the names that are pushed. Their engines
/// work as long as the pool is not dropped.
async fn builds_to_push(
    project: &Project,
    names: &BTreeSet<ImageName>,
    operator: &Operator,
) -> Result<(BTreeMap<ImageName, Vec<PlatformImage>>, Option<Pool>), DeployError> {
    let mut services: Vec<&Service> = project.services.values().collect();
    services.retain(|service| !to_push(&[service]).is_disjoint(names));
    if !needs_pool(project, &services, operator) {
        return Ok((BTreeMap::new(), None));
    }
    let (found, pool) = find_builders(project, &services, operator, operator.builder().await.as_ref()).await?;
    let mut builds = BTreeMap::new();
    for service in services {
        let image = images::name(project, service);
        let mut parts = Vec::new();
        for part in found.of(&image).iter().flat_map(|builds| &builds.parts) {
            parts.push(PlatformImage {
                engine: per_platform::engine_of(&image, part)?.clone(),
                name: part.name.clone(),
                platform: part.platform.clone(),
            });
        }
        builds.extend(to_push(&[service]).into_iter().map(|name| (name, parts.clone())));
    }
    Ok((builds, pool))
}

/// Runs the build checks of BuildKit on the Dockerfiles of these services.
///
/// # Errors
///
/// Names the images whose Dockerfiles do not pass.
pub fn check<'a>(
    project: &'a Project,
    services: &'a [&'a Service],
    operator: &'a Operator,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let engine = &operator.local_engine()?;
        let checks = services.iter().map(|service| async move {
            let (image, build) = (images::name(project, service), inputs::settings(project, service)?);
            let checking = async {
                let (logins, environment) = (&operator.credentials, &operator.build_environment);
                let inputs = inputs::read(project, &image, &build, logins, environment).await?;
                let report = inputs::reporter(&operator.events, &image);
                engine.check_build(image.as_str(), &build, &inputs, report).await
            };
            let error = checking.await.err()?;
            failure(operator, &image, error.into(), false)
        });
        run_all(operator, checks.collect()).await
    })
}

/// Returns the names under which built images are pushed. A service without `image` has none.
pub fn to_push(services: &[&Service]) -> BTreeSet<ImageName> {
    let named = services
        .iter()
        .filter_map(|service| service.image.as_ref().zip(service.build.as_ref()));
    named
        .flat_map(|(image, build)| build.tags.iter().chain([image]))
        .map(|name| ImageName::parse(name))
        .collect()
}

/// Pushes images from the engines that have built them. The builds for several platforms become one
/// multi-platform image.
///
/// # Errors
///
/// Names the images that were not pushed, unless failures are ignored.
pub fn push<'a>(
    project: &'a Project,
    images: &'a BTreeSet<ImageName>,
    ignore_failures: bool,
    operator: &'a Operator,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let (builds, _pool) = &builds_to_push(project, images, operator).await?;
        let here = &operator.local_engine()?;
        let pushes = images.iter().map(|image| async move {
            let credentials = operator.credentials.for_image(image).await;
            let progress = |status| operator.events.image(image, ImageProgress::Pushing { status });
            let pushed = match builds.get(image).map(Vec::as_slice).unwrap_or_default() {
                [] => here.push(image, &credentials, progress).await,
                [only] => only.engine.push(image, &credentials, progress).await,
                several => image_index::push(image, several, &credentials, &operator.docker_config, progress).await,
            };
            let error = pushed
                .map(|()| operator.events.image(image, ImageProgress::Pushed))
                .err()?;
            failure(operator, image, error.into(), ignore_failures)
        });
        run_all(operator, pushes.collect()).await
    })
}

/// Options of `pull`.
#[derive(Debug, Clone, Copy)]
pub struct PullOptions {
    /// Overrides `pull_policy` of all services.
    pub policy: Option<PullPolicy>,
    pub ignore_buildable: bool,
    pub ignore_failures: bool,
}

impl PullOptions {
    /// Returns whether the command pulls the image of a service.
    pub fn includes(&self, project: &Project, service: &Service) -> bool {
        let is_ignored = self.ignore_buildable && images::source(project, service).build.is_some();
        service.image.is_some()
            && !is_ignored
            && !matches!(
                self.policy.or(service.pull_policy),
                Some(PullPolicy::Never | PullPolicy::Build)
            )
    }
}

/// Pulls the images of these services on the selected hosts that may run them.
///
/// # Errors
///
/// Names each image and host that failed. An image that can be built causes only a warning.
pub fn pull<'a>(
    selection: &'a Selection,
    services: &'a [&'a Service],
    options: PullOptions,
    operator: &'a Operator,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let project = &selection.project;
        let work = async {
            let pool = selection.connect(operator).await?;
            let builder = operator.builder().await;
            let context = selection.step_context(operator, pool.engines.clone());
            let context = &context.with_hosts(&pool.hosts);
            let mut wanted = BTreeMap::new();
            for service in services {
                let is_buildable = images::source(project, service).build.is_some();
                let mut engines = context.engines_for(service).await?;
                engines.retain(|engine| selection.has_host(&engine.name));
                // `up` takes such an image from the operator's engine.
                engines.extend(builder.as_ref().filter(|_| is_buildable && selection.hosts.is_empty()));
                for engine in engines {
                    let key = (images::name(project, service), engine.name.clone());
                    wanted.insert(key, (engine, *service, is_buildable));
                }
            }
            let pulls = wanted
                .into_iter()
                .map(|((image, host), (engine, service, is_buildable))| async move {
                    let only_missing = options.policy.or(service.pull_policy) == Some(PullPolicy::Missing);
                    if only_missing && matches!(engine.image(image.as_str()).await, Ok(Some(_))) {
                        operator.events.image(&image, ImageProgress::Provided { host });
                        return None;
                    }
                    let pulled = match service.glance_image() {
                        Some(_) => steps::images::glance::provide(context, service, &[engine], true)
                            .await
                            .map(drop),
                        None => {
                            let pulled =
                                steps::images::pull(context, &image, platforms::of_service(project, service), engine);
                            pulled.await.map_err(StepError::from)
                        }
                    };
                    failure(operator, &image, pulled.err()?, options.ignore_failures || is_buildable)
                });
            run_all(operator, pulls.collect()).await
        };
        audit::recorded(
            &project.name,
            operator,
            &command_text::of("pull", &[], &selection.services),
            work,
        )
        .await
    })
}

/// Reports a failure, and returns it unless it is ignored.
fn failure(operator: &Operator, image: &ImageName, error: StepError, is_ignored: bool) -> Option<StepFailure> {
    let message = cause_chain(&error);
    let failure = StepFailure {
        subject: format!("image `{image}`"),
        error,
    };
    let reason = failure.error.reason();
    operator.events.image(image, ImageProgress::Failed { reason });
    if is_ignored {
        operator.events.warn(message);
    }
    (!is_ignored).then_some(failure)
}

async fn run_all(
    operator: &Operator,
    calls: Vec<impl Future<Output = Option<StepFailure>>>,
) -> Result<(), DeployError> {
    let all = stream::iter(calls)
        .buffer_unordered(operator.parallel)
        .collect::<Vec<_>>();
    let failed: Vec<StepFailure> = operator
        .unless_interrupted("images", all)
        .await?
        .into_iter()
        .flatten()
        .collect();
    match failed.is_empty() {
        true => Ok(()),
        false => Err(DeployError::Steps {
            failed,
            skipped: Vec::new(),
        }),
    }
}
