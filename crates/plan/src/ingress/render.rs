//! Renders the HAProxy configurations of routers and listeners from the templates in
//! `provision/ingress/`.
//!
//! Sorts the rules as HAProxy needs them. Every value that a template prints passes through
//! [`word`], so no value can add a word or a line.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use minijinja::value::Value;
use minijinja::{AutoEscape, Environment, ErrorKind, UndefinedBehavior, context, syntax::SyntaxConfig};

use super::claims::{Claim, ClaimedRoute, RouteProtocol};
use super::former_names::FormerNames;
use super::{NAME, automatic, redirects};
use hoist_engine::traffic;

/// The end of the healthcheck of the ingress containers. Avoid changing its text: Swarm would replace
/// the listeners of existing pools, which briefly closes their ports.
pub(super) const READY: &str = include_str!("../../../../provision/ingress/ready.sh");

const TEMPLATES: [(&str, &str); 7] = [
    (
        "forwarded.cfg",
        include_str!("../../../../provision/ingress/forwarded.cfg.j2"),
    ),
    (
        "options.cfg",
        include_str!("../../../../provision/ingress/options.cfg.j2"),
    ),
    (
        "discovery.cfg",
        include_str!("../../../../provision/ingress/discovery.cfg.j2"),
    ),
    (
        "first-listener.cfg",
        include_str!("../../../../provision/ingress/first-listener.cfg.j2"),
    ),
    ("host.cfg", include_str!("../../../../provision/ingress/host.cfg.j2")),
    (
        "router.cfg",
        include_str!("../../../../provision/ingress/router.cfg.j2"),
    ),
    (
        "listener.cfg",
        include_str!("../../../../provision/ingress/listener.cfg.j2"),
    ),
];

/// The monitoring port in a container. If a route uses it, the next free port is taken.
const MONITOR: u16 = 8404;
/// Number of routers that one listener forwards connections to. With more hosts the load is still
/// shared, because listeners use different routers.
const ROUTERS_OF_A_LISTENER: u16 = 8;
/// Minimum number of server slots for replicas, so that scaling up to half of it keeps the configuration.
const LEAST_SLOTS: u64 = 128;
/// Maximum number of server slots, so that one service cannot exhaust the memory of the routers.
const MOST_SLOTS: u64 = 2048;
/// Maximum length of a value in bytes.
const LONGEST_WORD: usize = 1024;

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(environment);

/// Returns a monitoring port that is not in `listens`.
pub(super) fn monitor(listens: &[u16]) -> u16 {
    (MONITOR..u16::MAX)
        .find(|port| !listens.contains(port))
        .unwrap_or(MONITOR)
}

/// Returns the next such port, for HAProxy's statistics.
fn statistics(listens: &[u16]) -> u16 {
    monitor(&[listens, &[monitor(listens)]].concat())
}

/// Renders the configuration of the routers. `claims`: valid and without conflicts. `nodes`: number
/// of hosts in the cluster, and so of the replicas of a global service.
pub(super) fn router(claims: &[Claim], nodes: u64, former: &FormerNames) -> String {
    let routes: Vec<(&Claim, usize, &ClaimedRoute)> = claims
        .iter()
        .flat_map(|claim| {
            claim
                .routes
                .iter()
                .enumerate()
                .map(move |(index, route)| (claim, index, route))
        })
        .filter(|(claim, _, route)| !has_successor_with_route(claims, claim, route))
        .collect();
    let mut listens: Vec<u16> = routes.iter().map(|(_, _, route)| route.listen).collect();
    let has_redirects = redirects::are_possible(claims);
    listens.extend(has_redirects.then_some(redirects::PORT));
    listens.sort_unstable();
    listens.dedup();
    let listeners: Vec<Value> = listens
        .iter()
        .map(|port| {
            let here = || routes.iter().filter(|(_, _, route)| route.listen == *port);
            let protocol = here()
                .next()
                .map_or(RouteProtocol::Http, |(_, _, route)| route.protocol);
            let mut certificates: Vec<String> = here().filter_map(|(_, _, route)| route.certificate.clone()).collect();
            certificates.sort();
            certificates.dedup();
            let redirects = has_redirects && *port == redirects::PORT;
            let redirected = routes.iter().filter(|(_, _, route)| redirects && route.is_https());
            let served = here().chain(redirected);
            let mut rules = Vec::from_iter(
                served
                    .clone()
                    .flat_map(|(claim, index, route)| rules(claim, *index, route, *port)),
            );
            // A TCP route knows no names, and gets all connections to its port.
            let for_any_name =
                (served.clone()).filter(|(_, _, route)| route.hosts.is_empty() && route.protocol != RouteProtocol::Tcp);
            for (name, project) in &former.0 {
                if for_any_name.clone().any(|(claim, ..)| claim.project != *project) {
                    rules.push(RoutingRule::refusing(name));
                }
            }
            rules.sort();
            // A CA follows the redirect of a proxy that forces HTTPS.
            let is_asked = redirects || *port == 443;
            let names = automatic::names(claims)
                .into_iter()
                .filter(|(name, issuer)| is_asked && issuer.is_some() && !name.starts_with('*'));
            context! {
                port,
                protocol => protocol.as_str(),
                tls => here().any(|(_, _, route)| route.has_tls()),
                certificates,
                automatic => here().any(|(_, _, route)| route.options.automatic_tls),
                challenged => Vec::from_iter(names.map(|(name, _)| name.clone())),
                logs => served.clone().any(|(_, _, route)| route.options.access_log),
                routes => Vec::from_iter(rules.iter().map(RoutingRule::value)),
            }
        })
        .collect();
    let backends: Vec<Value> = routes
        .iter()
        .map(|(claim, index, route)| {
            context! {
                name => backend(claim, *index),
                key => traffic::Route::new(&claim.project, &claim.service, &serde_json::json!(route)).key,
                service => claim.name.as_str(),
                port => route.port,
                protocol => route.protocol.as_str(),
                grpc => route.options.grpc,
                options => options(claim, route),
                sticky => route.sticky,
                health => route.health.as_deref(),
                health_host => health_host(route),
                slots => slots(claim.replicas.unwrap_or(nodes)),
                others => others(claims, claim, route, nodes),
            }
        })
        .collect();
    render(
        "router.cfg",
        context! {
            monitor => monitor(&listens),
            statistics => statistics(&listens),
            bounds => traffic::BOUNDS.to_vec(),
            listeners,
            backends,
            trusted => proxies(claims, |_| true),
        },
    )
}

fn options(claim: &Claim, route: &ClaimedRoute) -> Value {
    let options = &route.options;
    let guards_a_path =
        |one: &ClaimedRoute| one.path.is_some() && (one.options.users.is_some() || !one.options.allow.is_empty());
    let usual_port = if route.has_tls() { 443 } else { 80 };
    context! {
        plain_paths => route.protocol == RouteProtocol::Http && claim.routes.iter().any(guards_a_path),
        access_log => options.access_log,
        compress => options.compress,
        allow => options.allow.clone(),
        redirect_from => options.redirect_from.clone(),
        name => route.hosts.first().map(String::as_str),
        https => route.is_https(),
        awaited => (options.formerly_plain.iter().map(|name| hoist_engine::acme::variable_of(name))).collect::<Vec<_>>(),
        port => (route.listen != usual_port).then_some(route.listen),
        hsts => options.hsts,
        users => options.users.as_deref(),
        stripped => route.path.as_ref().filter(|_| options.strip_path).map(String::len),
    }
}

/// Returns the trusted proxies of the selected routes. Projects share the ports, so they apply to all.
fn proxies(claims: &[Claim], is_selected: impl Fn(&&ClaimedRoute) -> bool) -> Vec<String> {
    let routes = claims.iter().flat_map(|claim| &claim.routes).filter(is_selected);
    Vec::from_iter(BTreeSet::from_iter(
        routes.flat_map(|route| route.options.trusted_proxies.clone()),
    ))
}

/// The forms of a listener. Each serves any route.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ListenerKind {
    Plain,
    Https,
    /// That of the first release, which gives all their digest.
    First,
}

/// Renders the configuration of the listener for a port.
pub(super) fn listener(
    port: u16,
    kind: ListenerKind,
    claims: &[Claim],
    balancer: Option<hoist_compose::model::Cidr>,
) -> String {
    let mut balancers = proxies(claims, |route| route.options.proxy_protocol);
    balancers.extend(balancer.map(|subnet| subnet.to_string()));
    let https = kind == ListenerKind::Https;
    let values = context! { monitor => monitor(&[port]), port, routers => NAME, slots => ROUTERS_OF_A_LISTENER, https, balancers };
    match kind {
        ListenerKind::First => render("first-listener.cfg", values),
        _ => render("listener.cfg", values),
    }
}

/// Returns whether a service that replaces this one has the same route. One backend then serves the
/// route for both.
fn has_successor_with_route(claims: &[Claim], claim: &Claim, route: &ClaimedRoute) -> bool {
    let mut before = claims.iter().filter(|other| other.takes_precedence_over(claim));
    before.any(|other| other.routes.iter().any(|same| same.matches_same_requests(route)))
}

/// Returns the services whose replicas serve a route in addition to those of this claim.
fn also_serving<'a>(
    claims: &'a [Claim],
    claim: &'a Claim,
    route: &'a ClaimedRoute,
) -> impl Iterator<Item = (&'a Claim, &'a ClaimedRoute)> {
    let others = claims.iter().filter(|other| claim.takes_precedence_over(other));
    others.filter_map(|other| {
        Some((
            other,
            other.routes.iter().find(|same| same.matches_same_requests(route))?,
        ))
    })
}

fn others(claims: &[Claim], claim: &Claim, route: &ClaimedRoute, nodes: u64) -> Vec<Value> {
    let others = also_serving(claims, claim, route).map(|(other, route)| {
        let slots = slots(other.replicas.unwrap_or(nodes));
        context! { service => other.name.as_str(), port => route.port, grpc => route.options.grpc, slots }
    });
    others.collect()
}

/// Returns the routers' variable `IDLE`: the backends whose services have no replicas, each between commas.
pub(super) fn idle(claims: &[Claim]) -> String {
    let is_idle = |claim: &Claim| claim.replicas == Some(0);
    let mut list = ",".to_owned();
    for claim in claims.iter().filter(|claim| is_idle(claim)) {
        for (index, route) in claim.routes.iter().enumerate() {
            if also_serving(claims, claim, route).all(|(other, _)| is_idle(other)) {
                list += &(backend(claim, index) + ",");
            }
        }
    }
    list
}

fn backend(claim: &Claim, index: usize) -> String {
    format!("{}.{index}", claim.name)
}

/// Returns the number of server slots. While replicas are replaced, there are up to twice as many.
fn slots(replicas: u64) -> u64 {
    replicas
        .saturating_mul(2)
        .min(MOST_SLOTS)
        .next_power_of_two()
        .max(LEAST_SLOTS)
}

/// Returns the host name for health checks. A replica may reject requests for other names.
pub(super) fn health_host(route: &ClaimedRoute) -> &str {
    route
        .hosts
        .iter()
        .map(String::as_str)
        .find(|host| !host.starts_with('*'))
        .unwrap_or("localhost")
}

/// A routing rule of a listening port. The sort order is the order of evaluation: the most specific
/// rule first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RoutingRule<'a> {
    names: Names,
    /// A route of the port itself wins over a redirect.
    redirects: bool,
    /// 0 for a host name, 1 for a pattern, 2 for any host.
    width: u8,
    /// Longer ones come first.
    shortness: std::cmp::Reverse<usize>,
    host: &'a str,
    path: &'a str,
    /// Of two redirects for the same requests, that to port 443 wins.
    is_unusual: bool,
    backend: String,
}

/// The host names that a rule is for, in the order of evaluation.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Names {
    Claimed,
    Former,
    Any,
}

fn rules<'a>(claim: &Claim, index: usize, route: &'a ClaimedRoute, port: u16) -> Vec<RoutingRule<'a>> {
    let path = route.path.as_deref().unwrap_or_default();
    let rule = |width: u8, host: &'a str| RoutingRule {
        names: if host.is_empty() { Names::Any } else { Names::Claimed },
        redirects: route.listen != port,
        is_unusual: route.listen != 443,
        width,
        // Among patterns the longer one is more specific. Then the longer path comes first.
        shortness: std::cmp::Reverse(host.len() * 10_000 * usize::from(width == 1) + path.len()),
        host,
        path,
        backend: backend(claim, index),
    };
    match route.hosts.is_empty() {
        true => vec![rule(2, "")],
        false => {
            let rules = route.names().map(|host| rule(u8::from(host.starts_with("*.")), host));
            rules.collect()
        }
    }
}

impl<'a> RoutingRule<'a> {
    /// Returns the rule that answers for a former name with status 404.
    fn refusing(host: &'a str) -> Self {
        RoutingRule {
            names: Names::Former,
            redirects: false,
            width: 0,
            shortness: std::cmp::Reverse(0),
            host,
            path: "",
            is_unusual: false,
            backend: "not_found".to_owned(),
        }
    }

    fn value(&self) -> Value {
        let domain: Option<Vec<String>> = self
            .host
            .strip_prefix("*.")
            .map(|rest| rest.split('.').map(str::to_owned).collect());
        context! { backend => self.backend.as_str(), host => self.host, domain, path => self.path }
    }
}

/// Checks a value and escapes it, so that it is a single word of the configuration. `None` if it is
/// empty or too long, has a control character, or would be read as an option.
pub(super) fn word(text: &str) -> Option<String> {
    if !(1..=LONGEST_WORD).contains(&text.len()) || text.starts_with('-') || text.contains(char::is_control) {
        return None;
    }
    let mut word = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z'
            | b'A'..=b'Z'
            | b'0'..=b'9'
            | b'/'
            | b'.'
            | b'_'
            | b'-'
            | b'~'
            | b'?'
            | b'='
            | b'&'
            | b'%'
            | b':'
            | b'@'
            | b'+'
            | b',' => word.push(char::from(byte)),
            other => word.push_str(&format!("\\x{other:02x}")),
        }
    }
    Some(word)
}

fn render(name: &str, values: Value) -> String {
    ENVIRONMENT
        .get_template(name)
        .and_then(|template| template.render(values))
        .expect("claims are validated, and tests render each branch of the templates")
}

fn environment() -> Environment<'static> {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.set_formatter(|output, _, value| {
        let word = word(&value.to_string()).ok_or(ErrorKind::InvalidOperation)?;
        Ok(output.write_str(&word)?)
    });
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build()
        .expect("these are the default delimiters");
    environment.set_syntax(syntax);
    for (name, text) in TEMPLATES {
        environment
            .add_template(name, text)
            .expect("the templates are compiled in, and tests render each of their branches");
    }
    environment
}
