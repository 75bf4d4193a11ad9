//! Makes an engine leave its cluster.

use std::path::Path;
use std::time::Duration;

use super::stored_state;
use crate::BootstrapError;
use crate::error::during;
use hoist_engine::error::cause_chain;
use hoist_engine::wait::{Progress as Waiting, WaitError, wait_until};
use hoist_engine::{Engine, labels};
use hoist_hosts::Host;

/// Time limit for removing leftover containers. An engine needs less to remove a stopped one.
const REMOVAL: Duration = Duration::from_secs(20);

/// Makes the engine of a host leave its cluster, and removes the containers of the cluster's
/// replicas.
///
/// An engine cannot leave while it waits on a dead connection to a manager, or for an address that
/// its host no longer has. It may hang again after a restart, so its state is then deleted over
/// SSH.
///
/// # Errors
///
/// A call to the engine or the login fails, or a container cannot be removed.
pub async fn leave(host: &Host, engine: &Engine, runtime_directory: &Path) -> Result<(), BootstrapError> {
    match ask_to_leave(&host.pool, &host.name, engine).await {
        Err(error) if cause_chain(&error).contains("context deadline exceeded") => {
            stored_state::forget(host, engine, runtime_directory).await?;
            ask_to_leave(&host.pool, &host.name, engine).await
        }
        left => left,
    }
}

/// Removes an engine from its cluster, together with the cluster's replicas and keepers of images.
///
/// A cluster removes stopped containers shortly after their service. If the engine leaves before
/// that, they would stay forever.
///
/// # Errors
///
/// [`BootstrapError::Engine`] reports a failed call. [`BootstrapError::Cluster`] means that a
/// container could not be removed. An engine that is in no cluster is no error.
pub(super) async fn ask_to_leave(pool: &str, host: &str, engine: &Engine) -> Result<(), BootstrapError> {
    match engine.leave_cluster(true).await {
        Err(error) if !error.is_out_of_cluster() => return Err(during(host, "leaving the cluster")(error)),
        _ => {}
    }
    // The engine may remove some containers at the same time, so only check that none are left.
    let gone = wait_until(REMOVAL, Duration::from_millis(100), || async {
        let mut left = engine.containers(&[labels::TASK]).await?;
        left.extend(engine.containers(&[labels::KEEPS_IMAGE]).await?);
        for container in &left {
            match engine.remove_container(&container.id, true, true).await {
                Err(error) if !error.is_not_found() && !error.is_in_use() => return Err(error),
                _ => {}
            }
        }
        Ok(match left.len() {
            0 => Waiting::Ready(()),
            1 => Waiting::Pending("1 container remains".to_owned()),
            count => Waiting::Pending(format!("{count} containers remain")),
        })
    });
    match gone.await {
        Ok(()) => Ok(()),
        Err(WaitError::TimedOut { last, .. }) => Err(BootstrapError::Cluster {
            pool: pool.to_owned(),
            reason: format!("host `{host}` left the cluster, but its cleanup is incomplete: {last}"),
        }),
        Err(WaitError::Failed(error)) => Err(during(host, "removing the cluster's leftover containers")(error)),
    }
}
