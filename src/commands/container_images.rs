//! Implements `hoist images`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::ScopeOptions;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::{lists, tables};
use hoist_deploy::commands::inspect;
use hoist_deploy::commands::selection::unless_failed;

/// List the image of each container.
///
/// `hoist image ls` lists the images that the hosts have.
#[derive(Debug, Args)]
pub struct ImagesArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    /// Print only image ids
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    format: FormatOption,
}

/// Loads the project and prints the images of its containers.
pub async fn images(arguments: ImagesArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.scope.with_orphans(settings, output)?;
    let pool = selection.connect(&settings.read_only_operator(output)).await?;
    let report = inspect::images(&selection, &pool).await?;
    let (table, json) = lists::images(&report.rows, !selection.project.hosts.is_empty());
    output.data(&match arguments.quiet {
        true => tables::distinct(
            report
                .rows
                .iter()
                .map(|(found, _)| found.image_id.trim_start_matches("sha256:")),
        ),
        false => arguments.format.choose(table, json)?,
    });
    Ok(unless_failed(report.failures)?)
}
