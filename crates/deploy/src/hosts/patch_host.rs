//! Does the work of one host's turn: its patch, if it has one, and its bootstrap.

use super::connect::HostChangeContext;
use crate::error::{HostFailure, HostFailureCause};
use crate::event::HostProgress;
use crate::operator::Operator;
use crate::pool::settings::settings;
use hoist_bootstrap::patch::HostAccess;
use hoist_bootstrap::{BootstrapProgress, BootstrapSettings, OnBootstrapProgress, ReadyHost};
use hoist_engine::Engine;
use hoist_hosts::Host;

/// The work of one host's turn, in this order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostPatch {
    pub packages: bool,
    /// The engine version to install.
    pub install: Option<String>,
    /// Restart the engine, also without an installation.
    pub restart: bool,
    /// The id of the boot that a reboot has to end.
    pub reboot: Option<String>,
}

/// Updates a drained host. `turn` names all hosts of its turn. The bootstrap at the end verifies
/// the engine.
pub(super) async fn update(
    work: &HostChangeContext<'_>,
    host: &Host,
    patch: Option<&HostPatch>,
    turn: &[&str],
    manager: &Engine,
) -> Result<ReadyHost, HostFailure> {
    let no_patch = HostPatch::default();
    let patch = patch.unwrap_or(&no_patch);
    let operator = work.operator;
    let settings = settings(work.project, operator);
    let progress = |progress: BootstrapProgress| operator.report_host(&host.name, HostProgress::Bootstrap(progress));
    let access = access(host, &settings, operator, &progress);
    let failed = |error| failure(host, operator, error);
    if patch.packages {
        Box::pin(access.update_packages()).await.map_err(failed)?;
    }
    // The drain and the packages can take minutes, in which another host may have gone down.
    let allowed = work.wait_until_they_may_stop(turn, Some(manager)).await;
    allowed.map_err(|reason| {
        let name = host.name.clone();
        failure(host, operator, HostFailureCause::NotUpdated { host: name, reason })
    })?;
    match &patch.install {
        Some(version) => Box::pin(access.install_engine(version)).await.map_err(failed)?,
        None if patch.restart => Box::pin(access.request_restart()).await.map_err(failed)?,
        None => {}
    }
    if let Some(boot) = &patch.reboot {
        if patch.restart {
            // An engine that does not start must fail here, while the host is still up.
            Box::pin(work.restart(host)).await?;
        }
        Box::pin(access.reboot(boot)).await.map_err(failed)?;
    }
    Box::pin(work.restart(host)).await
}

/// Returns the means to run the steps of a patch on a host.
pub fn access<'a>(
    host: &'a Host,
    settings: &'a BootstrapSettings,
    operator: &'a Operator,
    progress: OnBootstrapProgress<'a>,
) -> HostAccess<'a> {
    HostAccess {
        host,
        settings,
        runtime_directory: &operator.runtime,
        boot_timeout: operator.service_timeout,
        progress,
    }
}

/// Reports a failed step, and returns it as the failure of its host.
pub fn failure(host: &Host, operator: &Operator, error: impl Into<HostFailureCause>) -> HostFailure {
    operator.report_failure(&host.name, error.into())
}
