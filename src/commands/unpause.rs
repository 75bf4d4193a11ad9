//! Implements `hoist unpause`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::ReplicaArguments;
use crate::cli::options::lock::LockArguments;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::lifecycle;

/// Resume the processes of paused services.
#[derive(Debug, Args)]
pub struct UnpauseArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    #[command(flatten)]
    lock: LockArguments,
}

/// Loads the project and unpauses its containers.
pub async fn unpause(arguments: UnpauseArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.replicas.select(settings, output)?;
    let command = async |operator: &_| lifecycle::set_paused(&selection, operator, false, settings.dry_run).await;
    Ok(arguments.lock.with_progress(settings, output, None, command).await?)
}
