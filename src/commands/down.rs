//! Implements `hoist down`.

use std::sync::Arc;
use std::time::Duration;

use clap::{ArgGroup, Args};

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::includes_orphans;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_deploy::commands::down::{self, DownOptions, RemovedImages};
use hoist_deploy::commands::previews;

/// Stop and remove services and networks.
///
/// Volumes and hosts are kept by default. With `-p NAME` and no `-f`, all services of that project
/// are removed.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("deletes").args(["volumes", "hosts"]).multiple(true)))]
pub struct DownArguments {
    /// Limit to these services; their dependencies are kept
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Remove named and anonymous volumes with their data
    #[arg(short, long)]
    volumes: bool,
    /// Also remove services that are not in the Compose files, and one-off containers; their
    /// volumes are kept [env: COMPOSE_REMOVE_ORPHANS]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    remove_orphans: Option<bool>,
    /// Also remove the hosts of the pool; needs `--volumes` if servers or local hosts have data of
    /// the project
    #[arg(long, conflicts_with = "services")]
    hosts: bool,
    /// Continue even if hosts do not answer. With `--hosts`, also if DNS records stay, or if other
    /// services or projects use the hosts: their data on servers and local hosts is lost
    #[arg(long, requires = "deletes")]
    force: bool,
    /// Remove only the expired previews of the pool, with their data
    #[arg(long, conflicts_with_all = ["services", "volumes", "remove_orphans", "hosts", "rmi", "timeout"])]
    expired: bool,
    /// Remove images from the hosts: `local` for services without `image`, `all` for all services
    #[arg(long, value_name = "WHICH", value_parser = ["local", "all"])]
    rmi: Option<String>,
    /// Seconds to wait for a replica to stop before killing it [default: `stop_grace_period`]
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u64>,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and removes it.
pub async fn down(arguments: DownArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let (project, whole) = project::load_running(&arguments.services, settings, output)?;
    if arguments.expired {
        let command = async |operator: &_| previews::remove_expired(&project, operator, settings.dry_run).await;
        let plan = arguments.waiting.with_progress(settings, output, command).await?;
        if settings.dry_run {
            output.data(&crate::ui::plan::render(&plan));
        }
        return Ok(());
    }
    let options = DownOptions {
        what: hoist_plan::DownPlanOptions {
            services: arguments.services,
            volumes: arguments.volumes,
            remove_orphans: includes_orphans(arguments.remove_orphans, settings)?,
            whole,
            timeout: arguments.timeout.map(Duration::from_secs),
            keep_resources: false,
        },
        images: arguments.rmi.map(|which| {
            if which == "all" {
                RemovedImages::All
            } else {
                RemovedImages::Local
            }
        }),
        hosts: arguments.hosts,
        force: arguments.force,
    };
    remove(project, options, &arguments.waiting, settings, output).await
}

/// Removes a project. A dry run prints the plan.
pub(crate) async fn remove(
    project: Arc<Project>,
    options: DownOptions,
    waiting: &WaitFlags,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if settings.dry_run {
        let plan = down::plan(&project, &settings.read_only_operator(output), &options).await?;
        output.data(&crate::ui::plan::render(&plan));
        return Ok(());
    }
    let command = async |operator: &_| down::down(project, operator, options).await;
    Ok(waiting.with_progress(settings, output, command).await?)
}
