//! Creates, updates and removes a Swarm service.
//!
//! Determines whether the cluster replaces replicas for a change. `converge` waits until they are
//! up.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::{log_limits, object_ids, previous_version, release, stop_first};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::wait::condition::{at_most, is_alive, is_surplus, no_surplus, ready_if};
use crate::wait::converge::{converge, converge_new};
use crate::wait::swarm_update;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::services::{ServiceChange, covers};
use hoist_engine::{Engine, Progress, labels, models};
use hoist_plan::ServicePlan;
use hoist_plan::operations::in_service::PreUpgradeState;
use hoist_plan::swarm::{replicas, stopped};

/// How long scaling waits for an update. After that it goes ahead, because the update may be stuck.
const UPDATE_LIMIT: Duration = Duration::from_secs(60);

/// Creates a service and waits until it is up.
pub(crate) fn create<'a>(context: &'a StepContext, planned: &'a ServicePlan) -> BoxFuture<'a, Result<(), StepError>> {
    Box::pin(async move {
        context.report_progress(&planned.service, ServiceProgress::Creating);
        let manager = context.manager()?;
        let mut spec = with_image(context, planned);
        Box::pin(release::add_quick_checks(context, planned, &mut spec)).await?;
        object_ids::fill_in(manager, &planned.service, &mut spec).await?;
        let credentials = context.credentials.for_service(&spec).await;
        Box::pin(log_limits::of_service(context, planned, None, &mut spec)).await?;
        Box::pin(stop_first::before_creation(context, planned)).await?;
        // Ctrl-C also ends a credential helper. Without credentials, hosts could not pull the image.
        context.check_interrupt()?;
        let id = match manager.create_service(spec.clone(), &credentials).await {
            Ok(id) => id,
            Err(error) if error.is_conflict() => {
                // An interrupted run or another operator created it in the meantime. Update it to the
                // same state.
                let name = spec.name.clone().unwrap_or_default();
                let found = manager.service(&name).await?.ok_or(error)?;
                // Service `b_c` of project `a` has the same name as service `c` of project `a_b`.
                let project = spec.labels.as_ref().and_then(|own| own.get(labels::PROJECT));
                if let Some(owner) = found
                    .labels
                    .get(labels::PROJECT)
                    .filter(|owner| Some(*owner) != project)
                {
                    return Err(StepError::failed(
                        &planned.service,
                        format!("project `{owner}` already has a service named `{name}`; rename one of them"),
                    ));
                }
                return update(context, planned, &found.id).await;
            }
            Err(error) => return Err(error.into()),
        };
        converge_new(context, planned, &id).await
    })
}

/// Updates a service and waits until the new replicas are up and the old ones have stopped.
pub(crate) fn update<'a>(
    context: &'a StepContext,
    planned: &'a ServicePlan,
    id: &'a str,
) -> BoxFuture<'a, Result<(), StepError>> {
    Box::pin(async move {
        let mut former = None;
        match (apply(context, planned, id, &mut former).await, former) {
            (Err(error), Some(former)) => {
                let mut former = ServicePlan::from_previous_spec(&planned.service, former);
                former.release.replaces = true;
                let restore = async { apply(context, &former, id, &mut None).await };
                Err(stop_first::after_failure(context, planned, id, error, restore).await?)
            }
            (outcome, _) => outcome,
        }
    })
}

/// Does the work of [`update`]. If that stops the service first, `before_stop` gets its former definition.
fn apply<'a>(
    context: &'a StepContext,
    planned: &'a ServicePlan,
    id: &'a str,
    before_stop: &'a mut Option<models::ServiceSpec>,
) -> BoxFuture<'a, Result<(), StepError>> {
    Box::pin(async move {
        context.report_progress(&planned.service, ServiceProgress::Updating);
        let manager = context.manager()?;
        let mut spec = with_image(context, planned);
        Box::pin(release::add_quick_checks(context, planned, &mut spec)).await?;
        object_ids::fill_in(manager, &planned.service, &mut spec).await?;
        let credentials = context.credentials.for_service(&spec).await;
        let tasks = || async {
            match manager.tasks_of(&[id]).await {
                // An earlier step removed the service, or someone else did. It is created again.
                Err(error) if error.is_not_found() => Ok(Vec::new()),
                tasks => tasks,
            }
        };
        let mut before = tasks().await?;
        Box::pin(log_limits::of_service(context, planned, Some(&before), &mut spec)).await?;
        let is_changing = before.iter().any(ObservedTask::is_stopping);
        *before_stop = Box::pin(stop_first::before_update(context, planned, &spec, id, &before)).await?;
        if before.iter().any(is_surplus) {
            Box::pin(wait_for_surplus(context, &planned.service, id)).await?;
        }
        if is_changing || before_stop.is_some() {
            before = tasks().await?;
        }
        if !planned.force
            && before
                .iter()
                .any(|task| is_alive(task) && task.state < TaskState::Running)
        {
            wait_before_scaling(context, planned, &spec, id).await?;
        }
        let change = |current| new_definition(manager, planned, &spec, current);
        let changed = manager.try_modify_service(id, &credentials, change).await?;
        let ServiceChange::Changed(former) = changed else {
            if matches!(changed, ServiceChange::Unchanged) {
                context.check_interrupt()?;
                // No update can give the service its new mode.
                remove(context, &planned.service, id).await?;
            }
            return create(context, planned).await;
        };
        let replaces =
            planned.force || replicas::is_job(&spec) || differs(former.spec.task_template, spec.task_template);
        let old: BTreeSet<String> = match replaces {
            true => before.into_iter().map(|task| task.id).collect(),
            false => left_over(context, id).await?,
        };
        converge(context, planned, id, &old).await?;
        if planned.in_service.is_some() {
            // A replica that exits during the monitoring period counts as failed, so wait for its end.
            let finished = swarm_update::finished(context, &planned.service, id).await?;
            if let Some(found) = finished.filter(swarm_update::is_rolled_back) {
                return Err(swarm_update::explain(context, &planned.service, &found, None).await?);
            }
            // Not earlier: a rollback by the cluster restores the label that names an older config.
            previous_version::remove_unused(manager, &context.project.name, Some(&planned.service)).await?;
        }
        Ok(())
    })
}

/// Waits for [`no_surplus`], but gives up in time: a stuck replica must not prevent every update.
async fn wait_for_surplus(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    let started = Instant::now();
    let stopped = |tasks: &[ObservedTask]| match started.elapsed() < context.timeout / 2 {
        true => no_surplus(id)(tasks),
        false => Progress::Ready(()),
    };
    context.wait_for_tasks(service, stopped).await
}

/// Lets a `start-first` update finish if the change keeps its version and only scales the service.
///
/// Swarm restarts the update at each change. It then stops an old replica at once if its successor
/// exists, healthy or not (*swarmkit, updater*: `useExistingTask`).
async fn wait_before_scaling(
    context: &StepContext,
    planned: &ServicePlan,
    spec: &models::ServiceSpec,
    id: &str,
) -> Result<(), StepError> {
    let deadline = Instant::now() + UPDATE_LIMIT.min(context.timeout / 2);
    let disturbs = |current: ObservedService| {
        let order = current.spec.update_config.and_then(|update| update.order);
        current.update_state.as_deref() == Some("updating")
            && order == Some(models::ServiceSpecUpdateConfigOrderEnum::START_FIRST)
            && ![current.replicas, Some(0)].contains(&planned.replicas)
            && !differs(current.spec.task_template, spec.task_template.clone())
    };
    let check = || async {
        let current = context.manager()?.service(id).await?;
        let must_wait = current.is_some_and(disturbs) && Instant::now() < deadline;
        Ok(ready_if(!must_wait, "an earlier update is still in progress"))
    };
    context.wait_for(&planned.service, check).await
}

/// Returns the planned definition with the values that depend on the current one. `None` if the
/// service has another mode and must be created again.
async fn new_definition(
    manager: &Engine,
    planned: &ServicePlan,
    spec: &models::ServiceSpec,
    current: ObservedService,
) -> Result<Option<models::ServiceSpec>, StepError> {
    let mut spec = spec.clone();
    if let Some(upgrade) = &planned.in_service {
        upgrade.pace(spec.update_config.get_or_insert_default());
    }
    if !replicas::can_update(&current.spec, &spec) {
        return Ok(None);
    }
    if planned.in_service.is_some() {
        let kept = previous_version::keep(manager, &current, planned).await?;
        spec.labels
            .get_or_insert_default()
            .insert(labels::UPGRADED.to_owned(), kept);
    }
    // Incrementing `ForceUpdate` makes Swarm replace all replicas. An omitted value would reset it
    // to 0, which replaces them too.
    let template = current.spec.task_template.as_ref();
    let counter = template.and_then(|template| template.force_update);
    if let Some(template) = spec.task_template.as_mut() {
        template.force_update = match planned.force {
            true => Some(counter.unwrap_or(0) + 1),
            false => counter,
        };
    }
    Ok(Some(spec))
}

/// Returns whether the cluster replaces replicas for this change. Engines fill in defaults, so only
/// fields with a requested value count.
fn differs(now: Option<models::TaskSpec>, wanted: Option<models::TaskSpec>) -> bool {
    let (Some(now), Some(wanted)) = (now, wanted) else {
        return true;
    };
    // The counter only differs if the change is forced.
    let wanted = models::TaskSpec {
        force_update: None,
        ..wanted
    };
    match (serde_json::to_value(now), serde_json::to_value(wanted)) {
        (Ok(now), Ok(wanted)) => !covers(&now, &wanted),
        _ => true,
    }
}

/// Returns the old tasks of an unfinished update: those that the cluster still has to replace. If
/// there are any, includes ended tasks, because they do not belong to the new version.
async fn left_over(context: &StepContext, id: &str) -> Result<BTreeSet<String>, StepError> {
    let manager = context.manager()?;
    let Some(service) = manager.service(id).await? else {
        return Ok(BTreeSet::new());
    };
    let tasks = manager.tasks_of(&[id]).await?;
    if !tasks.iter().any(|task| task.is_left_over(&service)) {
        return Ok(BTreeSet::new());
    }
    let before = tasks
        .iter()
        .filter(|task| task.is_left_over(&service) || task.state > TaskState::Running);
    Ok(before.map(|task| task.id.clone()).collect())
}

/// Waits until an unchanged service is up. Continues an update that the cluster has abandoned.
pub(crate) fn wait_for<'a>(
    context: &'a StepContext,
    planned: &'a ServicePlan,
    id: &'a str,
) -> BoxFuture<'a, Result<(), StepError>> {
    Box::pin(async move {
        let old = left_over(context, id).await?;
        converge(context, planned, id, &old).await?;
        if old.is_empty() || left_over(context, id).await?.is_empty() {
            return Ok(());
        }
        // A change that keeps the specification erases the state of a running update. If that update
        // then fails, it stops without being marked as paused (*swarmkit, updater*: `pauseUpdate`).
        match context.manager()?.service(id).await? {
            Some(found) if found.update_state.is_none() => update(context, planned, id).await,
            _ => Ok(()),
        }
    })
}

/// Returns the specification with the exact image that an earlier step provided.
pub(super) fn with_image(context: &StepContext, planned: &ServicePlan) -> models::ServiceSpec {
    let mut spec = planned.spec.clone();
    let references = context.references.lock();
    // The id of an earlier version may have got an alias.
    let exact = planned
        .exact_image
        .as_ref()
        .map(|exact| references.get(exact).unwrap_or(exact));
    let exact = references.get(&planned.image).or(exact).cloned();
    if let (Some(exact), Some(container)) = (
        exact,
        spec.task_template
            .as_mut()
            .and_then(|task| task.container_spec.as_mut()),
    ) {
        container.image = Some(exact.to_string());
    }
    spec
}

/// Removes a service and waits until its replicas have stopped, which releases their ports,
/// networks and volumes.
pub(crate) async fn remove(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    context.report_progress(service, ServiceProgress::Removing);
    let manager = context.manager()?;
    unless_missing(manager.remove_service(id).await)?;
    context.only_waits();
    // Tasks exist longer than their service, until their containers have stopped.
    context.wait_for_tasks(service, at_most(id, 0)).await?;
    context.report_progress(service, ServiceProgress::Removed);
    Ok(())
}

/// Returns a service to an earlier version at the pace of its `rollback_config`. It has the labels `marks`
/// until that has ended.
pub(crate) async fn roll_back(
    context: &StepContext,
    name: &str,
    found: &ObservedService,
    before: &PreUpgradeState,
    marks: &[(&str, &str)],
) -> Result<(), StepError> {
    let mut spec = stopped::before_update(before.at_rollback_pace());
    hoist_plan::swarm::pin::keep(&mut spec, found);
    spec.labels
        .get_or_insert_default()
        .extend(marks.iter().map(|&(label, value)| (label.to_owned(), value.to_owned())));
    let of_replicas = |own: &models::ServiceSpec| {
        let template = own.task_template.clone();
        template.map(|own| models::TaskSpec {
            placement: None,
            force_update: None,
            ..own
        })
    };
    let mut planned = ServicePlan::from_previous_spec(name, spec);
    planned.release.replaces = of_replicas(&planned.spec) != of_replicas(&found.spec);
    apply(context, &planned, &found.id, &mut None).await?;
    let finished = |found: &ObservedService| {
        let mut spec = found.spec.clone();
        spec.update_config.clone_from(&before.spec.update_config);
        spec.labels
            .get_or_insert_default()
            .retain(|label, _| marks.iter().all(|(mark, _)| mark != label));
        Some(spec)
    };
    context.manager()?.modify_service(&found.id, finished).await?;
    Ok(())
}
