//! Waits until the replicas of a Swarm service are up, or until waiting longer is pointless.
//!
//! Swarm itself restarts, moves and updates replicas.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::aborted_start::{Resumption, is_aborted};
use super::condition::{INTERVAL, keeps_running};
use super::failure_reason::{UNHEALTHY, replica_ended, why_replica_failed};
use super::task_summary::{ended, summarize};
use super::{blocked, old_replicas, swarm_update};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::step_context::started::NewReplicas;
use hoist_engine::ImageName;
use hoist_engine::error::Logged;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_plan::swarm::replicas::replica_of;
use hoist_plan::{Readiness, ServicePlan};

/// How long all replicas of a service without a healthcheck must run before it counts as up, if
/// their hosts confirm that they still run. This catches containers that exit at once, because the
/// cluster reports an exit later than the host.
const SETTLE: Duration = Duration::from_millis(150);
/// The same period if a host does not answer.
const SETTLE_UNSEEN: Duration = Duration::from_millis(400);
/// Number of failed replicas after which a service that was never up counts as failed.
const FAILURES: usize = 3;
/// How long a replica may wait without a matching host before the service counts as failed.
const NO_HOST: Duration = Duration::from_secs(15);
/// Time within which the cluster starts an update if it has replicas to replace.
pub(super) const UPDATE_BEGINS: Duration = Duration::from_secs(5);

/// Waits until all requested replicas are up and no task of `old` is left.
pub(crate) async fn converge(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    old: &BTreeSet<String>,
) -> Result<(), StepError> {
    // Replicas that ended earlier are irrelevant to this change, even if they exited with code 0:
    // an engine that restarts stops all replicas of its host.
    let ended_before = if old.is_empty() && planned.must_be != Readiness::Created {
        ended(&context.manager()?.tasks_of(&[id]).await?)
    } else {
        BTreeSet::new()
    };
    until_up(context, planned, id, old, ended_before).await
}

/// Does the same as [`converge`] for a service that was just created, and so has no earlier tasks.
pub(crate) async fn converge_new(context: &StepContext, planned: &ServicePlan, id: &str) -> Result<(), StepError> {
    until_up(context, planned, id, &BTreeSet::new(), BTreeSet::new()).await
}

async fn until_up(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    old: &BTreeSet<String>,
    mut ended_before: BTreeSet<String>,
) -> Result<(), StepError> {
    let service = planned.service.as_str();
    if planned.must_be == Readiness::Created {
        context.report_progress(service, ServiceProgress::Created);
        return Ok(());
    }
    let started = Instant::now();
    let checked = has_healthcheck(planned);
    // Too many updates at once would exhaust the hosts.
    if checked && old.is_empty() {
        context.only_waits();
    }
    let mut up_since: Option<Instant> = None;
    let mut no_host_since: Option<Instant> = None;
    let mut watch = blocked::StallTimer::default();
    let mut told = (u64::MAX, None);
    let mut examined = BTreeSet::new();
    // Swarm deletes the oldest task of a replica a moment after its third failure.
    let mut failures: Vec<ObservedTask> = Vec::new();
    let (mut resumption, mut requested) = (Resumption::default(), started);
    loop {
        let tasks = context
            .tasks
            .since(Instant::now().checked_sub(INTERVAL / 2).unwrap_or(started))
            .await?;
        // Swarm assigns replicas to a host as soon as it joins, before Hoist has sent the image.
        // The host may report their rejection only now. Their successors will start. A host with
        // another image store never gets the id that they name, but its alias.
        let is_former_id = |image: &str| {
            let exact = planned.exact_image.as_ref();
            ImageName::parse(image).is_id() && exact.is_some_and(|exact| !exact.is_id())
        };
        for task in tasks.iter().filter(|task| task.service_id == id) {
            if let Some(image) = blocked::missing_image(task)
                && examined.insert(task.id.clone())
                && (is_former_id(image) || host_has_image(context, task, image).await)
            {
                ended_before.insert(task.id.clone());
            }
        }
        if started.elapsed() > UPDATE_BEGINS
            && tasks.iter().all(|task| task.service_id != id)
            && context.manager()?.service(id).await?.is_none()
        {
            return Err(StepError::failed(service, "another command has removed it"));
        }
        let mut now = summarize(&tasks, planned, id, old, &ended_before);
        let desired = match planned.replicas {
            Some(replicas) => replicas,
            None => desired_of_global(&tasks, id, now.completed),
        };
        let completes = planned.must_be == Readiness::Completed;
        let only_old_ones_stop = now.old > 0 && now.old == now.stopping && now.running + now.completed >= desired;
        if only_old_ones_stop {
            now.message = Some(old_replicas::STILL_STOPPING.to_owned());
        }
        let is_late = started.elapsed() > context.timeout;
        let leaves_old = only_old_ones_stop && is_late && !completes;
        if leaves_old {
            now.old = 0;
        }
        if now.completed >= desired && now.old == 0 && (completes || desired > 0) {
            context.report_progress(service, ServiceProgress::Completed);
            return Ok(());
        }
        let up = now.running + now.completed >= desired && now.old == 0 && !completes;
        match (up, up_since) {
            (false, _) => up_since = None,
            (true, None) => up_since = Some(Instant::now()),
            (true, Some(_)) => {}
        }
        let mut settled = match up_since.map(|since| since.elapsed()) {
            None => false,
            Some(_) if checked || desired == 0 => true,
            Some(elapsed) if elapsed < SETTLE => false,
            Some(elapsed) => match container_state(context, &tasks, id).await {
                ContainerState::Running => true,
                ContainerState::Unknown => elapsed >= SETTLE_UNSEEN,
                // A busy cluster can report the task as running for seconds after that.
                ContainerState::Exited => {
                    now.message.get_or_insert_with(|| "a replica has exited".to_owned());
                    false
                }
            },
        };
        // After an automatic rollback, replicas of the previous version count as new ones. So check
        // for a stopped update before reporting success.
        let stopped = swarm_update::find(context, planned, id, old, &now.ended).await?;
        if let Some(stopped) = stopped {
            return Err(stopped);
        }
        if !old.is_empty() && Box::pin(resumption.attend(context, service, &tasks, &now.ended)).await? {
            (settled, requested) = (false, Instant::now());
        }
        let ended = now.ended.clone();
        now.ended.retain(|task| !is_aborted(task, &ended));
        if settled
            && planned
                .spec
                .labels
                .as_ref()
                .is_some_and(|own| own.contains_key(hoist_engine::labels::JOB))
        {
            context.report_progress(service, ServiceProgress::Created);
            return Ok(());
        }
        if settled {
            if leaves_old {
                old_replicas::note_late(context, service);
            }
            if planned.release.replaces && !checked {
                let running = tasks.iter().filter(|task| task.service_id == id && keeps_running(task));
                let new = NewReplicas {
                    since: up_since.unwrap_or_else(Instant::now),
                    tasks: running.cloned().collect(),
                    are_successors: !old.is_empty(),
                };
                context.started.add_replicas(service, new);
            }
            context.report_progress(
                service,
                ServiceProgress::Running {
                    replicas: desired.saturating_sub(now.completed),
                    healthy: checked,
                },
            );
            return Ok(());
        }
        failures.retain(|task| tasks.iter().all(|own| own.id != task.id));
        failures.extend(now.ended.iter().cloned());
        let again_and_again = || now.ended.first().filter(|_| fails_too_often(planned, &failures));
        if let Some(task) = now.given_up.as_ref().or_else(again_and_again) {
            return Err(failure(context, planned, task).await);
        }
        check_blocked(context, planned, id, &tasks, &ended, &mut watch).await?;
        // Keep waiting while an old replica is stopping.
        let all_keep_running = now.old as u64 == now.kept && now.running + now.kept >= desired;
        let enough = now.running == 0 || all_keep_running;
        if now.old > 0 && enough && requested.elapsed() > UPDATE_BEGINS && !is_updating(context, id).await? {
            // The cluster does not replace the remaining old tasks, so they already match the
            // specification. Either nothing differed, or an incomplete earlier update had not
            // reached them. The replicas that it had started may still be stopping.
            if !planned.release.leaves_old {
                old_replicas::after_update(context, service, id).await?;
            }
            return Box::pin(converge(context, planned, id, &BTreeSet::new())).await;
        }
        // In a release, the old replicas of each batch free what the next one needs. With `stop-first`, the
        // cluster holds a replica back until its predecessor has stopped.
        let own = || tasks.iter().filter(|task| task.service_id == id);
        let is_held_back = own().any(|task| task.desired_state == TaskState::Ready);
        let is_freeing = (planned.release.together || is_held_back) && own().any(ObservedTask::is_stopping);
        no_host_since = now
            .no_host
            .as_ref()
            .filter(|_| !is_freeing)
            .map(|_| no_host_since.unwrap_or_else(Instant::now));
        if let (Some(since), Some(reason)) = (no_host_since, &now.no_host)
            && since.elapsed() > NO_HOST
        {
            return Err(StepError::NoHost {
                service: service.to_owned(),
                reason: reason.clone(),
            });
        }
        if is_late && !leaves_old {
            let last = now
                .message
                .clone()
                .unwrap_or_else(|| format!("{} of {desired} replicas run", now.running));
            let log = match now.ended.first() {
                Some(task) => super::failure_log::of_task(context, task).await,
                None => Vec::new(),
            };
            return Err(StepError::TimedOut {
                service: service.to_owned(),
                seconds: started.elapsed().as_secs(),
                last,
                log,
            });
        }
        let state = (now.running, now.message.clone());
        if state != told {
            context.report_progress(
                service,
                ServiceProgress::Converging {
                    running: now.running,
                    desired,
                    message: now.message,
                },
            );
            told = state;
        }
        context.pause(if up { SETTLE / 2 } else { INTERVAL }).await?;
    }
}

/// Fails if a permanent problem prevents a replica from starting.
async fn check_blocked(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    tasks: &[ObservedTask],
    ended: &[ObservedTask],
    watch: &mut blocked::StallTimer,
) -> Result<(), StepError> {
    if watch.gets_no_address(tasks, id, Instant::now()) {
        let service = planned.service.clone();
        return Err(StepError::NoAddress { service });
    }
    let Some(task) = watch.delayed(tasks, ended, Instant::now()) else {
        return Ok(());
    };
    let error = failure(context, planned, task).await;
    let wrong_platform = error.log().iter().any(|line| line.contains(blocked::WRONG_PLATFORM));
    match wrong_platform || task.error.as_deref().is_some_and(blocked::is_permanent) {
        true => Err(error),
        false => Ok(()),
    }
}

/// Returns whether the host of a task confirms that it has an image.
async fn host_has_image(context: &StepContext, task: &ObservedTask, image: &str) -> bool {
    match context.engine_of_task(task).await {
        Some(engine) => engine.inspect_image(image).await.is_ok(),
        None => false,
    }
}

/// What a host reports about the container of a replica. For several replicas, the greatest value
/// applies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ContainerState {
    Running,
    Unknown,
    Exited,
}

/// Asks the hosts about the containers of all replicas that the cluster reports as running.
async fn container_state(context: &StepContext, tasks: &[ObservedTask], id: &str) -> ContainerState {
    let running = tasks.iter().filter(|task| task.service_id == id && keeps_running(task));
    let asked = running.map(|task| async {
        let engine = context.engine_of_task(task).await?;
        let found = engine.inspect_container(task.container_id.as_deref()?).await.logged()?;
        found.state?.running
    });
    let states = join_all(asked).await.into_iter().map(|running| match running {
        Some(true) => ContainerState::Running,
        Some(false) => ContainerState::Exited,
        None => ContainerState::Unknown,
    });
    states.max().unwrap_or(ContainerState::Running)
}

/// Returns the number of replicas of a global service, which runs once on each matching host. These
/// are the tasks that the cluster requests now plus the completed ones.
fn desired_of_global(tasks: &[ObservedTask], id: &str, completed: u64) -> u64 {
    let wanted = tasks
        .iter()
        .filter(|task| task.service_id == id && task.desired_state <= TaskState::Running);
    (wanted.count() as u64 + completed).max(1)
}

fn has_healthcheck(planned: &ServicePlan) -> bool {
    let container = planned
        .spec
        .task_template
        .as_ref()
        .and_then(|task| task.container_spec.as_ref());
    container
        .and_then(|container| container.healthcheck.as_ref())
        .and_then(|check| check.test.as_ref())
        .is_some_and(|test| test.first().is_some_and(|word| word != "NONE"))
}

/// Returns whether restarted replicas failed so often that waiting longer is pointless. A service
/// that must complete may retry as often as its restart policy allows, counted per replica.
fn fails_too_often(planned: &ServicePlan, ended: &[ObservedTask]) -> bool {
    if planned.must_be == Readiness::Running {
        return ended.len() >= FAILURES;
    }
    let template = planned.spec.task_template.as_ref();
    let policy = template.and_then(|template| template.restart_policy.as_ref());
    let limited = policy.is_some_and(|policy| policy.max_attempts.is_some_and(|most| most > 0));
    let of_one = |one: &ObservedTask| {
        let replica = replica_of(&planned.spec, one);
        let same = |other: &&ObservedTask| replica_of(&planned.spec, other) == replica;
        ended.iter().filter(same).count()
    };
    !limited && ended.iter().any(|task| of_one(task) >= FAILURES)
}

/// Returns whether an update of the service is in progress or has stopped halfway.
async fn is_updating(context: &StepContext, id: &str) -> Result<bool, StepError> {
    let service = context.manager()?.service(id).await?;
    Ok(service.is_some_and(|service| service.update_state.is_some_and(|state| state != "completed")))
}

/// Converts the failure of a replica to an error of its service.
pub(super) async fn failure(context: &StepContext, planned: &ServicePlan, task: &ObservedTask) -> StepError {
    let service = planned.service.clone();
    let reason = why_replica_failed(context, task).await;
    let host = context.tasks.host_of(task).await;
    if let Some(taken) = super::published::port_conflict(&reason) {
        return StepError::PortTaken {
            service,
            host,
            reason: taken.to_owned(),
        };
    }
    if blocked::lacks_address(&reason) {
        return StepError::NoAddress { service };
    }
    if blocked::lacks_image(&reason) {
        return StepError::image_missing(&planned.image, &service, reason);
    }
    let log = super::failure_log::of_task(context, task).await;
    if reason.starts_with(UNHEALTHY) {
        return StepError::Unhealthy { service, reason, log };
    }
    let on = host.map_or_else(String::new, |host| format!(" on `{host}`"));
    let reason = replica_ended(&format!("a replica{on}"), &reason);
    match planned.must_be {
        Readiness::Completed => StepError::NotCompleted { service, reason, log },
        _ => StepError::ServiceFailed { service, reason, log },
    }
}
