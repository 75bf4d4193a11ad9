//! Starts and updates the services of the pool's registry mirror. They keep the images that they
//! run.

use super::images::missing;
use super::images::origin;
use super::ingress::{bring_up_service, image};
use crate::deployment::Deployment;
use crate::error::StepError;
use hoist_engine::{ImageName, labels};
use hoist_plan::ServicePlan;
use hoist_plan::registry_mirror::services;
use hoist_plan::resources::images::image_of;

pub(super) async fn settle(deployment: &Deployment, upstream: &str) -> Result<(), StepError> {
    let label = format!("{}={}", labels::SYSTEM, labels::SYSTEM_REGISTRY_MIRROR);
    let deployment = &deployment.for_system(&label);
    let running = deployment.manager()?.services(&[&label]).await?;
    let find = |planned: &ServicePlan| running.iter().find(|service| service.name == planned.service);
    let [cache, relay, listener] = &services(upstream);
    let registry = provide_registry(deployment, cache, find(cache).and_then(image_of));
    let registry = deployment.interrupt.run_until_cancelled(registry).await;
    let registry = registry.ok_or(StepError::Interrupted)??;
    let haproxy = image::provide(deployment, find(relay).and_then(image_of), false).await?;
    // The relay starts after the cache, so that it finds its address at once.
    bring_up_service(deployment, cache, find(cache), registry).await?;
    tokio::try_join!(
        bring_up_service(deployment, relay, find(relay), haproxy.clone()),
        bring_up_service(deployment, listener, find(listener), haproxy),
    )?;
    Ok(())
}

/// Returns the exact image of the cache. As for services, an image of this machine that came from
/// no registry is sent to the hosts.
async fn provide_registry(
    deployment: &Deployment,
    cache: &ServicePlan,
    mut current: Option<ImageName>,
) -> Result<ImageName, StepError> {
    if let (None, Some(builder)) = (&current, &deployment.builder)
        && let Some(found) = builder.image(cache.image.as_str()).await?
        && origin::is_local(&deployment.operator, builder, &cache.image, &found).await
    {
        current = Some(ImageName::parse(&found.id));
    }
    match current {
        Some(id) if id.is_id() => image::send(deployment, id.as_str()).await.map(|()| id),
        Some(pinned) => Ok(pinned),
        None => {
            let credentials = deployment.credentials.for_image(&cache.image).await;
            let digest = deployment.manager()?.registry_digest(&cache.image, &credentials).await;
            let digest = digest.map_err(|error| missing(&cache.image, &cache.service, &error))?;
            Ok(cache.image.with_digest(&digest))
        }
    }
}
