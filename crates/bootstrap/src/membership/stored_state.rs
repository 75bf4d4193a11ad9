//! Reads the stored cluster state of engines, restores a cluster from it, or deletes it.

use std::path::Path;
use std::time::Duration;

use super::listen;
use super::recovery::StoredState;
use crate::error::during;
use crate::ssh::session::{ScriptOutput, SshSession};
use crate::templates::{CLUSTER_STATE, FORGET_CLUSTER, KEEP_CLUSTER_STATE, RESTORE_NETWORKS, with_variables};
use crate::{BootstrapError, ReadyHost};
use hoist_engine::error::cause_chain;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::wait::{Progress, wait_until};
use hoist_engine::{Engine, EngineError, SwarmState, labels};
use hoist_hosts::Host;

const READING: &str = "reading the stored cluster state";
const SSH_LIMIT: Duration = Duration::from_secs(15);
/// Time limit for the election. A single manager becomes the leader as soon as it has read its log.
const LEADER_LIMIT: Duration = Duration::from_secs(90);
const REPLICAS_LIMIT: Duration = Duration::from_secs(30);

/// Returns how recent the stored cluster state of the host is; `None` if it has none, as on
/// workers.
///
/// # Errors
///
/// The host does not answer SSH, or its engine does not report its data directory.
pub async fn stored_state(
    host: &Host,
    engine: &Engine,
    runtime_directory: &Path,
) -> Result<Option<StoredState>, BootstrapError> {
    let output = run(host, engine, runtime_directory, READING, CLUSTER_STATE, &[]).await?;
    Ok(read(&output.stdout))
}

/// Does the same as [`stored_state`] over the connection of the bootstrap.
pub(super) async fn stored_state_of(ready: &ReadyHost) -> Result<Option<StoredState>, BootstrapError> {
    stored_state(&ready.host, &ready.engine, &ready.runtime_directory).await
}

/// Deletes the stored cluster state of the host and restarts its engine, which is then in no
/// cluster.
pub(super) async fn forget(host: &Host, engine: &Engine, runtime_directory: &Path) -> Result<(), BootstrapError> {
    let step = "leaving the cluster";
    run(host, engine, runtime_directory, step, FORGET_CLUSTER, &[]).await?;
    Ok(())
}

/// Makes the host the only manager of its cluster, with its stored state, and waits until it is the
/// leader.
///
/// `expired` means that the engine's cluster certificate has expired, so the engine must restart.
/// Returns the folder on the host that contains a copy of the previous state.
///
/// # Errors
///
/// The state cannot be copied, in which case nothing was changed, or the engine cannot use it.
pub async fn restore_from(
    host: &Host,
    engine: &Engine,
    runtime_directory: &Path,
    expired: bool,
) -> Result<String, BootstrapError> {
    let state = engine.swarm_state().await;
    let known = match state.map_err(during(&host.name, "reading its Swarm state"))? {
        SwarmState::Manager { node_address, .. } | SwarmState::Degraded { node_address, .. } => Some(node_address),
        _ => None,
    };
    let address = known
        .filter(|address| !address.is_empty())
        .or_else(|| host.private_address.clone())
        .unwrap_or_else(|| host.login.address.clone());
    let step = "copying the stored cluster state";
    let restart = [("restart", if expired { "yes" } else { "" })];
    let copied = run(host, engine, runtime_directory, step, KEEP_CLUSTER_STATE, &restart).await?;
    let created = engine.force_new_cluster(&address, &listen(&address)).await;
    // The engine continues even if the call timed out.
    let no_leader = |error| BootstrapError::Cluster {
        pool: host.pool.clone(),
        reason: format!(
            "host `{}` is the only manager, but did not become the leader: {error}",
            host.name
        ),
    };
    let leads = || wait_until(LEADER_LIMIT, Duration::from_millis(500), || has_leader(engine));
    if let Err(error) = leads().await {
        created.map_err(during(&host.name, "making it the only manager"))?;
        return Err(no_leader(error));
    }
    let step = "restoring its overlay networks";
    run(host, engine, runtime_directory, step, RESTORE_NETWORKS, &[]).await?;
    leads().await.map_err(no_leader)?;
    // Ignore a timeout: later checks of the services report replicas that are still missing.
    let _ = wait_until(REPLICAS_LIMIT, Duration::from_millis(500), || {
        replicas_restarted(engine)
    })
    .await;
    Ok(copied.stdout.trim().to_owned())
}

async fn has_leader(engine: &Engine) -> Result<Progress<()>, std::convert::Infallible> {
    Ok(match engine.nodes().await {
        Ok(nodes) if nodes.iter().any(|node| node.leader) => Progress::Ready(()),
        Ok(_) => Progress::Pending("the cluster has no leader".to_owned()),
        Err(error) => Progress::Pending(cause_chain(&error)),
    })
}

/// Returns whether the cluster has noticed that the engine's old replicas ended, and has started
/// new ones.
async fn replicas_restarted(engine: &Engine) -> Result<Progress<()>, EngineError> {
    let SwarmState::Manager { node_id, .. } = engine.swarm_state().await? else {
        return Ok(Progress::Pending("it is not a manager".to_owned()));
    };
    let (tasks, containers) = tokio::try_join!(engine.tasks_on(&node_id), engine.containers(&[labels::TASK]))?;
    let runs = |task: &ObservedTask| {
        let mut running = containers.iter().filter(|container| container.state == "running");
        task.state == TaskState::Running
            && running.any(|container| container.labels.get(labels::TASK) == Some(&task.id))
    };
    Ok(match tasks.iter().filter(|task| !runs(task)).count() {
        0 => Progress::Ready(()),
        left => Progress::Pending(format!("{left} replicas are restarting")),
    })
}

/// Runs the script on the host. Its variables are `variables` and `root`, the engine's data
/// directory.
async fn run(
    host: &Host,
    engine: &Engine,
    runtime_directory: &Path,
    step: &'static str,
    script: &str,
    variables: &[(&str, &str)],
) -> Result<ScriptOutput, BootstrapError> {
    let info = engine.info().await;
    let info = info.map_err(during(&host.name, "reading the path of its data directory"))?;
    let root = info.docker_root_dir.unwrap_or_else(|| "/var/lib/docker".to_owned());
    let script = with_variables(script, &[&[("root", root.as_str())], variables].concat()).map_err(|error| {
        let reason = format!("invalid path of the engine's data directory: {error}");
        BootstrapError::step(&host.name, step, reason)
    })?;
    let session = SshSession::connect(host, runtime_directory, SSH_LIMIT, &|_| ()).await?;
    session.run_as_root_to_success(step, &script).await
}

/// Parses the script's output. The first line is the time of the last write; the optional second
/// line has term and index.
fn read(response: &str) -> Option<StoredState> {
    let mut lines = response.lines();
    let written = lines.next()?.trim().parse().ok()?;
    let log = lines.next().and_then(|line| {
        let (term, index) = line.split_once(' ')?;
        Some((term.parse().ok()?, index.parse().ok()?))
    });
    Some(StoredState { log, written })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_of_the_stored_state_is_parsed() {
        let log = Some((3, 1250));
        assert_eq!(
            read("1797620000\n3 1250\n"),
            Some(StoredState {
                log,
                written: 1_797_620_000
            })
        );
        let log = None;
        assert_eq!(
            read("1797620000\n"),
            Some(StoredState {
                log,
                written: 1_797_620_000
            })
        );
        assert_eq!(read(""), None);
    }
}
