//! Changes the number of replicas of running services: raises it during a drain, restores it, and
//! lowers it before hosts are removed.

use std::collections::{BTreeMap, BTreeSet};

use super::{INTERVAL, PENDING_LIMIT};
use crate::wait::condition::ready_if;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::wait::{WaitError, wait_until};
use hoist_engine::{Engine, EngineError, labels};
use hoist_plan::swarm::replicas::is_job;

/// Scales services of a project down to these numbers, given by service name. Never scales up.
///
/// # Errors
///
/// A call to the manager failed.
pub async fn lower(manager: &Engine, project: &str, replicas: &BTreeMap<String, u64>) -> Result<(), EngineError> {
    let services = manager.services(&[&format!("{}={project}", labels::PROJECT)]).await?;
    let lowered: Vec<(&str, u64)> = (services.iter())
        .filter_map(|service| {
            let wanted = *replicas.get(service.labels.get(labels::SERVICE)?)?;
            (service.replicas? > wanted && !is_job(&service.spec)).then_some((service.id.as_str(), wanted))
        })
        .collect();
    for (id, wanted) in &lowered {
        change_replicas(manager, id, |_| Some((*wanted, None))).await?;
    }
    for (id, wanted) in &lowered {
        wait_briefly(manager, id, |tasks| tasks.len() as u64 <= *wanted).await?;
    }
    Ok(())
}

/// Waits until the tasks that should run fulfil a condition. A timeout is no error, because the
/// drain moves whatever runs by then.
async fn wait_briefly(
    manager: &Engine,
    service: &str,
    is_met: impl Fn(&[ObservedTask]) -> bool,
) -> Result<(), EngineError> {
    let settled = wait_until(PENDING_LIMIT, INTERVAL, || async {
        let mut tasks = manager.tasks_of(&[service]).await?;
        tasks.retain(|task| task.desired_state <= TaskState::Running);
        Ok(ready_if(is_met(&tasks), &format!("{} replicas", tasks.len())))
    });
    match settled.await {
        Ok(()) | Err(WaitError::TimedOut { .. }) => Ok(()),
        Err(WaitError::Failed(error)) => Err(error),
    }
}

/// Removes the additional replicas that a killed drain has left, and waits until they no longer
/// count.
pub(super) async fn undo_killed_drain(manager: &Engine) -> Result<(), EngineError> {
    let raised = manager.services(&[labels::REPLICAS_BEFORE]).await?;
    for service in &raised {
        // Swarm may stop a running replica and keep one that is starting.
        wait_briefly(manager, &service.id, |tasks| {
            tasks.iter().all(|task| task.state >= TaskState::Running)
        })
        .await?;
    }
    put_numbers_back(manager).await?;
    for service in &raised {
        let before = service
            .labels
            .get(labels::REPLICAS_BEFORE)
            .and_then(|text| text.parse().ok());
        wait_briefly(manager, &service.id, |tasks| {
            before.is_none_or(|before: usize| tasks.len() <= before)
        })
        .await?;
    }
    Ok(())
}

/// Restores the number of replicas of all services that this drain or an interrupted one scaled up.
pub(super) async fn put_numbers_back(manager: &Engine) -> Result<(), EngineError> {
    for service in manager.services(&[labels::REPLICAS_BEFORE]).await? {
        change_replicas(manager, &service.id, |found| {
            let before = found.labels.get(labels::REPLICAS_BEFORE)?.parse().ok()?;
            Some((before, None))
        })
        .await?;
    }
    Ok(())
}

/// Sends a service's definition again if the cluster keeps more replicas than it has. A busy leader
/// can fail to remove them, and tries again only when the service changes.
pub(super) async fn repeat_scale_down(
    manager: &Engine,
    service: &str,
    tasks: &[ObservedTask],
) -> Result<(), EngineError> {
    let kept = tasks.iter().filter(|task| task.desired_state <= TaskState::Running);
    let kept = BTreeSet::from_iter(kept.map(|task| task.slot)).len() as u64;
    let same = |found: &ObservedService| (kept > found.replicas?).then(|| found.spec.clone());
    manager.modify_service(service, same).await.map(drop)
}

/// Changes the number of replicas of a service, and the label that stores the original number.
///
/// Does nothing if the service no longer exists or `wanted` returns `None`.
pub(super) async fn change_replicas(
    manager: &Engine,
    service: &str,
    wanted: impl Fn(&ObservedService) -> Option<(u64, Option<u64>)>,
) -> Result<(), EngineError> {
    let changed = |found: &ObservedService| {
        let (replicas, before) = wanted(found)?;
        let mut spec = found.spec.clone();
        if let Some(replicated) = spec.mode.as_mut().and_then(|mode| mode.replicated.as_mut()) {
            replicated.replicas = i64::try_from(replicas).ok();
        }
        let own = spec.labels.get_or_insert_default();
        match before {
            Some(before) => own.insert(labels::REPLICAS_BEFORE.to_owned(), before.to_string()),
            None => own.remove(labels::REPLICAS_BEFORE),
        };
        Some(spec)
    };
    manager.modify_service(service, changed).await.map(drop)
}
