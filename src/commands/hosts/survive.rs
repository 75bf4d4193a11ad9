//! Implements `hoist hosts survive`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::failures::{self, FailureFlags};
use crate::cli::options::format::FormatOption;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::survival as shown;
use hoist_compose::Project;
use hoist_deploy::commands::survive;

pub(super) const EXAMPLES: &str = "\
Examples:
  hoist hosts survive                    each host
  hoist hosts survive 2                  each pair of hosts
  hoist hosts survive --by label:rack    each rack";

#[derive(Debug, Args)]
pub(super) struct SurviveArguments {
    /// Number of hosts, zones or label values that fail at the same time
    #[arg(value_name = "N", default_value = "1", value_parser = failures::at_once())]
    at_once: usize,
    #[command(flatten)]
    failures: FailureFlags,
    #[command(flatten)]
    format: FormatOption,
}

/// Prints what the running pool loses in each failure.
pub(super) async fn survive(
    arguments: SurviveArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let pool = survive::model(project, &settings.read_only_operator(output), None).await?;
    let survival = arguments.failures.predict(&pool, arguments.at_once)?;
    let json = format!("{}\n", shown::json(&survival));
    arguments.format.print(shown::render(&survival), json, output)?;
    failures::check(&survival)
}
