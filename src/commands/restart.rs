//! Implements `hoist restart`.

use std::time::Duration;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::ReplicaArguments;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::lifecycle;

/// Restart services without applying changes from the Compose files.
///
/// On a pool, replicas restart in batches, as set in `deploy.update_config`. Each batch must be
/// healthy before the next one restarts.
#[derive(Debug, Args)]
pub struct RestartArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    /// Seconds to wait for a replica to stop before killing it [default: `stop_grace_period`]
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u64>,
    /// Do not restart dependent services that set `restart: true` in `depends_on`
    #[arg(long)]
    no_deps: bool,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and restarts its replicas.
pub async fn restart(arguments: RestartArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.replicas.select(settings, output)?;
    let options = lifecycle::RestartOptions {
        timeout: arguments.timeout.map(Duration::from_secs),
        no_deps: arguments.no_deps,
        dry_run: settings.dry_run,
    };
    let command = async |operator: &_| lifecycle::restart(&selection, operator, &options).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}
