//! Scales or removes running services, independently of the Compose file.

use super::{containers, services};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::wait::condition::{at_most, is_surplus, no_surplus};
use hoist_engine::Observation;
use hoist_engine::observation::{ObservedContainer, ObservedService};
use hoist_plan::{ServicePlan, replacement};

/// Scales a service down to this number of replicas and waits until the others have stopped.
///
/// Also removes the service's labels of a rolling upgrade, unless it `still_replaces` another
/// service.
pub(crate) async fn down(
    context: &StepContext,
    observed: &Observation,
    service: &str,
    replicas: u64,
    still_replaces: bool,
) -> Result<(), StepError> {
    context.report_progress(service, ServiceProgress::Updating);
    if let Some(found) = observed.service(service) {
        if observed.tasks.iter().any(is_surplus) {
            context.wait_for_tasks(service, no_surplus(&found.id)).await?;
        }
        let scaled = |current: &ObservedService| {
            current.replicas?;
            Some(replacement::scaled_down(&current.spec, replicas, still_replaces))
        };
        context.manager()?.modify_service(&found.id, scaled).await?;
        context.wait_for_tasks(service, at_most(&found.id, replicas)).await?;
    }
    let mut surplus: Vec<&ObservedContainer> = observed
        .replica_containers()
        .filter(|found| found.service() == service)
        .collect();
    surplus.sort_by_key(|found| found.index());
    for found in surplus
        .into_iter()
        .skip(usize::try_from(replicas).unwrap_or(usize::MAX))
    {
        containers::remove(context, context.engine(&found.host)?, &found.id, None).await?;
    }
    context.report_progress(
        service,
        ServiceProgress::Running {
            replicas,
            healthy: false,
        },
    );
    Ok(())
}

/// Scales a Swarm service up and waits until its replicas are up. Does nothing for containers.
pub(crate) async fn up(
    context: &StepContext,
    observed: &Observation,
    service: &str,
    replicas: u64,
) -> Result<(), StepError> {
    let Some(found) = observed.service(service) else {
        return Ok(());
    };
    let mut spec = found.spec.clone();
    if let Some(replicated) = spec.mode.as_mut().and_then(|mode| mode.replicated.as_mut()) {
        replicated.replicas = i64::try_from(replicas).ok();
    }
    services::update(context, &ServicePlan::from_previous_spec(service, spec), &found.id).await
}

/// Removes a service with all its replicas.
pub(crate) async fn remove(context: &StepContext, observed: &Observation, service: &str) -> Result<(), StepError> {
    if let Some(found) = observed.service(service) {
        services::remove(context, service, &found.id).await?;
    }
    for found in observed.replica_containers().filter(|found| found.service() == service) {
        containers::remove(context, context.engine(&found.host)?, &found.id, None).await?;
    }
    Ok(())
}
