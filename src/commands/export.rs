//! Implements `hoist export`.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use clap::Args;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::cli::error::CliError;
use crate::cli::foreground;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_engine::EngineError;

type Archive = BoxStream<'static, Result<Bytes, EngineError>>;

/// Write the files of a replica as a tar archive, without its volumes and secrets.
#[derive(Debug, Args)]
pub struct ExportArguments {
    /// Service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Write the archive to this file [default: the standard output]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    replica: ReplicaOptions,
}

/// Writes the archive.
pub async fn export(arguments: ExportArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let access = arguments
        .replica
        .connect(&arguments.service, true, settings, output)
        .await?;
    let replica = access.existing().await?;
    if settings.dry_run {
        show_dry_run("export", &replica, output);
        return Ok(());
    }
    let archive = replica.engine.export_container(&replica.container.id);
    let work = async {
        match &arguments.output {
            Some(file) => to_file(archive, &settings.environment.directory.join(file)).await,
            None => to_stdout(archive).await,
        }
    };
    access.recorded("export", foreground::until_signal(work)).await
}

/// Writes an archive to the standard output, unless that is a terminal.
pub async fn to_stdout(archive: Archive) -> Result<(), CliError> {
    if io::stdout().is_terminal() {
        return Err(CliError::Usage {
            message: "cannot write an archive to a terminal".to_owned(),
            hint: Some("redirect the output to a file or a program".to_owned()),
        });
    }
    write(archive, tokio::io::stdout(), foreground::unwritten).await
}

/// Replaces a regular file only when the archive is complete.
async fn to_file(archive: Archive, path: &Path) -> Result<(), CliError> {
    let fail = CliError::unwritable(path);
    if path.symlink_metadata().is_ok_and(|found| !found.is_file()) {
        return write(archive, tokio::fs::File::create(path).await.map_err(fail)?, fail).await;
    }
    let (file, temporary) = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))
        .map_err(fail)?
        .into_parts();
    write(archive, tokio::fs::File::from_std(file), fail).await?;
    temporary.persist(path).map_err(|error| fail(error.error))
}

async fn write(
    mut archive: Archive,
    mut to: impl AsyncWrite + Unpin,
    fail: impl Fn(io::Error) -> CliError,
) -> Result<(), CliError> {
    while let Some(chunk) = archive.next().await {
        to.write_all(&chunk?).await.map_err(&fail)?;
    }
    to.flush().await.map_err(fail)
}
