//! Implements `hoist confirm`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::in_service;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_plan::operations::in_service::Decision;

/// Confirm in-service upgrades and delete the previous version.
#[derive(Debug, Args)]
#[command(after_help = "Example: hoist up --upgrade web && hoist confirm web")]
pub struct ConfirmArguments {
    /// Limit to these services [default: all services with an unconfirmed upgrade]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Finds the project by name or Compose file and confirms its upgrades.
pub async fn confirm(arguments: ConfirmArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let waiting = &arguments.waiting;
    in_service::decide(Decision::Confirm, &arguments.services, waiting, settings, output).await
}
