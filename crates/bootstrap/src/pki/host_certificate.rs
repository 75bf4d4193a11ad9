//! Decides when an engine needs a new certificate, and signs a key that its host creates.

use serde::{Deserialize, Serialize};

use super::x509::{Certificate, CertificateAuthority, DAY, PublicKey, date, now};
use super::{HostTrust, Trust};
use crate::{BootstrapError, SshSession};
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;

const CREATE_KEY: &str = include_str!("../../../../provision/pki/create-key.sh");

/// Certificates that expire within this time are renewed. One `up` a year is then enough.
const RENEW_BEFORE: i64 = 400 * DAY;

/// Returns the host's certificate if it can stay. `names` are all names and addresses of the
/// engine.
pub(crate) fn usable(host: &HostTrust, trust: &Trust, names: &[String]) -> Option<Certificate> {
    let certificate = host.certificate.as_ref()?;
    let serves = host.key.as_ref() == Some(&certificate.key)
        && certificate.is_signed_by(&trust.record().ca.certificate)
        && certificate.covers(names)
        && now() < certificate.expires;
    let is_due = NodeTrust::new(trust, Some(certificate)).why_renew(trust).is_some();
    // Without the CA key, an operator keeps working with any valid certificate.
    (serves && !(is_due && trust.ca_key.is_some())).then(|| certificate.clone())
}

/// Makes the host create a key next to its current one, and signs the public part.
pub(crate) async fn issue(
    host: &Host,
    session: &SshSession,
    signing_ca: &CertificateAuthority,
    names: &[String],
) -> Result<Certificate, BootstrapError> {
    let step = "creating the key of the engine";
    let output = session.run_as_root_to_success(step, CREATE_KEY).await?;
    let key = output.stdout.lines().find_map(PublicKey::from_openssh);
    let key = key.ok_or_else(|| BootstrapError::Step {
        host: host.name.clone(),
        step,
        reason: "`ssh-keygen` printed no public key".to_owned(),
        output: output.last_lines(5),
    })?;
    (signing_ca.sign_host(&host.name, names, &key, now())).map_err(|error| error.of_pool(&host.pool))
}

/// The node label `dev.hoist.trust`. It indicates when to examine a host over SSH, and is not
/// trusted.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeTrust {
    pub pool_id: String,
    pub generation: u64,
    /// The fingerprint of the engine's key, and the Unix time at which its certificate expires.
    /// `None` without TLS.
    key: Option<String>,
    pub expires: Option<i64>,
}

impl NodeTrust {
    pub(crate) fn new(trust: &Trust, certificate: Option<&Certificate>) -> NodeTrust {
        NodeTrust {
            pool_id: trust.record().pool_id.clone(),
            generation: trust.record().ca.number,
            key: certificate.map(|certificate| certificate.key.fingerprint()),
            expires: certificate.map(|certificate| certificate.expires),
        }
    }

    pub fn of(node: &ObservedNode) -> Option<NodeTrust> {
        serde_json::from_str(node.labels.get(labels::TRUST)?).ok()
    }

    /// Returns why the host should get a new certificate.
    pub fn why_renew(&self, trust: &Trust) -> Option<String> {
        let (record, key, expires) = (trust.record(), self.key.as_ref()?, self.expires?);
        if self.generation < record.ca.number {
            Some(format!(
                "its certificate is from the CA of generation {}",
                self.generation
            ))
        } else if record.retired_keys.values().any(|retired| retired == key) {
            Some("its key is being rotated".to_owned())
        } else {
            (expires < now() + RENEW_BEFORE).then(|| format!("its certificate expires on {}", date(expires)))
        }
    }
}
