//! Pulls private images on all hosts to which their replicas can move.
//!
//! Swarm keeps the login of a deployment and never renews it. A host that has the image needs none.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use crate::step_context::StepContext;
use hoist_engine::error::cause_chain;
use hoist_engine::{Credentials, Engine, ImageName, Observation, labels};
use hoist_plan::placement;
use hoist_plan::resources::images;

/// A failure is only a warning, because the services run.
pub(crate) async fn pull_on_eligible_hosts(context: &StepContext, observed: &Observation) {
    let mut wanted: BTreeMap<ImageName, BTreeMap<&str, &Engine>> = BTreeMap::new();
    // A service with data cannot move. The controller has no login for the runs of a job.
    for found in observed
        .services
        .iter()
        .filter(|found| !found.labels.contains_key(labels::PINNED_TO) || found.labels.contains_key(labels::JOB))
    {
        let service = found
            .labels
            .get(labels::SERVICE)
            .and_then(|name| context.project.services.get(name));
        if let Some((service, image)) = service.zip(images::image_of(found).filter(ImageName::has_digest)) {
            let fitting = placement::fitting(service, observed.nodes()).unwrap_or_default();
            let hosts = fitting.into_iter().map(|node| node.host_name());
            let engines = hosts.filter_map(|host| Some((host, context.engines.hosts.get(host)?)));
            wanted.entry(image).or_default().extend(engines);
        }
    }
    let pulls = wanted.iter().map(async |(image, engines)| {
        if context.credentials.for_image(image).await.is_empty() {
            return;
        }
        let found = join_all(engines.values().map(|engine| engine.image(image.as_str()))).await;
        let lacking: Vec<bool> = found.iter().map(|answer| !matches!(answer, Ok(Some(_)))).collect();
        // The registry is asked last, because it counts a question without a login against the manager's address.
        if lacking.contains(&true) && is_private(context, image).await {
            let targets = engines.values().zip(lacking).filter(|(_, lacks)| *lacks);
            join_all(targets.map(|(engine, _)| pull(context, image, engine))).await;
        }
    });
    join_all(pulls).await;
}

async fn is_private(context: &StepContext, image: &ImageName) -> bool {
    let Some(manager) = &context.engines.manager else {
        return false;
    };
    manager.registry_digest(image, &Credentials::default()).await.is_err()
}

async fn pull(context: &StepContext, image: &ImageName, engine: &Engine) {
    if let Err(error) = super::pull(context, image, None, engine).await {
        context.events.warn_with(
            format!(
                "replicas cannot move to host `{}` once the login of the registry has expired: {}",
                engine.name,
                cause_chain(&error)
            ),
            "remove the cause, and run `hoist pull`",
        );
    }
}
