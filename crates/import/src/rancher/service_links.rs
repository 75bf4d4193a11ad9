//! Translates references to other services: links, aliases, external services, and services of
//! other stacks.

use docker_compose_types::{ComposeNetwork, Networks};

use crate::conversion::Conversion;
use crate::did_you_mean;
use crate::links::Links;
use hoist_compose::source::Place;
use hoist_compose::tree::Node;

use super::affinity::varies;
use super::stack::{ServiceKeys, Stack, place_of};
use super::values;

const NO_ANSWER: &str = "the name depends on a variable: set it in a file for `--answers`";

/// Targets of a name that has no container of its own: a balancer, an alias or an external service.
#[derive(Debug, Clone, Default)]
pub(crate) struct AliasTarget {
    /// Services of the output.
    pub services: Vec<String>,
    /// Services of other stacks, as `STACK/SERVICE`.
    pub elsewhere: Vec<String>,
    /// IP addresses outside of the stack.
    pub addresses: Vec<String>,
    /// Reason why the name has no target, and the name to use instead.
    pub nothing: Option<String>,
}

/// One entry of `links` or `external_links`. Rancher treats both alike.
struct LinkEntry<'l> {
    key: &'l str,
    text: &'l str,
    place: &'l Place,
}

/// Translates `links`, `external_links` and `depends_on` of a service.
pub(crate) fn links(
    keys: &mut ServiceKeys,
    stack: &mut Stack,
    name: &str,
    links: &mut Links,
    conversion: &mut Conversion,
) {
    for key in ["links", "external_links"] {
        let Some(node) = keys.take(key) else { continue };
        for (text, item) in values::items(&node) {
            let (text, place) = (text.as_str(), &item.place);
            LinkEntry { key, text, place }.translate(stack, name, links, conversion);
        }
    }
    if let Some(node) = keys.take("depends_on") {
        let needed: Vec<(String, &Node)> = match node.as_map() {
            Some(mapping) => mapping
                .iter()
                .map(|(name, entry)| (name.clone(), &entry.value))
                .collect(),
            None => values::items(&node),
        };
        for (needed, item) in needed {
            match stack.behind.get(&needed) {
                _ if needed.is_empty() => {}
                _ if stack.writes(&needed) => {
                    conversion.refer(&needed, format!("depends_on of {name}"), &item.place);
                    links.depend(name, &needed);
                }
                Some(behind) => behind.services.iter().for_each(|needed| links.depend(name, needed)),
                None => {
                    let why = missing(stack, &needed);
                    conversion.not_converted_value(place_of(name), "depends_on", Some(&needed), &why, &item.place);
                }
            }
        }
    }
}

/// Returns the reason why a name refers to no service of the output.
pub(crate) fn missing(stack: &Stack, name: &str) -> String {
    if varies(name) {
        return NO_ANSWER.to_owned();
    }
    if stack.labels.contains_key(name) {
        return format!("the service `{name}` is not in the output");
    }
    match did_you_mean(name, stack.labels.keys().map(String::as_str)) {
        Some(hint) => format!("the stack has no service `{name}`: {hint}"),
        None => format!("the stack has no service `{name}`"),
    }
}

impl LinkEntry<'_> {
    /// Translates the link for the service `name`, which contains it.
    fn translate(&self, stack: &mut Stack, name: &str, links: &mut Links, conversion: &mut Conversion) {
        let (to, alias) = values::cut(self.text, ':');
        let to = to.trim();
        let alias = alias.map(str::trim).filter(|alias| !alias.is_empty());
        if to.is_empty() {
            // The link consists of an optional question without an answer, so there is no link.
            return;
        }
        if let (other, Some(service)) = values::cut(to, '/') {
            return self.other_stack(stack, name, (other, service, alias), conversion);
        }
        if stack.writes(to) {
            // A service in the network of another container resolves names, but has none itself.
            let is_apart = |service: &str| match stack.network_modes.get(service).map(String::as_str) {
                Some("host" | "none") => true,
                Some(mode) => service == to && ["container:", "service:"].iter().any(|of| mode.starts_with(of)),
                None => false,
            };
            if let Some(apart) = [name, to].into_iter().find(|service| is_apart(service)) {
                let text = format!(
                    "the link `{}` only orders the start: `{apart}` is not on the project's network, so use an \
                     address instead of the name",
                    self.text
                );
                conversion.warn(place_of(name), &text, self.place);
            }
            conversion.refer(to, format!("{} of {name}", self.key), self.place);
            return links.link(name, to, alias.unwrap_or(to));
        }
        let Some(behind) = stack.behind.get(to).cloned() else {
            return self.not_converted(name, &missing(stack, to), conversion);
        };
        if let Some(why) = &behind.nothing {
            return self.not_converted(name, why, conversion);
        }
        for service in &behind.services {
            conversion.refer(service, format!("{} of {name}", self.key), self.place);
        }
        if !behind.services.is_empty() {
            links.link_all(name, &behind.services, alias.unwrap_or(to));
        }
        for elsewhere in &behind.elsewhere {
            if let (other, Some(service)) = values::cut(elsewhere, '/') {
                self.other_stack(stack, name, (other, service, alias.or(Some(to))), conversion);
            }
        }
        // All services already resolve the target's own name to its addresses.
        if let Some(alias) = alias.filter(|alias| *alias != to) {
            outside(conversion, name, alias, &behind.addresses);
        }
    }

    fn not_converted(&self, name: &str, why: &str, conversion: &mut Conversion) {
        conversion.not_converted_value(place_of(name), self.key, Some(self.text), why, self.place);
    }

    /// Translates `STACK/SERVICE:ALIAS`. The service joins the default network of the other
    /// project, where the other service is reachable by its own name.
    fn other_stack(
        &self,
        known: &mut Stack,
        name: &str,
        (stack, service, alias): (&str, &str, Option<&str>),
        conversion: &mut Conversion,
    ) {
        if conversion.service(name).network_mode.is_some() {
            return self.not_converted(
                name,
                "a service with `network_mode` cannot join other networks",
                conversion,
            );
        }
        let called = format!("{stack}_default");
        let network = known.key("networks", &called);
        if network != called {
            conversion.network(&network).name = Some(called);
        }
        conversion.network(&network).external = Some(ComposeNetwork::Bool(true));
        if let Networks::Simple(names) = &mut conversion.service(name).networks {
            if names.is_empty() {
                names.push("default".to_owned());
            }
            if !names.contains(&network) {
                names.push(network);
            }
        }
        if alias.is_some_and(|alias| alias != service) {
            let why = format!("its name on the other project's network is `{service}`");
            self.not_converted(name, &why, conversion);
        }
    }
}

/// Translates a service that is only an alias: the services in its links get its name.
pub(crate) fn alias(stack: &mut Stack, name: &str, links: &mut Links, conversion: &mut Conversion) {
    let Some(mut keys) = stack.services.shift_remove(name) else {
        return;
    };
    keys.take("image");
    keys.take("scale");
    let mut behind = AliasTarget::default();
    for key in ["links", "external_links"] {
        let Some(node) = keys.take(key) else { continue };
        for (text, item) in values::items(&node) {
            let target = values::cut(&text, ':').0.trim();
            if target.is_empty() {
                continue;
            }
            if values::cut(target, '/').1.is_some() {
                behind.elsewhere.push(target.to_owned());
            } else if stack.writes(target) {
                conversion.refer(target, format!("{key} of {name}"), &item.place);
                behind.services.push(target.to_owned());
            } else if let Some(other) = stack.behind.get(target).filter(|other| other.nothing.is_none()) {
                behind.services.extend(other.services.iter().cloned());
                behind.elsewhere.extend(other.elsewhere.iter().cloned());
                behind.addresses.extend(other.addresses.iter().cloned());
            } else {
                let what = format!("{key} of {name}");
                conversion.not_converted_value(Vec::new(), &what, Some(&text), &missing(stack, target), &item.place);
            }
        }
    }
    if !behind.services.is_empty() {
        links.alias_all(&behind.services, name);
    }
    everywhere(conversion, name, &behind.addresses);
    for elsewhere in behind.elsewhere.iter().filter(|_| !is_linked(stack, name)) {
        let other = values::cut(elsewhere, '/').0;
        let why =
            format!("no service links to `{name}`; a service that uses it must join the network `{other}_default`");
        let what = format!("external_links of {name}");
        conversion.not_converted_value(Vec::new(), &what, Some(elsewhere), &why, &keys.place);
    }
    if behind.services.is_empty() && behind.elsewhere.is_empty() && behind.addresses.is_empty() {
        behind.nothing = Some(format!("the alias `{name}` has no target service"));
        conversion.not_converted(
            Vec::new(),
            &format!("service {name}"),
            "it is an alias without a target service",
            &keys.place,
        );
    }
    stack.behind.insert(name.to_owned(), behind);
    keys.leftover(
        &Vec::new(),
        name,
        Some("it is an alias without a container"),
        conversion,
    );
}

/// Returns whether a service that is not yet translated has a link to this name.
fn is_linked(stack: &Stack, name: &str) -> bool {
    stack.services.values().any(|keys| {
        let nodes = ["links", "external_links"].into_iter().filter_map(|key| keys.get(key));
        let mut items = nodes.flat_map(values::items);
        items.any(|(text, _)| values::cut(&text, ':').0.trim() == name)
    })
}

/// Translates an external service: all services get its name and addresses as `extra_hosts`.
pub(crate) fn external(stack: &mut Stack, name: &str, conversion: &mut Conversion) {
    let Some(mut keys) = stack.services.shift_remove(name) else {
        return;
    };
    let mut behind = AliasTarget::default();
    if let Some(node) = keys.take("external_ips") {
        behind.addresses = values::texts(&node, ':');
        behind.addresses.retain(|address| !address.is_empty());
        everywhere(conversion, name, &behind.addresses);
    }
    let hostname = keys.take("rancher:hostname");
    if let Some(node) = &hostname {
        let shown = values::shown(node);
        let why = "Compose has no alias for an external hostname: use the hostname itself";
        let what = format!("hostname of {name}");
        conversion.not_converted_value(Vec::new(), &what, Some(&shown), why, &node.place);
        behind.nothing = Some(format!("`{name}` is the external host `{shown}`: use that name"));
    } else if behind.addresses.is_empty() {
        let why = "it is an external service without `external_ips` or `hostname`";
        conversion.not_converted(Vec::new(), &format!("service {name}"), why, &keys.place);
        behind.nothing = Some(format!(
            "the external service `{name}` has no `external_ips` or `hostname`"
        ));
    }
    stack.behind.insert(name.to_owned(), behind);
    if let Some(node) = keys.take("health_check") {
        let why = "Hoist does not check external services";
        let what = format!("health_check of {name}");
        conversion.not_converted_node(Vec::new(), &what, &node, why);
    }
    keys.take("scale");
    // `external_ips` makes any service external. Its image is reported unless it is Rancher's image
    // for external services.
    let image = keys.get("image").and_then(values::text);
    if image.is_some_and(|image| values::repository(&image) == "rancher/external-service") {
        keys.take("image");
    }
    keys.leftover(
        &Vec::new(),
        name,
        Some("an external service has no container"),
        conversion,
    );
}

/// Adds the addresses to `extra_hosts` of all services, under this name.
fn everywhere(conversion: &mut Conversion, name: &str, addresses: &[String]) {
    let services: Vec<String> = conversion.compose.services.0.keys().cloned().collect();
    for service in &services {
        outside(conversion, service, name, addresses);
    }
}

/// Adds the addresses to `extra_hosts` of one service, under this name.
fn outside(conversion: &mut Conversion, service: &str, name: &str, addresses: &[String]) {
    let hosts = &mut conversion.service(service).extra_hosts;
    for line in addresses.iter().map(|address| format!("{name}:{address}")) {
        if !hosts.contains(&line) {
            hosts.push(line);
        }
    }
}
