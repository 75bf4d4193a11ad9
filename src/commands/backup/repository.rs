//! Implements `hoist backup`.

use clap::{Args, Subcommand};
use jiff::Timestamp;

use super::restoring::restore_chosen;
use crate::cli::error::CliError;
use crate::cli::options::format::TableFormat;
use crate::cli::options::scope::parse_time;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::jobs;
use crate::ui::jobs as shown;
use crate::ui::output::Output;
use hoist_deploy::commands::backups::{self, SnapshotChoice};
use hoist_deploy::commands::jobs::ScheduledJob;
use hoist_deploy::event::Event;
use hoist_engine::jobs::BACKUP;

/// List, start, restore and verify the backups of `x-backup`.
///
/// The pool makes them by itself, with restic. For a whole pool in one file, see `hoist save`.
#[derive(Debug, Args)]
pub struct BackupArguments {
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// List the backups in the repository
    Ls {
        /// Output format; can also be a Go template
        #[arg(long, default_value = "table", value_name = "FORMAT")]
        format: TableFormat,
    },
    /// Make a backup with the deployed settings, and wait for its end
    Now,
    /// Restore lost volumes or paths, and start their services.
    ///
    /// Never replaces data. To take a volume back in time, first run `hoist down --volumes SERVICE`.
    /// After an interruption, run the same command again.
    Restore {
        /// Volume or path, as the Compose file names it
        #[arg(value_name = "VOLUME", required = true)]
        volumes: Vec<String>,
        /// Use the last backup up to a timestamp or a relative time, such as 24h
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        at: Option<Timestamp>,
        /// Use this snapshot of `backup ls` for its volume, also one of another pool; can be repeated
        #[arg(long, value_name = "ID")]
        snapshot: Vec<String>,
        /// Restore onto this host [default: one that fits the services]
        #[arg(long, value_name = "HOST")]
        to: Option<String>,
        #[command(flatten)]
        waiting: WaitFlags,
    },
    /// Check that services start on the newest backup.
    ///
    /// Reads the whole repository, restores all volumes to scratch volumes of one host, and starts their
    /// services there in isolation. The project keeps running.
    Verify {
        #[command(flatten)]
        waiting: WaitFlags,
    },
}

/// Loads the project, and runs one of the commands.
pub async fn backup(arguments: BackupArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_to_deploy(settings, output)?;
    match arguments.command {
        BackupCommand::Ls { format } => {
            let all = settings
                .with_progress(output, None, async |operator| backups::list(&project, operator).await)
                .await?;
            output.data(&format.choose(shown::snapshots(&all), shown::snapshots_json(&all))?);
        }
        BackupCommand::Now => {
            let operator = jobs::operator(settings, output);
            let job = ScheduledJob::find(&project, BACKUP, &operator)
                .await?
                .ok_or_else(|| backups::not_set_up(&project))?;
            let started = job.start("backup now".to_owned(), &operator).await?;
            let run = jobs::follow(&job, started, &operator, output).await?;
            if let Some(message) = run.warning() {
                operator.events.emit(Event::Warning { message, hint: None });
            }
            if let Some(reason) = run.error() {
                return Err(job.failure(reason).into());
            }
            output.remark("The backup is complete.");
        }
        BackupCommand::Restore {
            volumes,
            at,
            snapshot,
            to,
            waiting,
        } => {
            let progress = settings.progress(output);
            let operator = waiting.operator(settings, progress.events());
            let choice = SnapshotChoice { at, ids: snapshot };
            let outcome = restore_chosen(&project, &operator, &volumes, &choice, to.as_deref()).await;
            progress.finish();
            outcome?;
        }
        BackupCommand::Verify { waiting } => {
            let progress = settings.progress(output);
            let outcome = backups::verify(&project, &waiting.operator(settings, progress.events())).await;
            progress.finish();
            output.data(&shown::snapshots(&outcome?));
            output.remark(
                "These backups restore: the repository is whole, and the services start on them. \
                 Nothing was compared with the live data.",
            );
        }
    }
    Ok(())
}
