//! Closes a machine that has left its pool and continues to exist. Operators who are revoked later would otherwise keep
//! their access to it.

use std::path::Path;
use std::time::Duration;

use crate::docker::daemon_json;
use crate::files::DAEMON_JSON;
use crate::templates::with_variables;
use crate::{Api, BootstrapError, SshSession};
use hoist_engine::labels;
use hoist_hosts::Host;

const STEP: &str = "closing its Docker API";
const LOGIN_LIMIT: Duration = Duration::from_secs(10);
const CLOSE: &str = concat!(
    include_str!("../../../provision/functions.sh"),
    "close_api() (\nset +e\n",
    include_str!("../../../provision/close-api.sh"),
    ")\n",
    include_str!("../../../provision/close-machine.sh")
);
const LATER: &str = include_str!("../../../provision/close-machine-later.sh");

/// Closes the engine's TCP socket, and deletes the certificates, the secrets of containers and Hoist's own volumes. The
/// trust record stays, because the data of projects does.
///
/// # Errors
///
/// The login or a script fails.
pub async fn close_machine(host: &Host, runtime_directory: &Path) -> Result<(), BootstrapError> {
    let session = SshSession::connect(host, runtime_directory, LOGIN_LIMIT, &|_| ()).await?;
    let script = script_for(&session).await?;
    session.run_as_root_to_success(STEP, &script).await.map(drop)
}

/// Lets a machine do the same by itself, some minutes from now. Once its node is removed, no later command knows the
/// machine, and this one may be killed before it calls [`close_machine`].
///
/// # Errors
///
/// The login or a script fails.
pub async fn close_machine_later(host: &Host, runtime_directory: &Path) -> Result<(), BootstrapError> {
    let session = SshSession::connect(host, runtime_directory, LOGIN_LIMIT, &|_| ()).await?;
    let script = script_for(&session).await?;
    session
        .run_with_variables(STEP, LATER, &[("script", &script)])
        .await
        .map(drop)
}

async fn script_for(session: &SshSession) -> Result<String, BootstrapError> {
    let read = format!("[ ! -e {DAEMON_JSON} ] || cat {DAEMON_JSON}");
    let existing = session.run_as_root_to_success(STEP, &read).await?.stdout;
    let merged = daemon_json::merge(Some(&existing), None, &Default::default(), Api::Ssh);
    let merged = merged.map_err(|conflict| crate::files::refusal(session.host(), conflict))?;
    let settings = merged.text.unwrap_or_default();
    let variables = [("settings", settings.trim_end()), ("label", labels::SYSTEM)];
    with_variables(CLOSE, &variables).map_err(|error| session.failed(STEP, error))
}
