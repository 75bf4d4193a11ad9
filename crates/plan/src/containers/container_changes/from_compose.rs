//! Decides whether a container that Docker Compose created is up to date.
//!
//! Compose encodes many settings differently, such as mounts and links. So its hash decides,
//! instead of a comparison of attributes.

use crate::plan_builder::PlanBuilder;
use crate::resources::volumes;
use crate::running_service::RunningService;
use hoist_compose::service_hash;
use hoist_engine::labels;
use hoist_engine::observation::ObservedContainer;

/// Returns whether Docker Compose created a container.
pub(super) fn created(found: &ObservedContainer) -> bool {
    found.labels.contains_key(labels::COMPOSE_VERSION) && !found.labels.contains_key(labels::DEFINITION)
}

/// Returns why such a container no longer matches the file. Does not compare images.
pub(super) fn why_replace(builder: &PlanBuilder<'_>, found: &ObservedContainer) -> Option<String> {
    let (project, observed) = (builder.project(), builder.observed());
    let service = project.services.get(found.service())?;
    let container_of = |partner: &str| Some(RunningService::of(observed, partner).first_container()?.id.clone());
    let hash = found.labels.get(labels::CONFIG_HASH);
    if !hash.is_some_and(|hash| service_hash::is_of_container(hash, project, &service.name, container_of)) {
        return Some("definition changed since Docker Compose created it".to_owned());
    }
    // The hash has only the keys of networks and volumes, not their names.
    let mut networks = service.networks.keys().filter_map(|key| project.networks.get(key));
    if let Some(network) = networks.find(|network| !found.networks.contains_key(&network.name)) {
        return Some(format!("not connected to network `{}`", network.name));
    }
    let mut volumes = (volumes::mounted(service).into_iter()).filter_map(|key| project.volumes.get(key));
    let missing = volumes.find(|volume| found.volumes.iter().all(|mounted| mounted.name != volume.name))?;
    Some(format!("does not mount volume `{}`", missing.name))
}
