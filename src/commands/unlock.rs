//! Implements `hoist unlock`.

use clap::Args;

use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::lock;

/// Remove the project's lock and print its holder.
///
/// Use it only if a command was killed on another machine; such a lock also expires by itself after
/// a minute. If the holder is still running, it stops before its next step.
///
/// Also removes locks, revisions and other objects in the cluster that have no valid message
/// authentication code (MAC) for the pool.
#[derive(Debug, Args)]
pub struct UnlockArguments {
    /// Remove the pool's lock instead, which commands hold while they change hosts
    #[arg(long)]
    pool: bool,
}

/// Loads the project and removes its lock.
pub async fn unlock(arguments: UnlockArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_or_recall(settings, output)?;
    let operator = settings.read_only_operator(output);
    if settings.dry_run {
        let pool = hoist_deploy::pool::reached(&project, &operator).await?;
        let name = if arguments.pool {
            hoist_engine::labels::LOCK_OF_POOL
        } else {
            &project.name
        };
        let held = lock::peek(name, &operator, &pool.engines).await?;
        return dry_run::show(held.map(|(holder, _)| format!("- the lock of {holder}")), output);
    }
    let (unlocked, name) = match arguments.pool {
        true => (
            lock::unlock_pool(&project, &operator).await?,
            format!("pool `{}`", project.pool.name),
        ),
        false => (lock::unlock(&project, &operator).await?, format!("`{}`", project.name)),
    };
    for object in &unlocked.forged {
        output.remark(&format!("removed {object}: it had no valid MAC"));
    }
    output.remark(&match unlocked.holder {
        Some(holder) => format!("removed the lock of {name}: it was held by {holder}"),
        None => format!("{name} is not locked"),
    });
    Ok(())
}
