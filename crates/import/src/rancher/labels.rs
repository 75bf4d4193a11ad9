//! Translates Rancher's labels for scheduling, sidekicks and image pulls.

use docker_compose_types::{Labels, PullPolicy, RestartPolicy};
use indexmap::IndexMap;

use crate::conversion::Conversion;
use crate::did_you_mean;
use crate::links::Links;
use hoist_compose::source::Place;
use hoist_compose::tree::Node;

use super::stack::{ServiceKeys, ServiceRole, Stack, place_of};
use super::{affinity, values};

/// A label with its location.
#[derive(Debug, Clone)]
pub(crate) struct Label {
    pub key: String,
    pub value: String,
    pub place: Place,
}

/// Labels that Rancher reads, except the rules of its scheduler.
const KNOWN: [&str; 17] = [
    "io.rancher.container.agent.role",
    "io.rancher.container.create_agent",
    "io.rancher.container.dns",
    "io.rancher.container.dns.priority",
    "io.rancher.container.hostname_override",
    "io.rancher.container.network",
    "io.rancher.container.pull_image",
    "io.rancher.container.requested_ip",
    "io.rancher.container.start_once",
    "io.rancher.container.system",
    "io.rancher.lb_service.target",
    "io.rancher.loadbalancer.ssl.ports",
    "io.rancher.scheduler.global",
    "io.rancher.service.selector.container",
    "io.rancher.service.selector.link",
    "io.rancher.service.wait_for_healthcheck",
    "io.rancher.sidekicks",
];
/// Namespaces of Rancher's own labels. Other labels below `io.rancher.` belong to the stack.
const SPACES: [&str; 11] = [
    "cni",
    "container",
    "lb_service",
    "loadbalancer",
    "network",
    "project",
    "project_service",
    "scheduler",
    "service",
    "stack",
    "stack_service",
];

/// Translates sidekicks. A sidekick gets the scale of its primary service and its rules about
/// hosts, because both run together. If the output does not keep them on one host, this is
/// reported.
pub(crate) fn sidekicks(stack: &mut Stack, conversion: &mut Conversion) {
    let primaries: Vec<(String, String)> = stack
        .labels
        .iter()
        .filter_map(|(name, labels)| Some((name.clone(), labels.get("io.rancher.sidekicks")?.clone())))
        .collect();
    for (primary, sidekicks) in primaries {
        if matches!(stack.role(&primary), ServiceRole::Other(_)) {
            continue;
        }
        let primary_keys = stack.services.get(&primary);
        let scale = primary_keys.and_then(|keys| keys.get("scale")).cloned();
        let labels = primary_keys.and_then(|keys| keys.get("labels")).map(placed);
        let mut rules = labels.unwrap_or_default();
        rules.retain(|label| affinity::chooses_hosts(&label.key));
        for sidekick in values::list(&sidekicks) {
            let role = stack.role(sidekick);
            let Some(keys) = stack.services.get_mut(sidekick) else {
                if let Some(place) = place_of_label(stack, &primary) {
                    let why = super::service_links::missing(stack, sidekick);
                    conversion.not_converted_value(place_of(&primary), SIDEKICKS, Some(sidekick), &why, &place);
                }
                continue;
            };
            let text = |node: &Node| values::text(node).unwrap_or_default();
            let own = keys.get("scale").cloned();
            if let Some(own) = own.filter(|own| text(own) != scale.as_ref().map_or_else(|| "1".to_owned(), text)) {
                let why = format!("a sidekick has the scale of its primary service `{primary}`");
                conversion.not_converted_value(place_of(sidekick), "scale", Some(&text(&own)), &why, &own.place);
                keys.take("scale");
            }
            if let Some(scale) = &scale {
                keys.put_back("scale", scale.clone());
            }
            let inherited = stack.inherited.entry(sidekick.to_owned()).or_default();
            inherited.extend(rules.iter().cloned());
            if role == ServiceRole::Normal && !together(stack, &primary, sidekick) {
                let why = format!(
                    "Rancher runs it on the host of `{primary}`; Hoist does so only if one of them uses the other's \
                     volumes or network"
                );
                let place = stack.services[sidekick].place.clone();
                conversion.not_converted(place_of(sidekick), &format!("sidekick of {primary}"), &why, &place);
            }
        }
    }
}

const SIDEKICKS: &str = "io.rancher.sidekicks";

/// Returns the location of the label with the sidekicks of a service.
fn place_of_label(stack: &Stack, primary: &str) -> Option<Place> {
    let labels = placed(stack.services.get(primary)?.get("labels")?);
    let label = labels.into_iter().find(|label| label.key == SIDEKICKS);
    label.map(|label| label.place)
}

/// Returns whether one of two services uses the other's volumes or network.
fn together(stack: &Stack, one: &str, other: &str) -> bool {
    let shares = |one: &str, other: &str| {
        let keys = stack.services.get(one);
        let named = |key: &str| {
            keys.and_then(|keys| keys.get(key))
                .map(|node| values::texts(node, ':'))
                .unwrap_or_default()
        };
        let volumes = named("volumes_from")
            .iter()
            .any(|from| from.split(':').next() == Some(other));
        let nets = [named("net"), named("network_mode")].concat();
        let net = |net: &String| {
            ["container:", "service:"]
                .iter()
                .any(|of| net.strip_prefix(of) == Some(other))
        };
        volumes || nets.iter().any(net)
    };
    shares(one, other) || shares(other, one)
}

/// Translates the labels of a service. Labels that do not belong to Rancher stay.
pub(crate) fn translate(
    keys: &mut ServiceKeys,
    stack: &Stack,
    name: &str,
    links: &mut Links,
    conversion: &mut Conversion,
) {
    keys.drop_collections("labels", name, conversion);
    let mut labels = keys.take("labels").as_ref().map(placed).unwrap_or_default();
    for rule in stack.inherited.get(name).into_iter().flatten() {
        if !labels.iter().any(|label| label.key == rule.key) {
            labels.push(rule.clone());
        }
    }
    let mut own = IndexMap::new();
    for label in labels {
        let Label { key, value, place } = &label;
        if let Some(rule) = key.strip_prefix(affinity::RULE) {
            if let Some(kept) = affinity::translate(stack, rule, value, place, name, conversion) {
                own.insert(label.key, kept);
            }
        } else if !is_ranchers(key) || (key == affinity::GLOBAL && affinity::varies(value)) {
            // Hoist reads this label after interpolation.
            own.insert(label.key, label.value);
        } else {
            let wanted = stack.wanted.contains(key);
            match rancher(key, value, name, links, conversion) {
                Some(why) if !wanted => conversion.not_converted_value(place_of(name), key, Some(value), &why, place),
                _ => {}
            }
            // A rule that stays in the output refers to this label.
            if wanted {
                own.insert(label.key, label.value);
            }
        }
    }
    affinity::name_the_stack(stack, name, &mut own);
    if own.is_empty() {
        return;
    }
    conversion.service(name).labels = match own.keys().any(|key| affinity::varies(key)) {
        // Compose replaces variables in keys only in a list.
        true => Labels::List(
            own.iter()
                .map(|(key, value)| match value.is_empty() {
                    // The variable can contain both the key and the value.
                    true => key.clone(),
                    false => format!("{key}={value}"),
                })
                .collect(),
        ),
        // The keys of a mapping are literal, so `$$` becomes `$`.
        false => Labels::Map(
            own.into_iter()
                .map(|(key, value)| (key.replace("$$", "$"), value))
                .collect(),
        ),
    };
}

/// Returns the labels of a mapping or a list, with their locations.
pub(crate) fn placed(node: &Node) -> Vec<Label> {
    let label = |(key, value), place: &Place| Label {
        key,
        value,
        place: place.clone(),
    };
    match node.as_map() {
        Some(mapping) => mapping
            .iter()
            .map(|(key, entry)| {
                let value = entry.value.scalar_text().unwrap_or_default();
                label((key.clone(), value), &entry.key)
            })
            .collect(),
        None => node
            .as_list()
            .unwrap_or(std::slice::from_ref(node))
            .iter()
            .flat_map(|item| values::pairs(item).into_iter().map(|pair| label(pair, &item.place)))
            .collect(),
    }
}

/// Returns whether a label belongs to Rancher. Misspelled labels also count.
fn is_ranchers(key: &str) -> bool {
    let Some(rest) = key.strip_prefix("io.rancher.") else {
        return false;
    };
    let space = rest.split('.').next().unwrap_or_default();
    SPACES.contains(&space) || KNOWN.contains(&key) || did_you_mean(key, KNOWN).is_some()
}

/// Translates any other label of Rancher. Returns the reason if it has no equivalent.
fn rancher(key: &str, value: &str, name: &str, links: &mut Links, conversion: &mut Conversion) -> Option<String> {
    let value = if values::truth(value) == Some(true) {
        "true"
    } else {
        value
    };
    let why = match (key, value) {
        (
            "io.rancher.container.start_once"
            | "io.rancher.container.pull_image"
            | "io.rancher.service.wait_for_healthcheck",
            _,
        ) if affinity::varies(value) => "its value depends on a variable: set it in a file for `--answers`",
        ("io.rancher.container.pull_image", other) if other != "always" => "Rancher reads only the value `always`",
        ("io.rancher.scheduler.global", "true") => {
            conversion.service(name).deploy.get_or_insert_default().mode = Some("global".to_owned());
            return None;
        }
        ("io.rancher.container.pull_image", "always") => {
            conversion.service(name).pull_policy = Some(PullPolicy::Always);
            return None;
        }
        ("io.rancher.container.start_once", "true") => {
            let service = conversion.service(name);
            service.restart = Some("no".to_owned());
            service.deploy.get_or_insert_default().restart_policy = Some(RestartPolicy {
                condition: Some("none".to_owned()),
                ..RestartPolicy::default()
            });
            return None;
        }
        ("io.rancher.service.wait_for_healthcheck", "true") => {
            links.wait_until_healthy(name);
            return None;
        }
        // Service names resolve on the project's network, but not on the host's network.
        ("io.rancher.container.dns", "true") if conversion.service(name).network_mode.as_deref() == Some("host") => {
            "on the host's network, a service cannot resolve other services, and they cannot resolve it"
        }
        (
            "io.rancher.container.dns"
            | "io.rancher.scheduler.global"
            | "io.rancher.container.start_once"
            | "io.rancher.service.wait_for_healthcheck",
            _,
        ) => return None,
        // The sidekicks are services of their own, so a comment is sufficient.
        ("io.rancher.sidekicks", _) => {
            conversion.add_comment(place_of(name), format!("io.rancher.sidekicks: {value}"));
            return None;
        }
        ("io.rancher.container.hostname_override", _) => "replicas are named after their service",
        ("io.rancher.container.requested_ip", _) => "the network assigns the addresses",
        ("io.rancher.container.dns.priority", _) => "`dns_search` sets the search domains",
        ("io.rancher.service.selector.link" | "io.rancher.service.selector.container", _) => {
            "Compose has no selectors: all services on a network reach each other by name"
        }
        _ if KNOWN.contains(&key) => "Rancher reads this label, Hoist does not",
        _ => match did_you_mean(key, KNOWN) {
            Some(hint) => return Some(format!("Rancher ignores it: {hint}")),
            None => "Hoist does not read this label",
        },
    };
    Some(why.to_owned())
}
