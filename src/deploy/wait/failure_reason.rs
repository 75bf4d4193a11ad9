//! Explains in a few words why a replica ended.

use super::failure_log;
use crate::deploy::deployment::Deployment;
use hoist_engine::observation::{ObservedTask, TaskState};

/// The reason to report for a replica whose healthcheck fails.
pub(in crate::deploy) const UNHEALTHY: &str = "its healthcheck fails";

/// Returns the reason why a task ended: `exited with code 1`, or the engine's message.
pub(in crate::deploy) fn why_it_ended(task: &ObservedTask) -> String {
    let words = task.error.clone().or_else(|| task.message.clone());
    match (task.exit_code, words) {
        // The container exited after a stop signal. The cluster does not report why it was stopped.
        _ if task.health_checked && task.state == TaskState::Complete => "stopped".to_owned(),
        (Some(code), Some(words)) if words.contains("non-zero exit") && !words.contains("unhealthy") => {
            format!("exited with code {code}")
        }
        (_, Some(words)) if words.starts_with("starting container failed") => {
            format!("cannot start: {}", failure_log::start_failure(&words))
        }
        (Some(0), None) => "exited with code 0".to_owned(),
        (_, Some(words)) => words,
        (Some(code), None) => format!("exited with code {code}"),
        (None, None) => "exited".to_owned(),
    }
}

/// Returns a sentence about a replica with the reason from [`why_it_ended`]. The engine's own
/// messages follow after a colon.
pub(in crate::deploy) fn replica_ended(replica: &str, reason: &str) -> String {
    let is_verb = ["exited", "stopped", "cannot start"]
        .iter()
        .any(|verb| reason.starts_with(verb));
    match is_verb {
        true => format!("{replica} {reason}"),
        false => format!("{replica} failed: {reason}"),
    }
}

/// Returns [`UNHEALTHY`], `exited with code 1` or the engine's own message.
pub(in crate::deploy) async fn why_replica_failed(deployment: &Deployment, task: &ObservedTask) -> String {
    let message = why_it_ended(task);
    let unhealthy = message.to_lowercase().contains("unhealthy") || failure_log::was_unhealthy(deployment, task).await;
    if unhealthy { UNHEALTHY.to_owned() } else { message }
}
