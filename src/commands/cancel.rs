//! Implements `hoist cancel`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::in_service;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_plan::operations::in_service::Decision;

/// Stop an in-service upgrade.
///
/// The current batch finishes, and no further batch starts. Use `hoist resume` to continue or
/// `hoist rollback` to restore the previous version. For services that run as containers, press
/// Ctrl-C in the running `hoist up` instead.
#[derive(Debug, Args)]
pub struct CancelArguments {
    /// Services to stop upgrading
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
}

/// Finds the project by name or Compose file and stops the upgrades.
pub async fn cancel(arguments: CancelArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let waiting = &WaitFlags::default();
    in_service::decide(Decision::Cancel, &arguments.services, waiting, settings, output).await
}
