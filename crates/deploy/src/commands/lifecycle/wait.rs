//! Runs `wait`.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::targets::Targets;
use crate::commands::selection::{Replica, Selection};
use crate::error::DeployError;
use crate::operator::Operator;
use hoist_engine::containers::ExitCondition;
use hoist_engine::observation::ObservedContainer;

/// Waits until the containers that run now have ended. Passes each to `ended` with its exit code,
/// and returns the last code.
///
/// # Errors
///
/// No container runs, or a host does not answer.
pub async fn wait(
    selection: &Selection,
    operator: &Operator,
    ended: impl Fn(&ObservedContainer, i64),
) -> Result<i64, DeployError> {
    let targets = Targets::read(selection, operator, false).await?;
    let mut exits = FuturesUnordered::new();
    for Replica { container, engine } in targets.running() {
        exits.push(async move {
            (
                container,
                engine.wait_exit(&container.id, ExitCondition::NotRunning).await,
            )
        });
    }
    let mut last = None;
    while let Some((container, exit)) = exits.next().await {
        match exit {
            Ok(code) => ended(container, *last.insert(code)),
            Err(error) => targets.record(format!("container `{}`", container.name), Err(error.into())),
        }
    }
    targets.finish(Vec::new())?;
    last.ok_or_else(|| DeployError::NoContainers {
        project: selection.project.name.clone(),
    })
}
