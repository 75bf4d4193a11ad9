//! Reads and writes the files that make a host a member of a pool, over SSH. The engine does not
//! read them, so it keeps running.

use std::path::Path;
use std::time::Duration;

use base64::Engine;

use super::record::SignedRecord;
use super::x509::{Certificate, PublicKey, fingerprint, now};
use super::{CertificateStore, Enrolment, TrustError, TrustRecord, client_certificate, ownership};
use crate::templates::with_variables;
use crate::{BootstrapError, ScriptOutput, SshSession, known_cluster};
use hoist_hosts::Host;

const READ: &str = include_str!("../../../../provision/pki/read-trust.sh");
const WRITE: &str = include_str!("../../../../provision/pki/write-trust.sh");
const REQUEST: &str = include_str!("../../../../provision/pki/write-request.sh");
const RELEASE: &str = include_str!("../../../../provision/pki/release.sh");
const ADD_KEY: &str = include_str!("../../../../provision/pki/add-pipeline-key.sh");
const REMOVE_KEYS: &str = include_str!("../../../../provision/pki/remove-pipeline-keys.sh");

/// Time limit for the login to a host that was prepared before.
const LOGIN_LIMIT: Duration = Duration::from_secs(10);

/// What a host reports about its pool. A compromised host can report anything.
#[derive(Default)]
pub struct HostTrust {
    pub host: String,
    /// Whether `/etc/hoist` has any content.
    pub has_files: bool,
    /// `None` if the record is missing or invalid.
    pub signed: Option<SignedRecord>,
    /// The id of the engine's cluster; empty if it cannot be read.
    pub cluster: Option<String>,
    /// The CA whose clients the engine accepts.
    pub ca: Option<Certificate>,
    /// The engine's certificate, and the public part of the key next to it.
    pub certificate: Option<Certificate>,
    pub key: Option<PublicKey>,
    pub requests: Vec<Enrolment>,
    /// The CA key that a former version of Hoist left there. Secret.
    pub unmigrated_ca_key: Option<String>,
    pub(super) operator_certificates: String,
    /// Secret.
    pub(super) stored_pool_key: Vec<u8>,
}

impl HostTrust {
    pub(crate) async fn read(session: &SshSession) -> Result<HostTrust, BootstrapError> {
        let output = run(session, "reading its certificates", READ, &[]).await?;
        let mut found = HostTrust {
            host: session.host().to_owned(),
            ..HostTrust::default()
        };
        for (name, value) in output.stdout.lines().filter_map(|line| line.split_once('=')) {
            let bytes = base64::engine::general_purpose::STANDARD
                .decode(value)
                .unwrap_or_default();
            let text = String::from_utf8(bytes).unwrap_or_default();
            match name {
                "has_files" => found.has_files = true,
                "record" => found.signed = SignedRecord::read(&text),
                // Swarm puts the id of the cluster into the certificates of its nodes.
                "node" => {
                    found.cluster = Some(
                        Certificate::first(&text)
                            .map(|node| node.organization)
                            .unwrap_or_default(),
                    )
                }
                "ca" => found.ca = Certificate::first(&text),
                "certificate" => found.certificate = Certificate::first(&text),
                "key" => found.key = PublicKey::from_openssh(value),
                "request" => found.requests.extend(serde_json::from_str(&text).ok()),
                "ca_key" => found.unmigrated_ca_key = Some(text),
                "operators" => found.operator_certificates = text,
                "pool_key" => found.stored_pool_key = hex::decode(text.trim()).unwrap_or_default(),
                _ => {}
            }
        }
        (found.requests).retain(|request| request.name == Enrolment::valid_name(&request.name));
        Ok(found)
    }

    /// Returns the pool key, if it is the one that the host's record names.
    pub(super) fn pool_key(&self) -> Option<&[u8]> {
        let key = &self.stored_pool_key;
        (self.signed.as_ref()?.record.pool_id == fingerprint(key)).then_some(key)
    }

    /// Returns whether the host is in a pool of this name, and was not removed from it.
    pub fn is_member_of(&self, pool: &str) -> bool {
        self.pool_key().is_some() && self.signed.as_ref().is_some_and(|signed| signed.record.pool == pool)
    }

    /// Returns the CA that a former version of Hoist left there for a pool of this name.
    pub fn unmigrated_ca(&self, pool: &str) -> Option<&Certificate> {
        (self.ca.as_ref()).filter(|ca| self.signed.is_none() && ca.pool() == Some(pool))
    }

    /// Returns the expiry time of the certificate that an operator would fetch from this host now.
    pub fn operator_expiry(&self, record: &TrustRecord, operator: &Enrolment) -> Option<i64> {
        let offered: Vec<_> = Certificate::all(&self.operator_certificates).collect();
        Some(
            client_certificate::select(record, &operator.key, &offered, now())
                .first()?
                .expires,
        )
    }

    /// Checks that Hoist may write to the host for the pool of `store`.
    ///
    /// # Errors
    ///
    /// The host belongs to someone else, or has a CA that this machine does not know.
    pub fn check_owner(&self, store: &CertificateStore, adopt: bool) -> Result<(), TrustError> {
        let trust = store.trust()?;
        let cluster = known_cluster::cluster_id(store.folder());
        let own = ownership::OwnPool {
            name: store.pool(),
            record: trust.as_ref().map(|trust| trust.record()),
            cluster: cluster.as_deref(),
        };
        ownership::check(self, &own, adopt)
    }

    /// Gives the host the current record and the pool key, unless it has them. With `sign`, it also
    /// gets certificates for the operators.
    pub(crate) async fn update(
        &self,
        session: &SshSession,
        store: &CertificateStore,
        sign: bool,
    ) -> Result<(), BootstrapError> {
        let failed = |error: TrustError| error.of_pool(store.pool());
        let trust = store.trust_or_create().map_err(failed)?;
        let is_complete = self.pool_key().is_some() && !(sign && self.operator_certificates.is_empty());
        if self.signed.as_ref() == Some(&trust.signed) && is_complete && self.unmigrated_ca_key.is_none() {
            return Ok(());
        }
        let record = trust.record();
        let signed = sign.then(|| client_certificate::sign_ahead(record, &store.signing_ca(record)?, now()));
        let certificates = signed.transpose().map_err(failed)?.unwrap_or_default();
        let pool_key = hex::encode(store.pool_key().map_err(failed)?.unwrap_or_default());
        let decided: Vec<_> = (record.operators.iter().chain(&record.revoked))
            .map(Enrolment::fingerprint)
            .collect();
        let variables = [
            ("record", trust.signed.text.as_str()),
            ("pool_key", &pool_key),
            ("certificates", &certificates),
            ("decided", &decided.join(" ")),
        ];
        run(session, "writing the trust record", WRITE, &variables)
            .await
            .map(drop)
    }
}

/// An SSH connection to a host, with the host's report.
pub struct HostLogin {
    session: SshSession,
    pub report: HostTrust,
}

impl HostLogin {
    /// Logs in and reads the report. Changes nothing.
    ///
    /// # Errors
    ///
    /// The login fails, or the user cannot become root.
    pub async fn open(host: &Host, runtime_directory: &Path, timeout: Duration) -> Result<HostLogin, BootstrapError> {
        let session = SshSession::connect(host, runtime_directory, timeout.min(LOGIN_LIMIT), &|_| ()).await?;
        let report = HostTrust::read(&session).await?;
        Ok(HostLogin { session, report })
    }

    /// Gives the host the current record, with certificates for its operators.
    ///
    /// # Errors
    ///
    /// As for [`HostTrust::check_owner`], or this machine does not have the CA key.
    pub async fn publish(&self, store: &CertificateStore, adopt: bool) -> Result<(), BootstrapError> {
        (self.report.check_owner(store, adopt)).map_err(|error| error.of_pool(store.pool()))?;
        self.report.update(&self.session, store, true).await
    }

    /// Lets a pipeline log in with this public key, as the same user. Returns the host's public keys.
    ///
    /// # Errors
    ///
    /// The user's `authorized_keys` cannot be written.
    pub async fn admit_pipeline(&self, name: &str, key: &str) -> Result<Vec<String>, BootstrapError> {
        let variables = [("name", name), ("key", key)];
        run_as(
            User::Login,
            &self.session,
            "adding the key of the pipeline",
            ADD_KEY,
            &variables,
        )
        .await?;
        host_keys(&self.session).await
    }

    /// Removes all SSH keys of a pipeline.
    ///
    /// # Errors
    ///
    /// A file with one of them cannot be written.
    pub async fn refuse_pipeline(&self, name: &str) -> Result<(), BootstrapError> {
        run(
            &self.session,
            "removing the key of the pipeline",
            REMOVE_KEYS,
            &[("name", name)],
        )
        .await
        .map(drop)
    }

    /// Leaves a signing request on the host.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub async fn leave_request(&self, request: &Enrolment) -> Result<(), BootstrapError> {
        let (fingerprint, text) = (request.fingerprint(), serde_json::json!(request).to_string());
        let variables = [("fingerprint", fingerprint.as_str()), ("request", &text)];
        run(&self.session, "writing the signing request", REQUEST, &variables)
            .await
            .map(drop)
    }
}

/// Returns the public keys of a host's sshd.
pub(crate) async fn host_keys(session: &SshSession) -> Result<Vec<String>, BootstrapError> {
    // They may be readable only by root.
    let output = run(
        session,
        "reading its SSH host keys",
        "cat /etc/ssh/ssh_host_*_key.pub",
        &[],
    )
    .await?;
    let keys = output
        .stdout
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace().take(2)).join(" "));
    Ok(keys.collect())
}

/// Deletes the pool key and the SSH keys of pipelines and viewers on a machine that has left its pool.
///
/// # Errors
///
/// The login fails, or the user cannot become root.
pub async fn release(host: &Host, runtime_directory: &Path) -> Result<(), BootstrapError> {
    let session = SshSession::connect(host, runtime_directory, LOGIN_LIMIT, &|_| ()).await?;
    run(
        &session,
        "deleting the pool key",
        &[RELEASE, crate::viewers::REMOVE, REMOVE_KEYS].concat(),
        &[("name", "")],
    )
    .await
    .map(drop)
}

enum User {
    Root,
    Login,
}

async fn run(
    session: &SshSession,
    step: &'static str,
    script: &str,
    variables: &[(&str, &str)],
) -> Result<ScriptOutput, BootstrapError> {
    run_as(User::Root, session, step, script, variables).await
}

/// Runs a script. An error quotes only stderr, because stdout may contain keys.
async fn run_as(
    user: User,
    session: &SshSession,
    step: &'static str,
    script: &str,
    variables: &[(&str, &str)],
) -> Result<ScriptOutput, BootstrapError> {
    let script = with_variables(script, variables).map_err(|error| session.failed(step, error))?;
    let output = match user {
        User::Root => session.run_as_root(step, &script).await?,
        User::Login => session.run(step, &script).await?,
    };
    match (output.success(), output.stderr.lines().next_back()) {
        (true, _) => Ok(output),
        (false, reason) => Err(session.failed(step, reason.unwrap_or("the SSH connection was lost"))),
    }
}
