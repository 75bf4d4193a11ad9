//! Signs and selects the client certificates of operators. Pure.
//!
//! A certificate is valid for 30 days. The holder of the CA key signs those of the next year in
//! advance, and hosts store them. An operator fetches the current one over SSH and keeps no later
//! one.

use super::x509::{Certificate, CertificateAuthority, DAY, OPERATOR_VALID, PublicKey};
use super::{TrustError, TrustRecord};

/// How far ahead certificates are signed.
pub(super) const SIGNED_AHEAD: i64 = 360 * DAY;
/// An operator renews a certificate that expires within this time. The next one has started by
/// then.
const RENEW_BEFORE: i64 = 10 * DAY;

/// Returns overlapping certificates for all operators, from `now` to [`TrustRecord::signed_until`],
/// in PEM.
pub(super) fn sign_ahead(
    record: &TrustRecord,
    signing_ca: &CertificateAuthority,
    now: i64,
) -> Result<String, TrustError> {
    let mut all = String::new();
    let mut from = now;
    while from < record.signed_until.min(now + SIGNED_AHEAD) {
        for operator in &record.operators {
            all += &signing_ca.sign_operator(&operator.name, &operator.key, from)?.pem;
        }
        from += OPERATOR_VALID / 2;
    }
    Ok(all)
}

/// Selects for each CA in use the valid certificate of `key` that expires last. Newest CA first.
pub(super) fn select(record: &TrustRecord, key: &PublicKey, offered: &[Certificate], now: i64) -> Vec<Certificate> {
    // The clock of a host may be behind.
    let is_valid = |one: &&Certificate| one.key == *key && one.starts + DAY / 2 <= now && now < one.expires;
    let best = record.cas_in_use().filter_map(|ca| {
        let valid = offered.iter().filter(is_valid);
        valid
            .filter(|one| one.is_signed_by(&ca.certificate))
            .max_by_key(|one| one.expires)
    });
    best.cloned().collect()
}

/// Returns whether the result of [`select`] lacks a certificate of the current CA, or will soon.
pub(super) fn is_due(record: &TrustRecord, selected: &[Certificate], now: i64) -> bool {
    (selected.first()).is_none_or(|one| one.expires < now + RENEW_BEFORE || !one.is_signed_by(&record.ca.certificate))
}
