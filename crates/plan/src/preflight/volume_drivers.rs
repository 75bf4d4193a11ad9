//! Checks that a host of a Swarm service has the drivers of its volumes, as the scheduler will.

use super::PreflightError;
use crate::placement;
use crate::plan_builder::PlanBuilder;
use crate::resources::volumes;
use hoist_compose::model::Service;

pub(super) fn check(builder: &mut PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    let (project, mut errors) = (builder.project(), Vec::new());
    for key in volumes::mounted(service).into_iter().filter(|_| !as_containers) {
        let driver = project.volumes.get(key).and_then(|volume| volume.driver.clone());
        let Some(driver) = driver.filter(|name| !["", "local"].contains(&name.as_str())) else {
            continue;
        };
        let nodes = placement::fitting(service, builder.observed().nodes()).unwrap_or_default();
        let mut installed = nodes.iter().flat_map(|node| &node.volume_drivers);
        if nodes.is_empty()
            || installed.any(|own| own.trim_end_matches(":latest") == driver.trim_end_matches(":latest"))
        {
            continue;
        }
        let error = PreflightError::VolumeDriver {
            service: service.name.clone(),
            key: key.to_owned(),
            driver,
        };
        if nodes.iter().all(|node| !node.volume_drivers.is_empty()) {
            errors.push(error);
        } else if nodes.iter().any(|node| node.id.is_empty()) {
            builder.note(
                format!("{error} yet, and Hoist installs no plugins"),
                Some(error.path()),
            );
        }
    }
    errors
}
