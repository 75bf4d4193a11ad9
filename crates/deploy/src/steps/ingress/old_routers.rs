//! Waits for routers that have been replaced, and ends those that cannot have their hour.

use std::time::Duration;

use futures_util::future::join_all;

use crate::error::StepError;
use crate::step_context::StepContext;
use crate::steps::remove_resource::remove_when_unused;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::observation::ObservedTask;
use hoist_engine::routers::{MOST_OLD, old_beyond};
use hoist_engine::traffic::Figures;
use hoist_engine::{Engine, EngineError, Engines, labels};
use hoist_plan::ingress::old_routers::{self, LEAST_DRAIN};
use hoist_plan::ingress::{ClaimedRoute, NAME};

/// An old router gets no further request after this time: it has closed the connections that were idle.
pub(super) const LAST_REQUEST: Duration = Duration::from_secs(16);
const INTERVAL: Duration = Duration::from_millis(300);
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Returns whether a task is a stopping router with a long grace period, also of a service that is gone.
pub(crate) fn is_old(task: &ObservedTask) -> bool {
    task.is_stopping() && task.labels.contains_key(labels::SERVED_ROUTES)
}

/// Lists them, the newest first.
pub(super) async fn list(context: &StepContext) -> Result<Vec<ObservedTask>, EngineError> {
    let tasks = context.tasks.since(tokio::time::Instant::now()).await?;
    Ok(tasks.iter().filter(|task| is_old(task)).cloned().collect())
}

/// Gives the selected ones some time to end. Returns those that have not.
pub(super) async fn left_after(
    context: &StepContext,
    limit: Duration,
    is_selected: impl Fn(&ObservedTask) -> bool,
) -> Result<Vec<ObservedTask>, StepError> {
    let wait = context.wait("the connections of former routers", limit, INTERVAL);
    loop {
        let mut left = list(context).await?;
        left.retain(&is_selected);
        if left.is_empty() || !wait.again().await? {
            return Ok(left);
        }
    }
}

/// Stores what they have counted, before the next change of the routers with this id deletes their logs.
pub(super) async fn keep_counts(context: &StepContext, id: &str) -> Result<(), StepError> {
    let manager = context.manager()?;
    let keeping = async { Figures::keep_former(&context.engines, manager, &manager.tasks_of(&[id]).await?).await };
    if let Err(error) = context.unless_interrupted(Box::pin(keeping)).await? {
        context.events.note(format!(
            "the counts of former routers cannot be stored: {}",
            cause_chain(&error)
        ));
    }
    Ok(())
}

/// Ends the oldest ones if the replacement of the current routers would exceed the bound.
pub(super) async fn make_way(context: &StepContext) -> Result<(), StepError> {
    let (manager, old, label) = (context.manager()?, list(context).await?, super::system_label());
    if old.is_empty() {
        return Ok(());
    }
    let filter = [label.as_str()];
    let (networks, tasks, nodes) = tokio::try_join!(manager.networks(&filter), manager.tasks(&[]), manager.nodes())?;
    let allowed = old_routers::allowed(&networks, &tasks, nodes.len());
    let surplus = old_beyond(&old, allowed - 1);
    // With a lower bound, the oldest ones may have been replaced only seconds ago.
    let limit = if allowed < MOST_OLD {
        LEAST_DRAIN
    } else {
        Duration::ZERO
    };
    let left = left_after(context, limit, |task| surplus.iter().any(|own| own.id == task.id)).await?;
    if !left.is_empty() {
        context.events.note(format!(
            "`{NAME}` closes its oldest connections: a host keeps at most {allowed} former routers"
        ));
    }
    Ok(end(&context.engines, manager, &left).await?)
}

/// Returns the time that a router gets when its host is emptied.
pub(crate) async fn drain_time(manager: &Engine) -> Result<Duration, EngineError> {
    let services = manager.services(&[labels::INGRESS]).await?;
    Ok(old_routers::drain(&Vec::from_iter(
        services.iter().flat_map(|own| ClaimedRoute::of_spec(&own.spec)),
    )))
}

/// Kills the old routers among these tasks. One whose host does not answer ends with its grace period.
pub(crate) async fn end(engines: &Engines, manager: &Engine, tasks: &[ObservedTask]) -> Result<(), EngineError> {
    if !tasks.iter().any(is_old) {
        return Ok(());
    }
    let (nodes, mut kills) = (manager.nodes().await?, Vec::new());
    for task in tasks.iter().filter(|task| is_old(task)) {
        let node = nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id));
        if let Some((engine, id)) = node
            .and_then(|node| engines.hosts.get(node.host_name()))
            .zip(task.container_id.as_ref())
        {
            kills.push(async move { engine.with_timeout(ANSWER_LIMIT).kill_container(id, "KILL").await });
        }
    }
    for error in join_all(kills).await.into_iter().filter_map(Result::err) {
        tracing::debug!("a former router was not killed: {}", cause_chain(&error));
    }
    Ok(())
}

/// Removes the volume of the last routers. It stays, empty, if its host does not answer or a new router has it.
pub(super) async fn remove_sockets(context: &StepContext) {
    let remove = async |engine: &Engine| {
        if engine.volume(NAME).await?.is_some_and(|found| found.is_of_ingress()) {
            remove_when_unused(context, || engine.remove_volume(NAME, false)).await?;
        }
        Ok::<_, StepError>(())
    };
    let hosts = context.engines.hosts.values();
    for outcome in join_all(hosts.map(|engine| tokio::time::timeout(ANSWER_LIMIT, remove(engine)))).await {
        outcome.logged().and_then(Logged::logged);
    }
}
