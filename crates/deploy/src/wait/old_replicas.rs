//! Waits for replicas that Swarm has told to stop, because they may still write.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::condition::{INTERVAL, is_alive, none_stopping};
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::error::cause_chain;
use hoist_engine::models::ServiceSpec;
use hoist_engine::observation::{ObservedContainer, ObservedNode, ObservedTask};
use hoist_engine::{Engine, Progress, labels};
use hoist_plan::swarm::slow_stop;

pub(crate) const STILL_STOPPING: &str = "an old replica is still stopping";
/// Covers what a host does before the signal and after the grace period.
const MARGIN: Duration = Duration::from_secs(30);
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Returns the time within which these replicas end once they are told to.
pub(crate) fn longest_stop(tasks: &[ObservedTask]) -> Duration {
    let alive = tasks.iter().filter(|task| is_alive(task));
    alive.map(slow_stop::grace).max().unwrap_or_default() + MARGIN
}

/// Waits until the old replicas of a Swarm service have ended, and those of the project's other services on its data.
/// `id` is `None` before its creation. Hosts that are down do not count.
pub(crate) async fn until_ended(
    context: &StepContext,
    service: &str,
    id: Option<&str>,
    spec: &ServiceSpec,
    limit: Duration,
) -> Result<(), StepError> {
    let written = slow_stop::written_by(spec);
    let is_old = |task: &ObservedTask| {
        let is_rival = || (slow_stop::written_by_task(task).iter()).any(|own| written.contains(own));
        is_alive(task) && task.is_stopping() && (Some(task.service_id.as_str()) == id || is_rival())
    };
    let is_concerned = |found: &&ObservedContainer| {
        let is_own = found.labels.get(labels::TASK_SERVICE).map(String::as_str) == id;
        (found.is_running() && !found.is_run())
            && (is_own || found.details.mounts.iter().any(|own| written.contains(&own.as_str())))
    };
    let pin = spec.labels.as_ref().and_then(|own| own.get(labels::PINNED_TO));
    let may_have_data = |engine: &&Engine| pin.is_none_or(|hosts| hosts.split(',').any(|host| host == engine.name));
    let project = format!("{}={}", labels::PROJECT, context.project.name);
    let check = || async {
        if context.tasks.since(Instant::now()).await?.iter().any(is_old) {
            return Ok(Progress::Pending(STILL_STOPPING.to_owned()));
        }
        // Swarm deletes the task of a removed replica at the next change of its service, and after an election.
        // Then only its host knows that it still runs.
        let lists = context
            .engines
            .hosts
            .values()
            .filter(may_have_data)
            .map(async |engine| {
                let engine = engine.with_timeout(ANSWER_LIMIT);
                (engine.containers(&[labels::TASK, &project]).await).map_err(|error| (engine.name.clone(), error))
            });
        let mut containers = Vec::new();
        for list in join_all(lists).await {
            match list {
                Ok(own) => containers.extend(own),
                Err((host, error)) => {
                    let nodes = context.manager()?.nodes().await?;
                    if ObservedNode::of_host(&nodes, &host).is_some_and(|node| node.ready || node.unknown) {
                        return Ok(Progress::Pending(cause_chain(&error)));
                    }
                }
            }
        }
        let mut concerned = Vec::from_iter(containers.iter().filter(is_concerned));
        if !concerned.is_empty() {
            // In this order, a new replica is never seen without its task.
            let tasks = context.tasks.since(Instant::now()).await?;
            let wanted = tasks.iter().filter(|task| task.may_run() && !is_old(task));
            concerned.retain(|found| {
                !wanted
                    .clone()
                    .any(|task| found.labels.get(labels::TASK) == Some(&task.id))
            });
        }
        Ok(match concerned.first() {
            Some(found) => Progress::Pending(format!("container `{}` on {} still runs", found.name, found.host)),
            None => Progress::Ready(()),
        })
    };
    context.wait_for_within(service, limit, INTERVAL * 2, check).await
}

/// Waits for the old replicas of a service whose new ones are up. Those that outlast the time limit are no failure.
pub(crate) async fn after_update(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    match context.wait_for_tasks(service, none_stopping(id)).await {
        Err(StepError::TimedOut { .. }) => note_late(context, service),
        other => other?,
    }
    Ok(())
}

pub(super) fn note_late(context: &StepContext, service: &str) {
    context.events.note(format!(
        "service `{service}` is updated; {STILL_STOPPING}, and has its `stop_grace_period` for that"
    ));
}
