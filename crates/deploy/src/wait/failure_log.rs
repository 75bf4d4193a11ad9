//! Collects the last log lines of a failed replica and the output of its last healthcheck probe.

use futures_util::StreamExt;

use crate::step_context::StepContext;
use hoist_engine::Engine;
use hoist_engine::error::Logged;
use hoist_engine::logs::LogOptions;
use hoist_engine::models::HealthcheckResult;
use hoist_engine::observation::{ObservedContainer, ObservedTask, TaskState};

/// Number of log lines to show.
const LINES: usize = 10;

/// Strips the prefixes of runtime layers from the message of a container that could not start.
pub(crate) fn start_failure(words: &str) -> &str {
    let words = words.trim_start_matches("starting container failed: ");
    let message = ["unable to start container process: ", "OCI runtime create failed: "]
        .iter()
        .find_map(|layer| words.split_once(layer))
        .map_or(words, |(_, message)| message);
    message.trim().trim_end_matches(": unknown")
}

/// Returns whether a task's container was stopped because it was unhealthy, if its host still
/// knows.
///
/// Needed only for containers that exited with code 0. For others, the cluster reports it itself.
pub(crate) async fn was_unhealthy(context: &StepContext, task: &ObservedTask) -> bool {
    let stopped = task.state == TaskState::Complete;
    let (true, Some(container)) = (stopped, task.container_id.as_ref()) else {
        return false;
    };
    let Some(engine) = context.engine_of_task(task).await else {
        return false;
    };
    let found = engine.inspect_container(container).await.logged();
    // Engines report every stopped container as unhealthy, so check its failed probes instead.
    let failing = found.and_then(|found| found.state?.health?.failing_streak);
    failing.is_some_and(|probes| probes > 0)
}

/// Returns the last log lines of a task's container. Returns none on errors, because the caller
/// already reports a failure.
pub(crate) async fn of_task(context: &StepContext, task: &ObservedTask) -> Vec<String> {
    match (context.engine_of_task(task).await, &task.container_id) {
        (Some(engine), Some(container)) => of_container(context, engine, container).await,
        _ => Vec::new(),
    }
}

/// Does the same as [`of_container`] for a container on any host.
pub(crate) async fn of_observed(context: &StepContext, found: &ObservedContainer) -> Vec<String> {
    match context.engine(&found.host) {
        Ok(engine) => of_container(context, engine, &found.id).await,
        Err(_) => Vec::new(),
    }
}

/// Returns the last log lines of a container and the output of its last failed probe.
pub(crate) async fn of_container(context: &StepContext, engine: &Engine, container: &str) -> Vec<String> {
    let options = LogOptions {
        tail: Some(LINES as u64),
        ..LogOptions::default()
    };
    let mut lines: Vec<String> = Vec::new();
    let mut stream = engine.logs_of(container, &options);
    let reading = async {
        while let Some(Ok(line)) = stream.next().await {
            lines.push(line.text.trim_end().to_owned());
        }
    };
    // Do not delay the error message if the engine does not answer.
    let _ = tokio::time::timeout(std::time::Duration::from_secs(3), reading).await;
    if let Ok(found) = engine.inspect_container(container).await {
        let probes = found
            .state
            .and_then(|state| state.health)
            .and_then(|health| health.log)
            .unwrap_or_default();
        if let Some(probe) = failed_probe(&probes) {
            let code = probe.exit_code.unwrap_or(-1);
            match probe.output.as_deref().unwrap_or_default().trim() {
                "" => lines.push(format!("healthcheck: exit code {code}, without output")),
                output => lines.push(format!("healthcheck: exit code {code}: {output}")),
            }
        }
    }
    let secrets = context.secret_values();
    lines.iter().map(|line| secrets.hide(line)).collect()
}

/// Returns the probe that best explains an unhealthy container; `None` if the last one has passed.
fn failed_probe(probes: &[HealthcheckResult]) -> Option<&HealthcheckResult> {
    probes.last().filter(|probe| probe.exit_code != Some(0))?;
    // While a container stops, its probes cannot start (-1, 126) or are killed (from 128).
    probes.iter().max_by_key(|probe| {
        let code = probe.exit_code.unwrap_or(-1);
        (matches!(code, 1..=125 | 127), code > 0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_that_the_stop_has_killed_hides_no_earlier_one() {
        let shown = |codes: [i64; 3]| {
            let probes = codes.map(|code| HealthcheckResult {
                exit_code: Some(code),
                ..Default::default()
            });
            failed_probe(&probes)?.exit_code
        };
        assert_eq!(shown([1, 7, 137]), Some(7));
        assert_eq!(shown([0, 137, -1]), Some(137));
        assert_eq!(shown([0, 0, -1]), Some(-1));
        assert_eq!(shown([7, 7, 0]), None);
    }

    #[test]
    fn start_failure_is_reduced_to_its_cause() {
        let text = "failed to create shim task: OCI runtime create failed: runc create failed: unable to start container \
                     process: exec: \"nosuch\": executable file not found in $PATH: unknown";
        assert_eq!(
            start_failure(text),
            "exec: \"nosuch\": executable file not found in $PATH"
        );
        assert_eq!(start_failure("task: non-zero exit (1)"), "task: non-zero exit (1)");
    }
}
