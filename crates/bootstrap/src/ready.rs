//! Bootstraps one host: from a bare machine to a running Docker Engine with a verified API.
//!
//! For a host that is already prepared, this takes one SSH connection, two read-only scripts and
//! the verification.
//!
//! Otherwise Hoist writes the configuration files before it installs Docker. The package then
//! starts the engine once, with its final settings. The file `/etc/hoist/unfinished` marks an
//! unfinished run: it exists from the first change until the engine runs with all changes. The next
//! run that finds it repeats every step.

mod engine_api;
mod needed_changes;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use minijinja::context;

use super::docker::install::{DockerAction, install};
use super::docker::verify_api::verify_api;
use super::files::{ApplyMethod, FileChanges, HostFile, settings_before};
use super::pki::{NodeTrust, TrustError, host_certificate};
use super::ssh::session::{ScriptOutput, SshSession};
use super::templates::render;
use super::{
    Api, BootstrapError, BootstrapProgress, BootstrapSettings, CertificateStore, Deferred, DockerSource,
    OnBootstrapProgress, Prepared, ReadyHost,
};
use hoist_engine::{Endpoint, labels};
use hoist_hosts::Host;
use needed_changes::NeededChanges;

/// Pause before a stopped engine of a cluster starts again. Managers mark a node as down after
/// three missed heartbeats of 2 s, each up to 500 ms longer (*swarmkit, dispatcher*). A node that
/// returns at that very moment stays `down`.
pub(super) const NODE_DOWN_AFTER: Duration = Duration::from_secs(8);

pub(super) const WRITING: &str = "writing files";
const STARTING: &str = "starting Docker";
const VERIFYING: &str = "verifying the Docker API";

/// Bootstraps one host, or verifies that it is ready. Callers may run this for all hosts at once,
/// and repeat it after any interruption.
///
/// `certificate_store` is the pool's certificate store, shared by all hosts of the run.
/// `runtime_directory` holds sockets; its path should be short.
///
/// # Errors
///
/// See [`BootstrapError`]: each names the host, and [`BootstrapError::hint`] suggests a solution.
pub fn bootstrap<'a>(
    host: &'a Host,
    settings: &'a BootstrapSettings,
    certificate_store: &'a CertificateStore,
    runtime_directory: &'a Path,
    progress: OnBootstrapProgress<'a>,
) -> BoxFuture<'a, Result<ReadyHost, BootstrapError>> {
    Box::pin(async move {
        let bootstrap = Bootstrap {
            host,
            settings,
            certificate_store,
            runtime_directory,
            source: &DockerSource::default(),
            progress,
        };
        bootstrap.run().await
    })
}

/// Bootstraps one host like [`bootstrap`], but never stops an engine that is in a cluster. Returns
/// [`Prepared::Deferred`] instead.
///
/// # Errors
///
/// Same as [`bootstrap`].
pub fn prepare<'a>(
    host: &'a Host,
    settings: &'a BootstrapSettings,
    certificate_store: &'a CertificateStore,
    runtime_directory: &'a Path,
    progress: OnBootstrapProgress<'a>,
) -> BoxFuture<'a, Result<Prepared, BootstrapError>> {
    Box::pin(async move {
        let bootstrap = Bootstrap {
            host,
            settings,
            certificate_store,
            runtime_directory,
            source: &DockerSource::default(),
            progress,
        };
        bootstrap.prepare().await
    })
}

/// The bootstrap of one host, for callers whose hosts share a [`DockerSource`].
pub struct Bootstrap<'a> {
    pub host: &'a Host,
    pub settings: &'a BootstrapSettings,
    pub certificate_store: &'a CertificateStore,
    pub runtime_directory: &'a Path,
    pub source: &'a DockerSource,
    pub progress: OnBootstrapProgress<'a>,
}

impl Bootstrap<'_> {
    /// Does the work of [`bootstrap`].
    pub fn run(&self) -> BoxFuture<'_, Result<ReadyHost, BootstrapError>> {
        Box::pin(async move { self.carry_out(self.examine().await?).await })
    }

    /// Does the work of [`prepare`].
    pub fn prepare(&self) -> BoxFuture<'_, Result<Prepared, BootstrapError>> {
        Box::pin(async move {
            let work = self.examine().await?;
            match work.why_it_stops().filter(|_| work.survey.state.in_cluster) {
                Some(reason) => self.defer(work, reason).await.map(Prepared::Deferred),
                None => self.carry_out(work).await.map(Prepared::Ready),
            }
        })
    }

    /// Applies the changes and verifies the engine.
    async fn carry_out(&self, mut work: NeededChanges) -> Result<ReadyHost, BootstrapError> {
        let store = self.certificate_store;
        // The record comes first, because it marks the host as the pool's.
        work.report.update(&work.session, store, work.files.new_key).await?;
        if work.files.new_key {
            let signing_ca = store
                .signing_ca(work.trust.record())
                .map_err(|error| self.untrusted(error))?;
            let names = self.names(&work.address);
            let certificate = host_certificate::issue(self.host, &work.session, &signing_ca, &names).await?;
            work.files.add_certificate(work.certificate.insert(certificate));
        }
        let label = serde_json::json!(NodeTrust::new(&work.trust, work.certificate.as_ref()));
        let mut ready = self.start_engine(work).await?;
        ready
            .bootstrap_labels
            .insert(labels::TRUST.to_owned(), label.to_string());
        Ok(ready)
    }

    async fn start_engine(&self, work: NeededChanges) -> Result<ReadyHost, BootstrapError> {
        let NeededChanges {
            session,
            survey,
            action,
            files,
            trust,
            address,
            private_address,
            ..
        } = work;
        let new_member = self.new_group_member(&survey);
        let changed = self.must_change(&survey, &files, &action, new_member);
        if changed {
            self.write(&session, &files).await?;
            if let Some(note) = action.note() {
                (self.progress)(BootstrapProgress::Notice(note));
            }
            install(&session, &action, self.settings, &survey, self.source, self.progress).await?;
            // On a bare host, the package starts the engine with the files that were written above.
            let was_installed = survey.facts.docker_version.is_some();
            let apply_method = match (survey.state.pending, was_installed) {
                (true, _) => ApplyMethod::Restart,
                // Debian's package leaves the former version running.
                (false, true) if action.docker != DockerAction::Nothing => ApplyMethod::Restart,
                (false, true) => files.apply_method(),
                (false, false) => ApplyMethod::Nothing,
            };
            let pause = if survey.state.in_cluster {
                NODE_DOWN_AFTER
            } else {
                Duration::ZERO
            };
            let taken_up = self.activate(&session, &files, new_member, apply_method, pause).await;
            if taken_up.is_err() && apply_method == ApplyMethod::Reload {
                // The engine keeps running with its old settings. Restore the old files, so that
                // its next start does not fail.
                let before = settings_before(&survey.state, &files);
                self.write(&session, &before).await?;
                self.activate(&session, &before, None, ApplyMethod::Reload, Duration::ZERO)
                    .await?;
            }
            taken_up?;
        }

        let endpoint = match self.settings.api {
            Api::Tls => Endpoint::Tls {
                address,
                port: self.settings.port,
                identity: trust.current_identity().map_err(|error| self.untrusted(error))?,
            },
            Api::InsecureTcp => Endpoint::Tcp {
                address: private_address.clone(),
                port: self.settings.port,
            },
            Api::Ssh => return self.ready_over_ssh(session, survey, private_address, changed).await,
        };
        let version = self.verify_api(&session, &endpoint, changed).await?;
        self.verify_first_container(&session, &survey, &endpoint, &version)
            .await?;
        self.ready_host(survey, private_address, endpoint, None, changed, version)
    }

    /// Connects to the engine in its current state, without changing it.
    async fn defer(&self, work: NeededChanges, reason: &'static str) -> Result<Deferred, BootstrapError> {
        (self.progress)(BootstrapProgress::Deferred { reason });
        let NeededChanges {
            session,
            survey,
            trust,
            address,
            private_address,
            ..
        } = work;
        let port = (survey.state.listen.first()).and_then(|listen| listen.rsplit(':').next()?.parse::<u16>().ok());
        let endpoint = match port {
            Some(port) if survey.state.has_tls() => (trust.identity.clone()).map(|identity| Endpoint::Tls {
                address,
                port,
                identity,
            }),
            Some(port) => Some(Endpoint::Tcp {
                address: private_address.clone(),
                port,
            }),
            None => None,
        };
        if let Some(endpoint) = endpoint
            && let Ok(version) = verify_api(&endpoint).await
        {
            let host = self.described(survey, private_address, endpoint, None, version)?;
            return Ok(Deferred {
                reason,
                host: Some(host),
            });
        }
        // The API is unreachable because it is misconfigured or about to change. Root and the group
        // `docker` can still use the engine's Unix socket.
        let Ok(tunnel) = session.forward_docker_socket().await.map(Arc::new) else {
            return Ok(Deferred { reason, host: None });
        };
        let endpoint = Endpoint::Unix {
            socket: tunnel.socket().to_path_buf(),
        };
        let host = match verify_api(&endpoint).await {
            Ok(version) => Some(self.described(survey, private_address, endpoint, Some(tunnel), version)?),
            Err(_) => None,
        };
        Ok(Deferred { reason, host })
    }

    async fn write(&self, session: &SshSession, files: &FileChanges) -> Result<(), BootstrapError> {
        (self.progress)(BootstrapProgress::WritingFiles);
        let values = context! {
            files => files.changed.iter().map(HostFile::as_value).collect::<Vec<_>>(),
            superfluous => files.superfluous.clone(),
            new_key => files.new_key,
        };
        let script = self.rendered("write-files.sh", values, WRITING)?;
        self.succeeded(WRITING, session.run_as_root(WRITING, &script).await?)
    }

    async fn activate(
        &self,
        session: &SshSession,
        files: &FileChanges,
        new_member: Option<&str>,
        apply_method: ApplyMethod,
        pause: Duration,
    ) -> Result<(), BootstrapError> {
        (self.progress)(match apply_method {
            ApplyMethod::Reload => BootstrapProgress::ReloadingDocker,
            ApplyMethod::Nothing | ApplyMethod::Restart => BootstrapProgress::StartingDocker,
        });
        let values = context! {
            sockets => files.sockets.to_vec(),
            user => new_member.unwrap_or_default(),
            restart => if apply_method == ApplyMethod::Restart { "yes" } else { "no" },
            pause => pause.as_secs(),
            reload => if apply_method == ApplyMethod::Reload { "yes" } else { "no" },
        };
        let script = self.rendered("activate.sh", values, STARTING)?;
        self.succeeded(STARTING, session.run_as_root(STARTING, &script).await?)
    }

    fn rendered(&self, name: &str, values: minijinja::Value, step: &'static str) -> Result<String, BootstrapError> {
        render(name, values).map_err(|error| BootstrapError::step(&self.host.name, step, error))
    }

    fn succeeded(&self, step: &'static str, output: ScriptOutput) -> Result<(), BootstrapError> {
        if output.success() {
            return Ok(());
        }
        let message = output.stderr.lines().next_back().map(str::trim).unwrap_or_default();
        // The engine's log line about its failure is more useful than the script's message.
        let cause = output.stdout.lines().rev().find(|line| {
            let signs = ["failed to start daemon", "unable to configure", "Error reconfiguring"];
            signs.iter().any(|sign| line.contains(sign))
        });
        let reason = match (message, cause) {
            ("", None) => "the SSH connection was lost".to_string(),
            (message, Some(cause)) => format!("{message}: {}", cause.trim()),
            (message, None) => message.to_string(),
        };
        Err(output.failure(&self.host.name, step, reason))
    }

    fn untrusted(&self, error: TrustError) -> BootstrapError {
        error.of_pool(&self.settings.pool)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks at compile time that the futures are `Send`, because each host is bootstrapped in its
    /// own task.
    #[expect(dead_code, reason = "only its type matters")]
    fn bootstrap_futures_are_send(
        host: &Host,
        settings: &BootstrapSettings,
        certificate_store: &CertificateStore,
        folder: &Path,
    ) {
        fn require_send<T: Send>(_: T) {}
        require_send(bootstrap(host, settings, certificate_store, folder, &|_| ()));
        require_send(super::prepare(host, settings, certificate_store, folder, &|_| ()));
        require_send(super::super::join(
            "dev",
            &[],
            super::super::JoinOptions::default(),
            &|_, _| (),
        ));
        require_send(crate::reach(host, settings, certificate_store, folder));
    }
}
