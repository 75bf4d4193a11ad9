//! Says what a change of the ingress means for clients.

use std::collections::BTreeSet;

use super::claims::{Claim, ClaimedRoute};
use super::system::System;
use super::{NAME, automatic, redirects};
use crate::plan_builder::PlanBuilder;
use crate::swarm::spec_parts;
use hoist_compose::model::{Cidr, GroupProvider, Project};
use hoist_engine::observation::ObservedIngress;
use hoist_engine::{acme, dns, labels};

/// Returns the notes about connections that end. `replaces_routers`: even if they are up to date.
pub(super) fn of_connections(wanted: &System, ingress: &ObservedIngress, replaces_routers: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(routers) = ingress.system.iter().find(|found| found.name == NAME)
        && (replaces_routers || !wanted.routers.is_met_by(routers))
    {
        let container = spec_parts::container(&routers.spec);
        let seconds = container.and_then(|own| own.stop_grace_period).unwrap_or_default() / 1_000_000_000;
        let projects = ingress
            .services
            .iter()
            .filter_map(|found| found.labels.get(labels::PROJECT));
        let projects = Vec::from_iter(BTreeSet::from_iter(projects.map(|name| format!("`{name}`")))).join(", ");
        // Only the routers of former versions end that early.
        let cuts = seconds.unsigned_abs() < super::old_routers::LIFETIME.as_secs();
        notes.extend((cuts && !projects.is_empty()).then(|| format!("the routers are replaced: WebSockets and other long connections to {projects} are cut after {seconds} s")));
    }
    notes
}

/// Returns the interruptions that the change causes.
pub(super) fn outages(wanted: &System, claims: &[Claim], ingress: &ObservedIngress) -> Vec<String> {
    let mut outages = Vec::new();
    for (port, listener) in &wanted.listeners {
        if ingress
            .system
            .iter()
            .any(|found| found.name == listener.service && !listener.is_met_by(found))
        {
            outages.push(format!("the listener of port {port} is replaced: each host in turn refuses new connections until its open ones have ended, for at most 30 s"));
        }
    }
    let before = Vec::from_iter(
        ingress
            .services
            .iter()
            .flat_map(|found| ClaimedRoute::of_spec(&found.spec)),
    );
    for name in automatic::names(claims)
        .into_keys()
        .filter(|name| is_unissued(name, ingress))
    {
        if before
            .iter()
            .any(|route| route.certificate.is_some() && has_name(route, name))
        {
            outages.push(format!(
                "clients refuse {name} from when a placeholder replaces your certificate until the CA has issued one"
            ));
        }
    }
    outages
}

fn is_unissued(name: &str, ingress: &ObservedIngress) -> bool {
    ingress.acme.best(name, None).is_none_or(|own| own.directory.is_none())
}

fn has_name(route: &ClaimedRoute, name: &str) -> bool {
    route.names().any(|own| own == name || *own == acme::wildcard_of(name))
}

/// Adds the notes about the project's routes with TLS.
pub(super) fn of_https(builder: &mut PlanBuilder<'_>, claims: &[Claim], wanted: &System) {
    let (project, ingress) = (builder.project(), &builder.observed().ingress);
    let publisher = redirects::publisher_in(project).or(redirects::publisher(ingress));
    let publisher = publisher.filter(|_| !wanted.listeners.contains_key(&redirects::PORT));
    for claim in claims.iter().filter(|claim| claim.project == project.name) {
        let (mut notes, mut named) = (Vec::new(), BTreeSet::new());
        for route in claim.routes.iter().filter(|route| route.is_https()) {
            let url = route.url(route.hosts.first().map_or("*", String::as_str));
            let holds = |other: &&Claim| other.routes.iter().any(|other| hides_redirect(other, route));
            if let Some(holder) = publisher.or(claims.iter().find(holds).map(|other| &other.name)) {
                notes.push(format!(
                    "`http://` does not redirect to {url}: service `{holder}` has port 80"
                ));
            }
            let is_new = |name: &&String| is_unissued(name, ingress);
            let new = Vec::from_iter(
                route
                    .certified_names()
                    .filter(is_new)
                    .filter(|name| named.insert(*name))
                    .cloned(),
            )
            .join(", ");
            match &route.options.issuer {
                _ if new.is_empty() || !route.options.automatic_tls => {}
                Some(issuer) => notes.push(format!("the pool orders certificates for {new} at {}, under that CA's terms; until then clients get a placeholder", issuer.directory)),
                None => notes.push(format!("local hosts call no public CA, so {url} has a self-signed certificate")),
            }
            let has_zone = |name: &String| {
                project
                    .notify
                    .zones
                    .iter()
                    .any(|zone| zone.secret.is_some() && dns::is_within(name, &zone.name))
            };
            let needs_port = !route
                .certified_names()
                .all(|name| name.starts_with('*') || has_zone(name));
            if route.options.issuer.as_ref().is_some_and(|issuer| issuer.ca.is_none())
                && is_narrow(project)
                && needs_port
            {
                notes.push("`publish_to` locks the CA out: `tls: auto` needs port 80 open to `0.0.0.0/0`; limit clients with `allow` of the route instead".to_owned());
            }
        }
        for note in notes {
            builder.note(note, Some(format!("services.{}.x-ingress", claim.service)));
        }
    }
}

/// Returns whether a route gets the plain requests for the first name of one with TLS.
fn hides_redirect(other: &ClaimedRoute, secure: &ClaimedRoute) -> bool {
    let folder = |route: &ClaimedRoute| format!("{}/", route.path.as_deref().unwrap_or_default());
    let has_host = other.hosts.is_empty() || secure.hosts.first().is_some_and(|name| has_name(other, name));
    other.listen == redirects::PORT && (other.has_tls() || (has_host && folder(secure).starts_with(&folder(other))))
}

/// Returns whether parts of the internet cannot reach the pool. A load balancer may pass them on.
fn is_narrow(project: &Project) -> bool {
    let of_clouds = project.hosts.values().filter_map(|group| match &group.provider {
        GroupProvider::Openstack(own) => Some(&own.publish_to),
        _ => None,
    });
    let is_open = |networks: &Vec<Cidr>| networks.iter().any(|network| network.prefix == 0);
    project.pool.ingress.trusted_proxies.is_empty() && !of_clouds.chain(&project.pool.firewall.publish_to).all(is_open)
}
