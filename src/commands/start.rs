//! Implements `hoist start`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::ReplicaArguments;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::lifecycle;

/// Start stopped services and their dependencies.
///
/// Does not create resources or apply changes made to the Compose files. A Swarm service gets the
/// number of replicas that it had before `hoist stop`.
#[derive(Debug, Args)]
pub struct StartArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and starts its stopped replicas.
pub async fn start(arguments: StartArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.replicas.select(settings, output)?;
    let command = async |operator: &_| lifecycle::start(&selection, operator, settings.dry_run).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}
