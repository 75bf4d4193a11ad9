//! Runs on each host, and prints the state of the containers that Hoist has placed there.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use crate::Failure;
use hoist_engine::models::{ContainerInspectResponse, HealthStatusEnum};
use hoist_engine::observation::SetAside;
use hoist_engine::{Engine, labels};

/// The argument of the program for this.
pub(crate) const COMMAND: &str = "report";
const INTERVAL: Duration = Duration::from_secs(10);
/// A container that has crashed twice counts as crashing until it has run this long. That is less than the delay of an
/// alert, so that one more crash sends none.
const RECOVERY: SignedDuration = SignedDuration::from_secs(45);

/// The problem of each service with containers on the host, by `PROJECT/SERVICE`.
pub(crate) type Report = BTreeMap<String, Option<String>>;

/// Never ends, unless the engine fails. Swarm then starts it again, and the controller reports a lasting failure.
pub(crate) async fn run(engine: &Engine) -> Result<(), Failure> {
    let mut printed = None;
    loop {
        let mut report = Report::new();
        for found in engine.containers(&[labels::DIGEST, labels::CONTAINER_NUMBER]).await? {
            let is_watched = !found.is_one_off() && SetAside::read(&found.name).is_none();
            let (Some(project), true) = (found.labels.get(labels::PROJECT), is_watched) else {
                continue;
            };
            let problem = match engine.inspect_container(&found.id).await {
                Err(error) if error.is_not_found() => continue,
                inspected => problem(inspected?, Timestamp::now()),
            };
            let entry = report.entry(format!("{project}/{}", found.service())).or_default();
            *entry = entry.take().or(problem);
        }
        if printed.as_ref() != Some(&report) {
            writeln!(std::io::stdout(), "{}", serde_json::json!(report))?;
            printed = Some(report);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn problem(container: ContainerInspectResponse, now: Timestamp) -> Option<String> {
    let state = container.state?;
    let started = state.started_at.and_then(|time| time.parse::<Timestamp>().ok());
    let is_young = started.is_some_and(|started| now.duration_since(started) < RECOVERY);
    let (is_running, code) = (state.running == Some(true), state.exit_code.unwrap_or(0));
    if state.restarting == Some(true) || is_running && is_young && container.restart_count >= Some(2) {
        Some("keeps crashing".to_owned())
    } else if is_running {
        let is_unhealthy = state.health?.status == Some(HealthStatusEnum::UNHEALTHY);
        is_unhealthy.then(|| "fails its healthcheck".to_owned())
    } else if state.error.is_some_and(|error| !error.is_empty()) {
        Some("cannot start".to_owned())
    } else if state.oom_killed == Some(true) {
        Some("has run out of memory".to_owned())
    } else {
        // `stop` ends a container with SIGTERM or SIGKILL.
        (![0, 137, 143].contains(&code)).then(|| format!("has exited with code {code}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn crashes_are_problems_and_a_stop_is_none() {
        let (now, just_now, long_ago) = ("2027-01-05T12:00:00Z", "2027-01-05T11:59:50Z", "2027-01-05T11:00:00Z");
        for (restarts, state, expected) in [
            (1, json!({"Running": true, "StartedAt": just_now}), None),
            (7, json!({"Running": true, "StartedAt": long_ago}), None),
            (
                7,
                json!({"Running": true, "StartedAt": just_now}),
                Some("keeps crashing"),
            ),
            (1, json!({"Running": true, "Restarting": true}), Some("keeps crashing")),
            (
                0,
                json!({"Running": true, "Health": {"Status": "unhealthy"}}),
                Some("fails its healthcheck"),
            ),
            (0, json!({"ExitCode": 143}), None),
            (0, json!({"ExitCode": 3}), Some("has exited with code 3")),
            (
                0,
                json!({"ExitCode": 137, "OOMKilled": true}),
                Some("has run out of memory"),
            ),
            (0, json!({"ExitCode": 128, "Error": "no network"}), Some("cannot start")),
        ] {
            let container = serde_json::from_value(json!({"RestartCount": restarts, "State": state})).unwrap();
            assert_eq!(
                super::problem(container, now.parse().unwrap()).as_deref(),
                expected,
                "{state}"
            );
        }
    }
}
