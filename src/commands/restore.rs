//! Implements `hoist restore`.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::passphrase;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::backup as shown;
use crate::ui::output::Output;
use hoist_deploy::commands::restore;
use hoist_deploy::commands::save_file::file::Identities;
use hoist_deploy::commands::save_file::inventory::lost_volumes;

/// Restore all projects of a file from `hoist save` onto the hosts of a Compose file.
///
/// Without `--volume`, only `x-hosts`, `x-pool` and `x-openstack` of the Compose file apply. Hoist
/// verifies the whole backup first, and never replaces existing projects or data. After an
/// interruption, run the same command again. `hoist backup restore` fills single volumes.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("key").required(true)), after_help = "\
Examples:
  hoist restore pool.age --identity backup.key --check
  hoist restore pool.age --identity backup.key --file other-hosts.yaml
  hoist restore pool.age --identity backup.key --volume ./data")]
pub struct RestoreArguments {
    /// File that `hoist save` has written
    #[arg(value_name = "FILE")]
    backup: PathBuf,
    /// Decrypt with the keys in this file of `age-keygen`
    #[arg(short, long, value_name = "FILE", group = "key")]
    identity: Option<PathBuf>,
    /// Decrypt with the passphrase in the first line of this file
    #[arg(long, value_name = "FILE", group = "key")]
    passphrase_file: Option<PathBuf>,
    /// Only verify the file and list its content; needs no hosts
    #[arg(long)]
    check: bool,
    /// Restore only this lost volume or path into the running project, and start its services
    #[arg(long, value_name = "VOLUME", conflicts_with = "check")]
    volume: Vec<String>,
    #[command(flatten)]
    format: FormatOption,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Verifies the backup, and restores it unless `--check` is given.
pub async fn restore(arguments: RestoreArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let identities = match &arguments.passphrase_file {
        Some(path) => Identities::of_passphrase(&passphrase::read(path)?),
        None => identities(&arguments.identity.unwrap_or_default())?,
    };
    let backup = &arguments.backup;
    let inventory = if arguments.check {
        restore::check(backup, &identities).await?
    } else if settings.dry_run {
        let mut inventory = restore::check(backup, &identities).await?;
        if !arguments.volume.is_empty() {
            let project = project::load_to_deploy(settings, output)?;
            let project = hoist_plan::data::implicit::with_keys(&project, &arguments.volume);
            lost_volumes::select(&project, &mut inventory, &arguments.volume)
                .map_err(hoist_deploy::DeployError::from)?;
        }
        inventory
    } else if !arguments.volume.is_empty() {
        let project = project::load_to_deploy(settings, output)?;
        let command = async |operator: &_| {
            restore::restore_volumes(&project, operator, backup, &identities, &arguments.volume).await
        };
        arguments.waiting.with_progress(settings, output, command).await?
    } else {
        let target = project::load_with(&[], settings, output)?;
        let command = async |operator: &_| restore::restore(&target, operator, backup, &identities).await;
        arguments.waiting.with_progress(settings, output, command).await?
    };
    arguments
        .format
        .print(shown::table(&inventory), shown::json(&inventory), output)
}

fn identities(path: &Path) -> Result<Identities, CliError> {
    let invalid = |reason| std::io::Error::new(std::io::ErrorKind::InvalidData, reason);
    let read = std::fs::read_to_string(path).and_then(|text| Identities::of_file(&text).map_err(invalid));
    read.map_err(CliError::unreadable(path))
}
