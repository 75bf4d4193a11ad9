//! Implements `hoist watch`.

use std::sync::Arc;

use clap::{ArgAction, Args};

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::plan;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_deploy::commands::up;
use hoist_deploy::commands::watch::ProjectWatch;
use hoist_plan::UpOptions;
use hoist_plan::resources::images::ImageOptions;

/// Update replicas whenever files change, according to `develop.watch`.
///
/// Builds and starts the services first. On a pool, also refreshes bind mounts from the project
/// folder. Ctrl-C ends the command and leaves the services running.
#[derive(Debug, Args)]
pub struct WatchArguments {
    /// Limit to these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Use the running replicas instead of running `up --build` first
    #[arg(long)]
    no_up: bool,
    /// Remove the image that a rebuild replaces
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_value_t = true, default_missing_value = "true")]
    prune: bool,
    /// Hide the output of builds
    #[arg(long)]
    quiet: bool,
}

/// Starts to collect the changes of files. Fails if there is nothing to watch.
pub(crate) fn open(project: &Arc<Project>, options: &UpOptions) -> Result<ProjectWatch, CliError> {
    ProjectWatch::open(project, options)?.ok_or_else(|| CliError::Usage {
        message: "no selected service has files to watch".to_owned(),
        hint: Some("add `develop.watch` to a service".to_owned()),
    })
}

/// Loads the project, starts it and applies changes until Ctrl-C.
pub async fn watch(arguments: WatchArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_to_release(&arguments.services, settings, output)?;
    let options = UpOptions {
        services: arguments.services,
        images: ImageOptions {
            build: true,
            quiet_build: arguments.quiet,
            ..ImageOptions::default()
        },
        strict: settings.strict,
        is_second_project: settings.project_name.is_some(),
        detach: project.hosts.is_empty() && !settings.wait,
        ..UpOptions::default()
    };
    let watch = open(&project, &options)?;
    match (settings.dry_run, arguments.no_up) {
        (true, true) => return Ok(()),
        (true, false) => return plan::show(&project, &(&options).into(), settings, output).await,
        (false, _) => {}
    }
    let progress = settings.progress_in_lines(output);
    let operator = settings.operator(progress.events(), None);
    if !arguments.no_up {
        up::up(project, &operator, &options).await?;
    }
    let show = |error| CliError::Deploy(error).show(output);
    Ok(Box::pin(watch.run(arguments.prune, &operator, &show)).await?)
}
