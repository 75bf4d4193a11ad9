//! Finds conflicts between the ingress routes of services.

use std::collections::BTreeMap;

use super::claims::{Claim, ClaimedRoute, RouteProtocol};
use super::error::IngressError;
use super::redirects;

/// Returns all conflicts, in the order of `claims`.
pub(super) fn clashes(claims: &[Claim]) -> Vec<IngressError> {
    let mut errors = Vec::new();
    let mut kinds: BTreeMap<u16, (&'static str, &Claim)> = BTreeMap::new();
    let mut taken: BTreeMap<(u16, String, String), &Claim> = BTreeMap::new();
    for (claim, route) in claims
        .iter()
        .flat_map(|claim| claim.routes.iter().map(move |route| (claim, route)))
    {
        let kind = kind(route);
        match kinds.get(&route.listen) {
            None => drop(kinds.insert(route.listen, (kind, claim))),
            Some((first, by)) if *first != kind => {
                errors.push(IngressError::Mixed {
                    port: route.listen,
                    first,
                    one: named(by),
                    second: kind,
                    other: named(claim),
                });
                continue;
            }
            Some(_) => {}
        }
        let any = route.hosts.is_empty().then(String::new);
        for host in route.names().chain(&any) {
            let key = (route.listen, host.clone(), route.path.clone().unwrap_or_default());
            match taken.get(&key) {
                None => drop(taken.insert(key, claim)),
                // During a rolling upgrade both services serve the route.
                Some(by) if by.is_of_one_upgrade_with(claim) => {}
                Some(by) => {
                    let (what, one, other) = (describe_route(route, host), named(by), named(claim));
                    let mut both = by.routes.iter().chain([route]);
                    errors.push(if both.any(|own| own.options.redirect_from.contains(host)) {
                        IngressError::RedirectClash { what, one, other }
                    } else {
                        IngressError::Clash { what, one, other }
                    });
                }
            }
        }
    }
    let orders = |claim: &&Claim| claim.routes.iter().any(|route| route.options.issuer.is_some());
    if let Some((first, by)) = kinds.get(&redirects::PORT).filter(|(kind, _)| *kind != "HTTP") {
        errors.extend(claims.iter().filter(orders).map(|claim| IngressError::Mixed {
            port: redirects::PORT,
            first,
            one: named(by),
            second: "HTTP, which `tls: auto` needs,",
            other: named(claim),
        }));
    }
    errors
}

pub(super) fn named(claim: &Claim) -> String {
    format!("service `{}` of project `{}`", claim.service, claim.project)
}

fn kind(route: &ClaimedRoute) -> &'static str {
    match (route.protocol, route.has_tls()) {
        (RouteProtocol::Http, false) => "HTTP",
        (RouteProtocol::Http, true) => "HTTP with TLS",
        (RouteProtocol::Tcp, false) => "TCP",
        (RouteProtocol::Tcp, true) => "TCP with TLS",
    }
}

fn describe_route(route: &ClaimedRoute, host: &str) -> String {
    match (route.protocol, host) {
        (RouteProtocol::Tcp, _) => format!("port {}", route.listen),
        (RouteProtocol::Http, "") => format!("`{}` for any host", route.url("*")),
        (RouteProtocol::Http, host) => format!("`{}`", route.url(host)),
    }
}
