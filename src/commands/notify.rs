//! Implements `hoist notify`.

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;

/// Test the webhooks of `x-pool.notify`.
#[derive(Debug, Args)]
pub struct NotifyArguments {
    #[command(subcommand)]
    command: NotifyCommand,
}

#[derive(Debug, Subcommand)]
enum NotifyCommand {
    /// Let the pool send a message to each webhook that `hoist up` has given it
    Test,
}

/// Loads the project, and waits until the webhooks of its pool have taken a message.
pub async fn notify(arguments: NotifyArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let NotifyCommand::Test = arguments.command;
    let project = project::load_or_recall(settings, output)?;
    for webhook in hoist_deploy::commands::notify::test(&project, &settings.read_only_operator(output)).await? {
        output.data(&format!("{} has taken the message", crate::visible::line(&webhook)));
    }
    Ok(())
}
