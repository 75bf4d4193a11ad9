//! Defines the trust record of a pool: its CAs by generation and its operators. Pure.
//!
//! Each host and each operator has a copy. The current CA signs the record, and each CA signs its
//! successor. So a host can pass on a newer record, but cannot forge one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::TrustError;
use super::x509::{Certificate, CertificateAuthority, PublicKey, fingerprint};

/// The content of `trust.json`. It has no secrets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TrustRecord {
    pub pool: String,
    /// The fingerprint of the pool key. It distinguishes pools of the same name.
    pub pool_id: String,
    /// Grows with each change.
    pub serial: u64,
    pub ca: Generation,
    /// Oldest first.
    pub former_cas: Vec<Generation>,
    /// The oldest generation that engines may still use. It is that of `ca`, except in a rotation.
    pub oldest_in_use: u64,
    pub operators: Vec<Enrolment>,
    pub revoked: Vec<Enrolment>,
    /// The Unix time until which hosts have certificates for the operators.
    pub signed_until: i64,
    /// During a rotation: the fingerprints of the keys that hosts must replace, by host name.
    pub retired_keys: BTreeMap<String, String>,
    /// Whether `hoist pki migrate` has started and not finished.
    pub migrating: bool,
}

/// One CA of a pool. Number 0 is that of a former version of Hoist, which kept its key on hosts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Generation {
    pub number: u64,
    pub certificate: Certificate,
    /// The signature of the previous CA. `None` for the first CA, and if the previous key was lost.
    endorsement: Option<String>,
}

impl Generation {
    fn endorsed_text(&self) -> String {
        format!("hoist next CA {}\n{}", self.number, self.certificate.pem)
    }

    fn follows(&self, previous: &Generation) -> bool {
        let signature = self.endorsement.as_deref().unwrap_or_default();
        self.number > previous.number && previous.certificate.key.signed_text(&self.endorsed_text(), signature)
    }
}

/// The name and the key of an operator. It is also the content of a signing request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Enrolment {
    /// Usually `user@machine`.
    pub name: String,
    pub key: PublicKey,
}

impl Enrolment {
    /// Returns the fingerprint of name and key, so that an approval covers both.
    pub fn fingerprint(&self) -> String {
        fingerprint(format!("{}\n{}", self.name, String::from(self.key.clone())))
    }

    /// Stands for the machine in the name of a CI pipeline.
    pub const PIPELINE: &str = "ci-pipeline";

    /// Returns the name that `hoist ci create` got, if this is a pipeline.
    pub fn pipeline(&self) -> Option<&str> {
        self.name.strip_suffix(Self::PIPELINE)?.strip_suffix('@')
    }

    /// Converts a text to a name: up to 64 letters, digits and `.@_+-`.
    pub(super) fn valid_name(text: &str) -> String {
        let is_allowed = |character: char| character.is_ascii_alphanumeric() || ".@_+-".contains(character);
        let allowed = text.chars().map(|one| if is_allowed(one) { one } else { '-' });
        allowed.take(64).collect()
    }
}

/// How a record relates to the one that this machine has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    SameOrOlder,
    Newer,
    /// The same pool, with a CA that is neither a known one nor a successor of the current one.
    UnknownCa,
    OtherPool,
}

impl TrustRecord {
    pub(super) fn new(pool: &str, pool_key: &[u8], number: u64, ca: &Certificate, operator: Enrolment) -> TrustRecord {
        TrustRecord {
            pool: pool.to_owned(),
            pool_id: fingerprint(pool_key),
            serial: 0,
            ca: Generation {
                number,
                certificate: ca.clone(),
                endorsement: None,
            },
            former_cas: Vec::new(),
            oldest_in_use: number,
            operators: vec![operator],
            revoked: Vec::new(),
            signed_until: 0,
            retired_keys: BTreeMap::new(),
            migrating: false,
        }
    }

    /// Returns all CAs, newest first.
    pub fn cas(&self) -> impl Iterator<Item = &Generation> {
        std::iter::once(&self.ca).chain(self.former_cas.iter().rev())
    }

    /// Returns the CAs that engines may use, newest first.
    pub fn cas_in_use(&self) -> impl Iterator<Item = &Generation> {
        self.cas().filter(|ca| ca.number >= self.oldest_in_use)
    }

    pub fn is_rotating_ca(&self) -> bool {
        self.oldest_in_use < self.ca.number
    }

    /// Records that all hosts use the current CA and new keys.
    pub fn finish_rotation(&mut self) {
        self.oldest_in_use = self.ca.number;
        self.retired_keys.clear();
        self.migrating = false;
    }

    /// Creates the next CA. `current` is `None` if its key is lost.
    pub(super) fn add_ca(
        &mut self,
        current: Option<&CertificateAuthority>,
        now: i64,
    ) -> Result<CertificateAuthority, TrustError> {
        let number = self.ca.number.saturating_add(1);
        let signing_ca = CertificateAuthority::create(&self.pool, number, now)?;
        let mut next = Generation {
            number,
            certificate: signing_ca.certificate.clone(),
            endorsement: None,
        };
        next.endorsement = current.map(|ca| ca.sign_text(&next.endorsed_text())).transpose()?;
        self.former_cas.push(std::mem::replace(&mut self.ca, next));
        Ok(signing_ca)
    }

    /// Returns how `other` relates to this record.
    pub(super) fn compare(&self, other: &TrustRecord) -> Relation {
        if (&self.pool, &self.pool_id) != (&other.pool, &other.pool_id) {
            return Relation::OtherPool;
        }
        if other.ca == self.ca && other.serial > self.serial {
            return Relation::Newer;
        }
        if self.cas().any(|ca| *ca == other.ca) {
            return Relation::SameOrOlder;
        }
        let links = other.cas().zip(other.cas().skip(1));
        let mut verified = links.take_while(|(next, previous)| next.follows(previous));
        match verified.any(|(_, previous)| *previous == self.ca) {
            true => Relation::Newer,
            false => Relation::UnknownCa,
        }
    }
}

/// A record that its own current CA has signed, with the text of its file.
#[derive(Debug, Clone, PartialEq)]
pub struct SignedRecord {
    pub record: TrustRecord,
    pub(super) text: String,
}

#[derive(Serialize, Deserialize)]
struct RecordFile {
    record: serde_json::Value,
    signature: String,
}

fn signed_text(record: &serde_json::Value) -> String {
    format!("hoist trust record\n{record}")
}

impl SignedRecord {
    pub(super) fn sign(record: TrustRecord, signing_ca: &CertificateAuthority) -> Result<SignedRecord, TrustError> {
        let value = serde_json::json!(record);
        let file = RecordFile {
            signature: signing_ca.sign_text(&signed_text(&value))?,
            record: value,
        };
        let text = format!("{:#}\n", serde_json::json!(file));
        Ok(SignedRecord { record, text })
    }

    /// Reads a file; `None` if its format or its signature is invalid.
    pub(super) fn read(text: &str) -> Option<SignedRecord> {
        let file: RecordFile = serde_json::from_str(text).ok()?;
        let record = TrustRecord::deserialize(&file.record).ok()?;
        let key = &record.ca.certificate.key;
        let is_signed = key.signed_text(&signed_text(&file.record), &file.signature);
        let text = text.to_owned();
        is_signed.then_some(SignedRecord { record, text })
    }
}
