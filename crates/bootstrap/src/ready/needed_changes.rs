//! Decides which changes a host needs before its engine is ready. Changes nothing.

use std::net::IpAddr;
use std::sync::Arc;

use indexmap::IndexSet;

use super::Bootstrap;
use crate::docker::api_addresses;
use crate::docker::install::{DockerAction, InstallAction, install_action};
use crate::facts::{HostSurvey, survey};
use crate::files::{ApplyMethod, FileChanges, needed};
use crate::pki::{Certificate, HostTrust, Trust, TrustError, host_certificate};
use crate::preflight::{check_firewall_backend, check_forwarding, firewall_note, preflight};
use crate::ssh::options::real_address;
use crate::ssh::reach::api_answers;
use crate::ssh::session::SshSession;
use crate::{Api, BootstrapError, BootstrapProgress, Sudo, first_boot};

/// The changes that a host needs, and the data that they were derived from.
pub(super) struct NeededChanges {
    pub session: SshSession,
    pub survey: HostSurvey,
    pub action: InstallAction,
    pub files: FileChanges,
    pub report: HostTrust,
    pub trust: Arc<Trust>,
    /// The engine's certificate, if the API uses TLS and the certificate can stay.
    pub certificate: Option<Certificate>,
    pub address: String,
    pub private_address: String,
}

impl NeededChanges {
    /// Returns why the running engine would have to stop; `None` if it can keep running or is not
    /// running.
    pub fn why_it_stops(&self) -> Option<&'static str> {
        let active = |unit: &str| self.survey.state.units.get(unit).is_some_and(|unit| unit.active);
        if !active("docker.service") {
            return None;
        }
        if self.survey.state.pending {
            return Some("an earlier change of its settings was interrupted");
        }
        if self.action.docker != DockerAction::Nothing {
            return Some("its Docker version changes");
        }
        if self.files.new_key {
            return Some("it gets a new certificate");
        }
        if self.files.apply_method() == ApplyMethod::Restart {
            return Some("its Docker settings change");
        }
        let listens = self.files.sockets.iter().all(|socket| active(socket));
        (!listens).then_some("its API socket is not active")
    }
}

impl Bootstrap<'_> {
    /// Inspects the host and decides which changes it needs. Changes nothing.
    pub(super) async fn examine(&self) -> Result<NeededChanges, BootstrapError> {
        (self.progress)(BootstrapProgress::WaitingForSsh { reason: None });
        let timeout = self.settings.ssh_timeout;
        let session = first_boot::connect(self.host, self.runtime_directory, timeout, self.progress).await?;
        let survey = survey(&session, &self.host.name, self.progress).await?;
        preflight(self.host, &survey)?;
        check_firewall_backend(self.host, self.settings, &survey)?;
        check_forwarding(self.host, self.settings, &survey)?;
        let report = HostTrust::read(&session).await?;
        let trust = self.trust_for(&report).map_err(|error| self.untrusted(error))?;
        let action = install_action(self.settings, &survey).map_err(|reason| BootstrapError::Unsupported {
            host: self.host.name.clone(),
            reason,
        })?;
        let address = real_address(self.host).await;
        let private_address = self.private_address(&survey, &address);

        let tls = self.settings.api == Api::Tls;
        let ca = tls.then_some(trust.record().ca.certificate.pem.as_str());
        let names = self.names(&address);
        let certificate = host_certificate::usable(&report, &trust, &names).filter(|_| tls);
        let files_for = |listen: &[IpAddr]| {
            let mut listen = Vec::from_iter(listen.iter().map(IpAddr::to_string));
            if listen.is_empty() {
                listen.push(private_address.clone());
            }
            let mut files = needed(&self.host.name, self.settings, &survey, ca, &listen)?;
            files.new_key = tls && certificate.is_none();
            Ok::<_, BootstrapError>(files)
        };
        let mut listen = if tls {
            api_addresses::kept(&survey, &address)
        } else {
            Vec::new()
        };
        let mut files = files_for(&listen)?;
        if let Some(other) = api_addresses::of_other_version(&survey, &listen, &resolve(&address).await) {
            // Another address needs a restart, and is no reason for one as long as this machine gets through.
            let restarts = action.docker != DockerAction::Nothing || files.apply_method() == ApplyMethod::Restart;
            if restarts || !api_answers(self.host, self.settings).await {
                listen.push(other);
                files = files_for(&listen)?;
            }
        }
        if files.new_key {
            // Fail before the host is drained.
            (self.certificate_store.signing_ca(trust.record())).map_err(|error| self.untrusted(error))?;
        }
        for note in &files.notes {
            (self.progress)(BootstrapProgress::Notice(note.clone()));
        }
        if self.settings.api == Api::InsecureTcp {
            let warning = format!(
                "anyone who can reach the Docker API at {private_address}:{} has root access to the host",
                self.settings.port
            );
            (self.progress)(BootstrapProgress::Notice(warning));
        }

        if let Some(note) = firewall_note(self.settings, &survey) {
            (self.progress)(BootstrapProgress::Notice(note));
        }
        Ok(NeededChanges {
            session,
            survey,
            action,
            files,
            report,
            trust,
            certificate,
            address,
            private_address,
        })
    }

    /// Checks that the host is the pool's or free, and that this machine may prepare it.
    fn trust_for(&self, report: &HostTrust) -> Result<Arc<Trust>, TrustError> {
        let store = self.certificate_store;
        report.check_owner(store, self.settings.adopt)?;
        store.trust_or_create()?;
        // A newer CA on the host replaces that of this machine, but an older one never does.
        let trust = store.refresh(&[report])?;
        if self.settings.api == Api::Tls {
            trust.current_identity()?;
        }
        Ok(trust)
    }

    fn private_address(&self, survey: &HostSurvey, address: &str) -> String {
        let own = survey.facts.private_address.map(|address| address.to_string());
        self.host
            .private_address
            .clone()
            .or(own)
            .unwrap_or_else(|| address.to_string())
    }

    /// Returns all names and addresses at which clients reach the engine. None comes from the host,
    /// which could otherwise get a certificate for the address of another one.
    pub(super) fn names(&self, address: &str) -> Vec<String> {
        let all = [address, &self.host.login.address, &self.host.name];
        IndexSet::from(all).into_iter().map(str::to_owned).collect()
    }

    /// Returns the login user if it must join the group `docker` to access the engine's socket.
    pub(super) fn new_group_member<'s>(&self, survey: &'s HostSurvey) -> Option<&'s str> {
        let member = survey.state.groups.iter().any(|group| group == "docker");
        let needed = self.settings.api == Api::Ssh && survey.facts.sudo != Sudo::Root && !member;
        needed.then_some(survey.facts.user.as_str())
    }

    pub(super) fn must_change(
        &self,
        survey: &HostSurvey,
        files: &FileChanges,
        action: &InstallAction,
        new_member: Option<&str>,
    ) -> bool {
        let units = &survey.state.units;
        let up = |unit: &str| units.get(unit).is_some_and(|unit| unit.active && unit.enabled);
        survey.state.pending
            || !action.is_nothing()
            || files.new_key
            || !files.changed.is_empty()
            || !files.superfluous.is_empty()
            || new_member.is_some()
            || !up("docker.service")
            || !files.sockets.iter().all(|socket| up(socket))
    }
}

/// Returns the addresses of a name. Behind a jump host, this machine may know none.
async fn resolve(name: &str) -> Vec<IpAddr> {
    let found = tokio::net::lookup_host((name, 0)).await;
    let found = found.inspect_err(|error| tracing::debug!(name, %error, "the name does not resolve"));
    found.into_iter().flatten().map(|address| address.ip()).collect()
}
