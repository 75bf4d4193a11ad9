//! Makes images available: builds them on the operator's engine, streams them to hosts or pulls
//! them from registries.
//!
//! An image that exists only on this machine is streamed to the hosts, without a registry or a
//! temporary file. Any other image comes from its registry and is pinned to its current digest.

pub(crate) mod aliases;
mod copying;
pub(crate) mod from_hosts;
pub(crate) mod glance;
pub(crate) mod keepers;
pub(crate) mod of_system;
pub(crate) mod origin;
pub(crate) mod private;
#[doc(hidden)]
pub mod promotion;
pub mod pruning;

use futures_util::future::{join_all, try_join_all};

use self::copying::Copying;
use crate::builders::inputs;
use crate::error::StepError;
use crate::event::ImageProgress;
use crate::state::built_from;
use crate::step_context::StepContext;
use hoist_compose::model::PullPolicy;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::observation::ObservedImage;
use hoist_engine::{Engine, EngineError, ImageName, labels};
use hoist_plan::resources::{images, own_names, platforms};
use hoist_plan::swarm::runtime::{self, Runtime};

/// The time after which a build shows its steps.
const SLOW_BUILD: std::time::Duration = std::time::Duration::from_secs(20);

/// Builds the image of a service on the operator's engine.
pub(crate) async fn build(context: &StepContext, image: &ImageName, service: &str) -> Result<(), StepError> {
    let Some(service) = context.project.services.get(service) else {
        return Ok(());
    };
    let Some(builder) = &context.builder else {
        return Err(no_builder(image).into());
    };
    let report_progress = |progress| context.events.image(image, progress);
    let project = &context.project;
    let Some(mut build) = inputs::settings(project, service) else {
        return Ok(());
    };
    if build.platforms.is_empty() {
        build.platforms.extend(project.default_platform.clone());
    }
    if build.pull && !images::context_services(service).is_empty() {
        build.pull = false;
        let message =
            format!("image `{image}`: `pull` has no effect: the builder would try to pull its `service:` contexts");
        context.events.warn(message);
    }
    // The labels change the id of an image. On a pool, that would replace replicas whenever another
    // project builds an image of the same name.
    if project.hosts.is_empty() {
        build.labels.insert(labels::PROJECT.to_owned(), project.name.clone());
        build.labels.insert(labels::SERVICE.to_owned(), service.name.clone());
    }
    report_progress(ImageProgress::Building { line: String::new() });
    let inputs = built_from::read_inputs(&build);
    let building = async {
        let (logins, environment) = (&context.credentials, &context.operator.build_environment);
        let inputs = inputs::read(project, image, &build, logins, environment).await?;
        let report = inputs::reporter(&context.events, image);
        builder
            .build_service_image(image.as_str(), &build, &inputs, report)
            .await
    };
    let mut building = std::pin::pin!(context.unless_interrupted(building));
    match tokio::time::timeout(SLOW_BUILD, &mut building).await {
        Ok(outcome) => outcome??,
        Err(_) => {
            report_progress(ImageProgress::Building { line: String::new() });
            building.await??
        }
    };
    if let (Ok(Some(inputs)), Some(built)) = (inputs.await, builder.image(image.as_str()).await?) {
        built_from::store(&context.operator, image, built.id, inputs);
    }
    report_progress(ImageProgress::Built);
    Ok(())
}

fn no_builder(image: &ImageName) -> EngineError {
    EngineError::Image {
        engine: "this machine".to_owned(),
        image: image.to_string(),
        reason: "it must be built, but no Docker Engine answers on this machine".to_owned(),
    }
}

/// Makes an image available. Sends a local image to these hosts, which otherwise pull it. For Swarm
/// services, pins the image to its digest in the registry: their hosts pull it themselves.
pub(crate) async fn provide(
    context: &StepContext,
    image: &ImageName,
    service: &str,
    hosts: &[String],
) -> Result<(), StepError> {
    if let Some(own) = glance::service_of(context, image) {
        let mut engines: Vec<&Engine> = hosts.iter().filter_map(|host| context.engine(host).ok()).collect();
        if runs_in_swarm_service(context, image) {
            engines.extend(context.engines_for(own).await?);
        }
        let exact = glance::provide(context, own, &engines, false).await?;
        remember(context, image, exact);
        return Ok(());
    }
    let here = match &context.builder {
        Some(builder) => builder.image(image.as_str()).await?,
        None => None,
    };
    let own = context.project.services.get(service);
    let built = own.is_some_and(|own| own.build.is_some());
    let by_id = image.is_id();
    if by_id && here.is_none() {
        let reason = "it is in no registry, and this machine no longer has it";
        return Err(StepError::image_missing(image, service, reason));
    }
    let always = own.is_some_and(|own| own.pull_policy == Some(PullPolicy::Always));
    if let (Some(builder), Some(found)) = (&context.builder, here)
        && (built || by_id || (!always && is_local(context, builder, image, &found).await))
    {
        return send(context, builder, image, &found.id, hosts).await;
    }
    let work = async {
        let platform = own.and_then(|own| platforms::of_service(&context.project, own));
        let engines = hosts.iter().filter_map(|host| context.engine(host).ok());
        let pulls: Vec<_> = engines.map(|engine| pull(context, image, platform, engine)).collect();
        try_join_all(pulls)
            .await
            .map_err(|error| missing(image, service, &error))?;
        match runs_in_swarm_service(context, image) {
            true => pin(context, image, service).await,
            false => Ok(()),
        }
    };
    context.unless_interrupted(work).await?
}

/// Returns whether no registry has this image of the operator's engine.
pub(crate) async fn is_local(
    context: &StepContext,
    builder: &Engine,
    image: &ImageName,
    found: &ObservedImage,
) -> bool {
    origin::is_local(
        &context.operator,
        &context.project,
        &context.engines,
        builder,
        image,
        found,
    )
    .await
}

fn runs_in_swarm_service(context: &StepContext, image: &ImageName) -> bool {
    let project = &context.project;
    let mut services = project.services.values();
    context.engines.manager.is_some()
        && services.any(|service| {
            images::name(project, service) == *image && matches!(runtime::of(project, service), Ok(Runtime::Service))
        })
}

/// Streams a local image to the hosts and pins it to its id. The caller must not cancel this: it ends
/// by itself on an interrupt, after it has removed its relay.
pub(crate) async fn send(
    context: &StepContext,
    builder: &Engine,
    image: &ImageName,
    id: &str,
    hosts: &[String],
) -> Result<(), StepError> {
    let mut targets = Vec::new();
    for host in hosts {
        // A host that could not be prepared is reported elsewhere.
        let Ok(engine) = context.engine(host) else {
            continue;
        };
        // Without a pool, the only engine is the builder itself.
        if engine.endpoint() != builder.endpoint() {
            targets.push(engine.clone());
        }
    }
    // Images with the same first layer are sent in turn, so that later ones find the shared layers.
    let mut _turn = None;
    if !targets.is_empty() && context.project.services.len() > 1 {
        let layers = builder.inspect_image(id).await?.root_fs.and_then(|root| root.layers);
        _turn = Some(
            context
                .locks
                .lock(layers.iter().flatten().next().map_or(id, String::as_str))
                .await,
        );
    }
    let alias = own_names::of_builds(&context.project.name, image, &[id]);
    if context.engines.manager.is_some() && !image.is_id() {
        // `docker system prune` leaves a used image only the name that its containers have.
        join_all(targets.iter().map(|host| host.tag(alias.as_str(), image))).await;
    }
    let copying = Copying {
        context,
        source: builder,
        targets: &targets,
        name: image,
    };
    let arrived = copying.build(id, &alias).await?;
    if context.project.environment.preview.is_some() && !image.is_id() {
        // The removal of a preview finds the builds of all its pushes by these marks.
        for (host, there) in targets.iter().filter_map(|host| Some((host, arrived.get(&host.name)?))) {
            host.tag(there, &own_names::mark(&context.project.name, image, there))
                .await?;
        }
    }
    let reference = aliases::reference(&context.engines, &alias, id, &arrived).await?;
    report_provided(context, image, hosts);
    remember(context, image, reference);
    Ok(())
}

fn report_provided(context: &StepContext, image: &ImageName, hosts: &[String]) {
    for host in hosts.iter().filter(|host| context.engine(host).is_ok()).cloned() {
        context.events.image(image, ImageProgress::Provided { host });
    }
}

/// Pins an image to its current digest, which a manager queries from the registry.
async fn pin(context: &StepContext, image: &ImageName, service: &str) -> Result<(), StepError> {
    let manager = context.manager()?;
    let credentials = context.credentials.for_image(image).await;
    match manager.registry_digest(image, &credentials).await {
        Ok(digest) => {
            remember(context, image, image.with_digest(&digest));
            let host = "registry".to_owned();
            context.events.image(image, ImageProgress::Provided { host });
            Ok(())
        }
        Err(error) => {
            // If all hosts have the image already, the registry is not needed.
            for engine in context.engines.hosts.values() {
                if engine.image(image.as_str()).await?.is_none() {
                    return Err(missing(image, service, &error));
                }
            }
            if let EngineError::Image { reason, .. } = &error
                && let Some(hint) = hoist_engine::rate_limit::hint(reason)
            {
                context.events.warn_with(
                    format!("`{image}` is not pinned to a digest; each host runs its own copy: {reason}"),
                    hint,
                );
            }
            Ok(())
        }
    }
}

/// Pulls an image on one engine.
pub(crate) async fn pull(
    context: &StepContext,
    image: &ImageName,
    platform: Option<&str>,
    engine: &Engine,
) -> Result<(), EngineError> {
    let credentials = context.credentials.for_image(image).await;
    let report_progress = |progress| context.events.image(image, progress);
    let tell_status = |message: hoist_engine::images::PullProgress| {
        report_progress(ImageProgress::Pulling {
            host: engine.name.clone(),
            status: message.status,
        })
    };
    engine.pull(image, platform, &credentials, tell_status).await?;
    let project = &context.project;
    if project.services.values().any(|service| {
        matches!(service.pull_policy, Some(PullPolicy::Refresh(_))) && images::name(project, service) == *image
    }) {
        engine.record_pull(image).await?;
    }
    report_progress(ImageProgress::Provided {
        host: engine.name.clone(),
    });
    Ok(())
}

/// Returns the error of an image that cannot be pulled.
pub(crate) fn missing(image: &ImageName, service: &str, error: &EngineError) -> StepError {
    let reason = match error {
        EngineError::Image { reason, .. } => reason.clone(),
        other => cause_chain(other),
    };
    StepError::image_missing(image, service, reason)
}

fn remember(context: &StepContext, image: &ImageName, reference: ImageName) {
    let mut references = context.references.lock();
    references.insert(image.clone(), reference);
}

/// Removes an image that has lost its last name. It stays if a running container uses it.
pub(crate) async fn remove_if_unnamed(engine: &Engine, id: &str) {
    if engine
        .inspect_image(id)
        .await
        .is_ok_and(|image| (image.repo_tags.iter().flatten()).all(|tag| own_names::is_mark(tag, id)))
    {
        // Swarm keeps the containers of ended tasks, which would prevent the removal.
        engine.remove_image(id, true).await.logged();
    }
}
