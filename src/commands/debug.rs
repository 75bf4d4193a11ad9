//! Implements `hoist debug`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::foreground;
use crate::cli::options::process::ProcessOptions;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::debug::create;
use hoist_engine::models;

/// Run a debug container next to a replica, even if the replica has no shell.
///
/// The debug container shares the processes and the network of the replica. The replica's files are
/// in `/proc/1/root`. The debug container is removed when its command exits.
#[derive(Debug, Args)]
pub struct DebugArguments {
    /// Service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Command and its arguments [default: the image's command]
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    words: Vec<String>,
    /// Use this image for the debug container
    #[arg(long, value_name = "IMAGE", default_value = "busybox")]
    image: String,
    /// Give the debug container all capabilities and access to all devices
    #[arg(long)]
    privileged: bool,
    #[command(flatten)]
    process: ProcessOptions,
    #[command(flatten)]
    replica: ReplicaOptions,
}

/// Creates the container and follows it.
pub async fn debug(arguments: DebugArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let process = &arguments.process;
    let tools = models::ContainerCreateBody {
        image: Some(arguments.image.clone()),
        cmd: (!arguments.words.is_empty()).then(|| arguments.words.clone()),
        env: Some(process.assignments(&[], settings)?),
        user: process.user.clone(),
        working_dir: process.workdir.clone(),
        tty: Some(process.has_terminal()),
        open_stdin: Some(process.interactive),
        ..Default::default()
    };
    let access = arguments
        .replica
        .connect(&arguments.service, true, settings, output)
        .await?;
    let replica = access.running().await?;
    if settings.dry_run {
        show_dry_run(&format!("run `{}` next to", arguments.image), &replica, output);
        return Ok(());
    }
    let work = async {
        let created = settings.with_progress(output, None, async |operator| {
            create(&access, &replica, tools, arguments.privileged, operator).await
        });
        foreground::start_and_follow(&created.await?).await
    };
    let name = if arguments.privileged {
        "debug --privileged"
    } else {
        "debug"
    };
    access.recorded(name, work).await
}
