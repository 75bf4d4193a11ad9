//! Waits until the cluster has finished the update of a service. Explains updates that it paused or
//! rolled back, and counts the replicas that still run.
//!
//! The cluster's own message only names a task id. A replica that handles its stop signal exits
//! with code 0, even if it was stopped because it was unhealthy.

use std::collections::BTreeSet;

use super::aborted_start::is_aborted;
use super::condition::ready_if;
use super::failure_log;
use super::failure_reason::{UNHEALTHY, replica_ended, why_replica_failed};
use crate::error::{RestoredReplicas, StepError};
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::{Progress, labels};
use hoist_plan::ServicePlan;
use hoist_plan::operations::in_service::{UpgradeState, state};

/// Returns the reason why an update has stopped, or `None` while it continues. The cluster pauses
/// or rolls back an update if new replicas fail (`update_config.failure_action`). The operator may
/// also cancel it with another command.
///
/// `old` contains the tasks from before the update, and `ended` the new tasks that ended.
pub(crate) async fn find(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    old: &BTreeSet<String>,
    ended: &[ObservedTask],
) -> Result<Option<StepError>, StepError> {
    if old.is_empty() || (ended.is_empty() && planned.in_service.is_none()) {
        return Ok(None);
    }
    let Some(service) = context.manager()?.service(id).await? else {
        return Ok(None);
    };
    if service.labels.contains_key(labels::CANCELLED) {
        return Ok(Some(StepError::Cancelled {
            service: planned.service.clone(),
        }));
    }
    let paused = service.update_state.as_deref() == Some("paused") && !ended.iter().all(|task| is_aborted(task, ended));
    if paused || is_rolled_back(&service) {
        let task = ended.iter().min_by_key(|task| is_aborted(task, ended));
        return Ok(Some(explain(context, &planned.service, &service, task).await?));
    }
    Ok(None)
}

/// Returns whether the cluster rolls back the last update or has rolled it back.
pub(crate) fn is_rolled_back(service: &ObservedService) -> bool {
    let state = service.update_state.as_deref();
    state.is_some_and(|state| state.starts_with("rollback"))
}

/// Returns an error with the reason for a stopped update and the replicas that run now. Waits for a
/// rollback to finish. `task` is a new replica that ended, if one is known.
pub(crate) async fn explain(
    context: &StepContext,
    service: &str,
    found: &ObservedService,
    task: Option<&ObservedTask>,
) -> Result<StepError, StepError> {
    let (reason, log) = match task {
        Some(task) => {
            let reason = match why_replica_failed(context, task).await {
                reason if reason.starts_with(UNHEALTHY) => reason,
                reason => replica_ended("a replica", &reason),
            };
            (reason, failure_log::of_task(context, task).await)
        }
        None => (update_failure_text(found), Vec::new()),
    };
    let service = service.to_owned();
    if is_rolled_back(found) {
        let runs = until_rolled_back(context, &service, &found.id).await?;
        return Ok(StepError::RolledBack {
            service,
            reason,
            log,
            runs,
        });
    }
    let tasks = context.manager()?.tasks_of(&[&found.id]).await?;
    let before = RestoredReplicas::of_service(found, tasks.iter().filter(|task| task.is_left_over(found)));
    Ok(StepError::UpdateStopped {
        service,
        reason: match found.replicas {
            Some(wanted) => format!("{reason}; {} of {wanted} replicas run the previous version", before.up),
            None => reason,
        },
        log,
        next_commands: found.labels.contains_key(labels::UPGRADED),
    })
}

/// Returns the cluster's message without the task id at its end.
fn update_failure_text(found: &ObservedService) -> String {
    let message = found.update_message.as_deref().unwrap_or("the cluster gives no reason");
    let without_task = message
        .split_once(" of task ")
        .map_or(message, |(without_task, _)| without_task);
    without_task.to_owned()
}

/// Waits until the cluster has finished or given up a rollback, and counts the running replicas.
async fn until_rolled_back(context: &StepContext, service: &str, id: &str) -> Result<RestoredReplicas, StepError> {
    context.report_progress(service, ServiceProgress::RollingBack);
    let finished = context.wait_for(service, || async {
        let found = context.manager()?.service(id).await?;
        let in_progress = found.is_some_and(|found| found.update_state.as_deref() == Some("rollback_started"));
        Ok(ready_if(!in_progress, "the rollback is still in progress"))
    });
    match finished.await {
        Ok(()) | Err(StepError::TimedOut { .. }) => {}
        Err(error) => return Err(error),
    }
    let manager = context.manager()?;
    match manager.service(id).await? {
        Some(found) => Ok(RestoredReplicas::of_service(&found, &manager.tasks_of(&[id]).await?)),
        None => Ok(RestoredReplicas::default()),
    }
}

/// Waits until the cluster has finished an update. `None` if the service no longer exists.
///
/// # Errors
///
/// The cluster paused the update, or the time limit is exceeded.
pub(crate) async fn finished(
    context: &StepContext,
    service: &str,
    id: &str,
) -> Result<Option<ObservedService>, StepError> {
    let ended = context.wait_for(service, || async {
        let Some(found) = context.manager()?.service(id).await? else {
            return Ok(Progress::Ready(None));
        };
        Ok(match state(&found) {
            Some(UpgradeState::Upgrading | UpgradeState::RollingBack) => {
                Progress::Pending("the update is still in progress".to_owned())
            }
            _ => Progress::Ready(Some(found)),
        })
    });
    let Some(found) = ended.await? else { return Ok(None) };
    match state(&found) {
        Some(UpgradeState::Paused | UpgradeState::RollbackPaused) => {
            let tasks = context.manager()?.tasks_of(&[id]).await?;
            let failed = |task: &&ObservedTask| match task.state {
                TaskState::Failed | TaskState::Rejected => true,
                // The cluster stopped the replica, because it was unhealthy.
                TaskState::Complete => task.health_checked,
                _ => false,
            };
            let task = tasks.iter().find(failed);
            Err(explain(context, service, &found, task).await?)
        }
        Some(UpgradeState::Cancelled) => Err(StepError::Cancelled {
            service: service.to_owned(),
        }),
        _ => Ok(Some(found)),
    }
}

impl RestoredReplicas {
    /// Counts the replicas of a Swarm service.
    pub(crate) fn of_service<'a>(
        service: &ObservedService,
        tasks: impl IntoIterator<Item = &'a ObservedTask> + Clone,
    ) -> RestoredReplicas {
        let wanted = || {
            let own = tasks.clone().into_iter().filter(|task| task.service_id == service.id);
            own.filter(|task| task.desired_state == TaskState::Running)
        };
        RestoredReplicas {
            up: wanted().filter(|task| task.state == TaskState::Running).count() as u64,
            wanted: service.replicas.unwrap_or(wanted().count() as u64),
            checked: wanted().any(|task| task.health_checked),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_engine::models;

    #[test]
    fn update_message_omits_the_task_id() {
        let mut service = ObservedService {
            id: "s".to_owned(),
            name: "shop_web".to_owned(),
            labels: [].into(),
            version: 1,
            replicas: Some(1),
            update_state: Some("paused".to_owned()),
            update_message: Some("update paused due to failure or early termination of task 2ts8wyp".to_owned()),
            spec: models::ServiceSpec::default(),
        };
        assert_eq!(
            update_failure_text(&service),
            "update paused due to failure or early termination"
        );
        service.update_message = None;
        assert_eq!(update_failure_text(&service), "the cluster gives no reason");
    }
}
