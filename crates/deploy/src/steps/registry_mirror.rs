//! Starts and updates the services of the pool's registry mirror. They keep the images that they
//! run.

use super::images::missing;
use super::images::origin;
use super::ingress::{bring_up_service, image};
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::{ImageName, labels};
use hoist_plan::ServicePlan;
use hoist_plan::registry_mirror::services;
use hoist_plan::resources::images::image_of;

pub(super) async fn settle(context: &StepContext, upstream: &str) -> Result<(), StepError> {
    let label = format!("{}={}", labels::SYSTEM, labels::SYSTEM_REGISTRY_MIRROR);
    let context = &context.for_system(&label);
    let running = context.manager()?.services(&[&label]).await?;
    let find = |planned: &ServicePlan| running.iter().find(|service| service.name == planned.service);
    let [cache, relay, listener] = &services(upstream);
    let registry = provide_registry(context, cache, find(cache).and_then(image_of));
    let registry = context.interrupt.run_until_cancelled(registry).await;
    let registry = registry.ok_or(StepError::Interrupted)??;
    let haproxy = image::provide(context, find(relay).and_then(image_of), false).await?;
    // The relay starts after the cache, so that it finds its address at once.
    bring_up_service(context, cache, find(cache), registry).await?;
    tokio::try_join!(
        bring_up_service(context, relay, find(relay), haproxy.clone()),
        bring_up_service(context, listener, find(listener), haproxy),
    )?;
    Ok(())
}

/// Returns the exact image of the cache. As for services, an image of this machine that came from
/// no registry is sent to the hosts.
async fn provide_registry(
    context: &StepContext,
    cache: &ServicePlan,
    mut current: Option<ImageName>,
) -> Result<ImageName, StepError> {
    if let (None, Some(builder)) = (&current, &context.builder)
        && let Some(found) = builder.image(cache.image.as_str()).await?
        && origin::is_local(&context.operator, builder, &cache.image, &found).await
    {
        current = Some(ImageName::parse(&found.id));
    }
    match current {
        Some(id) if id.is_id() => image::send(context, id.as_str()).await.map(|()| id),
        Some(pinned) => Ok(pinned),
        None => {
            let credentials = context.credentials.for_image(&cache.image).await;
            let digest = context.manager()?.registry_digest(&cache.image, &credentials).await;
            let digest = digest.map_err(|error| missing(&cache.image, &cache.service, &error))?;
            Ok(cache.image.with_digest(&digest))
        }
    }
}
