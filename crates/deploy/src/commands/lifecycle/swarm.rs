//! Starts, stops and restarts Swarm services. The functions do nothing for other services.

use std::time::Duration;

use super::targets::Targets;
use crate::error::StepError;
use crate::event::{ContainerProgress, ServiceProgress};
use crate::steps::{services, stop_timeout};
use crate::wait::condition::{at_most, no_surplus};
use crate::wait::swarm_update;
use hoist_engine::Progress;
use hoist_engine::error::unless_missing;
use hoist_engine::models::TaskSpecRestartPolicyConditionEnum as Condition;
use hoist_engine::observation::{ObservedContainer, ObservedService, ObservedTask, TaskState};
use hoist_plan::swarm::replicas::{self, Replicas};
use hoist_plan::swarm::{slow_stop, stopped};
use hoist_plan::{Readiness, ServicePlan};

/// The combined state of a service's replicas.
#[derive(PartialEq, Eq)]
enum ReplicasState {
    Stopped,
    /// All replicas exited with code 0.
    Completed,
    /// Some replicas have ended, and the restart policy does not replace them.
    Incomplete,
    Running,
}

/// Restarts a stopped service or its ended replicas. Waits until they are up.
pub(super) async fn start(targets: &Targets, service: &str) -> Result<(), StepError> {
    let Some(found) = targets.swarm.get(service) else {
        return Ok(());
    };
    match state(targets, found).await? {
        ReplicasState::Running => Ok(()),
        ReplicasState::Completed if !is_named(targets, service) => Ok(()),
        state => update(targets, service, found, &state).await,
    }
}

/// Stops a service and waits until its replicas have ended.
pub(super) async fn stop(targets: &Targets, service: &str, timeout: Option<Duration>) -> Result<(), StepError> {
    let (context, Some(found)) = (&targets.context, targets.swarm.get(service)) else {
        return Ok(());
    };
    // After any change, the next `start` or `up` would run a completed job again.
    if state(targets, found).await? == ReplicasState::Completed {
        context.report_progress(service, ServiceProgress::Completed);
        return Ok(());
    }
    context.report_progress(service, ServiceProgress::Stopping);
    let ending = ending_replicas(targets, service);
    if !targets.dry_run {
        let manager = context.manager()?;
        let surplus = context.wait_for_tasks(service, no_surplus(&found.id));
        stop_timeout::during(context, ending.clone(), timeout, surplus).await?;
        manager.modify_service(&found.id, stopped::stop).await?;
        if found.labels.contains_key(hoist_engine::labels::JOB) {
            crate::wait::jobs::until_idle(context, service, |run| run.ignores_stop = false).await?;
        }
        // A host that is down never reports the end of its replicas.
        let mut lost = manager.nodes().await?;
        lost.retain(|node| !node.ready);
        let have_ended = |tasks: &[ObservedTask]| {
            let mut tasks = tasks.to_vec();
            tasks.retain(|task| !lost.iter().any(|node| task.node_id.as_ref() == Some(&node.id)));
            at_most(&found.id, 0)(&tasks)
        };
        stop_timeout::during(context, ending, timeout, context.wait_for_tasks(service, have_ended)).await?;
    }
    context.report_progress(service, ServiceProgress::Stopped);
    Ok(())
}

/// Replaces the replicas of a service with new ones of the same definition.
pub(super) async fn restart(targets: &Targets, service: &str, timeout: Option<Duration>) -> Result<(), StepError> {
    let Some(found) = targets.swarm.get(service) else {
        return Ok(());
    };
    let state = state(targets, found).await?;
    if state == ReplicasState::Completed && !is_named(targets, service) {
        return Ok(());
    }
    let ending = ending_replicas(targets, service);
    let tasks = targets.context.manager()?.tasks_of(&[&found.id]).await?;
    let running = Vec::from_iter(tasks.iter().filter(|task| task.state == TaskState::Running));
    // An update would stop all replicas at once.
    let keeps_turns = (state == ReplicasState::Running && replaces_ended_replicas(found))
        && (running.len() == ending.len() && !slow_stop::is_one_batch(&found.spec, running.len()))
        && slow_stop::is_needed(&targets.context.project, service, &found.spec, &running);
    if targets.is_partial() || keeps_turns {
        // The container of a task does not have its grace period.
        let timeout = timeout.or(running.iter().map(|task| slow_stop::grace(task)).max());
        return replace_one_by_one(targets, service, found, timeout).await;
    }
    stop_timeout::during(
        &targets.context,
        ending,
        timeout,
        update(targets, service, found, &state),
    )
    .await
}

/// Waits until a service is healthy, or has completed.
pub(super) async fn await_up(targets: &Targets, service: &str) -> Result<(), StepError> {
    match targets.swarm.get(service) {
        Some(found) if targets.is_partial() && stopped::is_stopped(found) => Err(StepError::failed(
            service,
            "it is stopped, and another service depends on it",
        )),
        Some(found) => services::wait_for(&targets.context, &resumed(targets, service, found), &found.id).await,
        None => Ok(()),
    }
}

/// Returns whether a service was stopped, or all its replicas have ended.
pub(super) async fn has_ended(targets: &Targets, found: &ObservedService) -> Result<bool, StepError> {
    let tasks = targets.context.manager()?.tasks_of(&[&found.id]).await?;
    Ok(stopped::is_stopped(found) || Replicas::of(&found.spec, &tasks).have_ended())
}

/// Returns whether Swarm replaces every replica that ends.
pub(super) fn replaces_ended_replicas(found: &ObservedService) -> bool {
    let template = found.spec.task_template.as_ref();
    let policy = template
        .and_then(|template| template.restart_policy.clone())
        .unwrap_or_default();
    !replicas::is_job(&found.spec)
        && matches!(policy.condition, None | Some(Condition::ANY))
        && policy.max_attempts.unwrap_or(0) == 0
}

fn is_named(targets: &Targets, service: &str) -> bool {
    targets.selection.services.iter().any(|named| named == service)
}

async fn state(targets: &Targets, found: &ObservedService) -> Result<ReplicasState, StepError> {
    targets.context.check_interrupt()?;
    if stopped::is_stopped(found) {
        return Ok(ReplicasState::Stopped);
    }
    let tasks = targets.context.manager()?.tasks_of(&[&found.id]).await?;
    let now = Replicas::of(&found.spec, &tasks);
    let lacks_replicas = match found.replicas {
        Some(wanted) => !now.given_up.is_empty() && now.current + now.completed < wanted,
        None => now.given_up.iter().any(|task| task.state == TaskState::Failed),
    };
    Ok(match () {
        () if lacks_replicas => ReplicasState::Incomplete,
        () if now.current == 0 && now.completed > 0 && !replaces_ended_replicas(found) => ReplicasState::Completed,
        () => ReplicasState::Running,
    })
}

fn resumed(targets: &Targets, service: &str, found: &ObservedService) -> ServicePlan {
    let mut planned = ServicePlan::from_previous_spec(service, stopped::resume(found.spec.clone()));
    if targets.dependencies.must_complete(service) {
        planned.must_be = Readiness::Completed;
    }
    planned
}

async fn update(
    targets: &Targets,
    service: &str,
    found: &ObservedService,
    state: &ReplicasState,
) -> Result<(), StepError> {
    let context = &targets.context;
    if targets.dry_run {
        context.report_progress(service, ServiceProgress::Updating);
        return Ok(());
    }
    let planned = ServicePlan {
        // Force an update. Otherwise the restart policy may prevent ended replicas of a global
        // service from starting again.
        force: *state != ReplicasState::Stopped || found.replicas.is_none(),
        ..resumed(targets, service, found)
    };
    services::update(context, &planned, &found.id).await
}

/// Stops each selected replica, and waits until Swarm has replaced it.
async fn replace_one_by_one(
    targets: &Targets,
    service: &str,
    found: &ObservedService,
    timeout: Option<Duration>,
) -> Result<(), StepError> {
    let context = &targets.context;
    for replica in targets
        .on_hosts(service)
        .filter(|replica| replica.container.is_running())
    {
        let id = &replica.container.id;
        let replace = async {
            // Stopping a replica during an update would count as a failure of that update.
            swarm_update::finished(context, service, &found.id).await?;
            unless_missing(replica.engine.stop_container(id, timeout).await)?;
            let is_noticed = |tasks: &[ObservedTask]| {
                let mut own = tasks.iter().filter(|task| task.container_id.as_ref() == Some(id));
                match own.any(|task| task.desired_state <= TaskState::Running) {
                    true => Progress::Pending("Swarm does not replace a stopped replica".to_owned()),
                    false => Progress::Ready(()),
                }
            };
            context.wait_for_tasks(service, is_noticed).await?;
            await_up(targets, service).await
        };
        let states = (Some(ContainerProgress::Stopping), ContainerProgress::Recreated);
        targets.act(replica, states, Box::pin(replace)).await?;
    }
    Ok(())
}

/// Returns the running containers of a service.
fn ending_replicas<'a>(targets: &'a Targets, service: &'a str) -> Vec<&'a ObservedContainer> {
    let all = targets.on_hosts(service).map(|replica| &replica.container);
    all.filter(|found| found.is_task() && found.is_running()).collect()
}
