//! Checks that configs and secrets can be copied into the containers of a service.

use super::PreflightError;
use hoist_compose::model::Service;

pub(super) fn check(service: &Service, as_containers: bool) -> Vec<PreflightError> {
    // The cluster mounts the files of a Swarm service.
    if !as_containers || !service.read_only {
        return Vec::new();
    }
    [("configs", &service.configs), ("secrets", &service.secrets)]
        .into_iter()
        .filter(|(_, files)| !files.is_empty())
        .map(|(attribute, _)| PreflightError::ReadOnlyContainers {
            service: service.name.clone(),
            attribute,
        })
        .collect()
}
