//! Implements `hoist stats`.

use std::time::Duration;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::ScopeOptions;
use crate::cli::settings::Settings;
use crate::ui::lists;
use crate::ui::output::{Output, Stream};
use hoist_deploy::commands::inspect;
use hoist_deploy::commands::selection::unless_failed;
use hoist_engine::error::cause_chain;

/// Shortest time between two measurements.
const INTERVAL: Duration = Duration::from_secs(1);

/// Show how much CPU, memory, network and disk the replicas use.
#[derive(Debug, Args)]
pub struct StatsArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    /// Include stopped replicas
    #[arg(short, long)]
    all: bool,
    /// Measure once and exit
    #[arg(long)]
    no_stream: bool,
    /// Do not truncate ids
    #[arg(long)]
    no_trunc: bool,
    #[command(flatten)]
    format: FormatOption,
}

/// Loads the project and prints measurements until the operator interrupts.
pub async fn stats(arguments: StatsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.scope.with_orphans(settings, output)?;
    let pool = selection.connect(&settings.read_only_operator(output)).await?;
    while !output.is_closed(Stream::Stdout) {
        let next = tokio::time::Instant::now() + INTERVAL;
        let report = inspect::usage(&selection, &pool, arguments.all).await?;
        let (table, json) = lists::usage(&report.rows, !selection.project.hosts.is_empty(), arguments.no_trunc);
        let text = arguments.format.choose(table, json)?;
        if arguments.no_stream {
            output.data(&text);
            return Ok(unless_failed(report.failures)?);
        }
        output.replace_screen(&text);
        for failure in &report.failures {
            output.warning(&cause_chain(failure), None);
        }
        tokio::time::sleep_until(next).await;
    }
    Ok(())
}
