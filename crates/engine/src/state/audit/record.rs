//! Defines the content of an audit record, and its hash.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// One audit record. It has no error message, because those can quote values of the project.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Position in the chain, from 1.
    pub number: u64,
    /// RFC 3339, by the clock of the operator's machine.
    pub at: String,
    /// The common name of the client certificate, or else `user@machine`.
    pub identity: String,
    /// SHA-256 of the client certificate.
    pub fingerprint: Option<String>,
    /// The login name on the operator's machine.
    pub user: String,
    /// The host name of that machine.
    pub machine: String,
    /// The project of the command.
    pub project: String,
    /// The command, without values that may be secret.
    pub command: String,
    /// `started`, `succeeded`, `failed` or `interrupted`.
    pub result: String,
    /// The hash of the previous record.
    pub previous: String,
    /// What has failed, in fixed words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether the project is a preview. Since storage format 12.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_preview: bool,
    /// The commit that the command deploys, as alerts show it. Since storage format 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The fields that a newer version of Hoist has added at the end. The hash covers them.
    #[serde(flatten)]
    pub unknown: serde_json::Map<String, serde_json::Value>,
}

impl AuditRecord {
    /// Returns the SHA-256 of the record's compact JSON.
    pub fn hash(&self) -> String {
        hex::encode(Sha256::digest(self.json()))
    }

    pub(super) fn json(&self) -> String {
        serde_json::json!(self).to_string()
    }
}
