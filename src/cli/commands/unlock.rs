//! Implements `hoist unlock`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::deploy;
use crate::ui::output::Output;

/// Remove the project's lock and print its holder.
///
/// Use it only if a command was killed on another machine; such a lock also expires by itself after
/// a minute. If the holder is still running, it stops before its next step.
///
/// Also removes locks, revisions and other objects in the cluster that have no valid message
/// authentication code (MAC) for the pool.
#[derive(Debug, Args)]
pub struct UnlockArguments {}

/// Loads the project and removes its lock.
pub async fn unlock(_arguments: UnlockArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_or_recall(settings, output)?;
    let unlocked = deploy::state::lock::unlock(&project, &settings.read_only_operator(output)).await?;
    let name = &project.name;
    for object in &unlocked.forged {
        output.remark(&format!("removed {object}: it had no valid MAC"));
    }
    output.remark(&match unlocked.holder {
        Some(holder) => format!("removed the lock of `{name}`: it was held by {holder}"),
        None => format!("`{name}` is not locked"),
    });
    Ok(())
}
