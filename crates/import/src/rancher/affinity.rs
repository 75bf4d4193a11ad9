//! Translates the rules of Rancher's scheduler, which are labels.
//!
//! Rules with an equivalent in `deploy` are translated to it. The other rules stay in the output as
//! labels, and Hoist reads them from there. Rules about labels that no container of the output has
//! are reported.

use std::collections::BTreeSet;

use indexmap::IndexMap;
use serde_yaml::Value as Yaml;

use crate::conversion::{Conversion, at};
use hoist_compose::interpolate;
use hoist_compose::source::Place;

use super::stack::{ServiceRole, Stack, place_of};
use super::values;

/// Prefix of the labels with affinity rules.
pub(crate) const RULE: &str = "io.rancher.scheduler.affinity:";
pub(crate) const GLOBAL: &str = "io.rancher.scheduler.global";
/// Labels with the names of the stack and the service, which Rancher adds to containers.
const OF_SERVICE: [&str; 2] = ["io.rancher.stack_service.name", "io.rancher.project_service.name"];
/// Labels with the name of the stack alone, which Rancher adds to containers.
const OF_STACK: [&str; 2] = ["io.rancher.stack.name", "io.rancher.project.name"];
/// Prefix of the labels that Rancher's agent adds to its hosts.
const OF_HOST: &str = "io.rancher.host.";
/// The only one of these labels that a placement constraint can express.
const SYSTEM: &str = "io.rancher.host.os";
const RULES: [&str; 12] = [
    "host_label",
    "host_label_ne",
    "host_label_soft",
    "host_label_soft_ne",
    "container_label",
    "container_label_ne",
    "container_label_soft",
    "container_label_soft_ne",
    "container",
    "container_ne",
    "container_soft",
    "container_soft_ne",
];
/// The stack's name in a rule.
const STACK_NAME: &str = "$${stack_name}";
/// The stack's name in the output.
pub(crate) const PROJECT: &str = "${COMPOSE_PROJECT_NAME}";

/// Returns whether a text contains a variable. `$$` is not a variable.
pub(crate) fn varies(text: &str) -> bool {
    !interpolate::expressions(text).is_empty()
}

/// Returns whether a label limits the hosts of a service. The service's sidekicks inherit such
/// labels.
pub(crate) fn chooses_hosts(key: &str) -> bool {
    let rule = key.strip_prefix(RULE);
    key == GLOBAL || rule.is_some_and(|rule| rule == "host_label" || rule == "host_label_ne")
}

/// Returns the container labels that rules of the stack refer to.
pub(crate) fn wanted(labels: &IndexMap<String, IndexMap<String, String>>) -> BTreeSet<String> {
    let rules = labels.values().flatten();
    let rules = rules.filter(|(key, _)| {
        key.strip_prefix(RULE)
            .is_some_and(|rule| rule.starts_with("container_label"))
    });
    let pairs = rules.flat_map(|(_, value)| values::list(value));
    pairs
        .map(|pair| pair.split('=').next().unwrap_or_default().trim().to_owned())
        .collect()
}

/// Adds labels with the stack's name to a service if a rule refers to them.
pub(crate) fn name_the_stack(stack: &Stack, name: &str, own: &mut IndexMap<String, String>) {
    for key in OF_STACK.iter().filter(|key| stack.wanted.contains(**key)) {
        let asked = format!("{key}={STACK_NAME}");
        let rules = stack
            .labels
            .values()
            .flatten()
            .filter(|(label, _)| label.starts_with(RULE));
        if stack.role(name) == ServiceRole::Normal
            && rules
                .clone()
                .any(|(_, value)| value.split(',').any(|pair| pair.trim() == asked))
        {
            own.entry((*key).to_owned()).or_insert_with(|| PROJECT.to_owned());
        }
    }
}

/// Translates a rule. Returns the value of the label that must stay, because Hoist reads it.
pub(crate) fn translate(
    stack: &Stack,
    rule: &str,
    value: &str,
    place: &Place,
    name: &str,
    conversion: &mut Conversion,
) -> Option<String> {
    let pairs = values::list(value).into_iter();
    let mut kept = Vec::new();
    match rule {
        "host_label" | "host_label_ne" | "host_label_soft" | "host_label_soft_ne" => {
            return hosts(rule, value, place, name, conversion);
        }
        "container" | "container_ne" | "container_soft" | "container_soft_ne" => {
            for pair in pairs {
                if !is_named(stack, pair) {
                    let why = "no service of the stack has this `container_name`; add it to the service, or select the \
                               service with `container_label`";
                    let text = format!("`{RULE}{rule}` refers to the container `{pair}`: {why}");
                    conversion.warn(place_of(name), &text, place);
                }
                kept.push(pair.to_owned());
            }
        }
        "container_label" | "container_label_ne" | "container_label_soft" | "container_label_soft_ne" => {
            for pair in pairs {
                match (matches(stack, pair, name), rule) {
                    // Anti-affinity with the service itself allows one replica per host.
                    (LabelMatch::Itself, "container_label_ne") => {
                        let path = at(["services", name, "deploy", "placement", "max_replicas_per_node"]);
                        conversion.untyped(path, Yaml::from(1));
                    }
                    (LabelMatch::Itself | LabelMatch::Some, _) => kept.push(pair.replace(STACK_NAME, PROJECT)),
                    (LabelMatch::None(why), _) => {
                        conversion.not_converted_value(
                            place_of(name),
                            &format!("{RULE}{rule}"),
                            Some(pair),
                            &why,
                            place,
                        );
                    }
                }
            }
        }
        _ => {
            let why = values::unknown(rule, &RULES);
            conversion.not_converted_value(place_of(name), &format!("{RULE}{rule}"), Some(value), &why, place);
        }
    }
    (!kept.is_empty()).then(|| kept.join(","))
}

/// Translates a rule about host labels to placement constraints. Returns the part that must stay in
/// the label.
fn hosts(rule: &str, value: &str, place: &Place, name: &str, conversion: &mut Conversion) -> Option<String> {
    let sign = match rule {
        "host_label" => Some("=="),
        "host_label_ne" => Some("!="),
        _ => None,
    };
    let mut constraints = Vec::new();
    let mut kept = Vec::new();
    for pair in values::list(value) {
        let (key, wanted) = values::cut(pair, '=');
        let (key, wanted) = (key.trim(), wanted.unwrap_or_default().trim());
        // Without `=`, a variable must contain both the label and its value.
        let is_complete = match interpolate::expressions(pair).first() {
            Some(variable) if wanted.is_empty() => {
                variable.operator != "-" || variable.word.is_empty() || variable.word.contains('=')
            }
            _ => !wanted.is_empty() && !key.is_empty(),
        };
        match sign {
            _ if !is_complete => {
                let why = "a rule for hosts requires a label and its value; write `KEY=VALUE`";
                conversion.not_converted_value(place_of(name), &format!("{RULE}{rule}"), Some(pair), why, place);
            }
            Some(sign) if key == SYSTEM => constraints.push(format!("node.platform.os {sign} {wanted}")),
            _ if key.starts_with(OF_HOST) => {
                let why = "only Rancher's agent sets this label on hosts; use a host label of your own";
                conversion.not_converted_value(place_of(name), &format!("{RULE}{rule}"), Some(pair), why, place);
            }
            Some(sign) if !varies(pair) => constraints.push(format!("node.labels.{key} {sign} {wanted}")),
            // Hoist reads soft rules, and rules with variables, from the label after interpolation.
            _ => kept.push(pair),
        }
    }
    if !constraints.is_empty() {
        let deploy = conversion.service(name).deploy.get_or_insert_default();
        let placement = deploy.placement.get_or_insert_default();
        placement.constraints.extend(constraints);
    }
    (!kept.is_empty()).then(|| kept.join(","))
}

/// Target of a rule about a container label.
enum LabelMatch {
    Itself,
    Some,
    None(String),
}

fn matches(stack: &Stack, pair: &str, name: &str) -> LabelMatch {
    if varies(pair) {
        return LabelMatch::Some;
    }
    let (key, value) = pair
        .split_once('=')
        .map_or((pair, ""), |(key, value)| (key.trim(), value.trim()));
    if OF_SERVICE.contains(&key) {
        let service = value.rsplit('/').next().unwrap_or(value);
        return match service {
            _ if service == name || (service.contains("service_name") && service.contains('$')) => LabelMatch::Itself,
            _ if stack.writes(service) => LabelMatch::Some,
            _ if stack.labels.contains_key(service) => {
                LabelMatch::None(format!("the service `{service}` is not in the output"))
            }
            _ => LabelMatch::None(format!(
                "the stack has no service `{service}`, and Hoist considers only containers of this project"
            )),
        };
    }
    if OF_STACK.contains(&key) && value == STACK_NAME {
        return LabelMatch::Some;
    }
    let has = |labels: &IndexMap<String, String>| labels.get(key).is_some_and(|label| label == value || varies(label));
    let owners = stack.labels.iter().filter(|(_, labels)| has(labels));
    if owners.clone().any(|(service, _)| stack.writes(service)) {
        return LabelMatch::Some;
    }
    LabelMatch::None(match OF_STACK.contains(&key) || key.starts_with("io.rancher.") {
        true => format!("Rancher adds the label `{key}` to its containers, Hoist does not"),
        false => format!("no service in the output has the label `{pair}`"),
    })
}

/// Returns whether a service of the output has this container name.
fn is_named(stack: &Stack, wanted: &str) -> bool {
    varies(wanted)
        || stack
            .container_names
            .iter()
            .any(|(service, name)| stack.role(service) == ServiceRole::Normal && (name == wanted || varies(name)))
}
