//! Implements `hoist cp`.

use std::path::Path;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::commands::export;
use crate::ui::output::Output;
use hoist_deploy::commands::access::HostAccess;
use hoist_deploy::commands::cp::FileCopy;
use hoist_deploy::commands::selection::{SelectedContainers, unless_failed};

/// Copy files to all replicas of a service, or from one of them.
///
/// One of the two paths is `SERVICE:PATH`. The other one is on this machine, or `-` for a tar
/// archive on the standard input or output.
#[derive(Debug, Args)]
pub struct CpArguments {
    /// File or folder to copy; `FOLDER/.` means its content
    #[arg(value_name = "SOURCE")]
    source: String,
    /// Existing folder, or the path of the copy
    #[arg(value_name = "DESTINATION")]
    destination: String,
    /// Include one-off containers created by `hoist run`
    #[arg(long)]
    all: bool,
    /// Set file ownership: files copied to a container belong to its user; files copied from a
    /// container keep their owners
    #[arg(short, long)]
    archive: bool,
    /// Copy the target if the source is a symbolic link
    #[arg(short = 'L', long)]
    follow_link: bool,
    #[command(flatten)]
    replica: ReplicaOptions,
}

/// Copies to or from containers, depending on which path names a service.
pub async fn cp(arguments: CpArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let ((from, source), (to, destination)) = (split(&arguments.source), split(&arguments.destination));
    let Some(service) = from.xor(to).filter(|_| !source.is_empty() && !destination.is_empty()) else {
        return Err(CliError::Usage {
            message: "`cp` needs one path in a service and one on this machine".to_owned(),
            hint: Some("write `SERVICE:PATH`, and `./a:b` for a local name with a colon".to_owned()),
        });
    };
    let access = arguments
        .replica
        .connect(service, arguments.all, settings, output)
        .await?;
    let copy = FileCopy {
        source,
        destination,
        directory: &settings.environment.directory,
        owners: arguments.archive,
        follow_link: arguments.follow_link,
        operator: &access.operator,
    };
    match from {
        Some(_) => download(&access, &copy, settings, output).await,
        None => upload(&access, &copy, settings, output).await,
    }
}

async fn download(
    access: &HostAccess,
    copy: &FileCopy<'_>,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let replica = access.existing().await?;
    if settings.dry_run {
        show_dry_run(&format!("copy {} from", copy.source), &replica, output);
    } else if copy.destination == "-" {
        access
            .recorded("cp from", export::to_stdout(copy.archive(&replica).await?))
            .await?;
    } else {
        access.recorded("cp from", copy.download(&replica)).await?;
        output.remark(&format!(
            "copied {}:{} to {}",
            replica.container.name, copy.source, copy.destination
        ));
    }
    Ok(())
}

async fn upload(
    access: &HostAccess,
    copy: &FileCopy<'_>,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let SelectedContainers {
        replicas,
        silent: mut failures,
    } = access.all().await?;
    if settings.dry_run {
        for replica in &replicas {
            show_dry_run(&format!("copy {} to", copy.source), replica, output);
        }
        return Ok(unless_failed(failures)?);
    }
    let outcomes = match copy.source {
        "-" => {
            access
                .recorded("cp to", copy.upload_archive(&replicas, tokio::io::stdin()))
                .await
        }
        path => {
            let source = copy.local_source().map_err(CliError::unreadable(Path::new(path)))?;
            access.recorded("cp to", copy.upload(&replicas, &source)).await
        }
    };
    for (replica, outcome) in replicas.iter().zip(outcomes) {
        match outcome {
            Ok(()) => output.remark(&format!(
                "copied {} to {}:{}",
                copy.source, replica.container.name, copy.destination
            )),
            Err(error) => failures.push(error),
        }
    }
    Ok(unless_failed(failures)?)
}

/// Returns the service, if there is one, and the path.
fn split(argument: &str) -> (Option<&str>, &str) {
    match argument.split_once(':') {
        Some((service, path)) if !service.is_empty() && !service.starts_with('.') && !service.contains('/') => {
            (Some(service), path)
        }
        _ => (None, argument),
    }
}
