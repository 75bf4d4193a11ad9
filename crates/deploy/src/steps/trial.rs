//! Updates a service with routes only after its new version has passed their checks.
//!
//! Swarm stops an old replica as soon as its successor runs, and cannot ask a route. So a
//! [trial replica](hoist_plan::swarm::trial) of the new version comes first. It gets no requests.
//! If it needs time until it answers, and no healthcheck tells Swarm so, a second one serves the
//! routes during the update.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;

use super::{object_ids, release, services};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::wait::condition::{at_most, none_stopping};
use crate::wait::failure_reason::{UNHEALTHY, replica_ended, why_replica_failed};
use crate::wait::routers;
use crate::wait::routes::{self, RouteWatch};
use crate::wait::{failure_log, lifetime};
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::{Progress, labels, models};
use hoist_plan::swarm::release::capacity::Capacity;
use hoist_plan::swarm::trial;
use hoist_plan::{Reason, ServicePlan, comparison};

/// How long the trial replica may wait for a host or an address.
const PENDING_LIMIT: Duration = Duration::from_secs(10);

const KEPT: &str = "the previous version keeps running";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Passed,
    PassedLate,
    /// The replica did not get as far as an answer. Swarm does not count such a replica as running,
    /// so the update itself is safe, and fails as its `failure_action` says.
    NotStarted,
}

/// Updates a service like [`services::update`].
pub(super) async fn update(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    reason: &Reason,
) -> Result<(), StepError> {
    let routes = planned.spec.labels.as_ref().and_then(|own| own.get(labels::INGRESS));
    let current = match routes {
        // Without routers, nothing serves the routes, and nothing could check them.
        Some(_) if !reason.differences.is_empty() || planned.force => {
            let (own, routers) = (
                context.manager()?.service(id),
                context.manager()?.service(hoist_plan::ingress::NAME),
            );
            tokio::try_join!(own, routers).map(|(own, routers)| routers.and(own))?
        }
        _ => None,
    };
    let Some(current) = current.filter(|current| trial::has_routes_to_lose(current, planned)) else {
        return services::update(context, planned, id).await;
    };
    let service = planned.service.as_str();
    if !planned.force && !comparison::replaces_replicas(&reason.differences) {
        if current.labels.get(labels::INGRESS) != routes {
            let passed = routes::until_all_pass(context, service, id, &planned.spec, &BTreeSet::new()).await;
            passed.map_err(|error| error.and("its former routes stay"))?;
        }
        return services::update(context, planned, id).await;
    }
    let pages = &RouteWatch::new(context, service, id, &planned.spec)
        .pages_of(&current)
        .await?;
    if !trial::is_possible(&context.project, planned) {
        return update_untried(context, planned, id, pages).await;
    }
    context.report_progress(service, ServiceProgress::Updating);
    let first = start(context, planned, false).await?;
    let judging = judge(context, planned, &first, pages, lifetime::period(context, service));
    let (verdict, capacity) = tokio::join!(judging, release::capacity(context, planned, id));
    let rest = async {
        let verdict = verdict?;
        if verdict == Verdict::NotStarted {
            return update_untried(context, planned, id, pages).await;
        }
        context.trial_passed.cancel();
        Box::pin(replace(context, planned, id, verdict, capacity, reason, pages)).await?;
        context.started.has_lived(service);
        Ok(())
    };
    let (removed, updated) = tokio::join!(context.manager()?.remove_service(&first), rest);
    let ended = async {
        unless_missing(removed)?;
        if may_leave(capacity, reason) && updated.is_ok() {
            Ok(())
        } else {
            context.wait_for_tasks(service, at_most(&first, 0)).await
        }
    };
    let ended = ended.await;
    updated.and(ended)
}

async fn update_untried(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    pages: &BTreeSet<usize>,
) -> Result<(), StepError> {
    services::update(context, planned, id).await?;
    if pages.is_empty() {
        return Ok(());
    }
    routes::until_all_pass(context, &planned.service, id, &planned.spec, pages).await
}

fn changes(reason: &Reason, key: &str) -> bool {
    reason.differences.iter().any(|own| own.path.starts_with(key))
}

/// Returns whether nothing needs what the old replicas hold. A later step may remove a former network.
fn may_leave(capacity: Capacity, reason: &Reason) -> bool {
    capacity.is_ample() && !changes(reason, "networks")
}

/// Replaces the replicas with a version that has passed.
async fn replace(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    verdict: Verdict,
    capacity: Capacity,
    reason: &Reason,
    pages: &BTreeSet<usize>,
) -> Result<(), StepError> {
    let may_leave = may_leave(capacity, reason);
    let (service, mut planned) = (planned.service.as_str(), planned.clone());
    planned.release.leaves_old = planned.release.shares > 0;
    if verdict == Verdict::PassedLate {
        // Together, they would leave all requests to one replica.
        update_behind_trial(context, &planned, id, may_leave, pages).await?;
    } else {
        if planned.release.together
            && let Some(note) = capacity.pace(&mut planned)
        {
            context.events.note(note);
        }
        services::update(context, &planned, id).await?;
    }
    let (is_bypassed, ()) = tokio::try_join!(
        routers::until_bypassed(context, id, planned.spec.name.as_deref().unwrap_or_default()),
        routes::until_all_pass(context, service, id, &planned.spec, pages)
    )?;
    if !is_bypassed {
        context.wait_for_tasks(service, none_stopping(id)).await?;
    }
    // Changed routes serve only after the step of the ingress.
    if !changes(reason, "x-ingress") {
        context
            .events
            .note(format!("service `{service}`: the new version serves all requests"));
    }
    if may_leave {
        Ok(())
    } else {
        context.wait_for_tasks(service, none_stopping(id)).await
    }
}

async fn update_behind_trial(
    context: &StepContext,
    planned: &ServicePlan,
    id: &str,
    may_leave: bool,
    pages: &BTreeSet<usize>,
) -> Result<(), StepError> {
    let serving = start(context, planned, true).await?;
    let updated = async {
        judge(context, planned, &serving, pages, Duration::ZERO).await?;
        services::update(context, planned, id).await?;
        routes::until_all_pass(context, &planned.service, id, &planned.spec, pages).await
    };
    match updated.await {
        Ok(()) if may_leave => Ok(unless_missing(context.manager()?.remove_service(&serving).await).map(drop)?),
        updated => updated.and(remove(context, &planned.service, &serving).await),
    }
}

/// Creates a trial replica, and returns the id of its Swarm service.
async fn start(context: &StepContext, planned: &ServicePlan, serves: bool) -> Result<String, StepError> {
    let mut spec = services::with_image(context, planned);
    Box::pin(release::add_quick_checks(context, planned, &mut spec)).await?;
    let spec = trial::specification(&context.project, &planned.service, spec, serves);
    create(context, &planned.service, spec).await
}

pub(super) async fn create(
    context: &StepContext,
    service: &str,
    mut spec: models::ServiceSpec,
) -> Result<String, StepError> {
    let manager = context.manager()?;
    object_ids::fill_in(manager, service, &mut spec).await?;
    let credentials = context.credentials.for_service(&spec).await;
    context.check_interrupt()?;
    let name = spec.name.clone().unwrap_or_default();
    match manager.create_service(spec, &credentials).await {
        // The answer to a first attempt was lost.
        Err(error) if error.is_conflict() => Ok(manager.service(&name).await?.ok_or(error)?.id),
        created => Ok(created?),
    }
}

pub(super) async fn remove(context: &StepContext, service: &str, trial: &str) -> Result<(), StepError> {
    unless_missing(context.manager()?.remove_service(trial).await)?;
    context.wait_for_tasks(service, at_most(trial, 0)).await
}

/// Waits until a trial replica passes the checks of the routes. Without a healthcheck, it must also live for
/// `lifetime`.
async fn judge(
    context: &StepContext,
    planned: &ServicePlan,
    trial: &str,
    pages: &BTreeSet<usize>,
    lifetime: Duration,
) -> Result<Verdict, StepError> {
    let (service, started) = (planned.service.as_str(), Instant::now());
    let watch = RouteWatch::new(context, service, trial, &planned.spec).with_pages(pages);
    let (running_since, answered) = (OnceLock::new(), OnceLock::new());
    let check = || async {
        let tasks = context.tasks.since(Instant::now()).await?;
        let Some(task) = tasks.iter().find(|task| task.service_id == trial) else {
            return Ok(Progress::Pending("the trial replica has no task".to_owned()));
        };
        match task.state {
            TaskState::Failed | TaskState::Complete if task.exit_code.is_some() && !task.health_checked => {
                Err(exited(context, service, task).await)
            }
            // The update would take as long again to fail.
            TaskState::Failed | TaskState::Complete
                if planned.release.together && why_replica_failed(context, task).await.starts_with(UNHEALTHY) =>
            {
                Err(exited(context, service, task).await)
            }
            TaskState::Failed | TaskState::Complete | TaskState::Rejected => Ok(Progress::Ready(Verdict::NotStarted)),
            state if state > TaskState::Running || task.desired_state > TaskState::Running => {
                Err(StepError::RouteFailed {
                    service: service.to_owned(),
                    reason: "its trial replica was stopped, or its host was lost".to_owned(),
                    log: Vec::new(),
                })
            }
            TaskState::New | TaskState::Allocated | TaskState::Pending if started.elapsed() > PENDING_LIMIT => {
                Ok(Progress::Ready(Verdict::NotStarted))
            }
            // After a failed update, the next one stops each old replica that has a successor, healthy or not.
            TaskState::Starting if planned.release.together => {
                Ok(Progress::Pending("the trial replica is not healthy yet".to_owned()))
            }
            state if state < TaskState::Starting => {
                Ok(Progress::Pending("the trial replica has not started".to_owned()))
            }
            _ => {
                let running_since = running_since.get_or_init(Instant::now);
                if answered.get().is_none()
                    && let Progress::Pending(reason) = watch.check_replicas(&[task]).await?
                {
                    return Ok(Progress::Pending(reason));
                }
                let is_late = watch.has_waited() && !task.health_checked;
                let verdict = *answered.get_or_init(|| if is_late { Verdict::PassedLate } else { Verdict::Passed });
                if task.health_checked || running_since.elapsed() >= lifetime {
                    Ok(Progress::Ready(verdict))
                } else {
                    Ok(Progress::Pending(String::new()))
                }
            }
        }
    };
    let verdict = context.wait_for(service, check).await;
    watch.explain(verdict).await.map_err(|error| error.and(KEPT))
}

async fn exited(context: &StepContext, service: &str, task: &ObservedTask) -> StepError {
    let reason = replica_ended("a replica", &why_replica_failed(context, task).await);
    StepError::UpdateStopped {
        service: service.to_owned(),
        reason: format!("{reason}; {KEPT}"),
        log: failure_log::of_task(context, task).await,
        next_commands: false,
    }
}
