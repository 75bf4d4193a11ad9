//! Translates balancers to `x-ingress` of the services that they balance.
//!
//! Inside the stack, these services also get the balancer's name, if their ports match its ports.

mod ingress;
mod inside;
mod older;

use indexmap::IndexMap;

use crate::conversion::Conversion;
use crate::links::Links;
use hoist_compose::source::Place;
use hoist_compose::tree::Node;

use super::labels::{Label, placed};
use super::service_links::missing;
use super::stack::{ServiceKeys, ServiceRole, Stack, warn_if_variable};
use super::{health, values};
pub(crate) use ingress::write;

/// One ingress route: from a port, a host and a path to a port of a service.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct RouteSpec {
    source: Option<String>,
    target: Option<String>,
    host: Option<String>,
    path: Option<String>,
    protocol: Option<String>,
    certificate: Option<String>,
    sticky: bool,
    /// The rule of the balancer.
    place: Option<Place>,
}

impl RouteSpec {
    /// Returns whether the route forwards TCP connections unchanged, without a host or a path.
    fn is_tcp(&self) -> bool {
        matches!(self.protocol.as_deref(), Some("tcp" | "tls" | "sni"))
    }
}

const RULE: [&str; 9] = [
    "source_port",
    "target_port",
    "protocol",
    "hostname",
    "path",
    "service",
    "selector",
    "priority",
    "backend_name",
];
const CONFIG: [&str; 5] = ["port_rules", "certs", "default_cert", "config", "stickiness_policy"];

/// Reason for dropping settings of the balancer's own container.
const OWN_INGRESS: &str = "Hoist's ingress replaces the balancer";

/// Translates one balancer: its rules become ingress routes of the services that they name.
pub(crate) fn translate(stack: &mut Stack, name: &str, links: &mut Links, conversion: &mut Conversion) {
    let Some(mut keys) = stack.services.shift_remove(name) else {
        return;
    };
    // The summary comes first in the output, but depends on all rules.
    let before = conversion.comments.len();
    let mut common = RouteSpec::default();
    let mut rules = Vec::new();
    keys.take("image");
    if let Some(config) = keys.take("lb_config") {
        configured(&config, name, &mut common, &mut rules, conversion);
    }
    if let Some(config) = keys.take("load_balancer_config") {
        older::configuration(&config, name, &mut common, conversion);
    }
    for key in ["default_cert", "certs"] {
        if let Some(node) = keys.take(key) {
            certificate(&node, key == "default_cert", name, &mut common, conversion);
        }
    }
    if let Some(node) = keys.get("ports") {
        check_ports(node, name, conversion);
    }
    if stack.role(name) == ServiceRole::OldBalancer {
        rules.extend(older::rules(&mut keys, name, conversion));
    } else {
        exposed(&mut keys, &mut rules, name, conversion);
    }
    if rules.is_empty() {
        let why = "it is a balancer without rules; add `x-ingress` to the services that need it";
        conversion.not_converted(Vec::new(), &format!("service {name}"), why, &keys.place);
    }
    let mut routes = Vec::new();
    for rule in rules {
        for service in targets(stack, &rule, name, conversion) {
            conversion.refer(&service, format!("a port rule of {name}"), &rule.place);
            let rule = rule.clone();
            routes.push(ResolvedRule { service, rule });
        }
    }
    if let Some(node) = keys.take("scale") {
        let why = "the ingress runs on every host";
        conversion.not_converted_node(Vec::new(), &format!("scale of {name}"), &node, why);
    }
    if let Some(node) = keys.take("health_check") {
        health::of_balancer(&node, name, conversion);
    }
    for Label { key, value, place } in keys.take("labels").iter().flat_map(placed) {
        conversion.not_converted_value(
            Vec::new(),
            &format!("{key} of {name}"),
            Some(&value),
            OWN_INGRESS,
            &place,
        );
    }
    let place = keys.place.clone();
    keys.leftover(&Vec::new(), name, Some(OWN_INGRESS), conversion);
    let rule_comments = conversion.comments.split_off(before);
    if routes.iter().any(|route| !route.rule.internal) {
        let text = format!("The balancer `{name}` becomes `x-ingress` of its services, which listens on every host.");
        conversion.add_comment(Vec::new(), text);
    }
    inside::name(stack, name, &routes, &place, links, conversion);
    conversion.comments.extend(rule_comments);
    for route in routes.into_iter().filter(|route| !route.rule.internal) {
        let mut spec = route.rule.spec;
        if spec.is_tcp() {
            for (key, part) in [("hostname", spec.host.take()), ("path", spec.path.take())] {
                let Some(part) = part else { continue };
                let what = format!("{key} of a port rule of {name}");
                let why = "the ingress does not route this protocol by host or path: all connections go to the service";
                conversion.not_converted_value(Vec::new(), &what, Some(&part), why, &route.rule.place);
            }
        }
        (spec.certificate, spec.sticky) = (common.certificate.clone(), common.sticky);
        spec.place = Some(route.rule.place);
        stack.specs.entry(route.service).or_default().push(spec);
    }
}

/// A port rule with its target and its location.
#[derive(Clone)]
struct PortRule {
    spec: RouteSpec,
    service: Option<String>,
    selector: Option<String>,
    /// The port that services of the stack use.
    inside: Option<String>,
    /// Whether only services of the stack can use the rule.
    internal: bool,
    place: Place,
}

/// A rule and one service of the output that it leads to.
struct ResolvedRule {
    service: String,
    rule: PortRule,
}

fn configured(
    config: &Node,
    name: &str,
    common: &mut RouteSpec,
    rules: &mut Vec<PortRule>,
    conversion: &mut Conversion,
) {
    for (key, entry) in config.as_map().into_iter().flatten() {
        match key.as_str() {
            "port_rules" => {
                for node in entry.value.as_list().unwrap_or_default() {
                    rules.extend(rule(node, name, conversion));
                }
            }
            "certs" | "default_cert" => certificate(&entry.value, key == "default_cert", name, common, conversion),
            "stickiness_policy" => sticky(&entry.value, name, common, conversion),
            "config" => {
                let why = "Hoist generates the HAProxy configuration";
                conversion.not_converted_entry(Vec::new(), &format!("lb_config.config of {name}"), entry, why);
            }
            _ => {
                let what = format!("lb_config.{key} of {name}");
                let why = values::unknown(key, &CONFIG);
                conversion.not_converted_entry(Vec::new(), &what, entry, &why);
            }
        }
    }
}

/// Sets the certificate of all routes: the default certificate, or else the first one. An ingress
/// route has only one certificate.
fn certificate(node: &Node, default: bool, name: &str, common: &mut RouteSpec, conversion: &mut Conversion) {
    for found in values::texts(node, ':').into_iter().filter(|name| !name.is_empty()) {
        let unused = match &common.certificate {
            Some(known) if *known == found => None,
            Some(_) if default => common.certificate.replace(found),
            Some(_) => Some(found),
            None => {
                common.certificate = Some(found);
                None
            }
        };
        if let Some(unused) = unused {
            let why = "a route has only one certificate; add an `x-ingress` entry for the host of this certificate";
            conversion.not_converted_value(Vec::new(), &format!("certs of {name}"), Some(&unused), why, &node.place);
        }
    }
}

fn sticky(node: &Node, name: &str, common: &mut RouteSpec, conversion: &mut Conversion) {
    common.sticky = true;
    for (key, entry) in node.as_map().into_iter().flatten() {
        let why = "Hoist chooses the cookie; `x-ingress` has only the option `sticky`";
        let what = format!("stickiness_policy.{key} of {name}");
        conversion.not_converted_entry(Vec::new(), &what, entry, why);
    }
}

fn rule(node: &Node, name: &str, conversion: &mut Conversion) -> Option<PortRule> {
    let mapping = node.as_map()?;
    for (key, entry) in mapping {
        match key.as_str() {
            "priority" | "backend_name" => {
                let why = "the ingress prefers the longest host and path, and Hoist names the backends";
                let what = format!("{key} of a port rule of {name}");
                conversion.not_converted_entry(Vec::new(), &what, entry, why);
            }
            "protocol" => warn_if_variable(conversion, Vec::new(), key, &entry.value, "`http`"),
            _ if !RULE.contains(&key.as_str()) => {
                let what = format!("{key} of a port rule of {name}");
                let why = values::unknown(key, &RULE);
                conversion.not_converted_entry(Vec::new(), &what, entry, &why);
            }
            _ => {}
        }
    }
    let part = |key: &str| node.get(key).and_then(values::text).filter(|text| !text.is_empty());
    Some(PortRule {
        spec: RouteSpec {
            source: part("source_port"),
            target: part("target_port"),
            host: part("hostname"),
            path: part("path").map(|path| {
                if path.starts_with(['/', '$']) {
                    path
                } else {
                    format!("/{path}")
                }
            }),
            protocol: part("protocol").map(|protocol| protocol.to_lowercase()),
            ..RouteSpec::default()
        },
        service: part("service"),
        selector: part("selector"),
        inside: part("source_port"),
        internal: false,
        place: node.place.clone(),
    })
}

/// Takes the balancer's published ports. A rule for any other port applies only inside the stack.
fn exposed(keys: &mut ServiceKeys, rules: &mut [PortRule], name: &str, conversion: &mut Conversion) {
    let node = keys.take("ports");
    // The port rules define the internal ports and the target services.
    for key in ["expose", "links", "external_links"] {
        let Some(node) = keys.take(key).filter(|_| key != "expose") else {
            continue;
        };
        let why = "a balancer with this image uses only its port rules";
        conversion.not_converted_node(Vec::new(), &format!("{key} of {name}"), &node, why);
    }
    let ports = node.as_ref().map(values::items).unwrap_or_default();
    let ports: Vec<_> = ports.iter().map(|(text, item)| (text, port(text), item)).collect();
    for rule in rules.iter_mut() {
        let Some(source) = rule.spec.source.clone() else {
            continue;
        };
        let uses = |number: &str| same_port(number, &source);
        // HAProxy listens on the container port, which can be published on a different host port.
        let inner = ports.iter().find(|(_, port, _)| uses(port.target));
        let outer = ports.iter().find(|(_, port, _)| uses(port.source));
        match inner.or(outer) {
            Some((_, port, _)) => rule.spec.source = Some(port.source.to_owned()),
            None => rule.internal = true,
        }
    }
    for (text, port, item) in ports {
        let uses = |rule: &PortRule| !rule.internal && rule.spec.source.as_deref() == Some(port.source);
        if !rules.iter().any(uses) {
            let why = "no port rule uses it";
            conversion.not_converted_value(Vec::new(), &format!("ports of {name}"), Some(text), why, &item.place);
        }
    }
}

/// A port of the form `[ADDRESS:]SOURCE[:TARGET][/PROTOCOL]`.
struct BalancerPort<'t> {
    address: Option<&'t str>,
    source: &'t str,
    target: &'t str,
    protocol: Option<&'t str>,
}

fn port(text: &str) -> BalancerPort<'_> {
    let (ports, protocol) = values::cut(text, '/');
    let mut parts = values::split(ports, ':');
    let target = parts.pop().unwrap_or_default();
    BalancerPort {
        source: parts.pop().unwrap_or(target),
        address: parts.pop(),
        target,
        protocol,
    }
}

/// Warns about published ports that the ingress publishes differently.
fn check_ports(node: &Node, name: &str, conversion: &mut Conversion) {
    for (text, item) in values::items(node) {
        let why = match port(&text).address {
            Some(address) if address != "0.0.0.0" => "the ingress listens on all addresses of a host",
            _ if text.starts_with(':') => "it begins with an empty part, so the ingress listens on the next port in it",
            _ => continue,
        };
        conversion.warn(Vec::new(), &format!("port `{text}` of `{name}`: {why}"), &item.place);
    }
}

/// Returns whether two texts mean the same port: `$PORT` equals `${PORT}`.
fn same_port(one: &str, other: &str) -> bool {
    let bare = |text: &str| text.trim().replace(['{', '}'], "");
    bare(one) == bare(other)
}

/// Returns the services of the output that a rule names or selects.
fn targets(stack: &Stack, rule: &PortRule, name: &str, conversion: &mut Conversion) -> Vec<String> {
    let mut not_converted = |value: Option<&str>, why: &str| {
        conversion.not_converted_value(Vec::new(), &format!("a port rule of {name}"), value, why, &rule.place);
        Vec::new()
    };
    if rule.spec.protocol.as_deref() == Some("udp") {
        return not_converted(rule.service.as_deref(), "the ingress supports TCP, not UDP");
    }
    if rule.spec.source.as_deref().is_none_or(str::is_empty) {
        return not_converted(rule.service.as_deref(), "it has no `source_port`");
    }
    let Some(service) = rule.service.as_deref() else {
        let selector = rule.selector.as_deref();
        let selected = |(target, labels): &(&String, &IndexMap<String, String>)| {
            selector.is_some_and(|selector| selects(selector, labels)) && *target != name && stack.writes(target)
        };
        let found: Vec<String> = stack
            .labels
            .iter()
            .filter(selected)
            .map(|(target, _)| target.clone())
            .collect();
        return match found.is_empty() {
            true => not_converted(selector, "no service of the stack matches"),
            false => found,
        };
    };
    if values::cut(service, '/').1.is_some() {
        let why = "the ingress routes only to services of the same project; add `x-ingress` in the other project";
        return not_converted(Some(service), why);
    }
    match stack.behind.get(service) {
        _ if stack.writes(service) => vec![service.to_owned()],
        Some(behind) if !behind.services.is_empty() => behind.services.clone(),
        Some(_) => not_converted(Some(service), "the ingress routes only to services in the output"),
        None => not_converted(Some(service), &missing(stack, service)),
    }
}

/// Returns whether labels match a selector: `foo=bar`, `foo != bar`, `foo in (a, b)`,
/// `foo notin (a, b)` or `foo`. If commas separate several conditions, all must match.
fn selects(selector: &str, labels: &IndexMap<String, String>) -> bool {
    let mut depth = 0;
    let parts = selector.split(|c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == ',' && depth == 0
    });
    let mut parts = parts.map(str::trim).filter(|part| !part.is_empty()).peekable();
    parts.peek().is_some()
        && parts.all(|part| {
            let set = |rest: &str| -> Vec<String> {
                rest.trim()
                    .trim_matches(['(', ')'])
                    .split(',')
                    .map(|item| item.trim().to_owned())
                    .collect()
            };
            if let Some((key, value)) = part.split_once("!=") {
                labels.get(key.trim()).is_some_and(|label| label != value.trim())
            } else if let Some((key, rest)) = part.split_once(" notin ") {
                labels.get(key.trim()).is_some_and(|label| !set(rest).contains(label))
            } else if let Some((key, rest)) = part.split_once(" in ") {
                labels.get(key.trim()).is_some_and(|label| set(rest).contains(label))
            } else if let Some((key, value)) = part.split_once('=') {
                labels.get(key.trim()).is_some_and(|label| label == value.trim())
            } else {
                labels.contains_key(part)
            }
        })
}

/// Reads the `lb_config` of a normal service. It applies to balancers that select the service.
pub(crate) fn selected(keys: &mut ServiceKeys, stack: &mut Stack, name: &str, conversion: &mut Conversion) {
    let Some(config) = keys.take("lb_config") else { return };
    stack.selectable.insert(name.to_owned(), config.place.clone());
    let (mut common, mut rules) = (RouteSpec::default(), Vec::new());
    configured(&config, name, &mut common, &mut rules, conversion);
    let own = rules.into_iter().map(|rule| rule.spec).collect();
    stack.specs.entry(format!("{OWN}{name}")).or_insert(own);
}

/// Prefix of the service name in [`Stack::specs`], for routes from the service's own `lb_config`.
const OWN: &str = "own:";
