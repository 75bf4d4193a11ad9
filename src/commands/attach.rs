//! Implements `hoist attach`.

use std::io::{self, IsTerminal};

use clap::{ArgAction, Args};

use crate::cli::error::CliError;
use crate::cli::foreground;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::attach::AttachedProcess;

/// Connect this terminal to the main process of a running replica.
///
/// Input requires `stdin_open` in the service. The detach key sequence also requires `tty`.
#[derive(Debug, Args)]
pub struct AttachArguments {
    /// Service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Set the key sequence that detaches from the container [default: ctrl-p,ctrl-q]
    #[arg(long, value_name = "KEYS")]
    detach_keys: Option<String>,
    /// Show only the output
    #[arg(long)]
    no_stdin: bool,
    /// Pass signals such as Ctrl-C to a process that has no terminal
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = true, action = ArgAction::Set)]
    sig_proxy: bool,
    #[command(flatten)]
    replica: ReplicaOptions,
}

/// Follows the process until it ends or the user detaches.
pub async fn attach(arguments: AttachArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let access = arguments
        .replica
        .connect(&arguments.service, true, settings, output)
        .await?;
    let replica = access.running().await?;
    if settings.dry_run {
        show_dry_run("attach to", &replica, output);
        return Ok(());
    }
    let details = replica.engine.inspect_container(&replica.container.id).await?;
    let keys = arguments.detach_keys.as_deref();
    let attached = AttachedProcess::open(&replica.engine, &details, !arguments.no_stdin, keys).await?;
    let tty = attached.streams.terminal.is_some();
    if tty && attached.stdin && !io::stdin().is_terminal() {
        return Err(CliError::Usage {
            message: "the input device is not a TTY".to_owned(),
            hint: Some("use `--no-stdin` to see only the output".to_owned()),
        });
    }
    access
        .recorded("attach", foreground::follow(attached, arguments.sig_proxy && !tty))
        .await
}
