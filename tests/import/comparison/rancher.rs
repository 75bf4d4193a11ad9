//! Compares a Rancher stack with the result, service by service.

use hoist_compose::source::Place;
use hoist_compose::tree::{Entry, Node};

use super::{ImportComparison, VariableValues, at, bare, entries, pairs, resolved, texts};

/// Images of services that have no container in the result.
const REPLACED: [&str; 4] = [
    "rancher/load-balancer-service",
    "rancher/lb-service-haproxy",
    "rancher/dns-service",
    "rancher/external-service",
];

/// Keys whose texts must not change.
const COPIED: [&str; 14] = [
    "image",
    "command",
    "entrypoint",
    "user",
    "working_dir",
    "hostname",
    "domainname",
    "cap_add",
    "cap_drop",
    "dns",
    "dns_search",
    "security_opt",
    "mem_limit",
    "stop_signal",
];

/// Prefix of the labels with rules of Rancher's scheduler.
const AFFINITY: &str = "io.rancher.scheduler.affinity:";

/// Rancher's labels that match the behaviour of Compose or of Hoist.
const IMPLIED: [&str; 3] = [
    "io.rancher.container.dns",
    "io.rancher.service.wait_for_healthcheck",
    "io.rancher.sidekicks",
];

pub fn compare(comparison: &mut ImportComparison<'_>, sources: &[Node], mut answers: VariableValues) {
    // The last question for a variable applies.
    for question in sources.iter().flat_map(questions).rev() {
        let text = |key: &str| question.get(key).and_then(written);
        let Some(name) = text("variable") else { continue };
        let default = text("default").unwrap_or_default();
        // The result does not contain a password that the user gives.
        if text("type").as_deref() == Some("password") && answers.remove(&name).is_some() {
            continue;
        }
        if !default.is_empty() || text("required").as_deref() != Some("true") {
            answers.entry(name).or_insert(default);
        }
    }
    for (name, entry) in sources.iter().flat_map(services) {
        // Both files describe the same service.
        let all = sources.iter().flat_map(services);
        let all: Vec<&Entry> = all
            .filter(|(other, _)| *other == name)
            .map(|(_, entry)| entry)
            .collect();
        let image = all.iter().find_map(|entry| entry.value.get("image")?.scalar_text());
        let service = ServiceComparison {
            name,
            answers: &answers,
            is_named: all.iter().any(|entry| comparison.is_named(&entry.key, &bare(entry))),
        };
        for (key, value) in entries(Some(&entry.value)) {
            if key == "lb_config" {
                service.balanced(comparison, &value.value);
            }
        }
        let Some(found) = comparison.service(&service.source(name)).cloned() else {
            let image = service.source(&image.unwrap_or_default());
            if image.contains(REPLACED[0]) {
                service.balanced_by_links(comparison, &entry.value);
            }
            let replaced = REPLACED.iter().any(|known| image.contains(known));
            let replaced = replaced || all.iter().any(|entry| is_outside(&entry.value));
            let holds = replaced || service.is_named || entry.value.is_null();
            comparison.require(holds, name, &entry.key, &bare(entry));
            continue;
        };
        for (key, value) in entries(Some(&entry.value)) {
            service.compare(comparison, &found, key, value);
        }
    }
}

fn questions(source: &Node) -> &[Node] {
    let catalogue = source.get(".catalog").or_else(|| source.get("catalog"));
    let questions = catalogue.and_then(|catalogue| catalogue.get("questions"));
    questions.and_then(Node::as_list).unwrap_or_default()
}

fn services(source: &Node) -> Vec<(&String, &Entry)> {
    let others = ["version", "catalog", ".catalog", "volumes"];
    match source.get("services") {
        Some(services) => entries(Some(services)).collect(),
        None => entries(Some(source))
            .filter(|(name, entry)| !others.contains(&name.as_str()) || entry.value.get("image").is_some())
            .collect(),
    }
}

/// Returns whether a part of a service makes it an external service or a balancer.
fn is_outside(service: &Node) -> bool {
    let rules = at(service, &["lb_config", "port_rules"]).and_then(Node::as_list);
    let mut rules = rules.into_iter().flatten();
    service.get("external_ips").is_some()
        || (service.get("hostname").is_some() && service.get("image").is_none())
        || rules.any(|rule| rule.get("source_port").is_some())
}

/// Returns a scalar as the file has it: `1.10`, not `1.1`.
fn written(node: &Node) -> Option<String> {
    let place = &node.place;
    let text = place.source.text.get(place.start..place.start + place.length);
    match node.as_text() {
        Some(text) => Some(text.to_owned()),
        None => text
            .map(|text| text.trim().to_owned())
            .filter(|_| node.scalar_text().is_some()),
    }
}

struct ServiceComparison<'s> {
    name: &'s str,
    answers: &'s VariableValues,
    /// Whether a warning is about the whole service.
    is_named: bool,
}

impl ServiceComparison<'_> {
    /// Returns a text of the source with its answers.
    fn source(&self, text: &str) -> String {
        // `$${stack_name}` is a variable of Rancher's scheduler.
        resolved(text, self.answers).replace("${stack_name}", "<COMPOSE_PROJECT_NAME>")
    }

    fn compare(&self, comparison: &mut ImportComparison<'_>, found: &Node, key: &str, entry: &Entry) {
        let node = &entry.value;
        let what = |part: &str| format!("{key} of {}: {part}", self.name);
        match key {
            _ if COPIED.contains(&key) => {
                let source: Vec<String> = texts(node).iter().map(|text| self.source(text)).collect();
                let holds = found.get(key).map(result_texts).unwrap_or_default() == source;
                comparison.require(holds, &what(&source.join(" ")), &entry.key, node);
            }
            "environment" => {
                let given = found.get(key).map(pairs).unwrap_or_default();
                let given: Vec<_> = given.iter().map(|pair| result(&pair.text())).collect();
                for pair in pairs(node) {
                    let source = self.source(&pair.text());
                    comparison.require(given.contains(&source), &what(&pair.key), pair.place, pair.node);
                }
            }
            "ports" => {
                let plain = |text: &str| text.trim_suffix("/tcp").to_owned();
                let given: Vec<String> = found.get(key).map(result_texts).unwrap_or_default();
                let given: Vec<String> = given.iter().map(|port| plain(port)).collect();
                for (port, item) in items(node) {
                    // An optional question without an answer becomes a variable that must be set.
                    let answers = self.answers.iter().filter(|(_, answer)| !answer.is_empty());
                    let answers = answers.map(|(name, answer)| (name.clone(), answer.clone())).collect();
                    let holds = has_long(found, key, item)
                        || given.contains(&plain(&self.source(&port)))
                        || given.contains(&plain(&resolved(&port, &answers)));
                    comparison.require(holds, &what(&port), &item.place, item);
                }
            }
            "volumes" => {
                for (mount, item) in items(node) {
                    let holds = has_long(found, key, item) || mounts(comparison, found, &self.source(&mount));
                    comparison.require(holds, &what(&mount), &item.place, item);
                }
            }
            "links" | "external_links" => {
                for (link, item) in items(node) {
                    let holds = self.links(comparison, found, &self.source(&link));
                    comparison.require(holds, &what(&link), &item.place, item);
                }
            }
            "labels" => {
                for pair in pairs(node) {
                    let holds = self.labelled(found, &pair.key, &pair.value);
                    comparison.require(holds, &what(&pair.key), pair.place, pair.node);
                }
            }
            "scale" => {
                let source = self.source(&node.scalar_text().unwrap_or_default());
                let replicas = at(found, &["deploy", "replicas"]).and_then(Node::scalar_text);
                let replicas = replicas.map_or_else(|| "1".to_owned(), |text| result(&text));
                comparison.require(replicas == source, &what(&source), &entry.key, node);
            }
            "health_check" => {
                let port = node.get("port").and_then(Node::scalar_text).unwrap_or_default();
                let port = self.source(&port);
                let test = at(found, &["healthcheck", "test"])
                    .map(result_texts)
                    .unwrap_or_default();
                let words = test.join(" ");
                let holds = words.contains(&format!(":{port}/")) || words.contains(&format!(" {port} "));
                let part = |key: &str| node.get(key).and_then(Node::scalar_text).map(|text| self.source(&text));
                let line = part("request_line").unwrap_or_default();
                let path = line.split([' ', '"']).find(|word| word.starts_with('/'));
                let retries = at(found, &["healthcheck", "retries"]).map(result_texts);
                for (key, holds) in [
                    ("port", holds),
                    ("request_line", path.is_none_or(|path| words.contains(path))),
                    (
                        "unhealthy_threshold",
                        retries.map(|texts| texts.concat()) == part("unhealthy_threshold"),
                    ),
                ] {
                    // A warning about another key of the check does not count, unless the whole check is missing.
                    match node.get(key) {
                        Some(part) if !test.is_empty() => comparison.require(holds, &what(key), &part.place, part),
                        _ => comparison.require(!test.is_empty() || node.is_null(), &what(key), &entry.key, node),
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns whether the service reaches the target of a link by its alias.
    fn links(&self, comparison: &ImportComparison<'_>, found: &Node, link: &str) -> bool {
        let (to, alias) = link.split_once(':').unwrap_or((link, ""));
        let (to, alias) = (to.trim(), alias.trim());
        if to.is_empty() {
            return true;
        }
        if let Some((stack, service)) = to.split_once('/') {
            let networks = found.get("networks").map(pairs).unwrap_or_default();
            let network = format!("{stack}_default");
            let name = |key: &str| at(&comparison.result, &["networks", key, "name"]).and_then(Node::scalar_text);
            let is_joined = |key: &str| key == network || name(key).is_some_and(|name| result(&name) == network);
            return (alias.is_empty() || alias == service) && networks.iter().any(|pair| is_joined(&pair.key));
        }
        let alias = if alias.is_empty() { to } else { alias };
        let has_alias = |service: &Node| {
            let networks = entries(service.get("networks"));
            let mut aliases = networks.filter_map(|(_, network)| network.value.get("aliases"));
            aliases.any(|aliases| result_texts(aliases).iter().any(|known| known == alias))
        };
        let hosts = found.get("extra_hosts").map(texts).unwrap_or_default();
        let links = found.get("links").map(texts).unwrap_or_default();
        (alias == to && comparison.service(to).is_some())
            || entries(comparison.result.get("services")).any(|(_, service)| has_alias(&service.value))
            || links.iter().any(|link| link.ends_with(&format!(":{alias}")))
            || hosts.iter().any(|host| host.starts_with(&format!("{alias}:")))
    }

    fn labelled(&self, found: &Node, key: &str, value: &str) -> bool {
        let (key, value) = (self.source(key), self.source(value));
        let labels = found.get("labels").map(pairs).unwrap_or_default();
        let same = |pair: &super::Pair<'_>| {
            result(&pair.text()).trim_end_matches('=') == format!("{key}={value}").trim_end_matches('=')
        };
        let text = |path: &[&str]| at(found, path).and_then(Node::scalar_text);
        if labels.iter().any(same) || IMPLIED.contains(&key.as_str()) {
            return true;
        }
        // A variable without a value is neither true nor false.
        let matches_flag = |flag: bool| {
            !value.starts_with('<') && ["true", "yes", "on"].contains(&value.to_lowercase().as_str()) == flag
        };
        match (key.strip_prefix(AFFINITY), key.as_str()) {
            (Some(rule), _) => {
                let constraints = at(found, &["deploy", "placement", "constraints"]);
                let constraints = constraints.map(texts).unwrap_or_default();
                let sign = if rule.ends_with("_ne") { "!=" } else { "==" };
                let one = text(&["deploy", "placement", "max_replicas_per_node"]).as_deref() == Some("1");
                let kept = labels
                    .iter()
                    .find(|pair| pair.key == key)
                    .map(|pair| result(&pair.value));
                let mut parts = value.split(',').map(str::trim).filter(|part| !part.is_empty());
                parts.all(|part| {
                    let (label, wanted) = part.split_once('=').unwrap_or((part, ""));
                    let end = format!(
                        "{} {sign} {wanted}",
                        label.trim().replace("io.rancher.host.os", "node.platform.os")
                    );
                    constraints.iter().any(|constraint| constraint.ends_with(&end))
                        || (one && rule == "container_label_ne")
                        || kept
                            .as_ref()
                            .is_some_and(|kept| kept.contains(wanted.rsplit('/').next().unwrap_or(wanted)))
                })
            }
            (None, "io.rancher.scheduler.global") => {
                matches_flag(text(&["deploy", "mode"]).as_deref() == Some("global"))
            }
            (None, "io.rancher.container.start_once") => {
                matches_flag(text(&["deploy", "restart_policy", "condition"]).as_deref() == Some("none"))
            }
            (None, "io.rancher.container.pull_image") => text(&["pull_policy"]).as_deref() == Some(value.as_str()),
            (None, _) => false,
        }
    }

    /// Checks that each published port of an older balancer leads to each linked service.
    fn balanced_by_links(&self, comparison: &mut ImportComparison<'_>, balancer: &Node) {
        let all = |key: &str| balancer.get(key).map(items).unwrap_or_default();
        for (port, port_node) in all("ports") {
            let port = self.source(&port);
            let listen = port.split([':', '/']).find(|part| !part.contains('.'));
            for (link, item) in all("links") {
                let link = self.source(&link);
                let routes = routes(comparison.service(link.split(':').next().unwrap_or_default()));
                let holds = routes
                    .iter()
                    .any(|route| route_part(route, "listen").as_deref() == listen)
                    || comparison.is_named(&port_node.place, port_node)
                    || comparison.has_lost_routes(&link);
                comparison.require(
                    holds,
                    &format!("port {port} of {} to {link}", self.name),
                    &item.place,
                    item,
                );
            }
        }
    }

    /// Compares the port rules of a balancer with `x-ingress` of their services.
    fn balanced(&self, comparison: &mut ImportComparison<'_>, config: &Node) {
        let rules = config.get("port_rules").and_then(Node::as_list).unwrap_or_default();
        for rule in rules {
            let part = |key: &str| rule.get(key).and_then(Node::scalar_text).map(|text| self.source(&text));
            let (Some(target), Some(service)) = (part("target_port"), part("service")) else {
                continue;
            };
            let found = comparison.service(&service);
            let address = [part("hostname"), part("path")].map(Option::unwrap_or_default).concat();
            let routed = routes(found).iter().any(|route| {
                route_part(route, "port").as_ref() == Some(&target)
                    && ["host", "path"]
                        .map(|key| route_part(route, key).unwrap_or_default())
                        .concat()
                        .replacen('/', "", 1)
                        == address.replacen('/', "", 1)
            });
            // A rule that applies only inside the stack becomes an alias.
            let aliased = found.is_some_and(|_| self.links(comparison, found.expect("it exists"), self.name));
            let place: &Place = &rule.place;
            comparison.require(
                routed || aliased || self.is_named,
                &format!("port rule of {}", self.name),
                place,
                rule,
            );
        }
    }
}

/// Returns the ingress routes of a service of the result.
fn routes(service: Option<&Node>) -> &[Node] {
    let ingress = service.and_then(|service| service.get("x-ingress"));
    ingress.map_or(&[], |node| node.as_list().unwrap_or(std::slice::from_ref(node)))
}

fn route_part(route: &Node, key: &str) -> Option<String> {
    route.get(key)?.scalar_text().map(|text| result(&text))
}

/// Returns a text of the result with the defaults of its variables.
fn result(text: &str) -> String {
    resolved(text, &VariableValues::new())
}

fn result_texts(node: &Node) -> Vec<String> {
    texts(node).iter().map(|text| result(text)).collect()
}

/// Returns the texts of a list, each with its node. An entry of a mapping is `KEY:value`.
fn items(node: &Node) -> Vec<(String, &Node)> {
    let text = |node: &Node| match node.as_map().and_then(|map| map.first()) {
        Some((key, entry)) => Some(format!("{key}:{}", entry.value.scalar_text().unwrap_or_default())),
        None => node.scalar_text(),
    };
    let nodes = node.as_list().unwrap_or(std::slice::from_ref(node));
    nodes.iter().filter_map(|node| Some((text(node)?, node))).collect()
}

/// Returns whether a list of the result has an item in the long syntax as it is in the source.
fn has_long(found: &Node, key: &str, item: &Node) -> bool {
    let items = found.get(key).and_then(Node::as_list).unwrap_or_default();
    item.get("target").is_some() && items.iter().any(|other| other.to_json() == item.to_json())
}

/// Returns whether a service has a mount with the same source, target and options.
fn mounts(comparison: &ImportComparison<'_>, found: &Node, mount: &str) -> bool {
    let mounts = found.get("volumes").and_then(Node::as_list).unwrap_or_default();
    let Some((source, rest)) = mount.split_once(':') else {
        return mounts
            .iter()
            .any(|other| other.scalar_text().is_some_and(|other| result(&other) == mount));
    };
    let same_source = |other: &str| {
        let name = at(&comparison.result, &["volumes", other, "name"]).and_then(Node::scalar_text);
        other == source || other == format!("{source}-volume") || name.is_some_and(|name| result(&name) == source)
    };
    mounts.iter().any(|other| match other.scalar_text() {
        Some(other) => {
            let other = result(&other);
            other
                .split_once(':')
                .is_some_and(|(from, to)| to == rest && same_source(from))
        }
        None => {
            let part = |key: &str| other.get(key).and_then(Node::scalar_text).map(|text| result(&text));
            let target = rest.split(':').next().unwrap_or(rest);
            part("source").is_some_and(|from| same_source(&from)) && part("target").as_deref() == Some(target)
        }
    })
}
