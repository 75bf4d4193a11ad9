//! Waits until a new machine has finished its first boot. cloud-init may still install packages,
//! enable a firewall and reboot, so facts are of no use before.

use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use crate::{BootstrapError, BootstrapProgress, OnBootstrapProgress, SharedLogins, SshSession};
use hoist_hosts::Host;

const SCRIPT: &str = include_str!("../../../provision/first-boot.sh");
const STEP: &str = "waiting for cloud-init";
const LIMIT: Duration = Duration::from_secs(15 * 60);
const INTERVAL: Duration = Duration::from_secs(1);
/// How many connections may break meanwhile: an upgrade and a reboot can each end one.
const LOSSES: u32 = 3;

/// Connects to a host, and returns when cloud-init and its reboot are over.
///
/// # Errors
///
/// Those of [`SshSession::connect`], or the connection keeps breaking.
pub async fn connect(
    host: &Host,
    runtime_directory: &Path,
    ssh_timeout: Duration,
    progress: OnBootstrapProgress<'_>,
) -> Result<SshSession, BootstrapError> {
    let on_try = |reason: &str| {
        let reason = Some(reason.to_owned());
        progress(BootstrapProgress::WaitingForSsh { reason });
    };
    let connect = || SshSession::connect(host, runtime_directory, ssh_timeout, &on_try);
    let mut session = connect().await?;
    let (started, mut losses) = (Instant::now(), 0);
    while started.elapsed() < LIMIT {
        match session.run_as_root(STEP, SCRIPT).await {
            Ok(output) => match output.stdout.trim() {
                "cloud-init" => progress(BootstrapProgress::WaitingForCloudInit),
                "reboot" => progress(BootstrapProgress::Rebooting),
                // Also without root, which the facts report.
                _ => return Ok(session),
            },
            Err(BootstrapError::Step { .. }) if losses < LOSSES => {
                losses += 1;
                SharedLogins::current().expect_reboot(host).await;
                session = connect().await?;
            }
            Err(error) => return Err(error),
        }
        tokio::time::sleep(INTERVAL).await;
    }
    progress(BootstrapProgress::Notice(format!(
        "cloud-init has not ended within {} minutes, so Hoist continues; see `cloud-init status --long` there",
        LIMIT.as_secs() / 60
    )));
    Ok(session)
}
