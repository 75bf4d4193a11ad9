//! Implements `hoist push`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::service_images;

/// Push built images to their registries.
///
/// Applies to services with both `build` and `image`, and includes `build.tags`. `hoist image push`
/// sends images to the hosts.
#[derive(Debug, Args)]
pub struct PushArguments {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Print only warnings and errors
    #[arg(short, long)]
    quiet: bool,
    /// Include the dependencies of the named services
    #[arg(long)]
    include_deps: bool,
    /// Treat failed pushes as warnings
    #[arg(long)]
    ignore_push_failures: bool,
}

/// Loads the project and pushes its images.
pub async fn push(arguments: PushArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_with_images(&arguments.services, settings, output)?;
    let images = service_images::to_push(&service_images::chosen(
        &project,
        &arguments.services,
        arguments.include_deps,
    )?);
    if images.is_empty() {
        output.warning("no selected service has both `build` and `image`", None);
    }
    if settings.dry_run {
        images
            .iter()
            .for_each(|image| output.data(&format!("would push {image}")));
        return Ok(());
    }
    let progress = settings.progress_unless(arguments.quiet, output);
    let operator = settings.operator(progress.events(), None);
    Ok(service_images::push(&project, &images, arguments.ignore_push_failures, &operator).await?)
}
