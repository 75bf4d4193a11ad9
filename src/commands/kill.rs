//! Implements `hoist kill`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::{ReplicaArguments, includes_orphans};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::lifecycle;

/// Send a signal to the containers of services.
///
/// Does not run `pre_stop` hooks. Swarm replaces a replica that exits, according to its restart
/// policy.
#[derive(Debug, Args)]
pub struct KillArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    /// Name or number of the signal
    #[arg(short, long, default_value = "SIGKILL")]
    signal: String,
    /// Include services of the project that are not in the Compose files [env:
    /// COMPOSE_REMOVE_ORPHANS]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    remove_orphans: Option<bool>,
}

/// Loads the project and sends the signal.
pub async fn kill(arguments: KillArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let mut selection = arguments.replicas.select(settings, output)?;
    selection.one_offs = true;
    selection.by_labels |= includes_orphans(arguments.remove_orphans, settings)?;
    let command = async |operator: &_| lifecycle::kill(&selection, operator, &arguments.signal, settings.dry_run).await;
    if settings.with_progress(output, None, command).await? == 0 {
        output.remark("no container to kill");
    }
    Ok(())
}
