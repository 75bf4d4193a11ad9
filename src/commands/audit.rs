//! Implements `hoist audit`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::audit as shown;
use crate::ui::output::Output;
use hoist_deploy::DeployError;

/// List who changed the pool and its projects, and verify the records.
///
/// Each command that makes changes writes one record when it starts and one with its result. The
/// cluster keeps the last 1,000 records. Fails if a record was changed or removed.
#[derive(Debug, Args)]
pub struct AuditArguments {
    #[command(flatten)]
    format: FormatOption,
}

/// Loads the project and prints the audit records of its pool.
pub async fn audit(arguments: AuditArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_or_recall(settings, output)?;
    let log = hoist_deploy::commands::audit::read(&project, &settings.read_only_operator(output)).await?;
    arguments
        .format
        .print(shown::table(&log.records), shown::json(&log.records), output)?;
    if log.faults.is_empty() {
        return Ok(());
    }
    Err(CliError::Deploy(DeployError::AuditBroken {
        pool: project.pool.name.clone(),
        faults: log.faults,
    }))
}
