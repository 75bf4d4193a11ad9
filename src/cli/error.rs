//! Defines the errors of all commands and their exit codes.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::interrupt;
use crate::bootstrap::BootstrapError;
use crate::bootstrap::recovery::NoRecovery;
use crate::hosts::HostError;
use crate::hosts::openstack::CloudError;
use crate::ui::output::{Output, Stream};
use crate::ui::style::hint_line;
use crate::ui::{diagnostics, error as shown};
use hoist_compose::Diagnostic;
use hoist_deploy::DeployError;
use hoist_deploy::error::BackupError;
use hoist_deploy::error::UnattendedError;
use hoist_deploy::error::{HostFailureCause, StepError};
use hoist_engine::EngineError;
use hoist_plan::operations::in_service::Decision;
use hoist_plan::operations::volume_move::VolumeMoveError;

/// The error of a failed command.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// There is no Compose file in this folder or above it.
    #[error("no Compose file in {} or its parent folders", directory.display())]
    NoFile { directory: PathBuf },
    /// A file cannot be read.
    #[error("cannot read {}", path.display())]
    FileUnreadable {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A file cannot be written.
    #[error("cannot write {}", path.display())]
    FileUnwritable {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A command or `sops` does not provide a value.
    #[error("{message}")]
    Secret { message: String, hint: &'static str },
    /// The Compose loader found errors.
    #[error("the Compose file is not valid")]
    Compose(Vec<Diagnostic>),
    /// Invalid arguments or variables.
    #[error("{message}")]
    Usage { message: String, hint: Option<String> },
    #[error(transparent)]
    Deploy(#[from] DeployError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// `--survive` predicts losses.
    #[error("the pool may not survive {failed} of {total} predicted failures")]
    NotSurvived { failed: usize, total: usize },
    /// Parts of the twin lost data or did not recover.
    #[error("lost data or did not recover without an operator: {}", failures.join(", "))]
    DrillFailed { failures: Vec<String> },
    /// The command ends with this code and prints no further message, as after `hoist exec`.
    #[error("exit code {0}")]
    Exit(u8),
    /// A program, such as `ssh`, cannot be started.
    #[error("cannot run `{program}`")]
    Program {
        program: String,
        #[source]
        source: std::io::Error,
    },
}

impl CliError {
    /// Returns the conversion of an error in reading this file.
    pub(crate) fn unreadable(path: &Path) -> impl Fn(std::io::Error) -> CliError + Copy {
        move |source| CliError::FileUnreadable {
            path: path.to_owned(),
            source,
        }
    }

    /// Returns the conversion of an error in writing this file.
    pub(crate) fn unwritable(path: &Path) -> impl Fn(std::io::Error) -> CliError + Copy {
        move |source| CliError::FileUnwritable {
            path: path.to_owned(),
            source,
        }
    }

    /// Returns the exit code. Each kind of failure has its own, listed in
    /// `docs/reference/output.md`.
    pub fn exit_code(&self) -> u8 {
        match self {
            CliError::Usage { .. } => 2,
            CliError::NoFile { .. }
            | CliError::FileUnreadable { .. }
            | CliError::FileUnwritable { .. }
            | CliError::Secret { .. } => 9,
            CliError::Compose(found) => {
                if found.iter().any(|finding| finding.syntax) {
                    10
                } else {
                    11
                }
            }
            CliError::Engine(error) => of_engine(error),
            CliError::Bootstrap(error) => of_bootstrap(error),
            CliError::Program { .. } => 1,
            CliError::NotSurvived { .. } => 45,
            CliError::DrillFailed { .. } => 46,
            CliError::Exit(code) => *code,
            CliError::Deploy(error) => match error {
                DeployError::NoSuchService { .. }
                | DeployError::NoSuchRevision { .. }
                | DeployError::NoSuchHost { .. }
                | DeployError::NoSuchBuilder { .. }
                | DeployError::NoGroups { .. }
                | DeployError::WholePool { .. }
                | DeployError::LabelReserved { .. }
                | DeployError::NoRecovery(NoRecovery::NoState { .. }) => 2,
                DeployError::VolumeMove(VolumeMoveError::NoSuchVolume { .. } | VolumeMoveError::NoSuchHost { .. }) => 2,
                DeployError::VolumeMove(VolumeMoveError::Taken { .. } | VolumeMoveError::Several { .. }) => 15,
                DeployError::VolumeMove(VolumeMoveError::Differs { .. }) | DeployError::NotApplied { .. } => 36,
                DeployError::Plan(errors) if errors.first().is_some_and(|first| first.error.is_port_in_use()) => 33,
                DeployError::VolumeMove(_)
                | DeployError::Plan(_)
                | DeployError::EngineRefused { .. }
                | DeployError::NewerFormat { .. }
                | DeployError::Environment { .. }
                | DeployError::Upgrade(_)
                | DeployError::NotUpgraded { .. } => 12,
                DeployError::UpgradeStopped { .. } => 40,
                DeployError::Drill { .. } | DeployError::DrillOnCluster { .. } => 47,
                DeployError::Backup(error) => of_backup(error),
                DeployError::Unattended(error) => of_unattended(error),
                DeployError::Content { .. } => 9,
                DeployError::NoHosts { .. } | DeployError::NotReady { .. } => 13,
                DeployError::PoolInUse { .. } | DeployError::ServicesLeft { .. } => 14,
                DeployError::HostsHoldData { .. } | DeployError::Unchecked { .. } => 15,
                DeployError::Provider(error) => of_provider(error),
                DeployError::Cluster(error) => of_bootstrap(error),
                DeployError::Hosts { failed, .. } => failed.first().map_or(27, |failure| match &failure.error {
                    HostFailureCause::Provider(error) => of_provider(error),
                    HostFailureCause::Bootstrap(error) => of_bootstrap(error),
                    HostFailureCause::ServerLogin { error, .. } => of_bootstrap(error),
                    HostFailureCause::HoldsData { .. } | HostFailureCause::OnlyHost { .. } => 15,
                    HostFailureCause::NotEmpty { .. } => 16,
                    HostFailureCause::ReplicasDoNotFit { .. }
                    | HostFailureCause::NotUpdated { .. }
                    | HostFailureCause::NotRecovered { .. } => 19,
                    HostFailureCause::Interrupted => interrupt::EXIT_CODE,
                }),
                DeployError::NoLeader { .. } | DeployError::NoRecovery(_) => 35,
                DeployError::Silent { silent } => silent.first().map_or(35, of_engine),
                DeployError::Engine(error) => of_engine(error),
                DeployError::NoBuilder { .. } | DeployError::Image { .. } => 31,
                DeployError::OtherProjectLocked { .. } => 17,
                DeployError::Steps { failed, .. } => failed.first().map_or(1, |failure| of_step(&failure.error)),
                DeployError::Interrupted { .. } => interrupt::EXIT_CODE,
                DeployError::NotRunning { .. } => 1,
                DeployError::NotCreated { .. }
                | DeployError::NoContainers { .. }
                | DeployError::PlacedBySwarm { .. }
                | DeployError::PreStopFailed { .. } => 1,
                DeployError::NoCertificate { .. } => 34,
                DeployError::AuditBroken { .. } => 50,
                DeployError::Locked { .. } => 17,
                DeployError::LockLost { .. } => 18,
            },
        }
    }

    /// Returns the exit code that Docker Compose has for this failure.
    pub fn compose_exit_code(&self) -> u8 {
        match (self, self.exit_code()) {
            (CliError::Exit(_), code) | (_, code @ interrupt::EXIT_CODE) => code,
            _ => 1,
        }
    }

    /// Shows the failure, and returns an error that only sets the exit code of Docker Compose.
    pub(crate) fn shown_as_compose(self, output: &Output) -> CliError {
        self.show(output);
        CliError::Exit(self.compose_exit_code())
    }

    /// Shows the failure: what happened, where, and what to do.
    pub fn show(&self, output: &Output) {
        match self {
            CliError::Exit(_) => {}
            CliError::Compose(found) => diagnostics::report(output, found),
            // Without the blank line, a hint would seem to belong to the next error.
            CliError::Deploy(error) => {
                let mut text = failure_texts(error, output).join("\n\n");
                text.extend(output.take_last_hint().map(|hint| format!("\n{}", hint_line(&hint))));
                output.message(&text);
            }
            other => shown::report(output, other, &[], other.hint().as_deref()),
        }
    }

    fn hint(&self) -> Option<String> {
        Some(match self {
            CliError::NoFile { .. } => {
                "create a `compose.yaml`, or run `hoist init` next to a Dockerfile; `-f` names another file".into()
            }
            CliError::NotSurvived { .. } => "make the changes that the output lists, then run `hoist up`".into(),
            CliError::DrillFailed { .. } => {
                "keep data in named volumes, and give services the restart policy `always`".into()
            }
            CliError::Secret { hint, .. } => (*hint).into(),
            CliError::Usage { hint, .. } => return hint.clone(),
            CliError::Engine(error) => return error.hint(),
            CliError::Bootstrap(error) => return error.hint(),
            CliError::Deploy(error) => return hint_of(error),
            // The message already explains how to fix the encoding.
            CliError::FileUnreadable { source, .. } if source.kind() == ErrorKind::InvalidData => return None,
            CliError::FileUnreadable { .. } => "check the path: relative paths start at the current folder".into(),
            CliError::FileUnwritable { .. } | CliError::Compose(_) | CliError::Program { .. } | CliError::Exit(_) => {
                return None;
            }
        })
    }
}

/// Returns the text of each failure.
fn failure_texts(error: &DeployError, output: &Output) -> Vec<String> {
    match error {
        DeployError::Hosts { failed, then, .. } => {
            let texts = failed.iter().map(|failure| {
                let log = match &failure.error {
                    HostFailureCause::Bootstrap(
                        BootstrapError::Install { output: log, .. } | BootstrapError::Step { output: log, .. },
                    )
                    | HostFailureCause::Provider(HostError::StoppedAtBoot { output: log, .. })
                    | HostFailureCause::ServerLogin { console: log, .. } => log.as_slice(),
                    _ => &[],
                };
                shown::render(&failure.error, log, failure.error.hint().as_deref())
            });
            let then = then.iter().flat_map(|error| failure_texts(error, output));
            // A cause that names no host is the same for all.
            Vec::from_iter(texts.chain(then).collect::<indexmap::IndexSet<_>>())
        }
        DeployError::Steps { failed, skipped } => {
            let failed = failed.iter().map(|failure| &failure.error);
            let texts = failed.map(|error| shown::render(error, error.log(), error.hint().as_deref()));
            let remark = (!skipped.is_empty() && !output.is_quiet())
                .then(|| format!("skipped, because a required step failed: {}", skipped.join(", ")));
            texts.chain(remark).collect()
        }
        DeployError::Silent { silent } => {
            let texts = silent
                .iter()
                .map(|error| shown::render(error, &[], error.hint().as_deref()));
            texts.collect()
        }
        DeployError::Plan(errors) => {
            let found = errors.iter().map(|located| {
                let message = located.error.to_string();
                Diagnostic::error(message, located.place.clone()).hint(located.error.hint())
            });
            let (width, colour) = (output.width(Stream::Stderr), output.has_colour(Stream::Stderr));
            let text = diagnostics::render(&found.collect::<Vec<_>>(), width, colour);
            vec![text.trim_end().to_owned()]
        }
        DeployError::UpgradeStopped { cause, .. } => {
            let mut texts = failure_texts(cause, output);
            texts.push(shown::render(error, &[], hint_of(error).as_deref()));
            texts
        }
        other => vec![shown::render(other, &[], hint_of(other).as_deref())],
    }
}

fn hint_of(error: &DeployError) -> Option<String> {
    Some(match error {
        DeployError::Provider(error) => return error.hint(),
        DeployError::Cluster(error) => return error.hint(),
        DeployError::Engine(error) => return error.hint(),
        DeployError::NoBuilder { source, .. } => return source.hint(),
        DeployError::NoSuchBuilder { .. } => {
            "use `local`, the name of the pool, or a name from `hoist hosts ls` or `docker context ls`".into()
        }
        DeployError::Environment { hint, .. } => hint.clone(),
        DeployError::Image { hint, .. } => (*hint).into(),
        DeployError::NewerFormat { .. } => "install the version of Hoist that the other operators use".into(),
        DeployError::OtherProjectLocked { project } => {
            format!("wait until it has finished; if it was killed, run `hoist -p {project} unlock`")
        }
        DeployError::NoSuchService { known, .. } => format!("use one of the project's services: {}", known.join(", ")),
        DeployError::NoCertificate { .. } => {
            "the services are deployed, and the pool keeps trying; follow the warning above, then run `hoist up` again"
                .into()
        }
        DeployError::AuditBroken { .. } => {
            "compare the records with an earlier export, and check who has access to the managers".into()
        }
        DeployError::NoSuchRevision { known, .. } if known.is_empty() => {
            "run `hoist up` first: each `hoist up` that changes something creates a revision".into()
        }
        DeployError::NoSuchRevision { known, .. } => {
            let known: Vec<String> = known.iter().map(u64::to_string).collect();
            format!(
                "use one of the revisions that `hoist history` shows: {}",
                known.join(", ")
            )
        }
        DeployError::EngineRefused { refusal, .. } => refusal.hint().into(),
        DeployError::NoSuchHost { known, .. } if known.is_empty() => {
            "run `hoist hosts up` to create the hosts: the pool has none yet".into()
        }
        DeployError::NoSuchHost { known, .. } => format!("use one of the pool's hosts: {}", known.join(", ")),
        DeployError::NotRunning { .. } => "run `hoist ps --all` to list the replicas".into(),
        DeployError::NoHosts { .. } => "run `hoist up` to create them".into(),
        DeployError::NotReady { .. } => "run `hoist up` to start the hosts and prepare them".into(),
        DeployError::NoLeader { loss, .. } => loss.hint().into(),
        DeployError::NoRecovery(error) => error.hint(),
        DeployError::PoolInUse { projects, removals, .. } => {
            let mut ways: Vec<String> = removals.iter().map(|command| format!("`{command}`")).collect();
            if removals.len() < projects.len() {
                ways.push("`down` in the folder of another one".to_owned());
            }
            let ways = ways.join(", ");
            format!("remove these projects first ({ways}), or use `--force` to remove the hosts with their data")
        }
        DeployError::ServicesLeft { .. } => {
            "use `--remove-orphans` to remove them, or `--force` to remove the hosts anyway".into()
        }
        DeployError::HostsHoldData { .. } => {
            "move or save the data that you need (`hoist volumes move`, `hoist save`), or use `--force` to remove the hosts with their data".into()
        }
        DeployError::Unchecked { .. } => {
            "run `hoist hosts up` to start the hosts and to apply a changed `allow`, and try again; `--force` continues without the check".into()
        }
        DeployError::NotApplied { .. } => {
            "the services run without these values; remove them from the file, or use hosts that support them".into()
        }
        DeployError::NotCreated { .. } | DeployError::NoContainers { .. } => {
            "run `hoist up` to create and start the services".into()
        }
        DeployError::PlacedBySwarm { .. } => {
            "leave out `--host`, or run `hoist hosts drain` to move all replicas off a host".into()
        }
        DeployError::PreStopFailed { .. } => "fix the hook; the containers were stopped anyway".into(),
        DeployError::NoGroups { .. } => "add hosts under `x-hosts`, or run `hoist init`".into(),
        DeployError::DrillOnCluster { .. } => "choose an engine that is not in a cluster with `DOCKER_CONTEXT`".into(),
        DeployError::Drill { .. } => "run the drill with `--keep` to inspect the twin".into(),
        DeployError::WholePool { .. } => "run `hoist hosts down` to remove the whole pool".into(),
        DeployError::VolumeMove(error) => return error.hint(),
        DeployError::Backup(error) => error.hint().into(),
DeployError::Unattended(error) => error.hint(),
        DeployError::Upgrade(error) => error.hint(),
        DeployError::NotUpgraded {
            service,
            state: Some(state),
            ..
        } => state.next_commands(service),
        DeployError::NotUpgraded {
            decision: Decision::RollBack,
            runs: true,
            ..
        } => "run `hoist history` to list the revisions that `hoist rollback --to` can restore".into(),
        DeployError::NotUpgraded {
            service, runs: true, ..
        } => {
            format!("run `hoist up --upgrade {service}` to upgrade it in place and keep the previous version")
        }
        DeployError::NotUpgraded { .. } => "run `hoist ps` to list the running services".into(),
        DeployError::UpgradeStopped {
            rolled_back: true, new, ..
        } => format!("fix `{new}` and upgrade again"),
        DeployError::UpgradeStopped { old, new, .. } => {
            format!(
                "fix `{new}` and run the same command again, or revert the upgrade with `hoist upgrade {new} {old}`"
            )
        }
        DeployError::Interrupted { .. } => "run the same command again to continue".into(),
        DeployError::Locked { .. } => {
            "use `--wait-lock` to wait for the other command, or run `hoist unlock` if that command has exited".into()
        }
        DeployError::LockLost { .. } => "run the same command again after other commands have finished".into(),
        DeployError::Content {
            kind: "config" | "secret" | "certificate",
            ..
        } => "fix the file or set the variable, and run the same command again".into(),
        DeployError::Content { .. }
        | DeployError::Hosts { .. }
        | DeployError::LabelReserved { .. }
        | DeployError::Plan(_)
        | DeployError::Steps { .. }
        | DeployError::Silent { .. } => return None,
    })
}

fn of_unattended(error: &UnattendedError) -> u8 {
    match error {
        UnattendedError::NotLocal { .. } | UnattendedError::OnlyInPlace { .. } => 2,
        UnattendedError::NotReplaced { .. } | UnattendedError::OtherSwap { .. } => 15,
        UnattendedError::Restic { .. } => 9,
        UnattendedError::NotSetUp { .. }
        | UnattendedError::NoSnapshot { .. }
        | UnattendedError::NoRepository { .. }
        | UnattendedError::UnknownSnapshot { .. }
        | UnattendedError::UnclearSnapshot { .. }
        | UnattendedError::NothingToReplace { .. }
        | UnattendedError::NotInSnapshot { .. }
        | UnattendedError::AlsoMissing { .. }
        | UnattendedError::OtherHost { .. } => 12,
        UnattendedError::RunFailed { .. } => 32,
        UnattendedError::Unusable { .. } => 34,
        UnattendedError::NoAnswer { .. } | UnattendedError::NoController => 39,
        UnattendedError::NotDelivered { .. } => 1,
    }
}

fn of_backup(error: &BackupError) -> u8 {
    match error {
        BackupError::Unwritable { .. } | BackupError::Sealed { .. } | BackupError::Damaged { .. } => 9,
        BackupError::NoHost { .. } | BackupError::NotSaved { .. } => 12,
        BackupError::Occupied { .. } | BackupError::NotLost { .. } => 15,
        BackupError::HostsMissing { .. } => 35,
        BackupError::NotRead { .. } | BackupError::Differs { .. } => 36,
    }
}

fn of_provider(error: &HostError) -> u8 {
    match error {
        HostError::Cloud(error) if matches!(**error, CloudError::Interrupted { .. }) => interrupt::EXIT_CODE,
        _ => 27,
    }
}

fn of_engine(error: &EngineError) -> u8 {
    match error {
        EngineError::Unreachable { .. }
        | EngineError::Identity { .. }
        | EngineError::Context { .. }
        | EngineError::NoQuorum { .. } => 35,
        EngineError::Call { .. } => 36,
        EngineError::Image { .. } | EngineError::Index { .. } | EngineError::Copy { .. } => 30,
        EngineError::Build { .. } | EngineError::BuildRefused { .. } | EngineError::BuildContext { .. } => 31,
    }
}

fn of_bootstrap(error: &BootstrapError) -> u8 {
    match error {
        BootstrapError::NoSsh { .. } => 20,
        BootstrapError::LoginRefused { .. } => 21,
        BootstrapError::ChangedHostKey { .. } => 22,
        BootstrapError::UnknownHostKey { .. } => 23,
        BootstrapError::NoRoot { .. } => 24,
        BootstrapError::Install { .. } => 25,
        BootstrapError::ApiUnreachable { .. } => 26,
        BootstrapError::Unsupported { .. }
        | BootstrapError::Unprotected { .. }
        | BootstrapError::Obstacle { .. }
        | BootstrapError::DaemonJson { .. }
        | BootstrapError::Step { .. }
        | BootstrapError::FirstContainer { .. } => 28,
        BootstrapError::ApiOpen { .. } | BootstrapError::Trust { .. } => 29,
        BootstrapError::Engine { source, .. } => of_engine(source),
        BootstrapError::OtherName { .. } | BootstrapError::NameTaken { .. } => 12,
        BootstrapError::Cluster { .. } | BootstrapError::MustRejoin { .. } | BootstrapError::AddressOverlap { .. } => {
            37
        }
    }
}

fn of_step(error: &StepError) -> u8 {
    match error {
        StepError::Engine(error) => of_engine(error),
        StepError::ImageMissing { .. } | StepError::Glance { .. } => 30,
        StepError::ServiceFailed { .. }
        | StepError::NotCompleted { .. }
        | StepError::PreStartFailed { .. }
        | StepError::DependencyFailed { .. } => 32,
        StepError::PortTaken { .. } => 33,
        StepError::Unhealthy { .. } | StepError::RouteFailed { .. } => 34,
        StepError::NetworkKept { .. } | StepError::NetworkNotAllocated { .. } => 36,
        StepError::NoHost { .. } | StepError::WaitsForData(_) | StepError::NoAddress { .. } => 38,
        StepError::TimedOut { .. } => 39,
        StepError::UpdateStopped { .. } | StepError::RolledBack { .. } | StepError::Cancelled { .. } => 40,
        StepError::FailsRequests { .. } | StepError::RestoredFails { .. } => 41,
        StepError::PreviousVersionLost { .. } => 12,
        StepError::Ingress(_) => 12,
        StepError::FileConflict { .. } => 9,
        StepError::Interrupted => interrupt::EXIT_CODE,
    }
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
