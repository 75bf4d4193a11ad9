//! Makes new replicas without a healthcheck live for some seconds, as `docker stack deploy` does. Their time runs from
//! their start, so all services share it with each other and with the rest of the command.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::condition::keeps_running;
use super::{converge, failure_log, failures, swarm_update};
use crate::error::{DeployError, StepError};
use crate::step_context::StepContext;
use crate::step_context::started::NewReplicas;
use hoist_engine::Observation;
use hoist_engine::models::TaskSpecRestartPolicyConditionEnum as Restarts;
use hoist_engine::observation::{ObservedContainer, ObservedService, ObservedTask, TaskState};
use hoist_plan::{Readiness, ServicePlan};

/// Swarm's default of `update_config.monitor`.
const LIFETIME: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_millis(250);
/// How often the replicas of a new service may die, such as while its database starts.
const ATTEMPTS: i64 = 3;
/// Time within which Swarm applies `failure_action` to an update whose replica has died.
const SWARM_REACTS: Duration = Duration::from_secs(1);

/// Returns how long a replica of a service must live. Its file can only shorten that.
pub(crate) fn period(context: &StepContext, service: &str) -> Duration {
    let defined = context.project.services.get(service);
    let monitor = defined.and_then(|service| service.deploy.update.as_ref()?.monitor);
    monitor.map_or(LIFETIME, |monitor| monitor.min(LIFETIME))
}

/// Watches the replicas that the steps of `context` have started on a pool, and those of the `unverified` services,
/// which an earlier command has left.
pub(crate) async fn watch(
    context: &StepContext,
    observed: &Observation,
    unverified: &BTreeSet<String>,
) -> Result<(), DeployError> {
    if !observed.target().is_cluster() {
        return Ok(());
    }
    let mut all = context.started.replicas.lock().clone();
    for service in unverified {
        all.entry(service.clone()).or_insert_with(|| {
            let id = observed.service(service).map(|found| &found.id);
            let tasks = (observed.tasks.iter()).filter(|task| Some(&task.service_id) == id && keeps_running(task));
            Some(NewReplicas {
                tasks: tasks.cloned().collect(),
                ..NewReplicas::from_now()
            })
        });
    }
    let watches = all.iter().map(async |(service, new)| {
        // The image may have a healthcheck that the file lacks.
        let mut containers = observed.replicas.iter().chain(&observed.containers);
        let is_checked = containers.any(|found| found.service() == service && found.health.is_some());
        match (new, observed.service(service)) {
            (None, _) => Ok(()),
            _ if is_checked => Ok(()),
            (Some(new), Some(found)) => of_tasks(context, service, found, new.clone()).await,
            (Some(new), None) => {
                let containers = observed.replica_containers().filter(|found| found.service() == service);
                let watches = containers.map(|found| of_container(context, found, new.since));
                join_all(watches).await.into_iter().collect()
            }
        }
    });
    failures::report(context, all.keys().map(String::as_str).zip(join_all(watches).await))
}

async fn of_tasks(
    context: &StepContext,
    service: &str,
    found: &ObservedService,
    mut new: NewReplicas,
) -> Result<(), StepError> {
    let mut planned = ServicePlan::from_previous_spec(service, found.spec.clone());
    if planned.must_be != Readiness::Running || new.tasks.iter().all(|task| task.health_checked) {
        return Ok(());
    }
    // The wait for successors then notes them.
    planned.release.replaces = true;
    let policy = found
        .spec
        .task_template
        .as_ref()
        .and_then(|task| task.restart_policy.as_ref());
    let restarts = policy.and_then(|policy| policy.condition).unwrap_or(Restarts::ANY);
    let tolerated = found
        .spec
        .update_config
        .as_ref()
        .and_then(|update| update.max_failure_ratio);
    let may_die = restarts != Restarts::NONE && (!new.are_successors || tolerated.is_some_and(|ratio| ratio > 0.0));
    let mut attempt = 1;
    while let Some(dead) = first_death(context, service, &new, restarts == Restarts::ANY).await? {
        context.pause(SWARM_REACTS).await?;
        let current = context.manager()?.service(&found.id).await?;
        let is_stopped = |current: &ObservedService| {
            swarm_update::is_rolled_back(current) || current.update_state.as_deref() == Some("paused")
        };
        if let Some(current) = current.filter(is_stopped) {
            return Err(swarm_update::explain(context, service, &current, Some(&dead)).await?);
        }
        // Another service may have restarted the database, or a busy host reports the end late. The successor tells.
        let is_young = |started: &ObservedTask| {
            started.id == dead.id && dead.since - started.since <= period(context, service).as_secs_f64()
        };
        let gets_successor = may_die || restarts != Restarts::NONE && !new.tasks.iter().any(is_young);
        if !gets_successor || attempt == ATTEMPTS {
            return Err(converge::failure(context, &planned, &dead).await);
        }
        attempt += 1;
        converge::converge(context, &planned, &found.id, &BTreeSet::new()).await?;
        new = context
            .started
            .replicas
            .lock()
            .remove(service)
            .flatten()
            .unwrap_or_else(NewReplicas::from_now);
    }
    Ok(())
}

/// Returns a new task that has ended, as soon as there is one within their time. `must_run`: exit code 0 counts too.
async fn first_death(
    context: &StepContext,
    service: &str,
    new: &NewReplicas,
    must_run: bool,
) -> Result<Option<ObservedTask>, StepError> {
    let period = period(context, service);
    let has_died =
        |task: &&ObservedTask| task.state == TaskState::Failed || must_run && task.state == TaskState::Complete;
    loop {
        let left = period.saturating_sub(new.since.elapsed());
        let tasks = context.tasks.since(Instant::now()).await?;
        let dead = new.tasks.iter().find_map(|started| {
            let is_listed = tasks.iter().any(|task| task.id == started.id);
            // Swarm keeps only the last tasks of a replica, so later ones stand for one that it has deleted.
            let stands_for_it = |task: &&ObservedTask| {
                let has_its_place =
                    task.slot == started.slot && (task.slot.is_some() || task.node_id == started.node_id);
                task.id == started.id || !is_listed && task.service_id == started.service_id && has_its_place
            };
            tasks.iter().filter(stands_for_it).find(has_died)
        });
        if dead.is_some() || left.is_zero() {
            return Ok(dead.cloned());
        }
        context.pause(left.min(INTERVAL)).await?;
    }
}

async fn of_container(context: &StepContext, found: &ObservedContainer, mut since: Instant) -> Result<(), StepError> {
    let (engine, service) = (context.engine(&found.host)?, found.service());
    let (mut seen, mut deaths) = (0, 0);
    loop {
        let inspected = engine.inspect_container(&found.id).await?;
        let (restarts, state) = (
            inspected.restart_count.unwrap_or(0),
            inspected.state.unwrap_or_default(),
        );
        let (has_ended, code) = (state.running != Some(true), state.exit_code.unwrap_or(0));
        if has_ended && state.restarting != Some(true) && code == 0 {
            return Ok(());
        }
        if restarts != seen {
            (seen, deaths, since) = (restarts, deaths + 1, Instant::now());
        }
        let reason = if state.restarting == Some(true) && deaths >= ATTEMPTS {
            format!("its container keeps restarting (exit code {code})")
        } else if deaths > ATTEMPTS {
            "its container keeps restarting".to_owned()
        } else if state.restarting == Some(true) {
            context.pause(INTERVAL).await?;
            since = Instant::now();
            continue;
        } else if has_ended {
            format!("its container exited with code {code}")
        } else {
            let left = period(context, service).saturating_sub(since.elapsed());
            if left.is_zero() {
                return Ok(());
            }
            context.pause(left.min(INTERVAL)).await?;
            continue;
        };
        let log = failure_log::of_container(context, engine, &found.id).await;
        let service = service.to_owned();
        return Err(StepError::ServiceFailed { service, reason, log });
    }
}
