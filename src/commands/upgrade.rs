//! Implements `hoist upgrade`.

use std::num::NonZeroU64;
use std::time::Duration;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::TableFormat;
use crate::cli::options::lock::LockArguments;
use crate::cli::options::time;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::rolling as shown;
use hoist_deploy::commands::rolling_upgrade::{self, BATCH, RollingUpgrade};
use hoist_plan::operations::rolling::UpgradeRequest;

/// Replace one service with another in healthy batches.
///
/// OLD is a running service, and NEW is a service in the Compose files. Hoist starts a batch of
/// NEW, waits until it is healthy, and then stops surplus replicas of OLD. Run the same command to
/// continue an interrupted upgrade, or `hoist upgrade NEW OLD` to revert it. If a batch fails,
/// `deploy.update_config.failure_action` of NEW applies. For a new version of the same service, use
/// `hoist up`, or `hoist up --upgrade` to keep the previous one until `hoist confirm`.
#[derive(Debug, Args)]
#[command(after_help = "Example: hoist upgrade shop-1 shop-2 --scale 5 --cleanup")]
pub struct UpgradeArguments {
    /// Running service
    old: String,
    /// Service in the Compose files that replaces OLD
    new: String,
    /// Replicas of NEW to start at the same time
    #[arg(long, value_name = "N", default_value_t = BATCH)]
    batch_size: NonZeroU64,
    /// Final number of replicas of NEW [default: its `deploy.replicas`, or as many as OLD has]
    #[arg(long, value_name = "N")]
    scale: Option<NonZeroU64>,
    /// Pause after each batch, such as 500ms or 1m
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = time::duration)]
    interval: Duration,
    /// Add the names of OLD as network aliases of NEW
    #[arg(long, value_name = "BOOLEAN", default_value_t = true, num_args = 0..=1, default_missing_value = "true", action = clap::ArgAction::Set)]
    update_links: bool,
    /// Accepted for compatibility; `upgrade` always waits
    #[arg(long, hide = true)]
    wait: bool,
    /// Pull the image of NEW even if the hosts have it
    #[arg(long)]
    pull: bool,
    /// Remove OLD at the end
    #[arg(long)]
    cleanup: bool,
    /// Time to wait until a batch is healthy
    #[arg(long = "wait-timeout", alias = "timeout", value_name = "TIME", default_value = "10m", value_parser = time::duration)]
    timeout: Duration,
    /// Show the steps without running them
    #[arg(long)]
    dry_run: bool,
    /// Output format of `--dry-run`; can also be a Go template
    #[arg(long, default_value = "table", value_name = "FORMAT")]
    format: TableFormat,
    #[command(flatten)]
    lock: LockArguments,
}

/// Loads the project and replaces one service with another.
pub async fn upgrade(arguments: UpgradeArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    arguments.format.only_with_dry_run(arguments.dry_run)?;
    let project = project::load_to_release(&[], settings, output)?;
    let upgrade = UpgradeRequest {
        old: arguments.old,
        new: arguments.new,
        batch: arguments.batch_size,
        scale: arguments.scale,
        update_links: arguments.update_links,
    };
    let request = RollingUpgrade {
        upgrade,
        interval: arguments.interval,
        pull: arguments.pull,
        cleanup: arguments.cleanup,
    };
    if arguments.dry_run {
        let operator = settings.read_only_operator(output);
        let planned = rolling_upgrade::planned(&project, &operator, &request).await?;
        let (begun, upgrade) = (&planned.sequence, &request.upgrade);
        let steps = begun.steps(upgrade.batch);
        // Scripts read the table.
        if !planned.plan.is_empty() {
            output.remark(&crate::ui::plan::render(&planned.plan));
        }
        if request.cleanup && begun.old_exists {
            output.remark(&format!("`{}` is removed after the last step", upgrade.old));
        }
        output.data(&(arguments.format).choose(shown::steps(upgrade, &steps), shown::steps_json(&steps))?);
        return Ok(());
    }
    let timeout = Some(arguments.timeout.as_secs().max(1));
    let command = async |operator: &_| rolling_upgrade::rolling_upgrade(project, operator, &request).await;
    Ok(arguments.lock.with_progress(settings, output, timeout, command).await?)
}
