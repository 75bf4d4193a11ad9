//! Implements `hoist hosts`. The module `change` contains the commands that change hosts.

mod change;
mod patch;
mod survive;

use std::os::unix::process::CommandExt;

use clap::{Args, Subcommand};

use crate::bootstrap;
use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::{Output, Stream};
use crate::ui::tables;

/// Manage the hosts of the pool.
#[derive(Debug, Args)]
pub struct HostsArguments {
    #[command(subcommand)]
    command: HostsCommand,
}

impl HostsArguments {
    pub(super) fn is_for_viewers(&self) -> bool {
        matches!(self.command, HostsCommand::Ls(_))
    }
}

const SSH_EXAMPLES: &str = "\
Examples:
  hoist hosts ssh lab-1
  hoist hosts ssh lab-1 sudo docker ps
  hoist hosts ssh lab-1 sudo journalctl -u docker";

#[derive(Debug, Subcommand)]
enum HostsCommand {
    /// Create missing hosts and join them to the cluster, without starting services
    Up(change::HostsUpArguments),
    /// List hosts
    Ls(HostsLsArguments),
    /// Predict what the pool loses if hosts fail, and show changes that prevent it
    #[command(after_help = survive::EXAMPLES)]
    Survive(survive::SurviveArguments),
    /// Log in to a host over SSH, or run a command there
    #[command(after_help = SSH_EXAMPLES)]
    Ssh(SshArguments),
    /// Enrol this machine as an operator of the pool, or approve another machine
    Trust(crate::commands::pki::TrustArguments),
    /// Move replicas off hosts and stop scheduling new replicas there
    Drain(change::DrainArguments),
    /// Allow replicas on drained hosts again
    Activate(change::ActivateArguments),
    /// Set or remove labels of a host, for use in `deploy.placement.constraints`
    #[command(after_help = change::LABEL_EXAMPLES)]
    Label(change::LabelArguments),
    /// Update the operating system or Docker, or reboot, one host after another
    #[command(after_help = patch::EXAMPLES)]
    Patch(patch::PatchArguments),
    /// Drain and remove hosts, one after another
    Rm(change::HostsRmArguments),
    /// Remove all hosts defined in the Compose files, with their network and keys
    Down(change::HostsDownArguments),
}

#[derive(Debug, Args)]
struct HostsLsArguments {
    /// Print only names
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    format: FormatOption,
}

#[derive(Debug, Args)]
struct SshArguments {
    /// Name of the host, as in `hoist hosts ls`
    #[arg(value_name = "HOST")]
    name: String,
    /// Command to run [default: a shell]
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

/// Loads the project and runs a command on its pool's hosts.
pub async fn hosts(arguments: HostsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = match arguments.command {
        HostsCommand::Ls(_) | HostsCommand::Ssh(_) => project::load_running(&[], settings, output)?.0,
        _ => project::load(settings, output)?,
    };
    match arguments.command {
        HostsCommand::Up(arguments) => change::up(arguments, &project, settings, output).await,
        HostsCommand::Trust(arguments) => crate::commands::pki::trust(arguments, &project, settings, output).await,
        HostsCommand::Drain(arguments) => change::drain(arguments, &project, settings, output).await,
        HostsCommand::Activate(arguments) => change::activate(arguments, &project, settings, output).await,
        HostsCommand::Label(arguments) => change::label(arguments, &project, settings, output).await,
        HostsCommand::Patch(arguments) => patch::patch(arguments, &project, settings, output).await,
        HostsCommand::Rm(arguments) => change::rm(arguments, &project, settings, output).await,
        HostsCommand::Down(arguments) => change::down(arguments, &project, settings, output).await,
        HostsCommand::Survive(arguments) => survive::survive(arguments, &project, settings, output).await,
        HostsCommand::Ls(arguments) => {
            let operator = settings.read_only_operator(output);
            let hosts = hoist_deploy::commands::read_state::hosts(&project, &operator).await?;
            output.data(&match arguments.quiet {
                true => tables::host_names(&hosts),
                false => arguments
                    .format
                    .choose(tables::hosts(&hosts), tables::hosts_json(&hosts))?,
            });
            Ok(())
        }
        HostsCommand::Ssh(arguments) => {
            let operator = settings.read_only_operator(output);
            let host = hoist_deploy::commands::read_state::host(&project, &operator, &arguments.name).await?;
            if settings.dry_run {
                return dry_run::show([format!("~ host {} runs the command, or a shell", host.name)], output);
            }
            if matches!(host.login.host_key, crate::hosts::HostKey::AcceptNew(_)) {
                // Unlike `ssh`, this shows the fingerprint. `ssh` reports failures, or asks for a
                // password.
                drop(bootstrap::SshSession::connect(&host, &operator.runtime, operator.ssh_timeout, &|_| ()).await);
            }
            // `ssh` replaces this process, which then closes nothing.
            bootstrap::SharedLogins::current().close();
            let terminal = output.is_terminal(Stream::Stdout) && arguments.command.is_empty();
            let folder = settings.state.join("pools").join(&host.pool);
            let fail = |source| CliError::Program {
                program: "ssh".to_owned(),
                source,
            };
            let words = bootstrap::interactive(&host, &folder, terminal, &arguments.command).map_err(fail)?;
            let (program, words) = words
                .split_first()
                .ok_or_else(|| fail(std::io::ErrorKind::InvalidInput.into()))?;
            if !settings.pipeline_pools.is_empty() {
                // The key of a pipeline exists only as long as this program runs.
                let status = tokio::process::Command::new(program)
                    .args(words)
                    .status()
                    .await
                    .map_err(fail)?;
                return Err(CliError::Exit(
                    status.code().and_then(|code| code.try_into().ok()).unwrap_or(u8::MAX),
                ));
            }
            // `exec` replaces this process, so terminal and exit code are those of ssh.
            Err(fail(std::process::Command::new(program).args(words).exec()))
        }
    }
}
