//! Waits until a condition of a service holds.
//!
//! Every wait has the time limit of the deployment, and ends when the operator interrupts.

use std::future::Future;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::StepError;
use crate::polling::Wait;
use crate::step_context::StepContext;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::{Progress, WaitError};

/// Interval between two checks of a service.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);

impl StepContext {
    /// Checks a condition of a service until it is ready. After an interruption, checks only once.
    ///
    /// # Errors
    ///
    /// - [`StepError::TimedOut`] with the last reason for waiting.
    /// - [`StepError::Interrupted`].
    /// - The error of the condition.
    pub(crate) async fn wait_for<T, Check>(
        &self,
        service: &str,
        condition: impl FnMut() -> Check,
    ) -> Result<T, StepError>
    where
        Check: Future<Output = Result<Progress<T>, StepError>>,
    {
        self.wait_for_within(service, self.timeout, INTERVAL, condition).await
    }

    /// Does the same as [`StepContext::wait_for`] with another time limit, which may be longer.
    pub(crate) async fn wait_for_within<T, Check>(
        &self,
        service: &str,
        limit: Duration,
        interval: Duration,
        mut condition: impl FnMut() -> Check,
    ) -> Result<T, StepError>
    where
        Check: Future<Output = Result<Progress<T>, StepError>>,
    {
        if self.interrupt.is_cancelled() {
            return match condition().await? {
                Progress::Ready(value) => Ok(value),
                Progress::Pending(_) => Err(StepError::Interrupted),
            };
        }
        let subject = format!("service `{service}`");
        let wait = Wait::new(&self.interrupt, limit, interval).saying(&self.events, &subject);
        let waited = wait.until(condition).await?;
        waited.map_err(|error| match error {
            WaitError::Failed(error) => error,
            WaitError::TimedOut { waited, last } => StepError::TimedOut {
                service: service.to_owned(),
                seconds: waited.as_secs(),
                last,
                log: Vec::new(),
            },
        })
    }

    /// Waits until a condition holds for the tasks of the project's services.
    ///
    /// # Errors
    ///
    /// The same as [`StepContext::wait_for`].
    pub(crate) async fn wait_for_tasks(
        &self,
        service: &str,
        condition: impl Fn(&[ObservedTask]) -> Progress<()>,
    ) -> Result<(), StepError> {
        let check = || async { Ok(condition(&self.tasks.since(Instant::now()).await?)) };
        self.wait_for(service, check).await
    }
}

/// Returns whether a task has a container or may still get one.
pub(crate) fn is_alive(task: &ObservedTask) -> bool {
    task.may_run() && task.node_id.is_some()
}

/// Returns whether a task runs, and the cluster has not told it to stop.
pub(crate) fn keeps_running(task: &ObservedTask) -> bool {
    task.state == TaskState::Running && task.desired_state == TaskState::Running
}

/// The condition that at most this many replicas of the service with this id have a container.
pub(crate) fn at_most(id: &str, replicas: u64) -> impl Fn(&[ObservedTask]) -> Progress<()> {
    move |tasks| {
        let alive = tasks.iter().filter(|task| task.service_id == id && is_alive(task));
        ready_if(alive.count() as u64 <= replicas, "its replicas do not stop")
    }
}

/// The condition that the cluster has finished stopping replicas.
pub(crate) fn none_stopping(id: &str) -> impl Fn(&[ObservedTask]) -> Progress<()> {
    move |tasks| {
        let stops = |task: &&ObservedTask| is_alive(task) && task.desired_state > TaskState::Running;
        let mut own = tasks.iter().filter(|task| task.service_id == id);
        ready_if(!own.any(|task| stops(&task)), "its previous replicas do not stop")
    }
}

/// Returns whether scaling has removed a replica that has not stopped yet.
pub(crate) fn is_surplus(task: &ObservedTask) -> bool {
    is_alive(task) && task.desired_state == TaskState::Remove && task.slot.is_some_and(|slot| slot > 0)
}

/// The condition that the replicas which scaling has removed have stopped. Await it before a change.
///
/// Swarm deletes their tasks at the next change of the service (*swarmkit, replicated orchestrator*:
/// `deleteTasksMap`). No task then shows that they still use their addresses, ports and volumes.
pub(crate) fn no_surplus(id: &str) -> impl Fn(&[ObservedTask]) -> Progress<()> {
    move |tasks| {
        let remains = tasks.iter().any(|task| task.service_id == id && is_surplus(task));
        ready_if(!remains, "replicas that scaling has removed are still stopping")
    }
}

/// The condition that each of this many replicas runs exactly once.
pub(crate) fn all_run_once(id: &str, replicas: u64) -> impl Fn(&[ObservedTask]) -> Progress<()> {
    move |tasks| {
        let alive = || tasks.iter().filter(|task| task.service_id == id && is_alive(task));
        let run = alive().count() as u64 == replicas && alive().all(|task| task.state == TaskState::Running);
        ready_if(run, "not all of its replicas run")
    }
}

pub(crate) fn ready_if(holds: bool, otherwise: &str) -> Progress<()> {
    match holds {
        true => Progress::Ready(()),
        false => Progress::Pending(otherwise.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_that_no_node_has_received_is_not_awaited() {
        let has_stopped = |state| {
            // The task of a global service has its node from the start.
            let task = ObservedTask {
                node_id: Some("node".to_owned()),
                state,
                desired_state: TaskState::Shutdown,
                ..ObservedTask::default()
            };
            none_stopping("")(&[task]) == Progress::Ready(())
        };
        assert!(has_stopped(TaskState::New) && has_stopped(TaskState::Pending));
        assert!(!has_stopped(TaskState::Assigned) && !has_stopped(TaskState::Running));
    }
}
