//! Implements `hoist create`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::changes::{self, ChangeOptions};
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::plan;
use crate::ui::output::Output;
use hoist_plan::UpOptions;

/// Create containers and services without starting them.
///
/// Also creates their hosts, images, networks and volumes. Start the services with `hoist start` or
/// `hoist up`.
#[derive(Debug, Args)]
pub struct CreateArguments {
    /// Limit to these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    changes: ChangeOptions,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and creates missing or changed resources.
pub async fn create(arguments: CreateArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_to_release(&arguments.services, settings, output)?;
    let project = arguments.changes.builder.apply(project);
    let mut options = UpOptions {
        services: arguments.services,
        no_start: true,
        ..arguments.changes.resolve(settings)?
    };
    changes::ask_about_volumes(&project, &mut options, settings, output).await;
    if settings.dry_run {
        return plan::show(&project, &(&options).into(), settings, output).await;
    }
    let command = async |operator: &_| hoist_deploy::commands::up::up(project, operator, &options).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}
