//! Implements `hoist resume`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::in_service;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_plan::operations::in_service::Decision;

/// Continue an in-service upgrade that failed or was cancelled.
#[derive(Debug, Args)]
pub struct ResumeArguments {
    /// Limit to these services [default: all services with a stopped upgrade]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Finds the project by name or Compose file and continues its upgrades.
pub async fn resume(arguments: ResumeArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let waiting = &arguments.waiting;
    in_service::decide(Decision::Resume, &arguments.services, waiting, settings, output).await
}
