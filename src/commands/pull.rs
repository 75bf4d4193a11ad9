//! Implements `hoist pull`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_compose::model::PullPolicy;
use hoist_deploy::commands::selection::Selection;
use hoist_deploy::commands::service_images;

/// Pull the images of services on all eligible hosts.
///
/// Running replicas do not change.
#[derive(Debug, Args)]
pub struct PullArguments {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Print only warnings and errors
    #[arg(short, long)]
    quiet: bool,
    /// Include the dependencies of the named services
    #[arg(long)]
    include_deps: bool,
    /// Skip images that the project builds
    #[arg(long)]
    ignore_buildable: bool,
    /// Treat failed pulls as warnings
    #[arg(long)]
    ignore_pull_failures: bool,
    /// Override `pull_policy`
    #[arg(long, value_name = "POLICY", value_parser = ["missing", "always"])]
    policy: Option<String>,
    /// Limit to this host; can be repeated
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
}

/// Loads the project and pulls its images.
pub async fn pull(arguments: PullArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_with_images(&arguments.services, settings, output)?;
    let options = service_images::PullOptions {
        policy: arguments.policy.map(|policy| match policy.as_str() {
            "missing" => PullPolicy::Missing,
            _ => PullPolicy::Always,
        }),
        ignore_buildable: arguments.ignore_buildable,
        ignore_failures: arguments.ignore_pull_failures,
    };
    let mut services = service_images::chosen(&project, &arguments.services, arguments.include_deps)?;
    services.retain(|service| options.includes(&project, service));
    if settings.dry_run {
        for service in &services {
            output.data(&format!("would pull {}", service.image_name(&project.name)));
        }
        return Ok(());
    }
    let selection = Selection {
        project: project.clone(),
        by_labels: false,
        services: arguments.services,
        hosts: arguments.hosts,
        index: None,
        one_offs: false,
    };
    let progress = settings.progress_unless(arguments.quiet, output);
    let operator = settings.operator(progress.events(), None);
    Ok(service_images::pull(&selection, &services, options, &operator).await?)
}
