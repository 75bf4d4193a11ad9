//! Validates claims. They are read from labels, which Hoist may not have written, and the routers
//! serve all projects.

use super::claims::{Claim, ClaimedRoute, RouteProtocol, certificate_name, claims};
use super::error::IngressError;
use super::render::word;
use crate::swarm::service_spec;
use hoist_compose::model::{Cidr, Project};
use hoist_engine::acme::wildcard_of;
use hoist_engine::labels;
use hoist_engine::observation::{ObservedObject, ObservedService};

/// Maximum number of routes of a service, and of host names of a route.
const MOST: usize = 256;
/// Maximum `drain` in seconds. It delays every change of the routers.
const LONGEST_DRAIN: u64 = 24 * 3600;

/// Returns the valid claims of running services, sorted by name, and an error for each other one.
/// `secrets`: those of all projects.
pub fn valid_claims(services: &[ObservedService], secrets: &[ObservedObject]) -> (Vec<Claim>, Vec<IngressError>) {
    let (mut valid, mut skipped) = (Vec::new(), Vec::new());
    for service in services {
        let read = claims(std::slice::from_ref(service)).and_then(|found| {
            found.iter().try_for_each(|claim| check_certificates(claim, secrets))?;
            Ok(found)
        });
        match read {
            Ok(found) => valid.extend(found),
            Err(error) => skipped.push(error),
        }
    }
    valid.sort_by(|one, other| one.name.cmp(&other.name));
    (valid, skipped)
}

/// Checks everything that does not depend on other objects of the cluster.
pub(super) fn check(claim: &Claim) -> Result<(), IngressError> {
    let is_name = |name: &str| {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        word(name).is_some() && name.len() <= 255 && name.bytes().all(allowed)
    };
    if !is_name(&claim.project)
        || !is_name(&claim.service)
        || claim.name != service_spec::name(&claim.project, &claim.service)
    {
        return Err(invalid(
            claim,
            "its name does not match the project and service in its labels",
        ));
    }
    if !(1..=MOST).contains(&claim.routes.len()) {
        return Err(invalid(claim, &format!("there must be 1 to {MOST} routes")));
    }
    for (index, route) in claim.routes.iter().enumerate() {
        if let Some(key) = invalid_key(claim, index, route) {
            return Err(invalid(
                claim,
                &format!("`x-ingress[{index}].{key}` is malformed or too large"),
            ));
        }
    }
    Ok(())
}

/// Checks that no path was meant as a pattern. Only a new file is refused: running services and
/// revisions may have such paths.
pub(super) fn check_paths(claim: &Claim) -> Result<(), IngressError> {
    match claim
        .routes
        .iter()
        .flat_map(|route| &route.path)
        .find(|path| path.contains("/*") || path.ends_with('*'))
    {
        Some(path) => Err(IngressError::PathPattern {
            service: claim.service.clone(),
            path: path.clone(),
        }),
        None => Ok(()),
    }
}

/// Checks that the file has a zone for DNS-01 if it orders a wildcard. A CNAME may lead to any zone.
pub(super) fn check_wildcards(claim: &Claim, project: &Project) -> Result<(), IngressError> {
    let ordered = claim.routes.iter().filter(|route| route.options.issuer.is_some());
    match ordered
        .flat_map(|route| &route.hosts)
        .find(|name| name.starts_with('*'))
    {
        Some(name) if project.notify.zones.iter().all(|zone| zone.secret.is_none()) => {
            Err(IngressError::WildcardWithoutZone {
                service: claim.service.clone(),
                name: name.clone(),
            })
        }
        _ => Ok(()),
    }
}

/// Returns the first key of a route whose value is invalid.
fn invalid_key(claim: &Claim, index: usize, route: &ClaimedRoute) -> Option<&'static str> {
    let http = route.protocol == RouteProtocol::Http;
    let is_host = |host: &String| http && hoist_compose::is_ingress_host(host);
    let is_path =
        |path: &String| http && path.starts_with('/') && !path.contains(char::is_whitespace) && word(path).is_some();
    let is_own = |name: &String| {
        let digest = name.rsplit('_').next().unwrap_or_default();
        digest.bytes().all(|byte| byte.is_ascii_hexdigit())
            && *name == certificate_name(&claim.project, &claim.service, index, digest)
    };
    let options = &route.options;
    let are_networks = |all: &[String]| {
        all.len() <= MOST
            && all
                .iter()
                .all(|text| Cidr::parse(text).is_some_and(|read| read.to_string() == *text))
    };
    let is_name = |host: &String| is_host(host) && !host.starts_with('*');
    let redirects = options.redirect_from.len() <= MOST
        && route.hosts.first().is_some_and(is_name)
        && options.redirect_from.iter().all(is_name);
    let checks = [
        ("port", route.port > 0),
        ("listen", route.listen > 0),
        ("host", route.hosts.len() <= MOST && route.hosts.iter().all(is_host)),
        ("path", route.path.iter().all(is_path)),
        ("health", route.health.iter().all(is_path)),
        ("drain", route.drain.is_none_or(|drain| drain <= LONGEST_DRAIN)),
        ("basic_auth", options.users.iter().all(|name| http && is_own(name))),
        ("tls", route.secrets().all(|(_, name)| is_own(name))),
        (
            "tls",
            if options.automatic_tls {
                !route.hosts.is_empty()
            } else {
                options.issuer.is_none()
            },
        ),
        (
            "tls",
            options
                .wildcards
                .iter()
                .all(|own| route.names().any(|name| wildcard_of(name) == *own)),
        ),
        ("redirect_from", options.redirect_from.is_empty() || redirects),
        (
            "protocol",
            http || !(options.grpc || options.access_log || options.compress || options.hsts.is_some()),
        ),
        ("allow", are_networks(&options.allow)),
        ("trusted_proxies", are_networks(&options.trusted_proxies)),
    ];
    checks.into_iter().find_map(|(key, valid)| (!valid).then_some(key))
}

/// Checks the owners of the certificates. Their names are not enough, because long ones are cut.
fn check_certificates(claim: &Claim, secrets: &[ObservedObject]) -> Result<(), IngressError> {
    for (_, name) in claim.routes.iter().flat_map(ClaimedRoute::secrets) {
        let secret = secrets.iter().find(|secret| secret.name == *name);
        if secret.and_then(|secret| secret.labels.get(labels::PROJECT)) != Some(&claim.project) {
            return Err(invalid(claim, &format!("its project has no secret `{name}`")));
        }
    }
    Ok(())
}

fn invalid(claim: &Claim, reason: &str) -> IngressError {
    IngressError::Invalid {
        service: claim.name.clone(),
        reason: reason.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn claim(key: &str, value: Value) -> Claim {
        let mut route = json!({"port": 80, "listen": 80, "protocol": "http"});
        route[key] = value;
        Claim {
            project: "shop".to_owned(),
            service: "web".to_owned(),
            name: "shop_web".to_owned(),
            replicas: None,
            routes: vec![serde_json::from_value(route).unwrap()],
            replaces: None,
            leaves: false,
        }
    }

    #[test]
    fn hostile_values_are_refused() {
        for (key, value) in [
            ("hosts", json!(["a }\nlisten x"])),
            ("hosts", json!(["*.(a|b)"])),
            ("hosts", json!(["-f"])),
            ("hosts", json!([""])),
            ("path", json!("-f")),
            ("path", json!("/a\0")),
            ("path", json!("/a".repeat(1000))),
            ("health", json!("/ HTTP/1.1")),
            ("listen", json!(0)),
            ("port", json!(0)),
            ("drain", json!(u64::MAX)),
            ("certificate", json!("bank_web-ingress-0_0123456789ab")),
            ("certificate", json!("shop_web-ingress-0_/../key")),
        ] {
            assert!(check(&claim(key, value.clone())).is_err(), "{key}: {value}");
        }
    }

    #[test]
    fn service_and_certificate_must_belong_to_the_project() {
        let name = "shop_web-ingress-0_0123456789ab";
        let mut claim = claim("certificate", json!(name));
        let secret_of = |project: &str| ObservedObject {
            id: "id".to_owned(),
            name: name.to_owned(),
            labels: [(labels::PROJECT.to_owned(), project.to_owned())].into(),
        };
        assert_eq!(check(&claim), Ok(()));
        assert_eq!(check_certificates(&claim, &[secret_of("shop")]), Ok(()));
        assert!(check_certificates(&claim, &[secret_of("bank")]).is_err());
        assert!(check_certificates(&claim, &[]).is_err());
        claim.name = "bank_web".to_owned();
        assert!(check(&claim).is_err());
    }
}
