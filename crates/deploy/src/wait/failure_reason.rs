//! Explains in a few words why a replica ended.

use std::time::Duration;

use super::{blocked, failure_log};
use crate::step_context::StepContext;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::{EngineError, ImageName, rate_limit};

/// The reason to report for a replica whose healthcheck fails.
pub(crate) const UNHEALTHY: &str = "its healthcheck fails";
/// Time limit for a registry's answer.
const REGISTRY_LIMIT: Duration = Duration::from_secs(10);

/// Returns the reason why a task ended: `exited with code 1`, or the engine's message.
pub(crate) fn why_it_ended(task: &ObservedTask) -> String {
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
pub(crate) fn replica_ended(replica: &str, reason: &str) -> String {
    let is_verb = ["exited", "stopped", "cannot start"]
        .iter()
        .any(|verb| reason.starts_with(verb));
    match is_verb {
        true => format!("{replica} {reason}"),
        false => format!("{replica} failed: {reason}"),
    }
}

/// Returns [`UNHEALTHY`], `exited with code 1` or the engine's own message.
pub(crate) async fn why_replica_failed(context: &StepContext, task: &ObservedTask) -> String {
    if let Some(reason) = reached_rate_limit(context, task).await {
        return reason;
    }
    let message = why_it_ended(task);
    let unhealthy = message.to_lowercase().contains("unhealthy") || failure_log::was_unhealthy(context, task).await;
    match (unhealthy, task.health_checked) {
        (true, true) => UNHEALTHY.to_owned(),
        (true, false) => {
            format!("{UNHEALTHY}; that check comes from the image, and `healthcheck: {{disable: true}}` turns it off")
        }
        (false, _) => message,
    }
}

/// Returns the registry's refusal if its rate limit keeps a task's host from pulling the image.
///
/// Older engines only log a failed pull on the host, and reject the task with `No such image`. So
/// the host asks the registry once more.
async fn reached_rate_limit(context: &StepContext, task: &ObservedTask) -> Option<String> {
    let image = Some(ImageName::parse(blocked::missing_image(task)?)).filter(|image| !image.is_id())?;
    let engine = context.engine_of_task(task).await?;
    let credentials = context.credentials.for_image(&image).await;
    match tokio::time::timeout(REGISTRY_LIMIT, engine.check_registry(&image, &credentials)).await {
        Ok(Err(EngineError::Image { reason, .. })) if rate_limit::is_reported(&reason) => Some(reason),
        _ => None,
    }
}
