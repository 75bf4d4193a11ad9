//! Errors about the identities of a pool.

use std::path::Path;

use super::x509::date;
use crate::BootstrapError;

/// Why this machine cannot use a pool or one of its hosts. Times are Unix times.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum TrustError {
    /// The hosts belong to a pool of this name that this machine does not know.
    #[error("the pool already exists on the hosts, but this machine is not enrolled")]
    NotEnrolled,
    #[error("the CA (generation {generation}) has not signed the key of this machine")]
    NotApproved { generation: u64 },
    #[error("operator `{name}` was revoked, and the pool has a new CA (generation {generation})")]
    Revoked { name: String, generation: u64 },
    #[error("the CA of host `{host}` (generation {other}) differs from the CA of this machine (generation {own})")]
    OtherCa { host: String, own: u64, other: u64 },
    #[error("the certificate of this machine has expired, and no host has returned a new one")]
    NotRenewed,
    #[error("its CA expired on {}", date(*expired))]
    CaExpired { expired: i64 },
    #[error("this machine does not have the key of the CA (generation {generation})")]
    NoCaKey { generation: u64 },
    #[error("the key of its CA is encrypted: {reason}")]
    CaKeyLocked { reason: String },
    #[error("the pool was created by an older version of Hoist and is not migrated yet")]
    NotMigrated,
    /// `adoptable` indicates whether `--adopt` would take the host over.
    #[error("host `{host}` {owner}; Hoist has not changed the host")]
    ForeignHost {
        host: String,
        owner: String,
        adoptable: bool,
    },
    /// One reason for each host, which names the host.
    #[error("TLS failed: {}", reasons.join("; "))]
    Tls { reasons: Vec<String> },
    /// A command of `hoist pki` or `hoist hosts trust` cannot do what was asked.
    #[error("{reason}")]
    Refused { reason: String, hint: &'static str },
    /// A key or certificate cannot be created, read or written.
    #[error("{reason}")]
    Unusable { reason: String },
}

impl TrustError {
    pub(super) fn unusable(reason: impl std::fmt::Display) -> TrustError {
        TrustError::Unusable {
            reason: reason.to_string(),
        }
    }

    /// Returns a function that converts the error of an `action`, such as `read`, on a file.
    pub(super) fn of_file(action: &str, path: &Path) -> impl FnOnce(std::io::Error) -> TrustError {
        move |error| TrustError::unusable(format!("cannot {action} {}: {error}", path.display()))
    }

    /// Adds the name of the pool.
    pub fn of_pool(self, pool: &str) -> BootstrapError {
        BootstrapError::Trust {
            pool: pool.to_owned(),
            problem: self,
        }
    }

    /// Returns what the user can do about the error.
    pub fn hint(&self) -> &'static str {
        match self {
            TrustError::NotEnrolled => {
                "if the pool is yours, run `hoist hosts trust`; if you expected new hosts, find out who created \
                 /etc/hoist on them"
            }
            TrustError::NotApproved { .. } | TrustError::Revoked { .. } => {
                "run `hoist hosts trust`, and ask the holder of the CA key to approve the request; if no machine has \
                 that key any more, run `hoist pki rotate --ca --adopt`"
            }
            TrustError::OtherCa { .. } => {
                "if an operator has replaced the CA, run `hoist hosts trust --adopt` and verify the fingerprint with \
                 that operator; otherwise treat the host as compromised"
            }
            TrustError::NotRenewed => {
                "check that `hoist hosts ssh` works and that the clock is right; then ask the holder of the CA key to \
                 run `hoist up`, which signs new certificates"
            }
            TrustError::CaExpired { .. } => "run `hoist pki rotate --ca`, which needs only SSH and the CA key",
            TrustError::NoCaKey { .. } => {
                "run the command on a machine that has the key; if the key is lost, run `hoist pki rotate --ca --adopt`"
            }
            TrustError::CaKeyLocked { .. } => {
                "set `HOIST_CA_PASSPHRASE`, or check the commands that you gave to `hoist pki protect`"
            }
            TrustError::NotMigrated => "run `hoist pki migrate`, which shows its steps first",
            TrustError::ForeignHost { adoptable: true, .. } => {
                "check its address in `x-hosts`; if the host is yours, use `--adopt` to take it over"
            }
            TrustError::ForeignHost { .. } => {
                "check its address in `x-hosts`, or remove it from its pool first; if another operator has recreated \
                 this pool, run `hoist hosts trust --adopt`"
            }
            TrustError::Tls { .. } => {
                "check the clocks and `hoist pki status`; `hoist up` renews expired certificates, and `hoist pki \
                 rotate --host HOST` replaces the certificate of a host"
            }
            TrustError::Refused { hint, .. } => hint,
            TrustError::Unusable { .. } => {
                "check the files of the pool in the state directory, or restore them from a backup: \
                 docs/manual/operators.md lists them"
            }
        }
    }
}

impl From<rcgen::Error> for TrustError {
    fn from(error: rcgen::Error) -> Self {
        TrustError::unusable(format!("a key or certificate is invalid: {error}"))
    }
}
