//! Merges the two files of a stack: `docker-compose.yml`, and `rancher-compose.yml`, which adds
//! keys to its services.

mod files;

use std::collections::BTreeSet;

use indexmap::IndexMap;

use crate::conversion::{Conversion, OutputPath, at};
use crate::did_you_mean;
use hoist_compose::interpolate;
use hoist_compose::source::Place;
use hoist_compose::tree::{Mapping, Node};

use super::answers::Answers;
use super::balancer::RouteSpec;
use super::keys::{self, KEYS};
use super::labels::Label;
use super::service_links::AliasTarget;
use super::{affinity, mounts, values};
pub(crate) use files::{is_rancher_compose, is_service, services_of};

const EXTENSION: &str = "it extends a service that is not in the output";
const SIDEKICK: &str = "it is a sidekick of a service that is not in the output";

#[derive(Default)]
pub(crate) struct Stack {
    pub services: IndexMap<String, ServiceKeys>,
    roles: IndexMap<String, ServiceRole>,
    /// Labels of each service, for the selectors of balancers.
    pub labels: IndexMap<String, IndexMap<String, String>>,
    /// Ingress routes by service. The prefix `own:` marks those in the service's own `lb_config`.
    pub specs: IndexMap<String, Vec<RouteSpec>>,
    /// Services with an `lb_config` for balancers that select them, and its location.
    pub selectable: IndexMap<String, Place>,
    /// Rules about hosts that sidekicks inherit from their primary services.
    pub inherited: IndexMap<String, Vec<Label>>,
    /// Targets of the names of balancers, aliases and external services.
    pub behind: IndexMap<String, AliasTarget>,
    /// Sections `volumes` and `secrets` of the files.
    pub resources: IndexMap<&'static str, Vec<Node>>,
    /// Container labels that rules of the scheduler refer to.
    pub wanted: BTreeSet<String>,
    /// Container names by service.
    pub container_names: IndexMap<String, String>,
    /// Values of `net` or `network_mode` by service.
    pub network_modes: IndexMap<String, String>,
    /// Networks that Rancher's drivers create.
    pub networks_of_drivers: Vec<String>,
    /// Keys in the output, by section and name of the resource. They differ from the name if it
    /// contains a variable.
    keys: IndexMap<(&'static str, String), String>,
}

/// Type of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServiceRole {
    Normal,
    /// A balancer: its `lb_config` has source ports, or it has the balancer image.
    Balancer,
    /// A balancer with the older image.
    OldBalancer,
    /// An alias for other services: `rancher/dns-service`.
    Alias,
    /// An external service: it has `external_ips`, or `hostname` in `rancher-compose.yml`.
    External,
    /// A service without a container in the output, with the reason.
    Other(&'static str),
}

/// Keys of one service. Each translation step takes the keys that it translates.
pub(crate) struct ServiceKeys {
    pub place: Place,
    values: IndexMap<String, (Place, Node)>,
}

impl ServiceKeys {
    pub(crate) fn take(&mut self, name: &str) -> Option<Node> {
        let (_, node) = self.values.shift_remove(name)?;
        (!node.is_null()).then_some(node)
    }

    /// Takes the text of a scalar. Any other value stays and is reported later.
    pub(crate) fn scalar(&mut self, name: &str) -> Option<String> {
        let text = self.get(name)?.scalar_text()?;
        self.values.shift_remove(name);
        Some(text)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Node> {
        self.values.get(name).map(|(_, node)| node)
    }

    pub(crate) fn put_back(&mut self, name: &str, node: Node) {
        self.values.insert(name.to_owned(), (node.place.clone(), node));
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.values.keys().cloned().collect()
    }

    /// Removes and reports the entries of a mapping whose values are not scalars.
    pub(crate) fn drop_collections(&mut self, key: &str, service: &str, conversion: &mut Conversion) {
        let Some(mapping) = self.values.get_mut(key).and_then(|(_, node)| node.as_map_mut()) else {
            return;
        };
        mapping.retain(|name, entry| {
            let is_scalar = entry.value.is_null() || entry.value.scalar_text().is_some();
            if !is_scalar {
                let what = format!("{key}.{name}");
                let why = "its value must be a text; put it in quotes";
                conversion.not_converted_entry(place_of(service), &what, entry, why);
            }
            is_scalar
        });
    }

    /// Reports a service that is not in the output, with all its keys.
    pub(crate) fn dropped(self, name: &str, why: &str, conversion: &mut Conversion) {
        let line = |(key, (_, node)): (&String, &(Place, Node))| {
            let key = key.trim_prefix(keys::SECOND);
            format!("{key}: {}\n", values::shown(node))
        };
        let all: String = self.values.iter().map(line).collect();
        conversion.not_converted_value(Vec::new(), &format!("service {name}"), Some(&all), why, &self.place);
    }

    /// Reports the keys that no step took, with this reason or with the reason of each key.
    pub(crate) fn leftover(self, at: &OutputPath, owner: &str, reason: Option<&str>, conversion: &mut Conversion) {
        for (name, (place, node)) in self.values {
            let plain = name.trim_prefix(keys::SECOND);
            if keys::IMPLIED
                .iter()
                .any(|(key, value)| *key == plain && node.scalar_text().as_deref() == Some(value))
            {
                continue;
            }
            let known = KEYS.iter().find(|(known, _)| *known == name);
            let unknown = match did_you_mean(&name, KEYS.iter().map(|(known, _)| *known)) {
                Some(hint) => format!("Rancher has no such key: {hint}"),
                None => "Rancher has no such key".to_owned(),
            };
            let why = reason.unwrap_or_else(|| known.map_or(unknown.as_str(), |(_, why)| why));
            let what = format!("{plain} of {owner}");
            conversion.not_converted_value(at.clone(), &what, Some(&values::shown(&node)), why, &place);
        }
    }
}

impl Stack {
    pub(crate) fn read(documents: &[Node], answers: &Answers, conversion: &mut Conversion) -> Option<Stack> {
        let mut documents = documents.to_vec();
        for document in &mut documents {
            answers.fill(document);
        }
        let mut stack = Stack::default();
        stack.read_files(&documents, conversion)?;
        for (name, keys) in &stack.services {
            stack.roles.insert(name.clone(), role(name, keys));
            let labels = keys.get("labels").map(values::pairs).unwrap_or_default();
            stack.labels.insert(name.clone(), labels);
            let own = keys.get("container_name").and_then(values::text);
            stack.container_names.extend(own.map(|own| (name.clone(), own)));
            let mode = keys.get("net").or(keys.get("network_mode")).and_then(values::text);
            stack.network_modes.extend(mode.map(|mode| (name.clone(), mode)));
            let driver_network = keys
                .get("network_driver")
                .and_then(|node| node.get("default_network")?.get("name"));
            stack.networks_of_drivers.extend(driver_network.and_then(values::text));
        }
        stack.drop_sidekicks();
        stack.drop_extensions();
        stack.wanted = affinity::wanted(&stack.labels);
        for keys in stack.services.values() {
            for mount in keys
                .get("volumes")
                .map(|node| values::texts(node, ':'))
                .unwrap_or_default()
            {
                let source = mounts::parts(&mount).0;
                if !source.contains('$') {
                    stack.keys.insert(("volumes", source.to_owned()), source.to_owned());
                }
            }
        }
        for (section, nodes) in &stack.resources {
            for name in nodes.iter().filter_map(Node::as_map).flat_map(Mapping::keys) {
                if !name.contains('$') {
                    stack.keys.insert((section, name.clone()), name.clone());
                }
            }
        }
        Some(stack)
    }

    /// Drops the sidekicks of services that are not in the output. A sidekick stays if it also
    /// belongs to another service.
    fn drop_sidekicks(&mut self) {
        let mut kept = BTreeSet::new();
        let mut dropped = Vec::new();
        for (primary, labels) in &self.labels {
            let sidekicks = labels
                .get("io.rancher.sidekicks")
                .map(String::as_str)
                .unwrap_or_default();
            for sidekick in sidekicks.split(',').map(str::trim) {
                match self.role(primary) {
                    ServiceRole::Other(_) => dropped.push(sidekick.to_owned()),
                    _ => {
                        kept.insert(sidekick.to_owned());
                    }
                }
            }
        }
        for sidekick in dropped {
            if !kept.contains(&sidekick)
                && self.services.contains_key(&sidekick)
                && self.role(&sidekick) == ServiceRole::Normal
            {
                self.roles.insert(sidekick, ServiceRole::Other(SIDEKICK));
            }
        }
    }

    /// Drops services that have no image of their own and extend a service that is not in the
    /// output.
    fn drop_extensions(&mut self) {
        let bare = |keys: &ServiceKeys| keys.get("image").is_none() && keys.get("build").is_none();
        let from = |keys: &ServiceKeys| {
            let node = keys.get("extends").filter(|node| node.get("file").is_none())?;
            values::text(node).or_else(|| values::text(node.get("service")?))
        };
        let gone = |roles: &IndexMap<String, ServiceRole>, name: &str| {
            roles.get(name).is_some_and(|role| *role != ServiceRole::Normal)
        };
        while let Some(name) = self.services.iter().find_map(|(name, keys)| {
            let lost = bare(keys) && from(keys).is_some_and(|from| gone(&self.roles, &from));
            (lost && !gone(&self.roles, name)).then(|| name.clone())
        }) {
            self.roles.insert(name, ServiceRole::Other(EXTENSION));
        }
    }

    /// Returns the key of a resource in the output. It is the name itself, unless that contains a
    /// dollar sign, or is a single letter.
    pub(crate) fn key(&mut self, section: &'static str, name: &str) -> String {
        // Compose reads a volume with a name of one letter as a drive of Windows.
        let is_drive = |key: &str| section == "volumes" && key.len() == 1;
        if is_drive(name) {
            return format!("{name}-volume");
        }
        if !name.contains('$') {
            return name.to_owned();
        }
        if let Some(key) = self.keys.get(&(section, name.to_owned())) {
            return key.clone();
        }
        let fits = |c: char| {
            if c.is_ascii_alphanumeric() || c == '_' || c == '.' {
                c
            } else {
                '-'
            }
        };
        let mut words = String::new();
        let mut rest = name;
        // Replace each variable by its name.
        while let Some(dollar) = rest.find('$') {
            words.push_str(&rest[..dollar]);
            let form = &rest[dollar..];
            let length = crate::variables::length(form);
            let expression = interpolate::expressions(&form[..length]);
            words.extend(expression.first().map(|expression| expression.name));
            rest = &form[length..];
        }
        words.push_str(rest);
        let base: String = words.chars().map(fits).collect();
        let base = base.trim_start_matches(['-', '_', '.']).to_owned();
        let taken = |key: &String| self.keys.iter().any(|((of, _), known)| *of == section && known == key);
        let mut key = base.clone();
        let mut number = 2;
        while key.is_empty() || is_drive(&key) || taken(&key) {
            key = format!("{base}-{number}");
            number += 1;
        }
        self.keys.insert((section, name.to_owned()), key.clone());
        key
    }

    /// Returns whether the files declare a volume with this name.
    pub(crate) fn declares_volume(&self, name: &str) -> bool {
        let nodes = self.resources.get("volumes").into_iter().flatten();
        nodes.filter_map(Node::as_map).any(|volumes| volumes.contains_key(name))
    }

    /// Returns whether the output has a service with this name.
    pub(crate) fn writes(&self, service: &str) -> bool {
        self.labels.contains_key(service) && self.role(service) == ServiceRole::Normal
    }

    pub(crate) fn role(&self, service: &str) -> ServiceRole {
        self.roles.get(service).copied().unwrap_or(ServiceRole::Normal)
    }
}

fn role(name: &str, keys: &ServiceKeys) -> ServiceRole {
    let image = keys.get("image").and_then(Node::scalar_text).unwrap_or_default();
    let base = values::repository(&image);
    let rules = keys
        .get("lb_config")
        .and_then(|node| node.get("port_rules"))
        .and_then(Node::as_list);
    let has_source = |rule: &Node| rule.get("source_port").is_some();
    let runs = ["image", "build", "extends"].iter().any(|key| keys.get(key).is_some());
    if keys.get("external_ips").is_some()
        || keys.get("rancher:hostname").is_some()
        || base == "rancher/external-service"
    {
        ServiceRole::External
    } else if !runs {
        ServiceRole::Other("it has no image in `docker-compose.yml`")
    } else if base == "rancher/load-balancer-service" {
        ServiceRole::OldBalancer
    } else if base == "rancher/lb-service-haproxy" || rules.is_some_and(|rules| rules.iter().any(has_source)) {
        ServiceRole::Balancer
    } else if affinity::varies(name) {
        ServiceRole::Other("its name depends on a variable: set it in a file for `--answers`, or rename the service")
    } else if base == "rancher/dns-service" {
        ServiceRole::Alias
    } else if keys.get("type").and_then(Node::as_text) == Some("virtualMachine") || keys.get("disks").is_some() {
        ServiceRole::Other("virtual machines are not supported")
    } else if keys.get("storage_driver").is_some() || keys.get("network_driver").is_some() {
        ServiceRole::Other("it is a Rancher driver, not a Compose service; set `driver` for the volume or network")
    } else {
        ServiceRole::Normal
    }
}

/// Warns if a value decides how to translate, but contains a variable without an answer. `assumed`
/// completes the sentence "the output assumes".
pub(crate) fn warn_if_variable(conversion: &mut Conversion, at: OutputPath, key: &str, node: &Node, assumed: &str) {
    if values::texts(node, ':').iter().any(|text| affinity::varies(text)) {
        let text = format!("`{key}` depends on a variable without an answer: the output assumes {assumed}");
        conversion.warn_of_variable(at, &text, &node.place);
    }
}

/// Returns the path for comments about a service.
pub(crate) fn place_of(service: &str) -> OutputPath {
    at(["services", service])
}
