//! Checks that the kernel of a host has ESP, which encrypted overlay networks need.

use std::path::Path;

use super::{BootstrapError, SshSession, facts};

/// Asks a host, without changing it.
///
/// # Errors
///
/// [`BootstrapError::Unprotected`] if it has no ESP, or the error of the connection.
pub async fn check(session: &SshSession) -> Result<(), BootstrapError> {
    let survey = facts::survey(session, session.host(), &|_| ()).await?;
    require(session.host(), survey.facts.esp)
}

/// Checks a local host before it exists. It uses the kernel of this machine, and cannot load
/// modules. On other systems than Linux it runs in a virtual machine, so only [`check`] can tell.
///
/// # Errors
///
/// [`BootstrapError::Unprotected`].
pub fn check_local(host: &str) -> Result<(), BootstrapError> {
    let shares_kernel = cfg!(target_os = "linux");
    require(host, !shares_kernel || Path::new("/sys/module/esp4").exists())
}

fn require(host: &str, has_esp: bool) -> Result<(), BootstrapError> {
    if has_esp {
        return Ok(());
    }
    Err(BootstrapError::Unprotected {
        host: host.to_owned(),
        reason: "`x-pool.encrypt` is set, but its kernel has no ESP".into(),
        hint: "load the kernel module `esp4`, or set `x-pool.encrypt: false` to accept unencrypted traffic".into(),
    })
}
