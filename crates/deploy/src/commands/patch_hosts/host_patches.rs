//! Decides what `hosts patch` does on each host: updates, another engine, a reboot.
//!
//! Packages and versions show whether a host is done, so a repeated command skips it. A reboot
//! leaves no such sign: [`Reboots`] records the boot that each host has to leave.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use hoist_compose::model::DockerInstall;
use hoist_hosts::patch_status::{OfferedEngine, PatchStatus};
use hoist_plan::engine_releases::Release;

pub use crate::error::EngineRefusal;
pub use crate::hosts::patch_host::HostPatch;

const DOCKER_CE: &str = "docker-ce";
/// Seconds after which a new command no longer continues the reboots of an interrupted one.
const REBOOTS_EXPIRE: i64 = 24 * 60 * 60;

/// The options of the command.
#[derive(Debug, Clone, Default)]
pub struct PatchRequest {
    pub os: bool,
    /// A version or its beginning, such as `29` or `29.1.3`.
    pub engine: Option<String>,
    pub allow_downgrade: bool,
    pub reboot: bool,
}

/// Returns the work for a host. `None` if nothing is due. `rebooted`: an interrupted run of this
/// command has rebooted the host.
///
/// # Errors
///
/// The host cannot or must not get the requested engine.
pub fn patch(
    host: &str,
    request: &PatchRequest,
    source: DockerInstall,
    status: &PatchStatus,
    rebooted: bool,
) -> Result<Option<HostPatch>, EngineRefusal> {
    let mut patch = HostPatch {
        packages: request.os && !status.updates.is_empty(),
        ..HostPatch::default()
    };
    if let Some(version) = &request.engine {
        let installs = must_install(host, version, request.allow_downgrade, source, status)?;
        patch.install = installs.then(|| version.clone());
        patch.restart = installs || status.needs_restart || !is_within(&status.engine, version);
    }
    // The reboot comes last, so that it also starts what was installed after an earlier one.
    let reboots = request.reboot && (!rebooted || patch.packages || patch.restart);
    patch.reboot = reboots.then(|| status.boot.clone());
    Ok((patch != HostPatch::default()).then_some(patch))
}

fn must_install(
    host: &str,
    version: &str,
    allow_downgrade: bool,
    source: DockerInstall,
    status: &PatchStatus,
) -> Result<bool, EngineRefusal> {
    let host = host.to_owned();
    let Some(installed) = &status.installed else {
        return Err(EngineRefusal::NoPackage { host });
    };
    let is_allowed = |package: &str| match source {
        DockerInstall::Auto => true,
        DockerInstall::Distro => package != DOCKER_CE,
        DockerInstall::DockerCe => package == DOCKER_CE,
        DockerInstall::Never => false,
    };
    let allowed = status.offered.iter().filter(|one| is_allowed(&one.package.name));
    let allowed: Vec<&OfferedEngine> = allowed.collect();
    let mut matching = allowed.iter().filter(|one| is_within(&one.package.version, version));
    if is_within(&installed.version, version) {
        return Ok(matching.any(|one| one.newer && one.package.name == installed.name));
    }
    if Release::parse(version) < Release::parse(&installed.version) && !allow_downgrade {
        let installed = installed.version.clone();
        return Err(EngineRefusal::Downgrade { host, installed });
    }
    if matching.next().is_some() || (status.docker_repository && is_allowed(DOCKER_CE)) {
        return Ok(true);
    }
    let mut versions: Vec<&str> = allowed.iter().map(|one| one.package.version.as_str()).collect();
    versions.dedup();
    let offered = match versions.is_empty() {
        true => "none".to_owned(),
        false => versions.join(", "),
    };
    Err(EngineRefusal::NotOffered { host, offered })
}

/// Returns whether `version` begins with the whole numbers of `beginning`.
fn is_within(version: &str, beginning: &str) -> bool {
    let rest = version.strip_prefix(beginning);
    rest.is_some_and(|rest| !rest.starts_with(|character: char| character.is_ascii_digit()))
}

/// The reboots that commands have requested and not finished, by host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reboots(BTreeMap<String, RequestedReboot>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RequestedReboot {
    /// The host's boot at the time of the request.
    boot: String,
    /// Seconds since 1970.
    at: i64,
}

impl Reboots {
    /// Parses a record, and drops the requests that have expired at `now`. An unreadable record is
    /// empty, so its hosts reboot.
    pub fn parse(text: &str, now: i64) -> Reboots {
        let mut found: Reboots = serde_json::from_str(text).unwrap_or_default();
        found.0.retain(|_, one| now.saturating_sub(one.at) < REBOOTS_EXPIRE);
        found
    }

    /// Requests a reboot unless one is requested already. Returns whether that one has happened.
    pub fn request(&mut self, host: &str, boot: &str, now: i64) -> bool {
        let new = RequestedReboot {
            boot: boot.to_owned(),
            at: now,
        };
        self.0.entry(host.to_owned()).or_insert(new).boot != boot
    }

    /// Forgets the request for a host.
    pub fn finish(&mut self, host: &str) {
        self.0.remove(host);
    }

    /// Returns the record as text. `None` if it is empty.
    pub fn text(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| serde_json::json!(self).to_string())
    }
}
