//! Implements `hoist up`.

mod attached;

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::changes::{self, ChangeOptions};
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::cli::{in_service, project};
use crate::commands::plan;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_plan::UpOptions;
use hoist_plan::operations::in_service::Decision;
use hoist_plan::operations::in_service::InService;

/// Create missing hosts and apply the Compose files.
///
/// Installs Docker on the hosts over SSH, builds and copies images, and changes only what differs.
/// On a pool or with `--wait`, returns when all services are healthy, and prints their addresses.
/// On one engine, shows the output of the containers unless `-d` is given. If the command is
/// interrupted, run it again to continue.
#[derive(Debug, Args)]
pub struct UpArguments {
    /// Limit to these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    changes: ChangeOptions,
    /// Do not start or change dependencies of the named services
    #[arg(long)]
    no_deps: bool,
    /// Replace the replicas of the dependencies of the named services, even without changes
    #[arg(long, conflicts_with = "no_recreate")]
    always_recreate_deps: bool,
    /// Create containers and services without starting them, like `hoist create`
    #[arg(long, conflicts_with_all = ["upgrade", "force_upgrade"])]
    no_start: bool,
    /// Seconds to wait for a container to stop before killing it [default: `stop_grace_period`]
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u64>,
    /// Replace anonymous volumes with empty ones; their data is lost
    #[arg(short = 'V', long, conflicts_with = "no_recreate")]
    renew_anon_volumes: bool,
    /// Update services in place and keep the previous version until `hoist confirm` or `hoist
    /// rollback`
    #[arg(long, conflicts_with = "no_recreate")]
    upgrade: bool,
    /// Like `--upgrade`, and replace replicas even without changes
    #[arg(long, conflicts_with = "no_recreate")]
    force_upgrade: bool,
    /// With `--upgrade`: replicas to replace at the same time [default:
    /// `deploy.update_config.parallelism`]
    #[arg(long, value_name = "N")]
    batch_size: Option<NonZeroU64>,
    /// With `--upgrade`: pause between batches, such as 500ms or 1m [default:
    /// `deploy.update_config.delay`]
    #[arg(long, value_name = "TIME", value_parser = crate::cli::options::time::duration)]
    interval: Option<Duration>,
    /// Confirm earlier in-service upgrades, like `hoist confirm`; changes nothing else
    #[arg(long, hide = true, conflicts_with_all = ["upgrade", "force_upgrade", "rollback"])]
    confirm_upgrade: bool,
    /// Roll back in-service upgrades, like `hoist rollback`; changes nothing else
    #[arg(long, hide = true, conflicts_with_all = ["upgrade", "force_upgrade"])]
    rollback: bool,
    /// Drain and replace hosts whose image or other creation settings changed, one at a time
    #[arg(long)]
    replace_hosts: bool,
    /// Restart engines with changed settings all at once instead of one host at a time
    #[arg(long)]
    all_at_once: bool,
    #[command(flatten)]
    waiting: WaitFlags,
    /// Return when all services are healthy, as on a pool [env: HOIST_WAIT]
    #[arg(long)]
    wait: bool,
    /// On one engine, return when the containers are started
    #[arg(short, long)]
    detach: bool,
    /// Print the start and duration of each phase and step at the end
    #[arg(long, conflicts_with_all = ["confirm_upgrade", "rollback"])]
    timings: bool,
    #[command(flatten)]
    attach: attached::AttachedUpArguments,
}

/// Loads the project, applies it and prints the addresses of its services.
pub async fn up(arguments: UpArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if let Some(decision) = arguments.decision() {
        return in_service::decide(decision, &arguments.services, &arguments.waiting, settings, output).await;
    }
    let loaded = project::load_to_release(&arguments.services, settings, output);
    let has_pool = loaded.as_ref().is_ok_and(|project| !project.hosts.is_empty());
    let waits =
        has_pool || arguments.wait || settings.wait && !arguments.attach.aborts() || arguments.in_service().is_some();
    let outcome = async { apply(loaded?, &arguments, waits, settings, output).await };
    match outcome.await {
        Err(error) if !waits => Err(error.shown_as_compose(output)),
        other => other,
    }
}

async fn apply(
    project: Arc<Project>,
    arguments: &UpArguments,
    waits: bool,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let project = arguments.changes.builder.apply(project);
    let mut options = arguments.options(arguments.changes.resolve(settings)?, !waits);
    changes::ask_about_volumes(&project, &mut options, settings, output).await;
    if settings.dry_run {
        return plan::show(&project, &(&options).into(), settings, output).await;
    }
    if arguments.attach.is_requested() || !(waits || arguments.detach || arguments.no_start) {
        let arguments = (&arguments.attach, &arguments.waiting, arguments.timings);
        return Box::pin(attached::up(project, &options, arguments, settings, output)).await;
    }
    let progress = settings.timed_progress(arguments.timings, output);
    let operator = arguments.waiting.operator(settings, progress.events());
    Ok(hoist_deploy::commands::up::up(project, &operator, &options).await?)
}

impl UpArguments {
    /// Returns the decision about earlier upgrades, if the arguments ask for one.
    fn decision(&self) -> Option<Decision> {
        match (self.confirm_upgrade, self.rollback) {
            (true, _) => Some(Decision::Confirm),
            (_, true) => Some(Decision::RollBack),
            (false, false) => None,
        }
    }

    fn in_service(&self) -> Option<InService> {
        (self.upgrade || self.force_upgrade).then_some(InService {
            batch: self.batch_size,
            interval: self.interval,
            force: self.force_upgrade,
        })
    }

    fn options(&self, changes: UpOptions, detach: bool) -> UpOptions {
        UpOptions {
            services: self.services.clone(),
            no_deps: self.no_deps,
            detach,
            no_start: self.no_start,
            // With `-V`, Compose also replaces unchanged containers.
            force_recreate: changes.force_recreate || detach && self.renew_anon_volumes,
            recreate_dependencies: self.always_recreate_deps,
            stop_timeout: self.timeout.map(Duration::from_secs),
            renew_volumes: self.renew_anon_volumes,
            replace_hosts: self.replace_hosts,
            all_at_once: self.all_at_once,
            in_service: self.in_service(),
            ..changes
        }
    }
}
