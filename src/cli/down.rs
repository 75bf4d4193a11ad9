//! Implements `hoist down`.

use clap::Args;

use super::error::CliError;
use super::lock::LockArguments;
use super::project;
use super::settings::Settings;
use crate::deploy;
use crate::deploy::commands::down::DownOptions;
use crate::plan;
use crate::ui::output::Output;

/// Stop and remove services and networks.
///
/// Volumes and hosts are kept by default. With `-p NAME` and no `-f`, all services of that project are
/// removed.
#[derive(Debug, Args)]
pub struct DownArguments {
    /// Limit to these services; their dependencies are kept
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Remove named and anonymous volumes with their data
    #[arg(short, long)]
    volumes: bool,
    /// Also remove services of the project that are not in the Compose files; their volumes are kept
    #[arg(long)]
    remove_orphans: bool,
    /// Also remove the hosts of the pool
    #[arg(long, conflicts_with = "services")]
    hosts: bool,
    /// Remove hosts even if other projects run on them
    #[arg(long, requires = "hosts")]
    force: bool,
    /// Seconds to wait until replicas have stopped [default: 600]
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u64>,
    #[command(flatten)]
    lock: LockArguments,
}

/// Loads the project and removes it.
pub async fn down(arguments: DownArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let (project, whole) = project::load_running(&[], settings, output)?;
    let progress = settings.progress(output);
    let operator = arguments
        .lock
        .apply(settings.operator(progress.events(), arguments.timeout));
    let options = DownOptions {
        what: plan::DownOptions {
            services: arguments.services,
            volumes: arguments.volumes,
            remove_orphans: arguments.remove_orphans,
            whole,
        },
        hosts: arguments.hosts,
        force: arguments.force,
    };
    let outcome = deploy::commands::down::down(project, &operator, options).await;
    progress.finish();
    Ok(outcome?)
}
