//! Implements `hoist image`.

mod to_glance;

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::settings::Settings;
use crate::ui::output::Output;

/// Manage images.
#[derive(Debug, Args)]
pub struct ImageArguments {
    #[command(subcommand)]
    command: ImageCommand,
}

#[derive(Debug, Subcommand)]
enum ImageCommand {
    ToGlance(to_glance::ToGlanceArguments),
}

/// Runs a subcommand of `hoist image`.
pub async fn image(arguments: ImageArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    match arguments.command {
        ImageCommand::ToGlance(arguments) => to_glance::to_glance(arguments, settings, output).await,
    }
}
