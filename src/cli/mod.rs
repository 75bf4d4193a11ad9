//! Defines the command line. Each command has its own file with its arguments and its code.
//!
//! [`settings`] resolves arguments, environment and files once. Commands do not read the
//! environment.

mod attach;
mod audit;
mod build;
mod cancel;
mod change_options;
mod command_line;
#[cfg(test)]
mod commands_page;
mod commit;
pub mod completion;
mod config;
mod confirm;
mod context;
mod cp;
mod create;
mod debug;
mod diff;
mod discovery;
mod down;
pub mod error;
mod events;
mod exec;
mod export;
mod foreground;
mod format;
mod global;
mod history;
mod hosts;
mod image_options;
mod images;
mod import;
mod in_service;
mod interrupt;
mod kill;
mod lifecycle;
mod lock;
mod log;
mod logs;
mod ls;
mod man;
mod monitor;
pub mod panic;
mod pause;
mod pki;
mod plan;
mod plugin;
mod port;
mod process_options;
mod project;
mod ps;
mod pull;
mod push;
mod rebalance;
mod recover;
pub mod refusals;
mod replica_options;
mod restart;
mod resume;
mod rm;
mod rollback;
mod run;
mod scale;
mod scope;
pub mod settings;
mod start;
mod stats;
mod stop;
mod top;
mod unlock;
mod unpause;
mod up;
mod upgrade;
mod version;
mod volumes;
mod wait;
mod wait_options;
mod watch;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use tracing::Instrument;

pub use error::CliError;
use global::GlobalArguments;
use settings::Settings;

use crate::ui::output::Output;

/// Deploy Compose files to many hosts.
///
/// One file describes the services and, under `x-hosts`, the hosts that they need. Without `x-hosts`,
/// services run on the engine of the current Docker context.
#[derive(Debug, Parser)]
#[command(name = "hoist", version, max_term_width = 100, after_help = EXAMPLES)]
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
    /// Parses the arguments of this process. Prints the help or an error and exits, if they say so.
    pub fn of_this_process() -> Self {
        let (words, docker_variables) =
            plugin::split(std::env::args_os().collect()).unwrap_or_else(|error| error.exit());
        let root = Self::command();
        let words = command_line::with_globals_first(&root, words);
        let matches = root.clone().try_get_matches_from(&words);
        let matches = matches.unwrap_or_else(|error| refusals::explain(&root, &words, error).exit());
        let parsed = refusals::check_dry_run(&matches).and_then(|()| Self::from_arg_matches(&matches));
        let parsed = parsed.unwrap_or_else(|error| error.exit());
        Arguments {
            docker_variables,
            ..parsed
        }
    }
}

const EXAMPLES: &str = "\
Examples:
  hoist up                          create hosts, start services, wait until all are healthy
  hoist plan                        show what `up` would change
  hoist -f shop.yaml -p test up     use another file and project name
  hoist ps                          list replicas and their hosts
  hoist exec web sh                 open a shell in a replica, on whichever host it runs
  hoist down                        remove services, keep data and hosts
  hoist down --volumes --hosts      remove everything";

// Help texts of the commands are the doc comments of their argument types.
#[derive(Debug, Subcommand)]
enum Command {
    Up(up::UpArguments),
    Down(down::DownArguments),
    Start(start::StartArguments),
    Stop(stop::StopArguments),
    Restart(restart::RestartArguments),
    Kill(kill::KillArguments),
    Pause(pause::PauseArguments),
    Unpause(unpause::UnpauseArguments),
    Rm(rm::RmArguments),
    Wait(wait::WaitArguments),
    Ps(ps::PsArguments),
    Top(top::TopArguments),
    Stats(stats::StatsArguments),
    Monitor(monitor::MonitorArguments),
    Events(events::EventsArguments),
    Port(port::PortArguments),
    Images(images::ImagesArguments),
    Ls(ls::LsArguments),
    Logs(logs::LogsArguments),
    Create(create::CreateArguments),
    Scale(scale::ScaleArguments),
    Exec(exec::ExecArguments),
    Run(run::RunArguments),
    Attach(attach::AttachArguments),
    Debug(debug::DebugArguments),
    Cp(cp::CpArguments),
    Export(export::ExportArguments),
    Commit(commit::CommitArguments),
    Upgrade(upgrade::UpgradeArguments),
    Rebalance(rebalance::RebalanceArguments),
    Confirm(confirm::ConfirmArguments),
    Rollback(rollback::RollbackArguments),
    Cancel(cancel::CancelArguments),
    Resume(resume::ResumeArguments),
    Build(build::BuildArguments),
    Pull(pull::PullArguments),
    Push(push::PushArguments),
    Watch(watch::WatchArguments),
    Hosts(hosts::HostsArguments),
    Context(context::ContextArguments),
    Pki(pki::PkiArguments),
    Volumes(volumes::VolumesArguments),
    History(history::HistoryArguments),
    Diff(diff::DiffArguments),
    Audit(audit::AuditArguments),
    Unlock(unlock::UnlockArguments),
    Recover(recover::RecoverArguments),
    Plan(plan::PlanArguments),
    Config(config::ConfigArguments),
    Import(import::ImportArguments),
    Completion(completion::CompletionArguments),
    #[command(hide = true)]
    DockerCliPluginMetadata,
    Man(man::ManArguments),
    Version(version::VersionArguments),
}

/// Commands that exit with 1 after any failure, like those of Docker Compose.
const WITH_COMPOSE_EXIT_CODES: &[&str] = &[
    "attach", "build", "commit", "cp", "create", "debug", "events", "exec", "export", "images", "kill", "ls", "pause",
    "port", "pull", "push", "restart", "rm", "run", "start", "stats", "stop", "top", "unpause", "wait", "watch",
];

/// Runs one command and returns its exit code.
pub async fn run(mut arguments: Arguments) -> u8 {
    let mut environment = settings::Environment::of_this_process();
    environment.variables.extend(arguments.docker_variables);
    let variables = discovery::own_variables(&Settings::resolve(&arguments.global, environment.clone()));
    let completed = arguments.global.complete(&variables);
    let settings = Settings::resolve(&arguments.global, environment);
    let output = settings.output();
    output.release_on_panic();
    #[cfg(debug_assertions)]
    panic::on_request().await;
    if let Err(error) = completed.and_then(|()| log::start(&arguments.global, &settings.environment, &output)) {
        error.show(&output);
        return error.exit_code();
    }
    // The project is known when its files are loaded.
    let span = tracing::info_span!(
        "command",
        name = %arguments.command.name(),
        project = tracing::field::Empty
    );
    let as_compose = WITH_COMPOSE_EXIT_CODES.contains(&arguments.command.name().as_str());
    // These keep Hoist's exit codes for other failures.
    let is_list = matches!(
        arguments.command,
        Command::Ps(_) | Command::Logs(_) | Command::Volumes(_)
    );
    match carry_out(arguments.command, &settings, &output).instrument(span).await {
        Ok(()) => 0,
        Err(error) => {
            error.show(&output);
            let is_unknown = matches!(
                error,
                CliError::Deploy(crate::deploy::DeployError::NoSuchService { .. })
            );
            if as_compose || (is_list && is_unknown) {
                error.compose_exit_code()
            } else {
                error.exit_code()
            }
        }
    }
}

async fn carry_out(command: Command, settings: &Settings, output: &Output) -> Result<(), CliError> {
    tracing::debug!(version = env!("CARGO_PKG_VERSION"), directory = %settings.environment.directory.display(), "started");
    match command {
        Command::Up(arguments) => up::up(arguments, settings, output).await,
        Command::Down(arguments) => down::down(arguments, settings, output).await,
        Command::Start(arguments) => start::start(arguments, settings, output).await,
        Command::Stop(arguments) => stop::stop(arguments, settings, output).await,
        Command::Restart(arguments) => restart::restart(arguments, settings, output).await,
        Command::Kill(arguments) => kill::kill(arguments, settings, output).await,
        Command::Pause(arguments) => pause::pause(arguments, settings, output).await,
        Command::Unpause(arguments) => unpause::unpause(arguments, settings, output).await,
        Command::Rm(arguments) => rm::rm(arguments, settings, output).await,
        Command::Wait(arguments) => wait::wait(arguments, settings, output).await,
        Command::Ps(arguments) => ps::ps(arguments, settings, output).await,
        Command::Top(arguments) => top::top(arguments, settings, output).await,
        Command::Stats(arguments) => stats::stats(arguments, settings, output).await,
        Command::Monitor(arguments) => monitor::monitor(arguments, settings, output).await,
        Command::Events(arguments) => events::events(arguments, settings, output).await,
        Command::Port(arguments) => port::port(arguments, settings, output).await,
        Command::Images(arguments) => images::images(arguments, settings, output).await,
        Command::Ls(arguments) => ls::ls(arguments, settings, output).await,
        Command::Logs(arguments) => logs::logs(arguments, settings, output).await,
        Command::Create(arguments) => create::create(arguments, settings, output).await,
        Command::Scale(arguments) => scale::scale(arguments, settings, output).await,
        Command::Exec(arguments) => Box::pin(exec::exec(arguments, settings, output)).await,
        Command::Run(arguments) => Box::pin(run::run(arguments, settings, output)).await,
        Command::Attach(arguments) => Box::pin(attach::attach(arguments, settings, output)).await,
        Command::Debug(arguments) => Box::pin(debug::debug(arguments, settings, output)).await,
        Command::Cp(arguments) => Box::pin(cp::cp(arguments, settings, output)).await,
        Command::Export(arguments) => Box::pin(export::export(arguments, settings, output)).await,
        Command::Commit(arguments) => Box::pin(commit::commit(arguments, settings, output)).await,
        Command::Upgrade(arguments) => upgrade::upgrade(arguments, settings, output).await,
        Command::Rebalance(arguments) => rebalance::rebalance(arguments, settings, output).await,
        Command::Confirm(arguments) => confirm::confirm(arguments, settings, output).await,
        Command::Rollback(arguments) => rollback::rollback(arguments, settings, output).await,
        Command::Cancel(arguments) => cancel::cancel(arguments, settings, output).await,
        Command::Resume(arguments) => resume::resume(arguments, settings, output).await,
        Command::Build(arguments) => build::build(arguments, settings, output).await,
        Command::Pull(arguments) => pull::pull(arguments, settings, output).await,
        Command::Push(arguments) => push::push(arguments, settings, output).await,
        Command::Watch(arguments) => watch::watch(arguments, settings, output).await,
        Command::Hosts(arguments) => hosts::hosts(arguments, settings, output).await,
        Command::Context(arguments) => context::context(arguments, settings, output).await,
        Command::Pki(arguments) => pki::pki(arguments, settings, output).await,
        Command::Volumes(arguments) => volumes::volumes(arguments, settings, output).await,
        Command::History(arguments) => history::history(arguments, settings, output).await,
        Command::Diff(arguments) => diff::diff(arguments, settings, output).await,
        Command::Audit(arguments) => audit::audit(arguments, settings, output).await,
        Command::Unlock(arguments) => unlock::unlock(arguments, settings, output).await,
        Command::Recover(arguments) => recover::recover(arguments, settings, output).await,
        Command::Plan(arguments) => plan::plan(arguments, settings, output).await,
        Command::Config(arguments) => config::config(arguments, settings, output).await,
        Command::Import(arguments) => import::import(arguments, settings, output),
        Command::Completion(arguments) => completion::completion(arguments, output),
        Command::DockerCliPluginMetadata => plugin::metadata(output),
        Command::Man(arguments) => man::man(arguments, output),
        Command::Version(arguments) => version::version(arguments, output),
    }
}

impl Command {
    /// Returns the name of the command for the log.
    fn name(&self) -> String {
        // The variants are named after the commands.
        let variant = format!("{self:?}");
        variant.split('(').next().unwrap_or_default().to_lowercase()
    }
}
