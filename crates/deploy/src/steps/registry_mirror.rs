//! Starts and updates the services of the pool's registry mirror. They keep the images that they
//! run.

use super::ingress::{bring_up_service, image};
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::labels;
use hoist_plan::ServicePlan;
use hoist_plan::registry_mirror::services;
use hoist_plan::resources::images::image_of;

pub(super) async fn settle(context: &StepContext, upstream: &str) -> Result<(), StepError> {
    let label = format!("{}={}", labels::SYSTEM, labels::SYSTEM_REGISTRY_MIRROR);
    let context = &context.for_system(&label);
    let running = context.manager()?.services(&[&label]).await?;
    let find = |planned: &ServicePlan| running.iter().find(|service| service.name == planned.service);
    let [cache, relay, listener] = &services(upstream);
    let registry =
        super::images::of_system::pinned(context, &cache.image, &cache.service, find(cache).and_then(image_of));
    let registry = context.unless_interrupted(registry).await??;
    let haproxy = image::provide(context, find(relay).and_then(image_of), false).await?;
    // The relay starts after the cache, so that it finds its address at once.
    bring_up_service(context, cache, find(cache), registry).await?;
    tokio::try_join!(
        bring_up_service(context, relay, find(relay), haproxy.clone()),
        bring_up_service(context, listener, find(listener), haproxy),
    )?;
    Ok(())
}
