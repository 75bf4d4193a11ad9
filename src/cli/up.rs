//! Implements `hoist up`.

use std::num::NonZeroU64;
use std::time::Duration;

use clap::Args;

use super::error::CliError;
use super::settings::Settings;
use super::wait_options::WaitOptions;
use super::{in_service, plan, project};
use crate::deploy;
use crate::plan::UpOptions;
use crate::plan::operations::in_service::Decision;
use crate::plan::operations::in_service::InService;
use crate::plan::resources::images::ImageOptions;
use crate::ui::output::Output;

/// Create missing hosts and apply the Compose files.
///
/// Installs Docker on the hosts over SSH, builds and copies images, and changes only what differs.
/// Returns when all services run and are healthy, and prints their addresses. After an interruption,
/// run the same command again to complete it.
#[derive(Debug, Args)]
pub struct UpArguments {
    /// Limit to these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// Build images even if they exist
    #[arg(long)]
    build: bool,
    /// Pull images even if the hosts have them
    #[arg(long)]
    pull: bool,
    /// Override the number of replicas of a service
    #[arg(long, value_name = "SERVICE=N", value_parser = super::scale::parse_scale)]
    scale: Vec<(String, u64)>,
    /// Do not start or change dependencies of the named services
    #[arg(long)]
    no_deps: bool,
    /// Replace all replicas of the named services, even without changes
    #[arg(long)]
    force_recreate: bool,
    /// Replace anonymous volumes with empty ones; their data is lost
    #[arg(short = 'V', long)]
    renew_anon_volumes: bool,
    /// Delete volumes whose definition in the file changed, with their data, and create them again
    #[arg(long)]
    recreate_volumes: bool,
    /// Update services in place and keep the former version until `hoist confirm` or `hoist rollback`
    #[arg(long)]
    upgrade: bool,
    /// Like `--upgrade`, and replace replicas even without changes
    #[arg(long)]
    force_upgrade: bool,
    /// With `--upgrade`: replicas to replace at the same time [default: `deploy.update_config.parallelism`]
    #[arg(long, value_name = "N")]
    batch_size: Option<NonZeroU64>,
    /// With `--upgrade`: pause between batches, such as 500ms or 1m [default: `deploy.update_config.delay`]
    #[arg(long, value_name = "TIME", value_parser = super::upgrade::parse_duration)]
    interval: Option<Duration>,
    /// Confirm earlier in-service upgrades, like `hoist confirm`; changes nothing else
    #[arg(long, conflicts_with_all = ["upgrade", "force_upgrade", "rollback"])]
    confirm_upgrade: bool,
    /// Roll back in-service upgrades, like `hoist rollback`; changes nothing else
    #[arg(long, conflicts_with_all = ["upgrade", "force_upgrade"])]
    rollback: bool,
    /// Remove services of this project that are not in the Compose files
    #[arg(long)]
    remove_orphans: bool,
    /// Replace hosts whose image or other creation settings changed, one at a time, drained first
    #[arg(long)]
    replace_hosts: bool,
    /// Restart engines with changed settings all at once instead of one host at a time
    #[arg(long)]
    all_at_once: bool,
    #[command(flatten)]
    waiting: WaitOptions,
    /// Accepted for compatibility with `docker compose up -d`; `up` always returns when services are healthy
    #[arg(short, long)]
    detach: bool,
    /// Follow the logs after all services have started
    #[arg(long, conflicts_with = "detach")]
    attach: bool,
}

/// Loads the project, applies it and prints the addresses of its services.
pub async fn up(arguments: UpArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if let Some(decision) = arguments.decision() {
        let project = project::load_or_recall(settings, output)?;
        let waiting = &arguments.waiting;
        return in_service::decide(project, decision, &arguments.services, waiting, settings, output).await;
    }
    let project = project::load_to_deploy(settings, output)?;
    let options = arguments.options(settings);
    if arguments.dry_run {
        return plan::show(&project, options, settings, output).await;
    }
    let progress = settings.progress(output);
    let operator = arguments.waiting.operator(settings, progress.events());
    let outcome = deploy::commands::up::up(project.clone(), &operator, &options).await;
    progress.finish();
    outcome?;
    if arguments.attach {
        super::logs::follow(&project, settings, output).await?;
    }
    Ok(())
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

    fn options(&self, settings: &Settings) -> UpOptions {
        UpOptions {
            images: ImageOptions {
                build: self.build,
                pull: self.pull,
            },
            services: self.services.clone(),
            no_deps: self.no_deps,
            scale: self.scale.iter().cloned().collect(),
            force_recreate: self.force_recreate,
            renew_volumes: self.renew_anon_volumes,
            recreate_volumes: self.recreate_volumes,
            remove_orphans: self.remove_orphans,
            replace_hosts: self.replace_hosts,
            all_at_once: self.all_at_once,
            in_service: self.in_service(),
            strict: settings.strict,
            ..UpOptions::default()
        }
    }
}
