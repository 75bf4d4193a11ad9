//! Updates a service with routes only after its new version has passed their checks.
//!
//! Swarm stops an old replica as soon as its successor runs, and cannot ask a route. So a
//! [trial replica](hoist_plan::swarm::trial) of the new version comes first. It gets no requests.
//! If it needs time until it answers, and no healthcheck tells Swarm so, a second one serves the
//! routes during the update.

use std::time::Duration;

use tokio::time::Instant;

use super::{object_ids, services};
use crate::deployment::Deployment;
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::wait::condition::at_most;
use crate::wait::failure_log;
use crate::wait::failure_reason::{replica_ended, why_replica_failed};
use crate::wait::routes::{self, RouteWatch};
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::{Progress, labels, models};
use hoist_plan::swarm::trial;
use hoist_plan::{Reason, ServicePlan, comparison};

/// How long the trial replica may wait for a host or an address.
const PENDING_LIMIT: Duration = Duration::from_secs(10);

const KEPT: &str = "the previous version keeps running";

#[derive(PartialEq, Eq)]
enum Verdict {
    Passed,
    PassedLate,
    /// The replica did not get as far as an answer. Swarm does not count such a replica as running,
    /// so the update itself is safe, and fails as its `failure_action` says.
    NotStarted,
}

/// Updates a service like [`services::update`].
pub(super) async fn update(
    deployment: &Deployment,
    planned: &ServicePlan,
    id: &str,
    reason: &Reason,
) -> Result<(), StepError> {
    let routes = planned.spec.labels.as_ref().and_then(|own| own.get(labels::INGRESS));
    let current = match routes {
        Some(_) if !reason.differences.is_empty() || planned.force => deployment.manager()?.service(id).await?,
        _ => None,
    };
    let Some(current) = current.filter(|current| trial::has_routes_to_lose(current, planned)) else {
        return services::update(deployment, planned, id).await;
    };
    let service = planned.service.as_str();
    if !planned.force && !comparison::replaces_replicas(&reason.differences) {
        if current.labels.get(labels::INGRESS) != routes {
            let passed = routes::until_all_pass(deployment, service, id, &planned.spec).await;
            passed.map_err(|error| error.and("its former routes stay"))?;
        }
        return services::update(deployment, planned, id).await;
    }
    if !trial::is_possible(&deployment.project, planned) {
        return services::update(deployment, planned, id).await;
    }
    deployment.report_progress(service, ServiceProgress::Updating);
    let first = start(deployment, planned, false).await?;
    let verdict = judge(deployment, planned, &first).await;
    let rest = async {
        match verdict? {
            Verdict::PassedLate => update_behind_trial(deployment, planned, id).await,
            Verdict::Passed | Verdict::NotStarted => services::update(deployment, planned, id).await,
        }
    };
    let (removed, updated) = tokio::join!(remove(deployment, service, &first), rest);
    updated.and(removed)
}

async fn update_behind_trial(deployment: &Deployment, planned: &ServicePlan, id: &str) -> Result<(), StepError> {
    let serving = start(deployment, planned, true).await?;
    let updated = async {
        judge(deployment, planned, &serving).await?;
        services::update(deployment, planned, id).await?;
        routes::until_all_pass(deployment, &planned.service, id, &planned.spec).await
    };
    let updated = updated.await;
    updated.and(remove(deployment, &planned.service, &serving).await)
}

/// Creates a trial replica, and returns the id of its Swarm service.
async fn start(deployment: &Deployment, planned: &ServicePlan, serves: bool) -> Result<String, StepError> {
    let manager = deployment.manager()?;
    let spec = services::with_image(deployment, planned);
    let mut spec: models::ServiceSpec = trial::specification(&deployment.project, &planned.service, spec, serves);
    object_ids::fill_in(manager, &planned.service, &mut spec).await?;
    let credentials = deployment.credentials.for_service(&spec).await;
    deployment.check_interrupt()?;
    let name = spec.name.clone().unwrap_or_default();
    match manager.create_service(spec, &credentials).await {
        // The answer to a first attempt was lost.
        Err(error) if error.is_conflict() => Ok(manager.service(&name).await?.ok_or(error)?.id),
        created => Ok(created?),
    }
}

async fn remove(deployment: &Deployment, service: &str, trial: &str) -> Result<(), StepError> {
    unless_missing(deployment.manager()?.remove_service(trial).await)?;
    deployment.wait_for_tasks(service, at_most(trial, 0)).await
}

/// Waits until a trial replica passes the checks of the routes.
async fn judge(deployment: &Deployment, planned: &ServicePlan, trial: &str) -> Result<Verdict, StepError> {
    let (service, started) = (planned.service.as_str(), Instant::now());
    let watch = RouteWatch::new(deployment, service, trial, &planned.spec);
    let check = || async {
        let tasks = deployment.tasks.since(Instant::now()).await?;
        let Some(task) = tasks.iter().find(|task| task.service_id == trial) else {
            return Ok(Progress::Pending("the trial replica has no task".to_owned()));
        };
        match task.state {
            TaskState::Failed | TaskState::Complete if task.exit_code.is_some() && !task.health_checked => {
                Err(exited(deployment, service, task).await)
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
            state if state < TaskState::Starting => {
                Ok(Progress::Pending("the trial replica has not started".to_owned()))
            }
            _ => Ok(match watch.check_replicas(&[task]).await? {
                Progress::Ready(()) if watch.has_waited() && !task.health_checked => {
                    Progress::Ready(Verdict::PassedLate)
                }
                Progress::Ready(()) => Progress::Ready(Verdict::Passed),
                Progress::Pending(reason) => Progress::Pending(reason),
            }),
        }
    };
    let verdict = deployment.wait_for(service, check).await;
    watch.explain(verdict).await.map_err(|error| error.and(KEPT))
}

async fn exited(deployment: &Deployment, service: &str, task: &ObservedTask) -> StepError {
    let reason = replica_ended("a replica", &why_replica_failed(deployment, task).await);
    StepError::UpdateStopped {
        service: service.to_owned(),
        reason: format!("{reason}; {KEPT}"),
        log: failure_log::of_task(deployment, task).await,
        next_commands: false,
    }
}
