//! Implements `hoist stop`.

use std::time::Duration;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::ReplicaArguments;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::lifecycle;

/// Stop services and keep them for `hoist start`.
///
/// Services stop before their dependencies. A Swarm service is scaled to 0 and remembers its number
/// of replicas.
#[derive(Debug, Args)]
pub struct StopArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    /// Seconds to wait for a replica to stop before killing it [default: `stop_grace_period`]
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u64>,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and stops its replicas.
pub async fn stop(arguments: StopArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.replicas.select(settings, output)?;
    let options = lifecycle::StopOptions {
        timeout: arguments.timeout.map(Duration::from_secs),
        dry_run: settings.dry_run,
    };
    let command = async |operator: &_| lifecycle::stop(&selection, operator, &options).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}
