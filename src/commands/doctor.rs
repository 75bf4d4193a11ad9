//! Implements `hoist doctor`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::doctor as shown;
use crate::ui::output::Output;
use hoist_deploy::Operator;
use hoist_deploy::commands::doctor::diagnosis::{self, Severity};
use hoist_deploy::commands::doctor::{diagnose, heal};

/// The exit code if the worst finding is a warning or an incomplete check.
pub const WARNINGS: u8 = 56;
/// The exit code if a finding is an error.
pub const ERRORS: u8 = 57;

const EXAMPLES: &str = "\
Examples:
  hoist doctor
  hoist doctor --format json
  hoist doctor --heal";

/// Check the hosts, networks and services of the pool, and show how to fix each problem.
///
/// Tests ports and MTU between all hosts, DNS and overlay networks from the replicas, ingress,
/// clocks, disks, memory, certificates, automatic reboots, quorum and tasks. Changes nothing without
/// `--heal`. Exits with 56 after warnings or incomplete checks, and with 57 after errors.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DoctorArguments {
    /// Restart one service or one engine if that is a safe fix, then check again
    #[arg(long)]
    heal: bool,
    #[command(flatten)]
    format: FormatOption,
}

/// Loads the project, examines its pool and prints the findings.
pub async fn doctor(arguments: DoctorArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_or_recall(settings, output)?;
    let mut reader = settings.read_only_operator(output);
    let mut found = diagnose(&project, &reader).await?;
    if arguments.heal && !settings.dry_run {
        match diagnosis::cure(&found.findings) {
            Ok(Some(cure)) => {
                output.remark(&format!("restarting {}", shown::restarted(cure)));
                let healing = async |operator: &Operator| {
                    // From now on, signals no longer end the process by themselves.
                    reader.interrupt = operator.interrupt.clone();
                    heal(&project, operator, cure).await
                };
                settings.with_progress(output, None, healing).await?;
                found = diagnose(&project, &reader).await?;
            }
            Ok(None) => output.remark("no finding has a safe automatic fix"),
            Err(first) => {
                let (check, subject) = (first.check.as_str(), &first.subject);
                let hint = format!("fix the finding `{check}` of {subject} first");
                output.warning("a restart is not safe now, so nothing was changed", Some(&hint));
            }
        }
    }
    for finding in &mut found.findings {
        (finding.cause, finding.command) = (output.worded(&finding.cause), output.command(&finding.command));
    }
    let findings = &found.findings;
    arguments
        .format
        .print(shown::table(findings), shown::json(findings), output)?;
    output.remark(&shown::summary(&project.pool.name, &found));
    if let Ok(Some(cure)) = diagnosis::cure(findings) {
        output.remark(&format!("`hoist doctor --heal` restarts {}", shown::restarted(cure)));
    }
    exit_by(findings.iter().map(|finding| finding.severity).max())
}

/// Ends a command with the exit code of its worst finding.
pub fn exit_by(worst: Option<Severity>) -> Result<(), CliError> {
    match worst {
        None | Some(Severity::Note) => Ok(()),
        Some(Severity::Unknown | Severity::Warning) => Err(CliError::Exit(WARNINGS)),
        Some(Severity::Error) => Err(CliError::Exit(ERRORS)),
    }
}
