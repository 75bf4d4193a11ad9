//! Verifies a bootstrapped engine: its API accepts only this pool's clients, and it can run a
//! container.

use std::sync::Arc;
use std::time::Duration;

use minijinja::context;

use super::{Bootstrap, STARTING, VERIFYING};
use crate::docker::first_container;
use crate::docker::verify_api::{VerifyError, verify_api};
use crate::facts::HostSurvey;
use crate::pki::TrustError;
use crate::ssh::reach::new_engine;
use crate::ssh::session::SshSession;
use crate::ssh::tunnel::FORWARDING;
use crate::templates::CLOSE_API;
use crate::{BootstrapError, BootstrapProgress, ReadyHost, Tunnel, applied_settings};
use hoist_engine::{Endpoint, RetryPolicy, retry, tls};

/// Retries for a newly opened port that does not answer yet.
const NEW_PORT: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(300),
    longest: Duration::from_millis(300),
    attempts: 100,
    limit: Duration::from_secs(10),
};

impl Bootstrap<'_> {
    pub(super) async fn verify_first_container(
        &self,
        session: &SshSession,
        survey: &HostSurvey,
        endpoint: &Endpoint,
        version: &str,
    ) -> Result<(), BootstrapError> {
        let engine = new_engine(self.host, endpoint)?;
        first_container::verify(&self.host.name, session, survey, &engine, version, self.progress).await
    }

    /// Verifies the API and returns the engine's version. A failure restarts nothing, because its
    /// cause may be on this machine or on the network.
    pub(super) async fn verify_api(
        &self,
        session: &SshSession,
        endpoint: &Endpoint,
        changed: bool,
    ) -> Result<String, BootstrapError> {
        (self.progress)(BootstrapProgress::VerifyingApi);
        let may_answer_later = |error: &VerifyError| changed && matches!(error, VerifyError::Unreachable(_));
        match retry(NEW_PORT, may_answer_later, || verify_api(endpoint)).await {
            Ok(version) => Ok(version),
            Err(VerifyError::Open) => {
                session.run_as_root(VERIFYING, CLOSE_API).await?;
                Err(BootstrapError::ApiOpen {
                    host: self.host.name.clone(),
                    address: self.host.login.address.clone(),
                    port: self.settings.port,
                })
            }
            Err(VerifyError::WrongEngine(reason)) => Err(match tls::refusal(&self.host.name, &reason) {
                Some(reason) => self.untrusted(TrustError::Tls { reasons: vec![reason] }),
                None => session.failed(VERIFYING, reason),
            }),
            Err(VerifyError::Unreachable(reason)) => Err(self.unreachable(session, endpoint, reason).await?),
        }
    }

    /// Distinguishes a port that is blocked on the network from an engine that does not listen.
    async fn unreachable(
        &self,
        session: &SshSession,
        endpoint: &Endpoint,
        reason: String,
    ) -> Result<BootstrapError, BootstrapError> {
        let script = self.rendered("listening.sh", context! { port => self.settings.port }, VERIFYING)?;
        let output = session.run_as_root(VERIFYING, &script).await?;
        if output.stdout.lines().any(|line| line == "listening") {
            let address = match endpoint {
                Endpoint::Tls { address, .. } | Endpoint::Tcp { address, .. } => address.clone(),
                Endpoint::Unix { socket } => socket.display().to_string(),
            };
            return Ok(BootstrapError::ApiUnreachable {
                host: self.host.name.clone(),
                address,
                port: self.settings.port,
                reason: format!("{reason}, though the engine listens there"),
            });
        }
        let reason = format!("nothing listens on port {}", self.settings.port);
        Ok(output.failure(&self.host.name, STARTING, reason))
    }

    pub(super) async fn ready_over_ssh(
        &self,
        session: SshSession,
        survey: HostSurvey,
        private_address: String,
        changed: bool,
    ) -> Result<ReadyHost, BootstrapError> {
        // The groups of a login session never change, so a new group needs a new connection.
        let session = if self.new_group_member(&survey).is_some() {
            SshSession::connect_anew(self.host, self.runtime_directory, self.settings.ssh_timeout, &|_| ()).await?
        } else {
            session
        };
        (self.progress)(BootstrapProgress::VerifyingApi);
        let tunnel = Arc::new(session.forward_docker_socket().await?);
        let socket = tunnel.socket().to_path_buf();
        let endpoint = Endpoint::Unix { socket };
        match verify_api(&endpoint).await {
            Ok(version) => {
                self.verify_first_container(tunnel.session(), &survey, &endpoint, &version)
                    .await?;
                self.ready_host(survey, private_address, endpoint, Some(tunnel), changed, version)
            }
            Err(VerifyError::Unreachable(reason) | VerifyError::WrongEngine(reason)) => {
                Err(BootstrapError::step(&self.host.name, FORWARDING, reason))
            }
            Err(VerifyError::Open) => {
                let reason = "it accepts connections without a certificate";
                Err(BootstrapError::step(&self.host.name, VERIFYING, reason))
            }
        }
    }

    pub(super) fn ready_host(
        &self,
        survey: HostSurvey,
        private_address: String,
        endpoint: Endpoint,
        tunnel: Option<Arc<Tunnel>>,
        changed: bool,
        engine_version: String,
    ) -> Result<ReadyHost, BootstrapError> {
        let ready = self.described(survey, private_address, endpoint, tunnel, engine_version.clone())?;
        (self.progress)(BootstrapProgress::Ready {
            changed,
            engine_version,
        });
        Ok(ReadyHost { changed, ..ready })
    }

    /// Describes the host, with its verified engine, as a [`ReadyHost`].
    pub(super) fn described(
        &self,
        survey: HostSurvey,
        private_address: String,
        endpoint: Endpoint,
        tunnel: Option<Arc<Tunnel>>,
        engine_version: String,
    ) -> Result<ReadyHost, BootstrapError> {
        let engine = new_engine(self.host, &endpoint)?;
        let mut facts = survey.facts;
        facts.docker_version = Some(engine_version);
        Ok(ReadyHost {
            host: self.host.clone(),
            facts,
            private_address,
            endpoint,
            engine,
            tunnel,
            bootstrap_labels: applied_settings::node_labels(self.host, self.settings),
            changed: false,
            was_member: survey.state.in_cluster,
            runtime_directory: self.runtime_directory.to_path_buf(),
        })
    }
}
