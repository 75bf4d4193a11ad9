//! Translates balancers of the older type. They use links, ports and labels instead of `lb_config`.

use super::super::labels::{Label, placed};
use super::super::stack::ServiceKeys;
use super::super::values;
use super::{OWN_INGRESS, PortRule, RouteSpec, same_port, sticky};
use crate::conversion::Conversion;
use hoist_compose::source::Place;
use hoist_compose::tree::Node;

const CONFIG: [&str; 6] = [
    "haproxy_config",
    "lb_cookie_stickiness_policy",
    "app_cookie_stickiness_policy",
    "health_check",
    "name",
    "description",
];

/// Translates `load_balancer_config`.
pub(super) fn configuration(config: &Node, name: &str, common: &mut RouteSpec, conversion: &mut Conversion) {
    for (key, entry) in config.as_map().into_iter().flatten() {
        match key.as_str() {
            "lb_cookie_stickiness_policy" | "app_cookie_stickiness_policy" => {
                sticky(&entry.value, name, common, conversion)
            }
            _ if CONFIG.contains(&key.as_str()) => {
                let why = "Hoist generates the HAProxy configuration";
                let what = format!("load_balancer_config.{key} of {name}");
                conversion.not_converted_entry(Vec::new(), &what, entry, why);
            }
            _ => {
                let what = format!("load_balancer_config.{key} of {name}");
                let why = values::unknown(key, &CONFIG);
                conversion.not_converted_entry(Vec::new(), &what, entry, &why);
            }
        }
    }
}

/// Prefix of the labels that select requests for a service. The service's name follows.
const TARGET: &str = "io.rancher.loadbalancer.target.";
const SECURE: &str = "io.rancher.loadbalancer.ssl.ports";
const SELECTOR: &str = "io.rancher.service.selector.link";

/// Returns the rules of an older balancer. Each port leads to every linked or selected service, and
/// labels select the requests for a service.
pub(super) fn rules(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) -> Vec<PortRule> {
    let labels = keys.take("labels").as_ref().map(placed).unwrap_or_default();
    let secure = labels.iter().filter(|label| label.key == SECURE);
    let secure: Vec<&str> = secure.flat_map(|label| values::list(&label.value)).collect();
    let mut ports = Vec::new();
    for (key, internal) in [("ports", false), ("expose", true)] {
        let node = keys.take(key);
        let texts = node.iter().flat_map(values::items);
        ports.extend(texts.map(|(text, item)| plain(&text, internal, &secure, &item.place)));
    }
    let mut rules = Vec::new();
    for key in ["links", "external_links"] {
        let node = keys.take(key);
        for (text, item) in node.iter().flat_map(values::items) {
            let service = values::cut(&text, ':').0.trim();
            let label = labels
                .iter()
                .find(|label| label.key.strip_prefix(TARGET) == Some(service));
            rules.extend(
                requested(label, &ports, name, conversion)
                    .into_iter()
                    .map(|rule| PortRule {
                        service: Some(service.to_owned()),
                        place: item.place.clone(),
                        ..rule
                    }),
            );
        }
    }
    for label in labels.iter().filter(|label| label.key == SELECTOR) {
        rules.extend(ports.iter().map(|port| PortRule {
            selector: Some(label.value.clone()),
            place: label.place.clone(),
            ..port.clone()
        }));
    }
    for Label { key, value, place } in &labels {
        let leads = |service: &str| rules.iter().any(|rule| rule.service.as_deref() == Some(service));
        let why = match key.strip_prefix(TARGET) {
            Some(service) if leads(service) => continue,
            Some(_) => "the balancer does not route to this service",
            None if key == SECURE || key == SELECTOR => continue,
            None => OWN_INGRESS,
        };
        conversion.not_converted_value(Vec::new(), &format!("{key} of {name}"), Some(value), why, place);
    }
    rules
}

/// Returns the rule for all requests to a port.
fn plain(text: &str, internal: bool, secure: &[&str], place: &Place) -> PortRule {
    let port = super::port(text);
    let protocol = match secure.iter().any(|secure| same_port(secure, port.source)) {
        true => "https",
        false => port.protocol.unwrap_or("http"),
    };
    PortRule {
        spec: RouteSpec {
            source: Some(port.source.to_owned()),
            target: Some(port.target.to_owned()),
            protocol: Some(protocol.to_owned()),
            ..RouteSpec::default()
        },
        service: None,
        selector: None,
        inside: Some(port.source.to_owned()),
        internal,
        place: place.clone(),
    }
}

/// Returns the rules for a service. For each port, these are the requests in the service's label,
/// or all requests if the label has none for this port.
fn requested(label: Option<&Label>, ports: &[PortRule], name: &str, conversion: &mut Conversion) -> Vec<PortRule> {
    let requests = label.map(|label| values::list(&label.value)).unwrap_or_default();
    let mut rules = Vec::new();
    for port in ports {
        let asked = requests.iter().filter_map(|text| request(text, &port.spec));
        let asked: Vec<PortRule> = asked.map(|spec| PortRule { spec, ..port.clone() }).collect();
        match asked.is_empty() {
            true => rules.push(port.clone()),
            false => rules.extend(asked),
        }
    }
    if let Some(Label { key, place, .. }) = label {
        let comes = |text: &str| ports.iter().any(|port| request(text, &port.spec).is_some());
        for text in requests.into_iter().filter(|text| !comes(text)) {
            let why = "the balancer has no such port";
            conversion.not_converted_value(Vec::new(), &format!("{key} of {name}"), Some(text), why, place);
        }
    }
    rules
}

/// Parses `HOST:SOURCE_PORT/PATH=TARGET_PORT`, in which each part is optional. Returns the route
/// for these requests, or `None` if they use another port.
fn request(text: &str, port: &RouteSpec) -> Option<RouteSpec> {
    let source = port.source.as_deref().unwrap_or_default();
    let (asked, target) = match values::cut(text, '=') {
        // A number alone is the service's port.
        (target, None) if target.parse::<u16>().is_ok() => ("", Some(target)),
        parts => parts,
    };
    let address = values::cut(asked, '/').0;
    let path = &asked[address.len()..];
    let (host, number) = match values::cut(address, ':') {
        (number, None) if is_port(number) || same_port(number, source) => ("", Some(number)),
        parts => parts,
    };
    if number.is_some_and(|number| !same_port(number, source)) {
        return None;
    }
    let some = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    Some(RouteSpec {
        host: some(host),
        path: some(path),
        target: target.and_then(some).or_else(|| port.target.clone()),
        ..port.clone()
    })
}

/// Returns whether a text is a port and not a host: a number, or a variable with `port` in its
/// name.
fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok() || (text.starts_with('$') && text.to_ascii_lowercase().contains("port"))
}
