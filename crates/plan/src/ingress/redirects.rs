//! Decides whether the ingress holds port 80 to redirect plain HTTP to routes with TLS.
//!
//! No file asks for that port, so it yields to every other use of it.

use super::claims::{Claim, ClaimedRoute, RouteProtocol};
use hoist_compose::Project;
use hoist_compose::model::Protocol;
use hoist_engine::observation::ObservedIngress;

pub const PORT: u16 = 80;
/// The config that exists while the last attempt to get the port has failed. Without it, each `up`
/// would try again.
pub const PORT_TAKEN: &str = "hoist-ingress-80-taken";

/// Returns whether a route needs redirects, and no route uses the port for another protocol.
pub(super) fn are_possible(claims: &[Claim]) -> bool {
    let routes = || claims.iter().flat_map(|claim| &claim.routes);
    let mut here = routes().filter(|route| route.listen == PORT);
    routes().any(|route| route.is_https())
        && here.all(|route| route.protocol == RouteProtocol::Http && !route.has_tls())
}

/// Makes the routes that get `tls: auto` keep serving HTTP until they have their certificates. `running`: the present
/// routes of the service. A password is never asked for without TLS.
pub(crate) fn keep_plain(claim: &mut Claim, running: &[ClaimedRoute]) {
    for route in &mut claim.routes {
        let options = &route.options;
        if !route.is_https() || options.issuer.is_none() || options.users.is_some() || !options.wildcards.is_empty() {
            continue;
        }
        let was_plain = |name: &&String| {
            running.iter().filter(|former| former.path == route.path).any(|former| {
                let is_plain = former.protocol == RouteProtocol::Http && !former.has_tls() && former.listen == PORT;
                is_plain && (former.hosts.is_empty() || former.names().any(|other| other == *name))
                    || former.options.formerly_plain.contains(name)
            })
        };
        route.options.formerly_plain = route.names().filter(was_plain).cloned().collect();
    }
}

/// Returns the Swarm service that publishes the port.
pub fn publisher(ingress: &ObservedIngress) -> Option<&String> {
    let found = ingress
        .published
        .iter()
        .find(|port| port.published == PORT && port.protocol == "tcp");
    found.map(|port| &port.service)
}

/// Returns the service of the file that publishes the port.
pub(super) fn publisher_in(project: &Project) -> Option<&String> {
    let mut services = project.services.values();
    let found = services.find(|service| {
        service
            .ports
            .iter()
            .any(|port| port.published == Some(PORT) && port.protocol == Protocol::Tcp)
    });
    found.map(|service| &service.name)
}
