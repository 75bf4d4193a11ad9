//! Chooses how a service runs on a pool: as a Swarm service, or as containers that Hoist places.
//!
//! Without a cluster every service runs as containers.

use crate::containers::shared_host;
use crate::error::PlanError;
use hoist_compose::model::runtime::unsupported_by_swarm;
use hoist_compose::model::{Project, RuntimeChoice, Service};

/// The runtime of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Runtime {
    Service,
    /// `because`: the attribute that requires containers. `None` if the operator chose them, or
    /// another service shares their namespaces or volumes.
    Container {
        because: Option<String>,
    },
}

/// Returns the runtime of a service on a pool.
///
/// # Errors
///
/// [`PlanError::RuntimeImpossible`] if the file has `x-runtime: service` and an attribute that
/// Swarm services do not support.
pub fn of(project: &Project, service: &Service) -> Result<Runtime, PlanError> {
    match (service.runtime, unsupported_by_swarm(service).next()) {
        (Some(RuntimeChoice::Container), _) => Ok(Runtime::Container { because: None }),
        (Some(RuntimeChoice::Service), Some(attribute)) => Err(PlanError::RuntimeImpossible {
            service: service.name.clone(),
            reason: format!("Swarm services do not support `{attribute}`"),
        }),
        (None, Some(attribute)) => Ok(Runtime::Container {
            because: Some(attribute.to_owned()),
        }),
        // Swarm may replace or move a replica at any time, and other containers would not follow.
        (choice, None) => match (choice, shared_host::users(project, service).next()) {
            (_, None) => Ok(Runtime::Service),
            (None, Some(_)) => Ok(Runtime::Container { because: None }),
            (Some(_), Some(user)) => Err(PlanError::RuntimeImpossible {
                service: service.name.clone(),
                reason: format!("`{}` shares its namespaces or volumes", user.name),
            }),
        },
    }
}

/// Returns the attributes in use that a Swarm service ignores, and that do not make Hoist choose
/// containers.
pub(crate) fn ignored_attributes(service: &Service) -> Vec<&'static str> {
    let fixed = service
        .networks
        .values()
        .any(|attachment| attachment.ipv4_address.is_some() || attachment.ipv6_address.is_some());
    let uses = [
        (service.domainname.is_some(), "domainname"),
        (!service.annotations.is_empty(), "annotations"),
        (service.platform.is_some(), "platform"),
        (fixed, "networks.ipv4_address"),
        (!service.links.is_empty(), "links"),
        (
            !service.affinity.preferred.is_empty() || !service.affinity.containers.is_empty(),
            "labels.io.rancher.scheduler.affinity:…_soft",
        ),
    ];
    uses.into_iter()
        .filter_map(|(used, attribute)| used.then_some(attribute))
        .collect()
}
