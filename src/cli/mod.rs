//! Defines the command line. `options` has the options that commands share.
//!
//! [`settings`] resolves arguments, environment and files once. Commands do not read the
//! environment.

mod command_line;
#[cfg(test)]
mod commands_page;
pub mod completion;
mod credentials;
pub(crate) mod discovery;
pub(crate) mod dry_run;
pub mod error;
pub(crate) mod fetch;
pub(crate) mod foreground;
pub(crate) mod help;
pub(crate) mod in_service;
pub(crate) mod interrupt;
mod log;
pub(crate) mod options;
pub mod panic;
pub(crate) mod passphrase;
pub(crate) mod plugin;
pub(crate) mod project;
pub mod refusals;
pub mod settings;
mod viewed;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser};
use tracing::Instrument;

use crate::commands::{Command, carry_out};
use crate::ui::Stream;
use crate::ui::style::hint_line;
use crate::ui::tables::TERMINAL_WIDTH;
use credentials::CiSession;
pub use error::CliError;
use options::global::GlobalArguments;
use settings::Settings;

/// Deploy Compose files to many hosts.
///
/// One file describes the services and, under `x-hosts`, the hosts that they need. Without
/// `x-hosts`, services run on the engine of the current Docker context.
#[derive(Debug, Parser)]
#[command(name = "hoist", version, max_term_width = 100, after_help = MORE, after_long_help = EXAMPLES)]
pub struct Arguments {
    #[command(flatten)]
    global: GlobalArguments,
    #[command(subcommand)]
    command: Command,
    /// The options of `docker` before `hoist`, as the variables with the same meaning.
    #[arg(skip)]
    docker_variables: Vec<(String, String)>,
}

impl Arguments {
    /// Parses the arguments of this process. Exits after printing the help or a usage error.
    pub fn of_this_process() -> Self {
        let (words, docker_variables) =
            plugin::split(std::env::args_os().collect()).unwrap_or_else(|error| error.exit());
        let root = Self::command();
        let words = command_line::with_globals_first(&root, words);
        let matches = root.try_get_matches_from(&words);
        let matches = matches.unwrap_or_else(|error| match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => help::command()
                .try_get_matches_from(&words)
                .err()
                .unwrap_or(error)
                .exit(),
            _ => refusals::explain(&Self::command(), &words, error).exit(),
        });
        let parsed = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        Arguments {
            docker_variables,
            ..parsed
        }
    }
}

const MORE: &str = "Start with `hoist init`. `hoist --help` describes all commands and options.";

const EXAMPLES: &str = "\
Examples:
  hoist init --ssh me@example.org   add hosts to the project in this folder
  hoist plan                        show what `up` would change
  hoist up                          prepare hosts, and start the services
  hoist -f shop.yaml -p test up     use another file and project name
  hoist --env staging up            deploy with compose.staging.yaml as a second project
  hoist status                      show problems, services and hosts
  hoist exec web sh                 open a shell in a replica on any host
  hoist down                        remove services, keep data and hosts
  hoist down --volumes --hosts      remove everything";

/// Runs one command and returns its exit code.
pub async fn run(mut arguments: Arguments) -> u8 {
    let mut environment = settings::Environment::of_this_process();
    environment.variables.extend(arguments.docker_variables);
    // Compose files must not be able to read it.
    let mut secret = environment.variables.remove(credentials::VARIABLE);
    let has_empty_secret = secret.take_if(|value| value.is_empty()).is_some();
    let variables = discovery::own_variables(&Settings::resolve(&arguments.global, environment.clone()));
    let completed = arguments.global.complete(&variables);
    let mut settings = Settings::resolve(&arguments.global, environment);
    let output = settings.output();
    output.release_on_panic();
    if has_empty_secret {
        output.warning(
            "`HOIST_CREDENTIALS` is empty, so Hoist uses the keys of this machine",
            Some("check that the job may read that secret; those of forks and of Dependabot may not"),
        );
    }
    #[cfg(debug_assertions)]
    panic::on_request().await;
    let started = completed.and_then(|()| {
        log::start(&arguments.global, &settings.environment, &output)?;
        secret
            .map(|value| CiSession::start(&value, &arguments.command, &mut settings))
            .transpose()
    });
    let pipeline = match started {
        Ok(pipeline) => pipeline,
        Err(error) => {
            error.show(&output);
            return error.exit_code();
        }
    };
    // The project is known when its files are loaded.
    let span = tracing::info_span!(
        "command",
        name = %arguments.command.name(),
        project = tracing::field::Empty
    );
    let is_refused = settings.is_viewer && !arguments.command.is_for_viewers();
    let as_compose = arguments.command.exits_like_compose() && !is_refused;
    // These keep Hoist's exit codes for other failures.
    let is_list = matches!(
        arguments.command,
        Command::Ps(_) | Command::Logs(_) | Command::Volumes(_)
    );
    let width = output.size(Stream::Stdout).map(|(columns, _)| columns);
    let command = Box::pin(carry_out(arguments.command, &settings, &output)).instrument(span);
    let command = hoist_bootstrap::SharedLogins::default().scope(command);
    match TERMINAL_WIDTH.scope(width, command).await {
        Ok(()) => 0,
        Err(error) => {
            error.show(&output);
            if let Some(hint) = pipeline.and_then(|pipeline| pipeline.hint(&error)) {
                output.message(&hint_line(&hint));
            }
            let is_unknown = matches!(error, CliError::Deploy(hoist_deploy::DeployError::NoSuchService { .. }));
            if as_compose || (is_list && is_unknown) {
                error.compose_exit_code()
            } else {
                error.exit_code()
            }
        }
    }
}
