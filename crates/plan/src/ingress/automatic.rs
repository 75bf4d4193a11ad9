//! Lists the names with `tls: auto`, and the state of their certificates.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::NAME;
use super::claims::{Claim, claims};
use crate::controller;
use crate::problem::{Problem, Severity};
use hoist_engine::acme::{Issuer, Wanted};
use hoist_engine::observation::{ObservedIngress, ObservedNode, ObservedService};

/// Returns the names with their CAs. Of several routes with one name, the first decides.
pub fn names(claims: &[Claim]) -> BTreeMap<&String, Option<&Issuer>> {
    let routes = claims
        .iter()
        .flat_map(|claim| &claim.routes)
        .filter(|route| route.options.automatic_tls);
    let mut all = BTreeMap::new();
    for route in routes {
        for name in route.certified_names() {
            let issuer: &mut Option<&Issuer> = all.entry(name).or_default();
            *issuer = issuer.or(route.options.issuer.as_ref());
        }
    }
    all
}

/// Returns the names to order, by their CAs.
pub(crate) fn wanted(claims: &[Claim]) -> Vec<Wanted> {
    let mut by_directory = BTreeMap::new();
    for (name, issuer) in names(claims) {
        let Some(issuer) = issuer else { continue };
        let new = || Wanted {
            issuer: issuer.clone(),
            names: Vec::new(),
        };
        by_directory
            .entry(&issuer.directory)
            .or_insert_with(new)
            .names
            .push(name.clone());
    }
    by_directory.into_values().collect()
}

/// What the routers have for one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateStatus {
    pub name: String,
    pub state: CertificateState,
    /// `None` for a placeholder.
    pub expires: Option<Timestamp>,
    /// Why the last attempt has failed, with the text of the CA.
    pub error: Option<String>,
    pub next_attempt: Option<Timestamp>,
    /// Whether the error says that the name does not lead to the pool.
    pub needs_dns: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateState {
    Valid,
    /// Still valid, but it should have been replaced.
    Overdue,
    Expired,
    /// The CA has issued none yet. Clients get the placeholder, or the certificate of a former CA.
    Pending,
    /// On local hosts, which call no public CA.
    SelfSigned,
}

impl CertificateState {
    pub fn as_str(self) -> &'static str {
        match self {
            CertificateState::Valid => "valid",
            CertificateState::Overdue => "overdue",
            CertificateState::Expired => "expired",
            CertificateState::Pending => "pending",
            CertificateState::SelfSigned => "self-signed",
        }
    }
}

/// Returns the certificates of these services. `now`: seconds since 1970.
pub fn statuses(services: &[ObservedService], ingress: &ObservedIngress, now: i64) -> Vec<CertificateStatus> {
    let valid = |services: &[ObservedService]| {
        let mut all = Vec::from_iter(services.chunks(1).flat_map(claims).flatten());
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    };
    let (own, all) = (valid(services), valid(&ingress.services));
    let (own, wanted, mut all) = (names(&own), wanted(&all), names(&all));
    all.retain(|name, _| own.contains_key(name));
    let routers = ingress.system.iter().find(|found| found.name == NAME);
    let status = |(name, issuer): (&String, Option<&Issuer>)| {
        let mounted = routers.and_then(|routers| ingress.acme.mounted(name, &routers.spec));
        let mounted = mounted.filter(|own| own.directory.is_some());
        let attempts = wanted
            .iter()
            .find(|own| own.names.contains(name))
            .map(|own| ingress.acme.attempts_for(name, own))
            .unwrap_or_default();
        let state = match (mounted, issuer) {
            (None, None) => CertificateState::SelfSigned,
            (None, Some(_)) => CertificateState::Pending,
            (Some(own), _) if own.expires <= now => CertificateState::Expired,
            (Some(own), Some(issuer)) if own.directory.as_ref() != Some(&issuer.directory) => CertificateState::Pending,
            (Some(own), _) if (own.expires - now).saturating_mul(12) < own.expires.saturating_sub(own.stored) => {
                CertificateState::Overdue
            }
            (Some(_), _) => CertificateState::Valid,
        };
        CertificateStatus {
            name: name.clone(),
            state,
            expires: mounted.and_then(|own| Timestamp::from_second(own.expires).ok()),
            next_attempt: Timestamp::from_second(attempts.next)
                .ok()
                .filter(|_| attempts.next > now),
            needs_dns: attempts.seen.is_some(),
            error: attempts.error,
        }
    };
    all.into_iter().map(status).collect()
}

impl CertificateStatus {
    /// Returns what to do about an error that a record for the hosts would not fix.
    pub fn advice(&self) -> Option<String> {
        let (name, error) = (&self.name, self.error.as_ref()?);
        let mut words = error.split([' ', '[', ']']);
        let over_ipv6 = words.find_map(|own| own.trim_end_matches(':').parse::<std::net::Ipv6Addr>().ok());
        if error.contains("acme:error:caa") {
            Some(format!(
                "allow this CA in the CAA records of {name} and of its parent domains"
            ))
        } else if error.contains("externalAccountRequired") || error.contains("external account") {
            Some("set `x-pool.acme.external_account` to the id and the key from your CA, and run `hoist up`".to_owned())
        } else if error.contains("DNS-01") {
            Some("check `x-pool.dns`, and that the CA asks the servers of that zone; the pool keeps trying".to_owned())
        } else {
            let address = over_ipv6.filter(|_| self.needs_dns && error.contains("acme:error"))?;
            Some(format!(
                "the CA prefers IPv6: correct or remove the DNS record `{name}. AAAA {address}`"
            ))
        }
    }

    /// Returns what is wrong with the certificate.
    pub fn problem(&self) -> Option<Problem> {
        let (severity, mut cause) = match (self.state, self.expires) {
            (CertificateState::Valid | CertificateState::SelfSigned, _) if self.error.is_none() => return None,
            (_, None) => (
                Severity::Error,
                "it has no certificate yet, so clients get a self-signed placeholder".to_owned(),
            ),
            (CertificateState::Expired, Some(time)) => {
                (Severity::Error, format!("its certificate has expired at {time}"))
            }
            (_, Some(time)) => (
                Severity::Warning,
                format!("its certificate expires at {time} and is not replaced yet"),
            ),
        };
        cause.extend(self.error.iter().map(|error| format!(": {error}")));
        cause.extend(self.next_attempt.map(|time| format!("; next attempt by {time}")));
        Some(Problem::new(
            severity,
            &self.name,
            cause,
            format!("hoist logs --tail 20 {}", controller::NAME),
        ))
    }
}

/// Returns the problems of these certificates, and of the controller if they need it.
pub fn problems(all: &[CertificateStatus], ingress: &ObservedIngress, nodes: &[ObservedNode]) -> Vec<Problem> {
    let is_missing = all.iter().any(|one| one.state != CertificateState::SelfSigned) && !controller::runs(ingress);
    let missing = is_missing.then(|| controller::missing(nodes, "no certificate is renewed"));
    missing
        .into_iter()
        .chain(all.iter().filter_map(CertificateStatus::problem))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_fits_the_error_of_the_ca() {
        for (error, expected) in [
            (
                "CAA record for a.org prevents issuance (urn:ietf:params:acme:error:caa)",
                "CAA records",
            ),
            (
                "2001:db8::7: Invalid response: 404 (urn:ietf:params:acme:error:unauthorized)",
                "`a.org. AAAA 2001:db8::7`",
            ),
            (
                "no binding (urn:ietf:params:acme:error:externalAccountRequired)",
                "external_account",
            ),
            ("DNS-01: the CA says: No TXT record found", "`x-pool.dns`"),
            (
                "192.0.2.7: Connection refused (urn:ietf:params:acme:error:connection)",
                "none",
            ),
        ] {
            let status = CertificateStatus {
                name: "a.org".into(),
                state: CertificateState::Pending,
                expires: None,
                error: Some(error.into()),
                next_attempt: None,
                needs_dns: true,
            };
            assert!(
                status.advice().as_deref().unwrap_or("none").contains(expected),
                "{error}"
            );
        }
    }
}
