//! Waits for the conditions of `depends_on` between containers.

use tokio::time::Instant;

use super::container_request;
use super::containers::has_ended;
use crate::error::StepError;
use crate::event::ContainerProgress;
use crate::step_context::StepContext;
use crate::step_context::container_watch::POLL_INTERVAL;
use crate::wait::failure_log;
use hoist_compose::model::{Dependency, DependencyCondition};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, models};

/// Waits until all containers of a service meet a condition. The failure of an optional dependency
/// is only a warning.
pub(crate) async fn wait(context: &StepContext, service: &str, dependency: Dependency) -> Result<(), StepError> {
    let containers = container_request::replicas(context, context.manager()?, service).await?;
    context.only_waits();
    wait_for_containers(context, service, &dependency, containers).await
}

/// Does the same as [`wait`] for these containers, on any host.
pub(crate) async fn wait_for_containers(
    context: &StepContext,
    service: &str,
    dependency: &Dependency,
    containers: Vec<ObservedContainer>,
) -> Result<(), StepError> {
    for found in containers {
        let engine = context.engine(&found.host)?;
        let report_progress = |progress| context.events.container(&found.name, &found.host, progress);
        report_progress(ContainerProgress::Waiting);
        let problem = match outcome(context, engine, &found, dependency.condition).await? {
            Ok(progress) => {
                report_progress(progress);
                continue;
            }
            Err(problem) => problem,
        };
        report_progress(ContainerProgress::Error);
        let reason = format!("container {} {problem}", found.name);
        if dependency.required {
            let log = failure_log::of_container(context, engine, &found.id).await;
            let service = service.to_owned();
            return Err(StepError::DependencyFailed { service, reason, log });
        }
        warn_of_optional(context, service, &reason);
    }
    Ok(())
}

/// Reports that services start without a dependency that has `required: false`.
pub(crate) fn warn_of_optional(context: &StepContext, service: &str, reason: &str) {
    context
        .events
        .warn(format!("optional dependency \"{service}\" failed to start: {reason}"));
}

/// Returns the state in which a container meets the condition, or why it does not.
async fn outcome(
    context: &StepContext,
    engine: &Engine,
    found: &ObservedContainer,
    condition: DependencyCondition,
) -> Result<Result<ContainerProgress, String>, StepError> {
    use models::HealthStatusEnum as Health;
    let started = Instant::now();
    let mut changes = context.containers.follow(engine, &found.id);
    context.pause(POLL_INTERVAL).await?;
    while started.elapsed() <= context.timeout {
        let state = engine.inspect_container(&found.id).await?.state.unwrap_or_default();
        let code = state.exit_code.unwrap_or(0);
        let health = state.health.as_ref().and_then(|health| health.status);
        return Ok(match (condition, health) {
            (DependencyCondition::Started, _) => Ok(ContainerProgress::Started),
            (DependencyCondition::CompletedSuccessfully, _) if has_ended(&state) && code == 0 => {
                Ok(ContainerProgress::Exited)
            }
            _ if has_ended(&state) => Err(format!("exited ({code})")),
            _ if state.running != Some(true) => Err("does not run".to_owned()),
            (DependencyCondition::CompletedSuccessfully, _) | (_, Some(Health::STARTING)) => {
                context.unless_interrupted(changes.next()).await?;
                continue;
            }
            (_, Some(Health::HEALTHY)) => Ok(ContainerProgress::Healthy),
            (_, Some(Health::UNHEALTHY)) => Err("is unhealthy".to_owned()),
            // If the container is about to fail, its exit code is more informative.
            _ if started.elapsed() < POLL_INTERVAL * 5 => {
                context.pause(POLL_INTERVAL).await?;
                continue;
            }
            _ => Err("has no healthcheck configured".to_owned()),
        });
    }
    Ok(Err(format!("is not ready after {} s", started.elapsed().as_secs())))
}
