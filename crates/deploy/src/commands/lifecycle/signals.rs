//! Runs `kill`, `pause` and `unpause`. They act on containers, also on those of Swarm services.

use super::Change;
use super::targets::{self, Targets};
use crate::commands::selection::{Replica, Selection};
use crate::error::{DeployError, StepError};
use crate::event::ContainerProgress::{Killed, Killing, Paused, Unpaused};
use crate::operator::Operator;
use crate::state::audit;
use futures_util::future::BoxFuture;

/// Sends a signal to the running containers, and returns their number.
///
/// Takes no lock, so that it can end a container for which another command waits.
///
/// # Errors
///
/// Names the hosts and containers that failed. All others get the signal.
pub fn kill<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    signal: &'a str,
    dry_run: bool,
) -> BoxFuture<'a, Result<usize, DeployError>> {
    Box::pin(async move {
        let work = async {
            let targets = Targets::read(selection, operator, dry_run).await?;
            let kill = |replica| targets.act(replica, (Some(Killing), Killed), send(replica, signal));
            targets.record("a container".to_owned(), targets.each(targets.running(), kill).await);
            targets.finish(Vec::new())?;
            Ok(targets.running().count())
        };
        if dry_run {
            return work.await;
        }
        let words = targets::words(&format!("kill --signal {signal}"), selection);
        audit::recorded(&selection.project.name, operator, &words, work).await
    })
}

async fn send(replica: &Replica, signal: &str) -> Result<(), StepError> {
    match replica.engine.kill_container(&replica.container.id, signal).await {
        // The container has ended in the meantime.
        Err(error) if error.is_not_found() || error.is_conflict() => Ok(()),
        other => Ok(other?),
    }
}

/// Freezes the processes of the running containers, or lets them continue.
///
/// # Errors
///
/// Names the hosts that failed, and the containers that were in this state already.
pub fn set_paused<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    paused: bool,
    dry_run: bool,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Change::Pause(paused).run(selection, operator, dry_run)
}

pub(super) async fn pause_all(targets: &Targets, paused: bool) -> Result<(), DeployError> {
    let state = if paused { Paused } else { Unpaused };
    let change = |replica| targets.act(replica, (None, state), freeze(replica, paused));
    targets.record("a container".to_owned(), targets.each(targets.running(), change).await);
    targets.finish(Vec::new())
}

async fn freeze(Replica { container, engine }: &Replica, paused: bool) -> Result<(), StepError> {
    match paused {
        true => engine.pause_container(&container.name).await?,
        false => engine.unpause_container(&container.name).await?,
    }
    Ok(())
}
