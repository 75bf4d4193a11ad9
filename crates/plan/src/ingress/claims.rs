//! Defines the ingress routes that services claim, in the format of a label of the Swarm service.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::error::IngressError;
use super::options::{RouteOptions, SecretKind, is_default};
use super::redirects;
use hoist_compose::model::{IngressProtocol, IngressRoute, Project, Service};
use hoist_engine::observation::ObservedService;
use hoist_engine::{labels, models};

/// The ingress routes of one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub project: String,
    /// Name in the Compose file.
    pub service: String,
    /// Name in the cluster and in its DNS.
    pub name: String,
    /// Desired number of replicas. `None`: one on each host.
    pub replicas: Option<u64>,
    pub routes: Vec<ClaimedRoute>,
    /// The service of the same project that this one replaces or has replaced. Both may serve the
    /// same route.
    pub replaces: Option<String>,
    /// The service is about to be removed. Until then, it may serve the same route as another
    /// service of its project.
    pub leaves: bool,
}

/// One ingress route, in the format of the label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimedRoute {
    /// Port of the replicas.
    pub port: u16,
    /// Port of the hosts.
    pub listen: u16,
    pub protocol: RouteProtocol,
    /// Host names of matching requests. Empty: any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// Path prefix of matching requests, without a `/` at the end. `None`: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sticky: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<String>,
    /// Seconds that open requests and connections may take when a router or replica stops.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<u64>,
    /// Name of the secret with the certificate, its chain and its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    #[serde(flatten)]
    pub options: RouteOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RouteProtocol {
    Http,
    Tcp,
}

impl RouteProtocol {
    pub fn as_str(self) -> &'static str {
        match self {
            RouteProtocol::Http => "http",
            RouteProtocol::Tcp => "tcp",
        }
    }
}

impl Claim {
    /// Returns whether one service replaces the other. Then equal routes of both are no conflict.
    pub(super) fn is_of_one_upgrade_with(&self, other: &Claim) -> bool {
        self.supersedes(other) || other.supersedes(self)
    }

    /// Returns whether this service's backend serves the routes that both services have. If each
    /// has replaced the other at some time, their names decide.
    pub(super) fn takes_precedence_over(&self, other: &Claim) -> bool {
        self.supersedes(other) && !(other.supersedes(self) && other.name < self.name)
    }

    fn supersedes(&self, other: &Claim) -> bool {
        let replaces = self.replaces.as_ref() == Some(&other.service) || (other.leaves && !self.leaves);
        self.project == other.project && replaces
    }

    /// Returns the value of the service's label: in format 1 the list of routes. Options need format
    /// 2, which earlier versions of Hoist cannot read. They would serve a route without its guards.
    pub fn label(&self) -> String {
        match self.routes.iter().all(|route| is_default(&route.options)) {
            true => json!(self.routes).to_string(),
            false => json!({"format": 2, "routes": self.routes}).to_string(),
        }
    }
}

impl ClaimedRoute {
    /// Returns whether clients connect with TLS.
    pub fn has_tls(&self) -> bool {
        self.certificate.is_some() || self.options.automatic_tls
    }

    /// Returns whether this is an HTTP route with TLS.
    pub fn is_https(&self) -> bool {
        self.protocol == RouteProtocol::Http && self.has_tls()
    }

    /// Returns the host names, and then those that redirect to them.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.hosts.iter().chain(&self.options.redirect_from)
    }

    /// Returns the names of the certificates that `tls: auto` orders for it.
    pub(super) fn certified_names(&self) -> impl Iterator<Item = &String> {
        let own = self.names().filter(|_| self.options.wildcards.is_empty());
        own.chain(&self.options.wildcards)
    }

    /// Returns the ports of the hosts without which the route does not work. A CA asks on port 80.
    pub fn required_ports(&self) -> impl Iterator<Item = u16> + use<> {
        std::iter::once(self.listen).chain(self.options.issuer.as_ref().map(|_| redirects::PORT))
    }

    /// Returns the names of the project's secrets that the route uses.
    pub fn secrets(&self) -> impl Iterator<Item = (SecretKind, &String)> {
        let all = [
            (SecretKind::Certificate, self.certificate.as_ref()),
            (SecretKind::Users, self.options.users.as_ref()),
            (
                SecretKind::Roots,
                self.options.issuer.as_ref().and_then(|issuer| issuer.ca.as_ref()),
            ),
        ];
        all.into_iter().filter_map(|(kind, name)| Some((kind, name?)))
    }

    /// Returns the routes in the labels of a specification. Routes that cannot be read or are not
    /// allowed count as none, as they do for the routers.
    pub fn of_spec(spec: &models::ServiceSpec) -> Vec<ClaimedRoute> {
        let service = ObservedService {
            name: spec.name.clone().unwrap_or_default(),
            labels: spec.labels.clone().into_iter().flatten().collect(),
            ..ObservedService::default()
        };
        let claim = claims(&[service]).ok().and_then(|mut all| all.pop());
        claim.map(|claim| claim.routes).unwrap_or_default()
    }

    /// Returns whether both routes match the same requests.
    pub fn matches_same_requests(&self, other: &ClaimedRoute) -> bool {
        (self.listen, &self.hosts, &self.path) == (other.listen, &other.hosts, &other.path)
    }

    /// Returns the URL of the route for a host name or address:
    /// `https://shop.example.org:8443/cart`.
    pub fn url(&self, host: &str) -> String {
        let (scheme, usual) = match (self.protocol, self.has_tls()) {
            (RouteProtocol::Tcp, _) => ("tcp", 0),
            (RouteProtocol::Http, true) => ("https", 443),
            (RouteProtocol::Http, false) => ("http", 80),
        };
        let host = match host.contains(':') && !host.starts_with('[') {
            true => format!("[{host}]"),
            false => host.to_owned(),
        };
        let port = match self.listen == usual {
            true => String::new(),
            false => format!(":{}", self.listen),
        };
        format!("{scheme}://{host}{port}{}", self.path.as_deref().unwrap_or_default())
    }
}

/// Returns the routes of a service in the file. `None` if it has none. `digest` returns the keyed
/// digest of a certificate by its key.
pub(crate) fn of_service(
    project: &Project,
    service: &Service,
    replicas: Option<u64>,
    digest: impl Fn(&str) -> Option<String>,
) -> Option<Claim> {
    let routes: Vec<ClaimedRoute> = service
        .ingress
        .iter()
        .enumerate()
        .map(|(index, route)| of_route(project, service, index, route, &digest))
        .collect();
    (!routes.is_empty()).then(|| Claim {
        project: project.name.clone(),
        service: service.name.clone(),
        name: crate::swarm::service_spec::name(&project.name, &service.name),
        replicas,
        routes,
        replaces: None,
        leaves: false,
    })
}

/// Returns the routes of a service in the file, for display. The names of their certificates are
/// only placeholders.
pub fn routes(project: &Project, service: &Service) -> Vec<ClaimedRoute> {
    of_service(project, service, None, |_| None).map_or_else(Vec::new, |claim| claim.routes)
}

fn of_route(
    project: &Project,
    service: &Service,
    index: usize,
    route: &IngressRoute,
    digest: &impl Fn(&str) -> Option<String>,
) -> ClaimedRoute {
    let path = route.path.as_deref().map(|path| path.trim_end_matches('/'));
    let secret = |kind: SecretKind| {
        let digest = digest(&kind.key(&service.name, index)).unwrap_or_default();
        certificate_name(&project.name, &service.name, index, &digest)
    };
    ClaimedRoute {
        port: route.port,
        listen: route.listen,
        protocol: match route.protocol {
            IngressProtocol::Http => RouteProtocol::Http,
            IngressProtocol::Tcp => RouteProtocol::Tcp,
        },
        hosts: route.hosts.clone(),
        path: path.filter(|path| !path.is_empty()).map(str::to_owned),
        sticky: route.sticky,
        health: route.health.clone(),
        drain: route.drain.map(|drain| drain.as_secs()),
        certificate: route.tls.as_ref().map(|_| secret(SecretKind::Certificate)),
        options: RouteOptions::of(project, route, secret),
    }
}

/// Returns the routes of running services, sorted by service name.
///
/// # Errors
///
/// [`IngressError::Unreadable`] if a label cannot be parsed. Another version of Hoist or another
/// program wrote it. [`IngressError::Invalid`] if a value in it is not allowed.
pub fn claims(services: &[ObservedService]) -> Result<Vec<Claim>, IngressError> {
    let mut all = Vec::new();
    for service in services {
        let Some(label) = service.labels.get(labels::INGRESS) else {
            continue;
        };
        let routes = labels::routes_in(label)
            .and_then(serde_json::from_value)
            .map_err(|error| IngressError::Unreadable {
                service: service.name.clone(),
                reason: error.to_string(),
            })?;
        all.push(Claim {
            project: service.labels.get(labels::PROJECT).cloned().unwrap_or_default(),
            service: service.labels.get(labels::SERVICE).unwrap_or(&service.name).clone(),
            name: service.name.clone(),
            replicas: service.replicas,
            routes,
            replaces: service.labels.get(labels::REPLACES).cloned(),
            leaves: false,
        });
    }
    all.iter().try_for_each(super::validate::check)?;
    all.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(all)
}

/// Returns the names of the secrets that the routes of running services use, by their key.
pub fn certificates_in_use(services: &[ObservedService]) -> BTreeMap<String, String> {
    let valid = services
        .iter()
        .flat_map(|service| claims(std::slice::from_ref(service)));
    let mut all = BTreeMap::new();
    for claim in valid.flatten() {
        for (index, route) in claim.routes.into_iter().enumerate() {
            all.extend(
                route
                    .secrets()
                    .map(|(kind, name)| (kind.key(&claim.service, index), name.clone())),
            );
        }
    }
    all
}

/// Returns the key of a route's certificate among the project's secrets.
pub fn certificate_key(service: &str, index: usize) -> String {
    SecretKind::Certificate.key(service, index)
}

/// Returns the name of the secret in the cluster. Swarm allows 64 characters.
pub fn certificate_name(project: &str, service: &str, index: usize, digest: &str) -> String {
    let digest: String = digest.chars().take(12).collect();
    let stem: String = format!("{project}_{service}").chars().take(40).collect();
    format!("{stem}-ingress-{index}_{digest}")
}
