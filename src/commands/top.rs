//! Implements `hoist top`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::ScopeOptions;
use crate::cli::settings::Settings;
use crate::ui::lists;
use crate::ui::output::Output;
use hoist_deploy::commands::inspect;
use hoist_deploy::commands::selection::unless_failed;

/// List the processes of the replicas.
#[derive(Debug, Args)]
pub struct TopArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    /// Open the view of `hoist monitor` instead
    #[arg(long, conflicts_with = "format")]
    live: bool,
    #[command(flatten)]
    format: FormatOption,
}

/// Loads the project and prints its processes.
pub async fn top(arguments: TopArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if arguments.live {
        return crate::commands::monitor::open(&arguments.scope, settings, output).await;
    }
    let selection = arguments.scope.with_orphans(settings, output)?;
    let pool = selection.connect(&settings.read_only_operator(output)).await?;
    let report = inspect::processes(&selection, &pool).await?;
    let (table, json) = lists::processes(&report.rows, !selection.project.hosts.is_empty());
    arguments.format.print(table, json, output)?;
    Ok(unless_failed(report.failures)?)
}
