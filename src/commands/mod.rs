//! One module for each command, with its arguments and its code.

pub mod attach;
pub mod audit;
pub mod backup;
pub mod build;
pub mod cancel;
pub mod ci;
pub mod commit;
pub mod config;
pub mod confirm;
pub mod container_images;
pub mod context;
pub mod cp;
pub mod create;
pub mod debug;
pub mod diff;
pub mod doctor;
pub mod down;
pub mod drill;
pub mod events;
pub mod exec;
pub mod export;
pub mod forward;
pub mod history;
pub mod hosts;
pub mod image;
pub mod import;
pub mod init;
pub mod jobs;
pub mod kill;
pub mod logs;
pub mod ls;
pub mod man;
pub mod monitor;
pub mod notify;
pub mod pause;
pub mod pki;
pub mod plan;
pub mod port;
pub mod promote;
pub mod ps;
pub mod pull;
pub mod push;
pub mod rebalance;
pub mod recover;
pub mod restart;
pub mod restore;
pub mod resume;
pub mod rm;
pub mod rollback;
pub mod run;
pub mod save;
pub mod scale;
pub mod start;
pub mod stats;
pub mod status;
pub mod stop;
pub mod top;
pub mod traffic;
pub mod ui;
pub mod unlock;
pub mod unpause;
pub mod up;
pub mod upgrade;
pub mod version;
pub mod viewer;
pub mod volumes;
pub mod wait;
pub mod watch;

use clap::Subcommand;

use crate::cli::error::CliError;
use crate::cli::settings::Settings;
use crate::cli::{completion, plugin};
use crate::ui::output::Output;
use hoist_engine::viewers::ONLY_READS;

// Help texts of the commands are the doc comments of their argument types.
#[derive(Debug, Subcommand)]
pub enum Command {
    Init(init::InitArguments),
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
    Status(status::StatusArguments),
    Ps(ps::PsArguments),
    Top(top::TopArguments),
    Stats(stats::StatsArguments),
    Traffic(traffic::TrafficArguments),
    Monitor(monitor::MonitorArguments),
    Ui(ui::UiArguments),
    Events(events::EventsArguments),
    Port(port::PortArguments),
    Images(container_images::ImagesArguments),
    Ls(ls::LsArguments),
    Logs(logs::LogsArguments),
    Create(create::CreateArguments),
    Scale(scale::ScaleArguments),
    Exec(exec::ExecArguments),
    Run(run::RunArguments),
    Attach(attach::AttachArguments),
    Debug(debug::DebugArguments),
    Cp(cp::CpArguments),
    Forward(forward::ForwardArguments),
    Export(export::ExportArguments),
    Commit(commit::CommitArguments),
    Promote(promote::PromoteArguments),
    Upgrade(upgrade::UpgradeArguments),
    Rebalance(rebalance::RebalanceArguments),
    Confirm(confirm::ConfirmArguments),
    Rollback(rollback::RollbackArguments),
    Cancel(cancel::CancelArguments),
    Resume(resume::ResumeArguments),
    Build(build::BuildArguments),
    Pull(pull::PullArguments),
    Push(push::PushArguments),
    Image(image::ImageArguments),
    Watch(watch::WatchArguments),
    Hosts(hosts::HostsArguments),
    Context(context::ContextArguments),
    Pki(pki::PkiArguments),
    Ci(ci::CiArguments),
    Viewer(viewer::ViewerArguments),
    Volumes(volumes::VolumesArguments),
    History(history::HistoryArguments),
    Diff(diff::DiffArguments),
    Audit(audit::AuditArguments),
    Jobs(jobs::JobsArguments),
    Backup(backup::BackupArguments),
    Notify(notify::NotifyArguments),
    Save(save::SaveArguments),
    Restore(restore::RestoreArguments),
    Unlock(unlock::UnlockArguments),
    Doctor(doctor::DoctorArguments),
    Recover(recover::RecoverArguments),
    Plan(plan::PlanArguments),
    Drill(drill::DrillArguments),
    Config(config::ConfigArguments),
    Import(import::ImportArguments),
    Completion(completion::CompletionArguments),
    #[command(hide = true)]
    DockerCliPluginMetadata,
    Man(man::ManArguments),
    Version(version::VersionArguments),
}

/// Runs a command.
pub async fn carry_out(command: Command, settings: &Settings, output: &Output) -> Result<(), CliError> {
    tracing::debug!(version = env!("CARGO_PKG_VERSION"), directory = %settings.environment.directory.display(), "started");
    if settings.is_viewer && !command.is_for_viewers() {
        return Err(CliError::Usage {
            message: format!("{ONLY_READS}: `HOIST_CREDENTIALS` is that of a viewer"),
            hint: Some(
                "use `status`, `ps`, `logs`, `traffic`, `stats`, `jobs`, `history`, `ls`, `hosts ls`, `backup ls`, `ui` or `plan`"
                    .to_owned(),
            ),
        });
    }
    match command {
        Command::Init(arguments) => Box::pin(init::init(arguments, settings, output)).await,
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
        Command::Status(arguments) => Box::pin(status::status(arguments, settings, output)).await,
        Command::Ps(arguments) => ps::ps(arguments, settings, output).await,
        Command::Top(arguments) => top::top(arguments, settings, output).await,
        Command::Stats(arguments) => stats::stats(arguments, settings, output).await,
        Command::Ui(arguments) => ui::ui(arguments, settings, output).await,
        Command::Traffic(arguments) => traffic::traffic(arguments, settings, output).await,
        Command::Monitor(arguments) => monitor::monitor(arguments, settings, output).await,
        Command::Events(arguments) => events::events(arguments, settings, output).await,
        Command::Port(arguments) => port::port(arguments, settings, output).await,
        Command::Images(arguments) => container_images::images(arguments, settings, output).await,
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
        Command::Forward(arguments) => Box::pin(forward::forward(arguments, settings, output)).await,
        Command::Promote(arguments) => Box::pin(promote::promote(arguments, settings, output)).await,
        Command::Upgrade(arguments) => upgrade::upgrade(arguments, settings, output).await,
        Command::Rebalance(arguments) => rebalance::rebalance(arguments, settings, output).await,
        Command::Confirm(arguments) => confirm::confirm(arguments, settings, output).await,
        Command::Rollback(arguments) => rollback::rollback(arguments, settings, output).await,
        Command::Cancel(arguments) => cancel::cancel(arguments, settings, output).await,
        Command::Resume(arguments) => resume::resume(arguments, settings, output).await,
        Command::Build(arguments) => build::build(arguments, settings, output).await,
        Command::Pull(arguments) => pull::pull(arguments, settings, output).await,
        Command::Push(arguments) => push::push(arguments, settings, output).await,
        Command::Image(arguments) => Box::pin(image::image(arguments, settings, output)).await,
        Command::Watch(arguments) => watch::watch(arguments, settings, output).await,
        Command::Hosts(arguments) => hosts::hosts(arguments, settings, output).await,
        Command::Context(arguments) => context::context(arguments, settings, output).await,
        Command::Pki(arguments) => pki::pki(arguments, settings, output).await,
        Command::Ci(arguments) => Box::pin(ci::ci(arguments, settings, output)).await,
        Command::Viewer(arguments) => Box::pin(viewer::viewer(arguments, settings, output)).await,
        Command::Volumes(arguments) => volumes::volumes(arguments, settings, output).await,
        Command::History(arguments) => history::history(arguments, settings, output).await,
        Command::Diff(arguments) => diff::diff(arguments, settings, output).await,
        Command::Audit(arguments) => audit::audit(arguments, settings, output).await,
        Command::Jobs(arguments) => Box::pin(jobs::jobs(arguments, settings, output)).await,
        Command::Backup(arguments) => Box::pin(backup::backup(arguments, settings, output)).await,
        Command::Notify(arguments) => Box::pin(notify::notify(arguments, settings, output)).await,
        Command::Save(arguments) => save::save(arguments, settings, output).await,
        Command::Restore(arguments) => restore::restore(arguments, settings, output).await,
        Command::Unlock(arguments) => unlock::unlock(arguments, settings, output).await,
        Command::Doctor(arguments) => Box::pin(doctor::doctor(arguments, settings, output)).await,
        Command::Recover(arguments) => recover::recover(arguments, settings, output).await,
        Command::Plan(arguments) => plan::plan(arguments, settings, output).await,
        Command::Drill(arguments) => Box::pin(drill::drill(arguments, settings, output)).await,
        Command::Config(arguments) => config::config(arguments, settings, output).await,
        Command::Import(arguments) => import::import(arguments, settings, output),
        Command::Completion(arguments) => completion::completion(arguments, output),
        Command::DockerCliPluginMetadata => plugin::metadata(output),
        Command::Man(arguments) => man::man(arguments, settings.dry_run, output),
        Command::Version(arguments) => version::version(arguments, output),
    }
}

impl Command {
    /// Returns whether it exits with 1 after any failure, like the same command of Docker Compose.
    pub fn exits_like_compose(&self) -> bool {
        matches!(
            self,
            Command::Attach(_)
                | Command::Build(_)
                | Command::Commit(_)
                | Command::Cp(_)
                | Command::Create(_)
                | Command::Debug(_)
                | Command::Events(_)
                | Command::Exec(_)
                | Command::Export(_)
                | Command::Images(_)
                | Command::Kill(_)
                | Command::Ls(_)
                | Command::Pause(_)
                | Command::Port(_)
                | Command::Pull(_)
                | Command::Push(_)
                | Command::Restart(_)
                | Command::Rm(_)
                | Command::Run(_)
                | Command::Start(_)
                | Command::Stats(_)
                | Command::Stop(_)
                | Command::Top(_)
                | Command::Unpause(_)
                | Command::Wait(_)
                | Command::Watch(_)
        )
    }

    /// Returns whether the filter of the hosts answers all its calls, or it makes none.
    pub(crate) fn is_for_viewers(&self) -> bool {
        match self {
            Command::Status(_) | Command::Ps(_) | Command::Logs(_) | Command::Traffic(_) | Command::Stats(_) => true,
            Command::Jobs(_) | Command::Ui(_) | Command::Config(_) | Command::Version(_) | Command::Completion(_) => {
                true
            }
            Command::Ls(_) | Command::Man(_) | Command::DockerCliPluginMetadata => true,
            Command::Backup(arguments) => arguments.is_for_viewers(),
            Command::Plan(own) => own.is_for_viewers(),
            Command::History(own) => own.is_for_viewers(),
            Command::Hosts(own) => own.is_for_viewers(),
            _ => false,
        }
    }

    /// Returns the name of the command for the log.
    pub fn name(&self) -> String {
        // The variants are named after the commands.
        let variant = format!("{self:?}");
        variant.split('(').next().unwrap_or_default().to_lowercase()
    }
}
