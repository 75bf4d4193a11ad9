//! Checks that configs can be copied into the containers of a service.

use super::PreflightError;
use hoist_compose::model::Service;

pub(super) fn check(service: &Service, as_containers: bool) -> Vec<PreflightError> {
    // The cluster mounts the files of a Swarm service.
    if !as_containers || !service.read_only || service.configs.is_empty() {
        return Vec::new();
    }
    vec![PreflightError::ReadOnlyContainers {
        service: service.name.clone(),
    }]
}
