//! Implements `hoist notify`.

use clap::{Args, Subcommand};

use crate::cli::dry_run;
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
    if settings.dry_run {
        let pool = hoist_deploy::pool::reached(&project, &settings.read_only_operator(output)).await?;
        let mut webhooks = Vec::new();
        if let Some(manager) = &pool.engines.manager {
            let alerts = manager.alerts().await.map_err(hoist_deploy::DeployError::from)?;
            webhooks.extend(alerts.deliveries.into_keys());
        }
        return dry_run::show(webhooks.iter().map(|name| format!("+ a message to {name}")), output);
    }
    for webhook in hoist_deploy::commands::notify::test(&project, &settings.read_only_operator(output)).await? {
        output.data(&format!("{} has taken the message", crate::visible::line(&webhook)));
    }
    Ok(())
}
