//! Starts the replacements of a host's replicas, and waits for them.

use tokio::time::Instant;

use super::replicas::change_replicas;
use super::{INTERVAL, PENDING_LIMIT, placement_error};
use crate::operator::Operator;
use hoist_engine::models::ServiceSpec;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::wait::{Progress as Waiting, WaitError, wait_until};
use hoist_engine::{Engine, EngineError};
use hoist_plan::operations::draining::ServiceMove;
use hoist_plan::swarm::replicas::Replicas;

/// Number of new replicas that may fail before the drain gives up.
const FAILURES: usize = 3;

/// Starts as many additional replicas elsewhere as run on the node, and waits until they run.
pub(super) async fn start_replacements(
    manager: &Engine,
    node: &str,
    one: &ServiceMove,
    operator: &Operator,
) -> Result<(), StartFailure> {
    let more = one.replicas + one.here;
    let changed = change_replicas(manager, &one.id, |_| Some((more, Some(one.replicas)))).await;
    changed.map_err(|error| StartFailure::Broken(error.to_string()))?;
    wait_elsewhere(manager, node, (&one.id, &one.service), one.running, operator).await
}

/// Waits until `wanted` replicas run on other nodes. Fails with the reason why they do not.
pub(super) async fn wait_elsewhere(
    manager: &Engine,
    node: &str,
    (service, name): (&str, &str),
    wanted: u64,
    operator: &Operator,
) -> Result<(), StartFailure> {
    let began = Instant::now();
    let before = manager.tasks_of(&[service]).await;
    let before = before.map_err(|error| StartFailure::Broken(error.to_string()))?;
    let before = &before;
    let waited = wait_until(operator.service_timeout, INTERVAL, || async {
        let tasks = manager.tasks_of(&[service]).await?;
        let elsewhere = tasks
            .iter()
            .filter(|task| task.desired_state <= TaskState::Running)
            .filter(|task| task.state == TaskState::Running && task.node_id.as_deref() != Some(node))
            .count() as u64;
        let completed = Replicas::of(&ServiceSpec::default(), &tasks).completed;
        if elsewhere + completed >= wanted {
            return Ok(Waiting::Ready(Ok(())));
        }
        let fails = |task: &&ObservedTask| {
            matches!(task.state, TaskState::Failed | TaskState::Rejected) && !before.iter().any(|old| old.id == task.id)
        };
        if let Some(last) = tasks.iter().filter(fails).nth(FAILURES - 1) {
            let reason = last
                .error
                .clone()
                .unwrap_or_else(|| "its replicas exit immediately".to_owned());
            return Ok(Waiting::Ready(Err(StartFailure::Broken(reason))));
        }
        Ok::<_, EngineError>(match placement_error(&tasks) {
            Some(reason) if began.elapsed() > PENDING_LIMIT => {
                Waiting::Ready(Err(StartFailure::Unschedulable(reason.to_owned())))
            }
            _ => Waiting::Pending(format!("{elsewhere} of {wanted} replicas run on other hosts")),
        })
    });
    // It also runs after an interruption.
    let subject = format!("the new replicas of service {name}");
    match operator.events.awaiting(&subject, waited).await {
        Ok(outcome) => outcome,
        Err(WaitError::Failed(error)) => Err(StartFailure::Broken(error.to_string())),
        Err(timed_out @ WaitError::TimedOut { .. }) => Err(StartFailure::Broken(timed_out.to_string())),
    }
}

/// The reason why replicas do not start.
pub(super) enum StartFailure {
    /// The cluster finds no host for more of them.
    Unschedulable(String),
    /// They are created but do not run.
    Broken(String),
}

/// Waits until all replicas of a service run. Fails with the reason why they do not.
pub(crate) async fn until_running(
    manager: &Engine,
    service: &ObservedService,
    operator: &Operator,
) -> Result<(), String> {
    let waited = wait_elsewhere(
        manager,
        "",
        (&service.id, &service.name),
        service.replicas.unwrap_or(1),
        operator,
    )
    .await;
    waited.map_err(|(StartFailure::Unschedulable(reason) | StartFailure::Broken(reason))| reason)
}
