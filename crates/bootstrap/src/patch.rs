//! Runs the steps of `hosts patch` on one host: lists what is due, installs updates and reboots.
//!
//! The scripts are in `provision/patch/`. Each of them continues if Hoist is killed, and
//! [`HostAccess::status`] waits for them.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use super::docker::install::{self, DockerAction, InstallAction};
use super::ready::NODE_DOWN_AFTER;
use super::ssh::session::{ScriptOutput, SshSession};
use super::templates::with_variables;
use super::{
    BootstrapError, BootstrapProgress, BootstrapSettings, DockerSource, OnBootstrapProgress, SharedLogins, facts,
};
use hoist_engine::error::Logged;
use hoist_engine::wait::{Progress as Waiting, wait_until};
use hoist_hosts::Host;
use hoist_hosts::patch_status::{OfferedEngine, Package, PatchStatus};

/// Prints what is due. Variable: `packages`.
pub const STATUS: &str = concat!(
    include_str!("../../../provision/docker-repository.sh"),
    include_str!("../../../provision/patch/packages.sh"),
    include_str!("../../../provision/patch/status.sh")
);
/// Installs the updates of the operating system. Has no variables.
pub const UPGRADE: &str = concat!(
    include_str!("../../../provision/patch/packages.sh"),
    include_str!("../../../provision/patch/upgrade.sh")
);
const BOOT: &str = include_str!("../../../provision/patch/boot.sh");
const REBOOT: &str = include_str!("../../../provision/patch/reboot.sh");
/// Makes the next bootstrap restart the engine.
const MARK_UNFINISHED: &str = "install -d -m 0700 /etc/hoist && : >/etc/hoist/unfinished";

const CHECKING: &str = "checking for updates";
const UPDATING: &str = "updating packages";
const REBOOTING: &str = "rebooting";
/// Time limit of one question to a host that reboots. Its connections may end without notice.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// A host, and what is needed to log in there.
pub struct HostAccess<'a> {
    pub host: &'a Host,
    pub settings: &'a BootstrapSettings,
    pub runtime_directory: &'a Path,
    /// Time limit for a reboot.
    pub boot_timeout: Duration,
    pub progress: OnBootstrapProgress<'a>,
}

impl HostAccess<'_> {
    /// Returns what is due. Waits for a reboot or an installation that an earlier run has begun.
    /// Only with `packages` does it refresh and query the package lists.
    ///
    /// # Errors
    ///
    /// The host does not answer SSH, or one of its package sources does not answer.
    pub async fn status(&self, packages: bool) -> Result<PatchStatus, BootstrapError> {
        let first = self.connect().await?;
        let (session, boot) = match boot_of(&first).await {
            Some(boot) => (first, boot),
            None => {
                // Without root, waiting would not help.
                if let Ok(output) = first.run_as_root(CHECKING, "true").await
                    && output.status == Some(1)
                {
                    return Err(self.failure(CHECKING, &output));
                }
                (self.progress)(BootstrapProgress::Rebooting);
                SharedLogins::current().expect_reboot(self.host).await;
                self.wait_for_boot(None).await?
            }
        };
        if packages {
            (self.progress)(BootstrapProgress::CheckingUpdates);
        }
        let script = with_variables(STATUS, &[("packages", if packages { "yes" } else { "no" })]);
        let script = script.map_err(|error| BootstrapError::step(&self.host.name, CHECKING, error))?;
        let output = session.run_as_root(CHECKING, &script).await?;
        match output.success() {
            true => Ok(parse(boot, &output.stdout)),
            false => Err(self.failure(CHECKING, &output)),
        }
    }

    /// Installs the updates of the operating system, except those of the engine's packages.
    ///
    /// # Errors
    ///
    /// [`BootstrapError::Step`] with the package manager's last lines.
    pub async fn update_packages(&self) -> Result<(), BootstrapError> {
        let session = self.connect().await?;
        (self.progress)(BootstrapProgress::UpdatingPackages);
        let output = session.run_as_root(UPDATING, UPGRADE).await?;
        match output.success() {
            true => Ok(()),
            false => Err(self.failure(UPDATING, &output)),
        }
    }

    /// Installs the newest engine that matches `version`. The next bootstrap starts it.
    ///
    /// # Errors
    ///
    /// [`BootstrapError::Install`].
    pub async fn install_engine(&self, version: &str) -> Result<(), BootstrapError> {
        let session = self.connect().await?;
        let survey = facts::survey(&session, &self.host.name, self.progress).await?;
        let settings = BootstrapSettings {
            version: Some(version.to_owned()),
            ..self.settings.clone()
        };
        let action = InstallAction {
            docker: DockerAction::Install,
            others: Vec::new(),
        };
        install::install(
            &session,
            &action,
            &settings,
            &survey,
            &DockerSource::default(),
            self.progress,
        )
        .await?;
        self.request_restart().await
    }

    /// Makes the next bootstrap restart the engine.
    ///
    /// # Errors
    ///
    /// The host does not answer SSH.
    pub async fn request_restart(&self) -> Result<(), BootstrapError> {
        let session = self.connect().await?;
        let marked = session.run_as_root_to_success("restarting Docker", MARK_UNFINISHED);
        marked.await.map(drop)
    }

    /// Reboots the host, and waits until it answers SSH with another id than `boot`.
    ///
    /// # Errors
    ///
    /// The reboot does not begin, or the host is not back within its time limit.
    pub async fn reboot(&self, boot: &str) -> Result<(), BootstrapError> {
        let session = self.connect().await?;
        (self.progress)(BootstrapProgress::Rebooting);
        let pause = NODE_DOWN_AFTER.as_secs().to_string();
        (session.run_with_variables(REBOOTING, REBOOT, &[("pause", &pause)])).await?;
        drop(session);
        SharedLogins::current().expect_reboot(self.host).await;
        self.wait_for_boot(Some(boot)).await.map(drop)
    }

    /// Waits until the host has a boot id other than `former`. Returns a connection and the id.
    async fn wait_for_boot(&self, former: Option<&str>) -> Result<(SshSession, String), BootstrapError> {
        let ask = || async {
            // Every failure is retried: a host that shuts down refuses logins.
            let session = match SshSession::connect(self.host, self.runtime_directory, ANSWER_LIMIT, &|_| ()).await {
                Ok(session) => session,
                Err(error) => return Ok::<_, Infallible>(Waiting::Pending(error.to_string())),
            };
            Ok(match boot_of(&session).await {
                Some(boot) if Some(boot.as_str()) != former => Waiting::Ready((session, boot)),
                _ => Waiting::Pending("the host has not shut down".to_owned()),
            })
        };
        let waited = wait_until(self.boot_timeout, Duration::from_secs(2), ask).await;
        waited.map_err(|error| BootstrapError::step(&self.host.name, REBOOTING, error))
    }

    async fn connect(&self) -> Result<SshSession, BootstrapError> {
        let on_try = |reason: &str| {
            let reason = Some(reason.to_owned());
            (self.progress)(BootstrapProgress::WaitingForSsh { reason });
        };
        SshSession::connect(self.host, self.runtime_directory, self.settings.ssh_timeout, &on_try).await
    }

    fn failure(&self, step: &'static str, output: &ScriptOutput) -> BootstrapError {
        output.failure(&self.host.name, step, install::reason(output))
    }
}

/// Returns the id of the current boot. `None` if the host shuts down or does not answer.
async fn boot_of(session: &SshSession) -> Option<String> {
    let asked = tokio::time::timeout(ANSWER_LIMIT, session.run_as_root(REBOOTING, BOOT));
    let output = asked.await.logged()?.ok().filter(ScriptOutput::success)?;
    let boot = output.stdout.lines().next_back()?;
    let (kernel, start) = boot.split_once('-')?;
    let is_id = kernel.len() == 8 && start.parse::<u64>().is_ok();
    is_id.then(|| boot.to_owned())
}

/// Parses the output of [`STATUS`].
pub fn parse(boot: String, output: &str) -> PatchStatus {
    let mut status = PatchStatus {
        boot,
        ..PatchStatus::default()
    };
    let package = |name: &str, version: &str| Package {
        name: name.to_owned(),
        // An epoch ends with a colon.
        version: version.split_once(':').map_or(version, |(_, rest)| rest).to_owned(),
    };
    for (key, value) in output.lines().filter_map(|line| line.split_once('=')) {
        match (key, &value.split(' ').collect::<Vec<_>>()[..]) {
            ("engine", _) => status.engine = value.to_owned(),
            ("needs_restart", _) => status.needs_restart = true,
            ("reboot_required", _) => status.reboot_required = true,
            ("docker_repository", _) => status.docker_repository = true,
            ("update", _) => status.updates.push(value.to_owned()),
            ("installed", [name, version]) => status.installed = Some(package(name, version)),
            ("offered", [name, version, age]) => status.offered.push(OfferedEngine {
                package: package(name, version),
                newer: *age == "newer",
            }),
            _ => {}
        }
    }
    status
}
