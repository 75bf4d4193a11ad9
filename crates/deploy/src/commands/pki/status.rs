//! Runs `pki status`. It reads the hosts over SSH, so it also works when TLS does not.

use super::{known, log_in};
use crate::error::DeployError;
use crate::operator::Operator;
use hoist_bootstrap::pki::{self, Enrolment, HostTrust, Protection, Trust, TrustRecord};
use hoist_compose::Project;

/// One identity of a pool.
#[derive(Debug, Default, PartialEq)]
pub struct PoolIdentity {
    /// `ca`, `host`, `operator` or `request`.
    pub kind: &'static str,
    pub name: String,
    /// The generation of the CA that signed its certificate.
    pub generation: Option<u64>,
    /// Unix time.
    pub expires: Option<i64>,
    pub fingerprint: Option<String>,
    /// One of the values that `docs/manual/operators.md` lists.
    pub state: &'static str,
    pub note: String,
}

/// Lists the CAs, hosts, operators and signing requests of the pool.
///
/// # Errors
///
/// No host answers, or this machine does not know the pool.
pub async fn status(project: &Project, operator: &Operator) -> Result<Vec<PoolIdentity>, DeployError> {
    let (survey, logins) = log_in(project, operator).await?;
    let (trust, reports) = (known(&survey)?, logins.reports());
    let record = trust.record();
    let mut all = cas(&trust);
    for host in &survey.existing {
        let report = reports.iter().find(|report| report.host == host.name);
        let foreign = report.and_then(|report| report.check_owner(&survey.certificate_store, false).err());
        let mut identity = of_host(&host.name, report.copied(), record);
        if let Some(error) = foreign {
            (identity.state, identity.note) = ("untrusted", error.to_string());
        }
        all.push(identity);
    }
    let of_operator = |kind, state, one: &Enrolment| PoolIdentity {
        kind,
        name: one.name.clone(),
        fingerprint: Some(one.fingerprint()),
        state,
        note: if one.key == trust.key { "this machine" } else { "" }.to_owned(),
        ..PoolIdentity::default()
    };
    for one in &record.operators {
        let expires = match one.key == trust.key {
            true => trust.certificates.first().map(|own| own.expires),
            false => reports.iter().find_map(|host| host.operator_expiry(record, one)),
        };
        all.push(PoolIdentity {
            generation: Some(record.ca.number),
            expires,
            ..of_operator("operator", expires.map_or("expired", validity), one)
        });
    }
    all.extend(record.revoked.iter().map(|one| of_operator("operator", "revoked", one)));
    for request in reports.iter().flat_map(|host| &host.requests) {
        let request = of_operator("request", "waiting", request);
        if all.iter().all(|other| other.fingerprint != request.fingerprint) {
            all.push(request);
        }
    }
    Ok(all)
}

fn validity(expires: i64) -> &'static str {
    if expires < pki::now() { "expired" } else { "valid" }
}

fn cas(trust: &Trust) -> Vec<PoolIdentity> {
    let record = trust.record();
    let key = match trust.ca_key {
        None => "key not on this machine",
        Some(Protection::None) => "key on this machine, not encrypted",
        Some(_) => "key on this machine, encrypted",
    };
    let all = record.cas_in_use().map(|ca| {
        let (state, note) = match *ca == record.ca {
            true => (validity(ca.certificate.expires), key),
            false => ("rotating", "run `hoist pki rotate --ca` to finish"),
        };
        PoolIdentity {
            kind: "ca",
            name: record.pool.clone(),
            generation: Some(ca.number),
            expires: Some(ca.certificate.expires),
            fingerprint: Some(ca.certificate.key.fingerprint()),
            state,
            note: note.to_owned(),
        }
    });
    all.collect()
}

fn of_host(name: &str, report: Option<&HostTrust>, record: &TrustRecord) -> PoolIdentity {
    let certificate = report.and_then(|report| report.certificate.as_ref());
    let signer = certificate.and_then(|own| record.cas().find(|ca| own.is_signed_by(&ca.certificate)));
    let fingerprint = certificate.map(|own| own.key.fingerprint());
    let state = match (certificate, signer) {
        _ if report.is_none() => "unreachable",
        (None, _) => "none",
        (_, None) => "untrusted",
        (_, Some(ca)) if *ca != record.ca || record.retired_keys.get(name) == fingerprint.as_ref() => "rotating",
        (Some(own), _) => validity(own.expires),
    };
    PoolIdentity {
        kind: "host",
        name: name.to_owned(),
        generation: signer.map(|ca| ca.number),
        expires: certificate.map(|own| own.expires),
        fingerprint,
        state,
        note: String::new(),
    }
}
