//! Holds the locks of several projects, for commands that work on a whole pool.

use std::collections::{BTreeMap, BTreeSet};

use super::Lock;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::Pool;
use hoist_engine::{EngineError, Engines, labels};

/// Returns the projects that have revisions or services in the cluster.
pub async fn projects_in_cluster(engines: &Engines) -> Result<BTreeSet<String>, EngineError> {
    let Some(manager) = &engines.manager else {
        return Ok(BTreeSet::new());
    };
    let revisions = manager.configs(&[labels::REVISION]).await?.into_iter();
    let mut names: BTreeSet<String> =
        (revisions.filter_map(|mut found| found.labels.remove(labels::REVISION))).collect();
    let services = manager.services(&[labels::PROJECT]).await?.into_iter();
    names.extend(services.filter_map(|mut found| found.labels.remove(labels::PROJECT)));
    Ok(names)
}

/// Runs `work` with the locks of these projects, by name. The [`Operator`] that it receives is
/// interrupted if one of them is lost. The caller writes the audit records.
///
/// All commands take the locks in the order of the names, so two never wait for each other.
///
/// # Errors
///
/// The errors of [`Lock::take`] and of `work`; [`DeployError::LockLost`].
pub async fn while_holding_all<T>(
    projects: &BTreeSet<String>,
    operator: &Operator,
    command: &str,
    pool: &Pool,
    work: impl AsyncFnOnce(&BTreeMap<String, Lock>, &Operator) -> Result<T, DeployError>,
) -> Result<T, DeployError> {
    let (mut locks, mut operator) = (BTreeMap::new(), operator.clone());
    for project in projects {
        let lock = Lock::new(project, &operator, command);
        operator.interrupt = lock.stop.clone();
        locks.insert(project.clone(), lock);
    }
    let locked = async {
        for lock in locks.values() {
            lock.take(pool).await?;
        }
        work(&locks, &operator).await
    };
    let mut outcome = Box::pin(locked).await;
    for lock in locks.values() {
        lock.release_if_held().await;
        outcome = lock.explain_interruption(outcome);
    }
    outcome
}
