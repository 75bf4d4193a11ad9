//! Restarts a host's engine without changing its settings.

use crate::error::during;
use crate::{BootstrapError, ReadyHost, SshSession};
use hoist_engine::{EngineError, RetryPolicy, labels, retry};

const STEP: &str = "restarting Docker";
const SSH_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);
/// Keeps the engine's sockets open, so that calls wait for the new engine process. Without
/// `reset-failed`, systemd refuses the fourth start within a minute.
const RESTART: &str = "systemctl reset-failed docker.service; systemctl restart docker.service";

/// Restarts the engine unless containers are running there, because a restart would stop them.
/// Returns whether it restarted.
///
/// With `joined_now`, replicas of the cluster are ignored: the host has just joined, so they only
/// started a moment ago.
///
/// # Errors
///
/// The host does not answer SSH, or its engine does not start.
pub(crate) async fn restart_unused_engine(ready: &ReadyHost, joined_now: bool) -> Result<bool, BootstrapError> {
    // The restart of an interrupted run continues on the host, and may close the connection now.
    let list = || ready.engine.containers(&[]);
    let containers = retry(RetryPolicy::default(), EngineError::is_unreachable, list);
    let containers = containers
        .await
        .map_err(during(&ready.host.name, "listing its containers"))?;
    let others = containers
        .iter()
        .filter(|container| !container.labels.contains_key(labels::KEEPS_IMAGE))
        .filter(|container| !joined_now || !container.labels.contains_key(labels::TASK));
    if others.filter(|container| container.state == "running").count() > 0 {
        return Ok(false);
    }
    let session = SshSession::connect(&ready.host, &ready.runtime_directory, SSH_TIMEOUT, &|_| ()).await?;
    session.run_as_root_to_success(STEP, RESTART).await?;
    Ok(true)
}
