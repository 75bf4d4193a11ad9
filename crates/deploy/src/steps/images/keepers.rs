//! Protects the images that must stay on the hosts, and finds those that are gone.

use std::time::Duration;

use futures_util::future::join_all;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engines, Observation};
use hoist_plan::resources::kept_images;

/// Time limit for the list of a host's images.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Gives each host the keepers that the services of all projects need. A host that fails is only a
/// warning, because nothing stops without a keeper.
pub(crate) async fn settle(context: &StepContext) -> Result<(), StepError> {
    let manager = context.manager()?;
    let (services, nodes) = tokio::try_join!(manager.services(&[]), manager.nodes())?;
    let on_host = async |node: &ObservedNode| {
        let engine = context.engines.hosts.get(node.host_name()).filter(|_| node.ready)?;
        let images = kept_images::of_node(&services, node);
        engine.keep_images(&images, &node.architecture).await.err()
    };
    let failures = context.unless_interrupted(join_all(nodes.iter().map(on_host))).await?;
    for error in failures.into_iter().flatten() {
        context.events.warn_with(
            format!(
                "copied images are not safe from `docker system prune`: {}",
                cause_chain(&error)
            ),
            "the next `hoist up` tries again",
        );
    }
    Ok(())
}

/// Fills in [`Observation::missing_images`]. Makes no call while no image needs a keeper. A host
/// that does not answer lacks nothing: that is a problem of its own.
pub(crate) async fn observe(engines: &Engines, observed: &mut Observation) {
    let on_host = async |node: &ObservedNode| {
        let host = node.host_name();
        let engine = engines
            .hosts
            .get(host)
            .filter(|_| node.ready && observed.images.contains_key(host))?;
        let mut images = Vec::from_iter(kept_images::of_node(kept_images::all_services(observed), node));
        let found = engine.with_timeout(ANSWER_LIMIT).images(&images).await.logged()?;
        images.retain(|image| !found.contains_key(image));
        Some((host.to_owned(), images))
    };
    let missing = join_all(observed.nodes().iter().map(on_host)).await;
    for (host, images) in missing.into_iter().flatten() {
        for image in images {
            observed.missing_images.entry(image).or_default().insert(host.clone());
        }
    }
}
