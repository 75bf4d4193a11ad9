//! Locks a pool, so that only one command changes its hosts at a time.
//!
//! Each command stops one engine at a time. Without this lock, the commands of two projects could
//! stop two managers together, or one could activate the host that the other has drained.

use super::Lock;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::audit;
use hoist_engine::labels;

/// Runs `work`, which takes the pool's lock as soon as it has a manager and a host to change. It
/// always waits for this lock. The [`Operator`] that it receives is interrupted if the lock is lost.
///
/// `work` must not wait for the lock of a project, because its holder may be waiting for this one.
///
/// # Errors
///
/// The errors of `work`; [`DeployError::LockLost`].
pub async fn while_holding_pool<T>(
    operator: &Operator,
    work: impl AsyncFnOnce(&Lock, &Operator) -> Result<T, DeployError>,
) -> Result<T, DeployError> {
    let mut operator = Operator {
        wait_for_lock: true,
        ..operator.clone()
    };
    let command = audit::command_text(&operator).await.unwrap_or_default();
    let lock = Lock::new(labels::LOCK_OF_POOL, &operator, &command);
    operator.interrupt = lock.stop.clone();
    let outcome = Box::pin(work(&lock, &operator)).await;
    lock.release_if_held().await;
    lock.explain_interruption(outcome)
}
