//! Implements `hoist backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use jiff::Timestamp;

use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::parse_time;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::jobs;
use crate::ui::jobs as shown;
use crate::ui::output::Output;
use crate::ui::tables;
use hoist_deploy::commands::backup::{self, ReplaceRequest, SnapshotChoice, SnapshotPart};
use hoist_deploy::commands::jobs::ScheduledJob;
use hoist_deploy::commands::restore::restore_chosen;
use hoist_deploy::commands::status::{self, BackupSummary};
use hoist_engine::jobs::BACKUP;

/// List, start, restore and verify the backups of `x-backup`.
///
/// The pool makes them by itself, with restic. For a whole pool in one file, see `hoist save`.
#[derive(Debug, Args)]
pub struct BackupArguments {
    #[command(subcommand)]
    command: BackupCommand,
}

impl BackupArguments {
    pub(super) fn is_for_viewers(&self) -> bool {
        matches!(self.command, BackupCommand::Ls { .. })
    }
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// List the backups in the repository; for a viewer, the last one of each volume
    Ls {
        #[command(flatten)]
        format: FormatOption,
    },
    /// Make a backup with the deployed settings, and wait for its end
    Now,
    /// Restore volumes or paths, and start their services.
    ///
    /// Writes only data that is lost, unless you add `--replace`.
    /// After an interruption, run the same command again. `hoist restore` rebuilds a whole pool.
    Restore {
        /// Volume or path, as the Compose file names it
        #[arg(value_name = "VOLUME", required = true)]
        volumes: Vec<String>,
        #[command(flatten)]
        choice: ChoiceFlags,
        /// Take existing data back in time. Services stop only for the swap, and the replaced data
        /// becomes a snapshot
        #[arg(long, conflicts_with = "to")]
        replace: bool,
        /// With `--replace`: use the backups of this environment; `production` is the project itself
        #[arg(long, value_name = "ENVIRONMENT", requires = "replace")]
        from: Option<String>,
        /// With `--from`: delete the replaced data, and save no snapshot of it. An environment without `x-backup`
        /// needs this
        #[arg(long, requires = "from")]
        delete_replaced: bool,
        /// Restore onto this host [default: one that fits the services]
        #[arg(long, value_name = "HOST")]
        to: Option<String>,
        #[command(flatten)]
        waiting: WaitFlags,
    },
    /// Copy a file, a folder or the dump from a backup to this machine.
    ///
    /// Takes no lock, changes no service, and overwrites nothing.
    Cp {
        /// Volume or path as the Compose file names it, and a file or folder in it
        #[arg(value_name = "VOLUME[:PATH]")]
        source: String,
        /// New path, or an existing folder
        destination: PathBuf,
        /// Copy the output of `x-backup.dump`
        #[arg(long)]
        dump: bool,
        #[command(flatten)]
        choice: ChoiceFlags,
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

#[derive(Debug, Args)]
struct ChoiceFlags {
    /// Use the last backup up to a timestamp or a relative time, such as 24h
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Timestamp>,
    /// Use this snapshot of `backup ls` for its volume, also one of another pool; one for each volume
    #[arg(long, value_name = "ID")]
    snapshot: Vec<String>,
}

impl From<ChoiceFlags> for SnapshotChoice {
    fn from(ChoiceFlags { at, snapshot }: ChoiceFlags) -> Self {
        SnapshotChoice { at, ids: snapshot }
    }
}

/// Loads the project, and runs one of the commands.
pub async fn backup(arguments: BackupArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if let (BackupCommand::Ls { format }, true) = (&arguments.command, settings.is_viewer) {
        return list_as_viewer(format, settings, output).await;
    }
    let project = project::load_to_deploy(settings, output)?;
    let for_each_volume = |change: &str| {
        backup::check_file(&project)?;
        dry_run::show(
            hoist_plan::backups::sources(&project)
                .iter()
                .map(|own| format!("+ {change} of `{}`", own.key)),
            output,
        )
    };
    match arguments.command {
        BackupCommand::Now if settings.dry_run => for_each_volume("a snapshot")?,
        BackupCommand::Verify { .. } if settings.dry_run => for_each_volume("a temporary restore")?,
        BackupCommand::Cp {
            source, destination, ..
        } if settings.dry_run => {
            dry_run::show([format!("+ a copy of {source} at {}", destination.display())], output)?;
        }
        BackupCommand::Ls { format } => {
            let all = settings
                .with_progress(output, None, async |operator| backup::list(&project, operator).await)
                .await?;
            format.print(shown::snapshots(&all), shown::snapshots_json(&all), output)?;
        }
        BackupCommand::Now => {
            let operator = settings.following_operator(output);
            let job = ScheduledJob::find(&project, BACKUP, &operator)
                .await?
                .ok_or_else(|| backup::not_set_up(&project))?;
            let started = job.start("backup now".to_owned(), &operator).await?;
            let run = jobs::follow(&job, started, &operator, output).await?;
            if let Some(message) = run.warning() {
                operator.events.warn(message);
            }
            if let Some(reason) = run.error() {
                return Err(job.failure(reason).into());
            }
            output.remark("The backup is complete.");
        }
        BackupCommand::Restore {
            volumes,
            choice,
            replace,
            from,
            delete_replaced,
            to,
            waiting,
        } => {
            let (choice, is_dry_run) = (&SnapshotChoice::from(choice), settings.dry_run);
            let source = from
                .map(|name| project::load_data_source(&name, &project, settings, output))
                .transpose()?;
            let command = async |operator: &_| {
                if replace {
                    let request = ReplaceRequest {
                        volumes: &volumes,
                        choice,
                        from: source.as_ref(),
                        deletes_replaced: delete_replaced,
                    };
                    Box::pin(backup::replace(&project, operator, &request, is_dry_run)).await
                } else {
                    restore_chosen(&project, operator, &volumes, choice, to.as_deref(), is_dry_run).await
                }
            };
            let planned = waiting.with_progress(settings, output, command).await?;
            if is_dry_run {
                output.data(&shown::restore(&planned, replace));
            }
        }
        BackupCommand::Cp {
            source,
            destination,
            dump,
            choice,
        } => {
            let (volume, path) = source.split_once(':').unwrap_or((&source, ""));
            let part = if dump {
                (&*source, SnapshotPart::Dump)
            } else {
                (volume, SnapshotPart::Path(path))
            };
            let (choice, destination) = (&choice.into(), &settings.environment.directory.join(destination));
            let copy = async |operator: &_| backup::copy_out(&project, operator, part, choice, destination).await;
            settings.with_progress(output, None, copy).await?;
        }
        BackupCommand::Verify { waiting } => {
            let command = async |operator: &_| backup::verify(&project, operator).await;
            let verified = waiting.with_progress(settings, output, command).await?;
            output.data(&shown::snapshots(&verified));
            output.remark(
                "These backups restore: the repository is whole, and the services start on them. \
                 Nothing was compared with the live data.",
            );
        }
    }
    Ok(())
}

/// A viewer cannot open the repository, and so gets what the pool knows of it.
async fn list_as_viewer(format: &FormatOption, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let (project, _) = project::load_running(&[], settings, output)?;
    let all = status::list_backups(&project, &settings.read_only_operator(output)).await?;
    let json = tables::array(all.iter().map(BackupSummary::json));
    format.print(shown::backups(&all), json, output)
}
