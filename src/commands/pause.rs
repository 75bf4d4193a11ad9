//! Implements `hoist pause`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::ReplicaArguments;
use crate::cli::options::lock::LockArguments;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::lifecycle;

/// Freeze the processes of services until `hoist unpause`.
#[derive(Debug, Args)]
pub struct PauseArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    #[command(flatten)]
    lock: LockArguments,
}

/// Loads the project and pauses its containers.
pub async fn pause(arguments: PauseArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.replicas.select(settings, output)?;
    let command = async |operator: &_| lifecycle::set_paused(&selection, operator, true, settings.dry_run).await;
    Ok(arguments.lock.with_progress(settings, output, None, command).await?)
}
