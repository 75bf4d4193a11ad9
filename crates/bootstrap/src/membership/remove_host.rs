//! Removes hosts from the cluster. A host is drained first, and the remaining managers keep a
//! majority.

use std::time::Duration;

use super::carry_out::{HostScope, MembershipChange};
use super::leave::ask_to_leave;
use super::observe::Participant;
use super::tune;
use crate::BootstrapError;
use crate::error::during;
use futures_util::future::BoxFuture;
use hoist_engine::nodes::{Availability, NodeChange};
use hoist_engine::observation::{ObservedNode, TaskState};
use hoist_engine::wait::{Progress as Waiting, WaitError, wait_until};
use hoist_engine::{Engine, EngineError, Engines};

/// Removes a host from the pool's cluster. Drains it first, and promotes another host if the
/// cluster needs a new manager.
///
/// Returns a remaining manager; `None` if this was the last host and the cluster no longer exists.
/// Removing a host that is not in the cluster is no error.
///
/// # Errors
///
/// [`BootstrapError::Cluster`] if the other managers would lose their majority.
/// [`BootstrapError::Engine`] reports a failed call.
pub fn remove_host<'a>(
    pool: &'a str,
    host: &'a str,
    engines: &'a Engines,
    timeout: Duration,
) -> BoxFuture<'a, Result<Option<Engine>, BootstrapError>> {
    Box::pin(async move {
        let call = |action| during(host, action);
        let Some(manager) = &engines.manager else {
            return Ok(None);
        };
        let nodes = manager.nodes().await.map_err(call("listing the cluster's nodes"))?;
        let (leaving, staying): (Vec<&ObservedNode>, Vec<&ObservedNode>) =
            nodes.iter().partition(|node| node.host_name() == host);
        if leaving.is_empty() {
            return Ok(Some(manager.clone()));
        }
        if staying.is_empty() {
            // This is the last host, so the cluster ends.
            ask_to_leave(pool, host, manager).await?;
            return Ok(None);
        }
        for node in leaving.iter().filter(|node| node.ready) {
            let drain = NodeChange {
                availability: Some(Availability::Drain),
                ..NodeChange::default()
            };
            manager.change_node(&node.id, &drain).await.map_err(call("draining"))?;
            let emptied = wait_until_empty(manager, &node.id, timeout).await;
            emptied.map_err(call("draining"))?;
        }
        // Keep the number of managers if there are enough hosts.
        let managers = nodes.iter().filter(|node| node.manager).count();
        change_members(pool, engines, manager, managers, Some(host)).await
    })
}

/// Changes the number of managers to `managers`, and removes the host `leaving` from the cluster.
/// Returns a remaining manager.
///
/// # Errors
///
/// Same as [`remove_host`].
pub(super) async fn change_members(
    pool: &str,
    engines: &Engines,
    manager: &Engine,
    managers: usize,
    leaving: Option<&str>,
) -> Result<Option<Engine>, BootstrapError> {
    let id = manager
        .cluster_id()
        .await
        .map_err(during(&manager.name, "reading the cluster's id"))?;
    let participant = |(name, engine)| Participant {
        name,
        engine,
        address: "",
    };
    let change = MembershipChange {
        pool,
        hosts: engines
            .hosts
            .iter()
            .map(|(name, engine)| (name.as_str(), engine))
            .map(participant)
            .collect(),
        source: HostScope::Cluster(id),
        leaving: leaving.into_iter().collect(),
        progress: &|_, _| (),
    };
    let manager = change.run(managers).await?.manager;
    if let Some(manager) = &manager {
        tune(manager).await?;
    }
    let stays = |(name, _): &(&String, &Engine)| leaving != Some(name.as_str());
    let others = engines.hosts.iter().filter(stays).map(|(_, engine)| engine);
    Ok(manager.map(|manager| manager.backed_by(others)))
}

/// Waits until no replica runs on the node. Returns without an error after `timeout`, because the
/// remaining replicas end with the host.
async fn wait_until_empty(manager: &Engine, node: &str, timeout: Duration) -> Result<(), EngineError> {
    let waited = wait_until(timeout, Duration::from_millis(250), || async {
        let tasks = manager.tasks_on(node).await?;
        let running = tasks.iter().filter(|task| task.state == TaskState::Running).count();
        Ok(match running {
            0 => Waiting::Ready(()),
            1 => Waiting::Pending("1 replica still runs".to_owned()),
            _ => Waiting::Pending(format!("{running} replicas still run")),
        })
    });
    match waited.await {
        Ok(()) | Err(WaitError::TimedOut { .. }) => Ok(()),
        Err(WaitError::Failed(error)) => Err(error),
    }
}
