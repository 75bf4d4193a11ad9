//! Implements `hoist rebalance`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::TableFormat;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::tables;
use hoist_deploy::commands::rebalance;

/// Spread replicas evenly over the hosts, moving as few as possible.
///
/// Swarm does not move replicas back when a host returns. This command moves them one at a time,
/// and stops each old replica only after its replacement is healthy. Replicas with local volumes do
/// not move.
#[derive(Debug, Args)]
#[command(after_help = "Example: hoist rebalance --dry-run")]
pub struct RebalanceArguments {
    /// Limit to these services
    services: Vec<String>,
    /// Show the moves without making them
    #[arg(long)]
    dry_run: bool,
    /// Output format of `--dry-run`; can also be a Go template
    #[arg(long, default_value = "table", value_name = "FORMAT")]
    format: TableFormat,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and spreads its replicas evenly.
pub async fn rebalance(arguments: RebalanceArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    arguments.format.only_with_dry_run(arguments.dry_run)?;
    let project = project::load_to_deploy(settings, output)?;
    if arguments.dry_run {
        let moves = rebalance::moves(&project, &settings.read_only_operator(output), &arguments.services).await?;
        output.data(
            &arguments
                .format
                .choose(tables::moves(&moves), tables::moves_json(&moves))?,
        );
        return Ok(());
    }
    let command = async |operator: &_| rebalance::rebalance(project, operator, &arguments.services).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}
