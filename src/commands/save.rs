//! Implements `hoist save`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};

use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::lock::LockArguments;
use crate::cli::passphrase;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::backup as shown;
use crate::ui::output::Output;
use hoist_deploy::commands::save::{self, SaveOptions};
use hoist_deploy::commands::save_file::file::Recipients;

/// Save all projects of the pool, with their data, in one encrypted file.
///
/// The file has the revisions, configs, secrets, certificates, local volumes, writable bind mounts,
/// mounted project files and images. Containers are paused while their data is read. It fails
/// if data on a host cannot be saved, and lists what else the file lacks, such as NFS volumes.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("key").required(true)), after_help = "\
Examples:
  age-keygen -o backup.key                       create a key, and print its recipient
  hoist save pool.age --recipient age1…
  hoist save pool.age --passphrase-file passphrase.txt")]
pub struct SaveArguments {
    /// File to write; it replaces an existing one only when it is complete
    #[arg(value_name = "FILE")]
    backup: PathBuf,
    /// Encrypt for this public key of age; can be repeated
    #[arg(short, long, value_name = "KEY", group = "key")]
    recipient: Vec<String>,
    /// Encrypt with the passphrase in the first line of this file
    #[arg(long, value_name = "FILE", group = "key")]
    passphrase_file: Option<PathBuf>,
    /// Do not pause containers; files that change meanwhile may be inconsistent
    #[arg(long)]
    live: bool,
    /// Leave out the data of hosts that are down
    #[arg(long)]
    skip_unreachable: bool,
    /// Leave out a volume, a path of the hosts, or the anonymous volumes `PROJECT/SERVICE:PATH`;
    /// can be repeated
    #[arg(long, value_name = "DATA")]
    without: Vec<String>,
    #[command(flatten)]
    format: FormatOption,
    #[command(flatten)]
    lock: LockArguments,
}

/// Finds the pool by a project's name or Compose file, and saves it.
pub async fn save(arguments: SaveArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let recipients = match &arguments.passphrase_file {
        Some(path) => Recipients::of_passphrase(&passphrase::read(path)?),
        None => Recipients::of_keys(&arguments.recipient).map_err(|position| CliError::Usage {
            message: format!("`--recipient` number {position} is not a public key of age"),
            hint: Some("`age-keygen -y KEY_FILE` prints it; it begins with `age1`".to_owned()),
        })?,
    };
    let project = project::load_or_recall(settings, output)?;
    let options = SaveOptions {
        live: arguments.live,
        skip_unreachable: arguments.skip_unreachable,
        without: arguments.without.clone(),
    };
    if settings.dry_run {
        let pool = hoist_deploy::pool::reached(&project, &settings.read_only_operator(output)).await?;
        let projects = hoist_deploy::lock::projects_in_cluster(&pool.engines)
            .await
            .map_err(hoist_deploy::DeployError::from)?;
        let pause = if options.live {
            ""
        } else {
            "; containers with data are paused meanwhile"
        };
        return dry_run::show(
            projects
                .iter()
                .map(|name| format!("+ project {name} in {}{pause}", arguments.backup.display())),
            output,
        );
    }
    let command = async |operator: &_| save::save(&project, operator, &arguments.backup, recipients, options).await;
    let inventory = arguments.lock.with_progress(settings, output, None, command).await?;
    arguments
        .format
        .print(shown::table(&inventory), shown::json(&inventory), output)
}
