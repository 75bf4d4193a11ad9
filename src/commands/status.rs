//! Implements `hoist status`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::TextFormat;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::status as shown;
use hoist_deploy::commands::status::summary;

/// Show the state of the project on one screen, problems first.
///
/// Shows what the engines report about services and hosts, a change in progress, the last revision,
/// and whether the file differs from it. Exits with 56 after warnings, and with 57 after errors.
/// `hoist doctor` also tests networks and routes.
#[derive(Debug, Args)]
pub struct StatusArguments {
    /// Output format
    #[arg(long, value_enum, default_value = "text", value_name = "FORMAT")]
    format: TextFormat,
}

/// Loads the project and prints its summary.
pub async fn status(arguments: StatusArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let (project, _) = project::load_running(&[], settings, output)?;
    let mut summary = summary(&project, &settings.read_only_operator(output)).await?;
    for problem in &mut summary.problems {
        (problem.cause, problem.command) = (output.worded(&problem.cause), output.command(&problem.command));
    }
    output.data(&match arguments.format {
        TextFormat::Text => shown::render(&summary),
        TextFormat::Json => shown::json(&summary),
    });
    super::doctor::exit_by(summary.problems.first().map(|problem| problem.severity))
}
