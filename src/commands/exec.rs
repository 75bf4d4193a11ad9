//! Implements `hoist exec`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::foreground;
use crate::cli::options::process::ProcessOptions;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::terminal;
use hoist_engine::models;

/// Run a command in a running replica on any host.
///
/// Exits with the exit code of the command. Options must come before the service.
#[derive(Debug, Args)]
pub struct ExecArguments {
    /// Service, followed by the command and its arguments
    #[arg(value_names = ["SERVICE", "COMMAND"], num_args = 2.., required = true, trailing_var_arg = true)]
    words: Vec<String>,
    /// Start the command and return at once
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    process: ProcessOptions,
    /// Read variables for the command from this file
    #[arg(long = "env-file", value_name = "FILE")]
    variable_files: Vec<PathBuf>,
    /// Give the command all capabilities
    #[arg(long)]
    privileged: bool,
    #[command(flatten)]
    replica: ReplicaOptions,
}

/// Runs the command.
pub async fn exec(arguments: ExecArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let process = &arguments.process;
    let (tty, stdin) = (process.has_terminal(), process.interactive && !arguments.detach);
    let command = models::ExecConfig {
        cmd: Some(arguments.words[1..].to_vec()),
        env: Some(process.assignments(&arguments.variable_files, settings)?),
        user: process.user.clone(),
        working_dir: process.workdir.clone(),
        privileged: Some(arguments.privileged),
        tty: Some(tty),
        attach_stdin: Some(stdin),
        ..Default::default()
    };
    let access = arguments
        .replica
        .connect(&arguments.words[0], true, settings, output)
        .await?;
    if settings.dry_run {
        show_dry_run("run the command in", &access.running().await?, output);
        return Ok(());
    }
    let work = async {
        let replica = access.running().await?;
        let (engine, container) = (&replica.engine, &replica.container.id);
        if arguments.detach {
            return engine.exec_detached(container, command).await.map_err(CliError::from);
        }
        let (id, streams) = engine.exec_attached(container, command, terminal::size()).await?;
        foreground::relay(streams, stdin).await?;
        foreground::exit_with(engine.exec_exit_code(&id, tty && stdin).await?)
    };
    // The Engine API cannot send a signal to such a process.
    let name = if arguments.privileged {
        "exec --privileged"
    } else {
        "exec"
    };
    access.recorded(name, foreground::until_signal(work)).await
}
