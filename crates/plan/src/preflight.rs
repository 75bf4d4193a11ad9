//! Checks before the first change whether the engines and the cluster support what the file asks
//! for.
//!
//! Engines silently ignore attributes that they do not know. The cluster refuses other settings
//! only when their step runs, after earlier steps have changed something.

pub mod addresses;
pub mod engine_versions;
mod error;
pub mod external;
pub mod hosts;
mod names;
mod networks;
pub mod placeholders;
mod ports;
mod replicas;
pub mod requirements;
#[doc(hidden)]
pub mod sibling_ports;
mod subnets;
mod volume_drivers;

pub use error::PreflightError;

use super::PlanError;
use super::plan_builder::PlanBuilder;
use super::swarm::runtime::{self, Runtime};
use hoist_compose::model::Service;
use hoist_engine::labels;

/// Checks the planned services. Returns all errors, and adds notes about attributes that have no
/// effect.
pub(crate) fn check(builder: &mut PlanBuilder<'_>, services: &[&Service]) -> Vec<PlanError> {
    let mut errors: Vec<PlanError> = Vec::new();
    let mut workloads = Vec::new();
    for service in services {
        // Services without a cluster always run as containers.
        let as_containers = match (&builder.observed().cluster, runtime::of(builder.project(), service)) {
            (None, _) | (Some(_), Ok(Runtime::Container { .. })) => true,
            (Some(_), Ok(Runtime::Service)) => false,
            // The planner has reported the error.
            (Some(_), Err(_)) => continue,
        };
        workloads.extend(replicas::Workload::of(builder, service, as_containers));
        if !as_containers && keeps_definition(builder, service) {
            continue;
        }
        let mut found: Vec<PlanError> = external::check(builder, service, as_containers);
        let others = [
            names::check(service),
            volume_drivers::check(builder, service, as_containers),
            networks::check(builder, service, as_containers),
            placeholders::check(builder, service, as_containers),
            ports::check(builder, service, as_containers),
            engine_versions::check(builder, service, as_containers),
        ];
        found.extend(others.into_iter().flatten().map(PlanError::from));
        // Services can share a network, config or secret.
        for error in found {
            if !errors.contains(&error) {
                errors.push(error);
            }
        }
    }
    builder.details_mut().requirements = requirements::of(builder, &workloads);
    let of_project = [
        replicas::check(builder, &workloads),
        subnets::check(builder, &workloads),
    ];
    errors.extend(of_project.into_iter().flatten().map(PlanError::from));
    errors
}

/// Adds a note about an attribute, unless the plan does not change the service.
fn note(builder: &mut PlanBuilder<'_>, service: &Service, message: String, path: String) {
    if !builder.details().unchanged.contains(&service.name) {
        builder.standing_note(message, Some(path));
    }
}

/// Adds a note about an attribute that engines ignore. With `--strict`, returns the error instead.
fn warn(builder: &mut PlanBuilder<'_>, service: &Service, error: PreflightError) -> Option<PreflightError> {
    if builder.intent().is_strict() {
        return Some(error);
    }
    note(builder, service, error.to_string(), error.path());
    None
}

/// Returns whether a Swarm service runs and keeps its definition, regardless of the file.
fn keeps_definition(builder: &PlanBuilder<'_>, service: &Service) -> bool {
    let mut running = builder.observed().services.iter();
    builder.intent().keeps_definitions()
        && running.any(|found| found.labels.get(labels::SERVICE) == Some(&service.name))
}
