//! Implements `hoist jobs`, and shows the runs that `run` and `backup now` ask the controller for.

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::jobs as shown;
use crate::ui::logs::{LogPrinter, LogStyle, ReplicaLine};
use crate::ui::output::Output;
use hoist_deploy::commands::jobs::ScheduledJob;
use hoist_deploy::commands::status;
use hoist_deploy::operator::Operator;
use hoist_engine::LogLine;
use hoist_engine::jobs::Run;

/// Show the jobs of the project.
///
/// `hoist run JOB` starts one, and `hoist logs JOB` shows its output. `hoist stop JOB` suspends its
/// schedule until `hoist start JOB` or `hoist up`.
#[derive(Debug, Args)]
pub struct JobsArguments {
    #[command(subcommand)]
    command: JobsCommand,
}

#[derive(Debug, Subcommand)]
enum JobsCommand {
    /// List the jobs with their last and their next run
    Ls {
        #[command(flatten)]
        format: FormatOption,
    },
}

/// Loads the project and lists its jobs.
pub async fn jobs(arguments: JobsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let JobsCommand::Ls { format } = arguments.command;
    let (project, _) = project::load_running(&[], settings, output)?;
    let all = status::list_jobs(&project, &settings.read_only_operator(output)).await?;
    let json = crate::ui::tables::array(all.iter().map(status::JobSummary::json));
    format.print(shown::table(&all), json, output)
}

/// Prints the output of a run until its end.
pub(super) async fn follow(
    job: &ScheduledJob,
    started: i64,
    operator: &Operator,
    output: &Output,
) -> Result<Run, CliError> {
    let style = LogStyle {
        prefix: false,
        colour: false,
        raw: false,
    };
    let mut printer = LogPrinter::new(output, style, std::iter::empty());
    let print = |line: LogLine| {
        printer.print(&ReplicaLine {
            name: line.source,
            text: line.text,
            stderr: line.stderr,
            timestamp: None,
        })
    };
    Ok(job.follow(started, operator, print).await?)
}
