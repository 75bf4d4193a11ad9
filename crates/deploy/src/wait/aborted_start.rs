//! Continues an update that the cluster has paused although no replica has a fault.
//!
//! With `stop-first`, a host prepares a replica while its predecessor stops. The order to start cancels that work,
//! and the host repeats it. With the containerd store, or while it joins a network, the host may mistake the
//! cancellation for an error, and reject the replica (*swarmkit, agent*: `exec.Do`).

use std::time::Duration;

use tokio::time::Instant;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};

/// Swarm ignores an unchanged specification until the paused update has ended, which includes its last `delay`.
const UPDATE_ENDS: Duration = Duration::from_secs(1);

/// Returns whether the host has aborted the start of one of the `ended` tasks. A cancelled wait for a network ends with
/// the error of a full network (*moby*: `waitNodeAttachments`). Only a full one also fails the replica's next attempt.
pub(super) fn is_aborted(task: &ObservedTask, ended: &[ObservedTask]) -> bool {
    let says = |task: &ObservedTask, part| task.error.as_ref().is_some_and(|error| error.contains(part));
    let lacks_network = |task: &ObservedTask| says(task, "node is missing network attachments");
    let is_same_replica =
        |other: &&ObservedTask| other.slot == task.slot && (task.slot.is_some() || other.node_id == task.node_id);
    let mut other_attempts = ended.iter().filter(is_same_replica).filter(|other| other.id != task.id);
    says(task, "context canceled") || lacks_network(task) && !other_attempts.any(lacks_network)
}

#[derive(Default)]
pub(super) struct Resumption {
    /// Since when all replicas of the new version run.
    running_since: Option<Instant>,
}

impl Resumption {
    /// Returns whether the update was paused after an aborted start among the `ended` tasks. Continues it when the
    /// next attempt runs: earlier, one more replica would stop than the file allows.
    pub(super) async fn attend(
        &mut self,
        context: &StepContext,
        service: &str,
        tasks: &[ObservedTask],
        ended: &[ObservedTask],
    ) -> Result<bool, StepError> {
        let since = self.running_since.take().unwrap_or_else(Instant::now);
        let aborted = || ended.iter().filter(|task| is_aborted(task, ended));
        let Some(id) = aborted().next().map(|task| &task.service_id) else {
            return Ok(false);
        };
        let found = context.manager()?.service(id).await?;
        let Some(found) = found.filter(|found| found.update_state.as_deref() == Some("paused")) else {
            return Ok(false);
        };
        let cause = found.update_message.as_deref().unwrap_or_default();
        let mut new = tasks.iter().filter(|task| task.service_id == *id && task.is_of(&found));
        if !aborted().any(|task| cause.ends_with(&task.id))
            || new.any(|task| task.desired_state <= TaskState::Running && task.state != TaskState::Running)
        {
            return Ok(true);
        }
        let delay = found.spec.update_config.as_ref().and_then(|update| update.delay);
        if since.elapsed() < Duration::from_nanos(delay.unwrap_or(0).unsigned_abs()) + UPDATE_ENDS {
            self.running_since = Some(since);
            return Ok(true);
        }
        let same = |now: &ObservedService| (now.version == found.version).then(|| now.spec.clone());
        context.manager()?.modify_service(id, same).await?;
        context.events.note(format!(
            "service `{service}`: the engine has aborted and repeated the start of a replica; the update continues"
        ));
        Ok(true)
    }
}
