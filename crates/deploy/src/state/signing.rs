//! Gives the engines of a pool the key with which they sign and verify objects.

use std::sync::Arc;

use super::{audit, digest_key, format};
use crate::error::DeployError;
use crate::operator::Operator;
use hoist_bootstrap::Tunnel;
use hoist_engine::{Engine, Engines, Signer};

/// Makes newly connected engines sign and verify, and sends the command's audit records through
/// them.
///
/// This may write a record, so the engines must be known to belong to the pool.
///
/// # Errors
///
/// The pool key cannot be read; for a changing command, the errors of [`format::check`].
pub(crate) async fn attach(
    pool: &str,
    operator: &Operator,
    engines: &Engines,
    tunnels: &[Arc<Tunnel>],
) -> Result<(), DeployError> {
    if engines.hosts.is_empty() {
        return Ok(());
    }
    if verify(pool, operator, engines.hosts.values().chain(&engines.manager))? {
        // Some commands change the pool without a lock.
        if audit::is_about_to_change(operator).await {
            format::check(&operator.state, engines).await?;
        }
        audit::connected(pool, operator, engines, tunnels).await;
    }
    Ok(())
}

/// Makes engines sign and verify, without a call. Returns whether this machine has the pool key.
pub(crate) fn verify<'a>(
    pool: &str,
    operator: &Operator,
    engines: impl IntoIterator<Item = &'a Engine>,
) -> Result<bool, DeployError> {
    let key = digest_key::of(&operator.state, Some(pool))?;
    let hint = match key.is_empty() {
        true => "get the pool key with `hoist hosts trust`, or run `hoist pki migrate` for a pool of a former version",
        false => "find out who wrote it, then run `hoist unlock` to remove it",
    };
    let events = operator.events.clone();
    let signer = Signer::new(&key, move |object| {
        events.warn_with(
            format!("{object} is ignored: it has no valid MAC of the pool"),
            hint.to_owned(),
        );
    });
    for engine in engines {
        engine.sign_with(&signer);
    }
    Ok(!key.is_empty())
}
