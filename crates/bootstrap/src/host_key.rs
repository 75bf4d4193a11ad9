//! Replaces an SSH host key that others may know by one that never leaves the host.

use super::{BootstrapError, SshSession};

const SCRIPT: &str = include_str!("../../../provision/replace-host-key.sh");
const STEP: &str = "replacing the SSH host key";

/// Returns the public key that replaces `exposed`. A repeated call returns the same one.
///
/// # Errors
///
/// [`BootstrapError::Step`].
pub async fn prepare(session: &SshSession, exposed: &str) -> Result<String, BootstrapError> {
    let output = session
        .run_with_variables(STEP, SCRIPT, &[("action", "prepare"), ("exposed", exposed)])
        .await?;
    let key = output
        .stdout
        .lines()
        .last()
        .filter(|key| key.starts_with("ssh-ed25519 ") && *key != exposed);
    key.map(str::to_owned)
        .ok_or_else(|| output.failure(session.host(), STEP, "`ssh-keygen` returned no new key"))
}

/// Makes the host use the key of [`prepare`].
///
/// # Errors
///
/// [`BootstrapError::Step`].
pub async fn activate(session: &SshSession, exposed: &str) -> Result<(), BootstrapError> {
    let variables = [("action", "activate"), ("exposed", exposed)];
    session.run_with_variables(STEP, SCRIPT, &variables).await.map(drop)
}
