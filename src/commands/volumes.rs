//! Implements `hoist volumes`.

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::ScopeOptions;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::{lists, tables, volume_move as shown};
use hoist_deploy::commands::move_volume;
use hoist_deploy::commands::selection::unless_failed;

/// List named volumes and their hosts, or move a volume.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct VolumesArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    /// Print only names
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    format: FormatOption,
    #[command(subcommand)]
    command: Option<VolumesCommand>,
}

#[derive(Debug, Subcommand)]
enum VolumesCommand {
    /// List named volumes and paths with data, with their keys, hosts and services
    Ls(VolumesLsArguments),
    Move(MoveArguments),
}

#[derive(Debug, Args)]
struct VolumesLsArguments {
    #[command(flatten)]
    format: FormatOption,
}

/// Move a volume to another host together with its services.
///
/// Hoist stops the services, copies the data, compares checksums, starts the services on the new
/// host, and deletes the old copy. Other volumes of the same services move, too. Run the same
/// command to continue an interrupted move.
#[derive(Debug, Args)]
struct MoveArguments {
    /// Key or name of the volume in the Compose files, or the source of a bind mount such as
    /// `./data`
    volume: String,
    /// Target host
    host: String,
    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and runs a command on its volumes.
pub async fn volumes(arguments: VolumesArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    match arguments.command {
        None => {
            let selection = arguments.scope.with_orphans(settings, output)?;
            let operator = settings.read_only_operator(output);
            let pool = selection.connect(&operator).await?;
            pool.warn_of_left_out("volumes", |host| selection.has_host(host), &operator);
            let report = hoist_deploy::commands::inspect::volumes(&selection, &pool).await?;
            let (table, json) = lists::volumes(&report.rows, !selection.project.hosts.is_empty());
            output.data(&match arguments.quiet {
                true => tables::distinct(report.rows.iter().map(|row| row.volume.name.as_str())),
                false => arguments.format.choose(table, json)?,
            });
            Ok(unless_failed(report.failures)?)
        }
        Some(VolumesCommand::Ls(arguments)) => {
            let (project, _) = project::load_running(&[], settings, output)?;
            let operator = settings.read_only_operator(output);
            let volumes = hoist_deploy::commands::read_state::volumes(&project, &operator).await?;
            arguments
                .format
                .print(tables::volumes(&volumes), tables::volumes_json(&volumes), output)
        }
        Some(VolumesCommand::Move(arguments)) => move_volume(arguments, settings, output).await,
    }
}

async fn move_volume(arguments: MoveArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_to_deploy(settings, output)?;
    let (volume, host) = (&arguments.volume, &arguments.host);
    if arguments.dry_run {
        let planned = move_volume::planned(&project, &settings.read_only_operator(output), volume, host).await?;
        output.data(&shown::steps(&planned));
        return Ok(());
    }
    let command = async |operator: &_| move_volume::move_volume(project, operator, volume, host).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}
