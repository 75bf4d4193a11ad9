//! Keeps the promise of `stop-first` where Swarm does not: an old replica has ended before the next one starts.
//!
//! A command that is killed meanwhile leaves the service stopped, and the next one waits again.

use crate::error::{RestoredReplicas, StepError};
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::wait::condition::{at_most, is_alive};
use crate::wait::old_replicas;
use hoist_engine::models::{ServiceSpec, ServiceSpecUpdateConfigFailureActionEnum as FailureAction};
use hoist_engine::observation::ObservedTask;
use hoist_plan::ServicePlan;
use hoist_plan::swarm::{slow_stop, stopped};

/// Waits before the creation of a service until no removed replica writes to its data.
pub(super) async fn before_creation(context: &StepContext, planned: &ServicePlan) -> Result<(), StepError> {
    let ServicePlan { service, spec, .. } = planned;
    if !slow_stop::stops_first(spec) || !slow_stop::writes_alone(&context.project, service, spec) {
        return Ok(());
    }
    old_replicas::until_ended(context, service, None, spec, context.timeout).await
}

/// Makes way for the replicas of `spec`. `tasks` are those of the service. Returns the former definition if an update
/// has stopped the service.
pub(super) async fn before_update(
    context: &StepContext,
    planned: &ServicePlan,
    spec: &ServiceSpec,
    id: &str,
    tasks: &[ObservedTask],
) -> Result<Option<ServiceSpec>, StepError> {
    let (service, manager) = (planned.service.as_str(), context.manager()?);
    if !slow_stop::stops_first(spec) || planned.replicas == Some(0) {
        return Ok(None);
    }
    let writes_alone = slow_stop::writes_alone(&context.project, service, spec);
    let is_needed = slow_stop::is_needed(&context.project, service, spec, &Vec::from_iter(tasks));
    let is_between = !tasks.iter().any(is_alive) || tasks.iter().any(ObservedTask::is_stopping);
    if !is_needed && !is_between {
        return Ok(None);
    }
    let Some(current) = manager.service(id).await? else {
        return Ok(None);
    };
    // A tag may stand for a new digest by now, and Swarm continues a paused update at any change.
    let image = |own: &ServiceSpec| own.task_template.as_ref()?.container_spec.as_ref()?.image.clone();
    let replaces = (planned.force || planned.release.replaces)
        || image(&current.spec) != image(spec)
        || tasks.iter().any(|task| task.is_left_over(&current));
    let stops = is_needed && replaces;
    if !stops && !stopped::is_for_update(&current.spec) {
        if writes_alone && is_between {
            old_replicas::until_ended(context, service, Some(id), spec, context.timeout).await?;
        }
        return Ok(None);
    }
    context.check_interrupt()?;
    context.report_progress(service, ServiceProgress::Stopping);
    manager.modify_service(id, stopped::stop_for_update).await?;
    // A service that stays stopped is worse than a late command.
    let limit = context.timeout.max(old_replicas::longest_stop(tasks));
    let ending = async {
        // Until Swarm has acted on the change, no replica counts as old.
        let is_told = |all: &[ObservedTask]| {
            let wanted = Vec::from_iter(all.iter().filter(|task| !task.is_stopping()).cloned());
            at_most(id, 0)(&wanted)
        };
        context.wait_for_tasks(service, is_told).await?;
        old_replicas::until_ended(context, service, Some(id), spec, limit).await
    };
    ending.await.inspect_err(|_| {
        context.events.warn_with(
            format!("service `{service}` stays stopped, because its old replicas may not have ended"),
            "run the same command again",
        );
    })?;
    context.report_progress(service, ServiceProgress::Updating);
    Ok(Some(stopped::before_update(current.spec)))
}

/// Applies `failure_action` to a version that has failed after such a stop, which Swarm does not count as an update.
/// `restore` brings the former definition back.
pub(super) async fn after_failure(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    error: StepError,
    restore: impl Future<Output = Result<(), StepError>>,
) -> Result<StepError, StepError> {
    use StepError::{ImageMissing, PortTaken, ServiceFailed, Unhealthy};
    let (ServiceFailed { reason, .. }
    | Unhealthy { reason, .. }
    | ImageMissing { reason, .. }
    | PortTaken { reason, .. }) = &error
    else {
        return Ok(error);
    };
    let (service, reason, log) = (planned.service.clone(), reason.clone(), error.log().to_vec());
    let action = planned.spec.update_config.as_ref().and_then(|own| own.failure_action);
    Ok(match action {
        Some(FailureAction::CONTINUE) => error,
        Some(FailureAction::ROLLBACK) => {
            context.report_progress(&service, ServiceProgress::RollingBack);
            restore.await?;
            let manager = context.manager()?;
            let (found, tasks) = (manager.service(id).await?, manager.tasks_of(&[id]).await?);
            let runs = found.map(|own| RestoredReplicas::of_service(&own, &tasks));
            StepError::RolledBack {
                service,
                reason,
                log,
                runs: runs.unwrap_or_default(),
            }
        }
        _ => StepError::UpdateStopped {
            service,
            reason: format!("{reason}; no replica runs the previous version"),
            log,
            next_commands: false,
        },
    })
}
