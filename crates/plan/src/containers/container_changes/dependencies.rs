//! Plans the dependencies of a service's containers on other services.

use crate::containers::shared_host;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::running_service::RunningService;
use crate::{Action, PlanError};
use hoist_compose::model::{DependencyCondition, Service};
use hoist_engine::observation::Health;

/// Fails if `--no-deps` leaves out a missing container whose namespaces or volumes the service
/// uses.
pub(super) fn check_partners(builder: &PlanBuilder<'_>, service: &Service) -> Result<(), PlanError> {
    let is_missing = |partner: &&str| {
        builder
            .intent()
            .has(|options| options.no_deps && !options.services.is_empty())
            && !builder.intent().named().contains(partner)
            && RunningService::of(builder.observed(), partner)
                .first_container()
                .is_none()
    };
    let Some(partner) = shared_host::partners(service).find(is_missing) else {
        return Ok(());
    };
    let mode = Some(format!("service:{partner}"));
    let (attribute, shared) = match () {
        () if service.network_mode == mode => ("network_mode", "network namespace"),
        () if service.pid == mode => ("pid", "PID namespace"),
        () if service.ipc == mode => ("ipc", "IPC namespace"),
        () => ("volumes_from", "volume"),
    };
    Err(PlanError::PartnerMissing {
        service: service.name.clone(),
        partner: partner.to_owned(),
        attribute,
        shared,
    })
}

/// Adds the steps that wait for the conditions of `depends_on` on one engine, unless the steps of
/// the dependencies already do. `changes`: the service has steps of its own.
pub(super) fn await_conditions(builder: &mut PlanBuilder<'_>, service: &Service, changes: bool) -> Vec<StepId> {
    let observed = builder.observed();
    let mut steps = Vec::new();
    if observed.target().is_cluster() || !builder.intent().has(|options| !options.no_start) {
        return steps;
    }
    for (name, dependency) in &service.depends_on {
        // Only selected services have an entry.
        let (Some(after), Some(other)) = (
            builder.steps_of(name).map(<[_]>::to_vec),
            builder.project().services.get(name),
        ) else {
            continue;
        };
        let containers = RunningService::of(observed, name).containers;
        let is_healthy = containers
            .iter()
            .all(|found| found.is_one_off() || found.health == Some(Health::Healthy));
        let waits = match (dependency.condition, builder.detaches()) {
            (DependencyCondition::Started, _) | (DependencyCondition::CompletedSuccessfully, false) => false,
            (DependencyCondition::CompletedSuccessfully, true) => changes || !after.is_empty(),
            (DependencyCondition::Healthy, true) => changes || !after.is_empty() || !is_healthy,
            // Only the container shows whether its image has a healthcheck.
            (DependencyCondition::Healthy, false) => {
                let check = other.healthcheck.as_ref().filter(|check| !check.disable);
                changes
                    && check
                        .and_then(|check| check.test.first())
                        .is_none_or(|kind| kind == "NONE")
            }
        };
        if waits {
            let action = Action::AwaitDependency {
                service: service.name.clone(),
                name: name.clone(),
                dependency: *dependency,
            };
            steps.push(builder.push(action, after, "depends on it"));
        }
    }
    steps
}
