//! Plans the steps for hosts: hosts to create, bootstrap, replace and remove.
//! Also predicts the resulting cluster.

use std::collections::BTreeMap;

use indexmap::IndexMap;

use crate::resources::host_data::{RetainedHost, why_removed};
use crate::resources::images;
use crate::{Action, Note, Plan, Reason, Step};
use hoist_engine::observation::{Cluster, ObservedNode};
use hoist_engine::{Observation, labels};
use hoist_hosts::groups::HostDifference;
use hoist_hosts::{Host, ProviderKind, ResourceAction, ResourceChange};

/// The observed state of the pool, compared with the Compose file.
#[derive(Debug, Clone, Copy)]
pub struct HostsSituation<'a> {
    pub difference: &'a HostDifference,
    /// Existing hosts that must be bootstrapped, with the reason.
    pub unready: &'a [(Host, Reason)],
    /// Changes of provider resources other than hosts.
    pub resources: &'a [ResourceChange],
    /// Current and desired number of managers. `None` if they are equal.
    pub managers: Option<(usize, usize)>,
    /// Surplus hosts that are kept because of their data.
    pub held: &'a [RetainedHost],
    /// Hosts that differ from the file but are not replaced because of their data.
    pub not_replaced: &'a [RetainedHost],
    /// `--replace-hosts`: replace hosts that differ from the file.
    pub replace: bool,
}

/// Returns the steps that remove hosts on request.
#[doc(hidden)]
pub fn removals<'a>(hosts: impl IntoIterator<Item = &'a Host>) -> Vec<Step> {
    let step = |host: &Host| {
        Step::new(
            Action::RemoveHost {
                host: host.name.clone(),
            },
            "requested",
        )
    };
    hosts.into_iter().map(step).collect()
}

/// Returns the steps for hosts and provider resources. New resources come first, removals last.
pub fn steps(situation: &HostsSituation<'_>) -> Vec<Step> {
    let HostsSituation {
        difference, unready, ..
    } = situation;
    let resources = |removed: bool| {
        let resources = situation.resources.iter();
        let wanted = resources.filter(move |resource| (resource.change == ResourceAction::Remove) == removed);
        wanted.cloned().map(Step::from)
    };
    let create = difference.create.iter().map(|request| {
        let provider = ProviderKind::of(&request.settings).as_str();
        if difference.stopped.contains(&request.name) {
            let host = request.name.clone();
            return Step::new(Action::StartHost { host }, "stopped, will be started");
        }
        Step::new(
            Action::CreateHost {
                host: request.name.clone(),
                group: request.group.clone(),
                provider,
            },
            "missing",
        )
    });
    let bootstrap = unready.iter().map(|(host, why)| {
        Step::new(
            Action::BootstrapHost {
                host: host.name.clone(),
            },
            why.clone(),
        )
    });
    let remove = difference.remove.iter().map(|host| {
        Step::new(
            Action::RemoveHost {
                host: host.name.clone(),
            },
            why_removed(host),
        )
    });
    let replace = difference
        .replace
        .iter()
        .filter(|_| situation.replace)
        .map(|replacement| {
            Step::new(
                Action::ReplaceHost {
                    host: replacement.host.name.clone(),
                    group: replacement.host.group.clone(),
                    provider: replacement.host.provider.as_str(),
                },
                replacement.why.clone(),
            )
        });
    let managers = situation
        .managers
        .iter()
        .map(|(from, to)| Step::new(Action::ChangeManagers { to: *to }, format!("{from} → {to}")));
    resources(false)
        .chain(create)
        .chain(bootstrap)
        .chain(managers)
        .chain(remove)
        .chain(replace)
        .chain(resources(true))
        .collect()
}

/// Says what the bootstrap does to the hosts of these steps that are new to the cluster.
pub fn installation_note(steps: &[Step], nodes: &[ObservedNode]) -> Option<Note> {
    let new = steps.iter().filter_map(|step| match &step.action {
        Action::CreateHost { host, .. } => Some(host.as_str()),
        Action::BootstrapHost { host } if ObservedNode::of_host(nodes, host).is_none() => Some(host),
        _ => None,
    });
    let hosts = Vec::from_iter(new).join(", ");
    (!hosts.is_empty()).then(|| {
        Note::of(format!(
            "Docker will be installed where it is missing, and configured: {hosts}"
        ))
    })
}

/// Returns notes about hosts that are neither removed nor replaced, with the reason.
pub fn notes(situation: &HostsSituation<'_>) -> Vec<Note> {
    let held = situation.held.iter().map(|held| {
        Note::of(format!(
            "host `{0}` {1} but is kept: {2} (`hoist hosts rm --force {0}` removes it)",
            held.host,
            held.reason.in_full(),
            held.blocker
        ))
    });
    let not_replaced = situation.not_replaced.iter().filter(|_| situation.replace).map(|held| {
        Note::of(format!(
            "host `{0}` differs from the file ({1}) and is not replaced: {2} (`hoist volumes move` takes \
             volumes to another host; `hoist hosts rm --force {0}` removes it anyway, and the next `hoist up` recreates it)",
            held.host, held.reason.in_full(), held.blocker
        ))
    });
    held.chain(not_replaced).chain(later(situation)).collect()
}

/// Returns notes about hosts that differ from the file and are kept, because the operator did not
/// ask to replace them. Hosts with the same differences share a note.
fn later(situation: &HostsSituation<'_>) -> Vec<Note> {
    let replaceable = situation
        .difference
        .replace
        .iter()
        .map(|replacement| (&replacement.host.name, &replacement.why));
    let all = replaceable.chain(situation.not_replaced.iter().map(|held| (&held.host, &held.reason)));
    let mut alike: IndexMap<String, (Vec<&str>, &Reason)> = IndexMap::new();
    for (host, why) in all.filter(|_| !situation.replace) {
        alike.entry(why.in_full()).or_insert((Vec::new(), why)).0.push(host);
    }
    let notes = alike.into_values().map(|(hosts, why)| Note {
        message: format!(
            "hosts differ from the file and are not replaced: {}; use `--replace-hosts` to replace them one at a time",
            hosts.join(", ")
        ),
        path: None,
        place: None,
        differences: why.differences.clone(),
    });
    notes.collect()
}

/// Returns the nodes of the remaining hosts, once stopped ones are back and new ones have joined as
/// workers.
pub fn nodes_after_start(nodes: &[ObservedNode], difference: &HostDifference) -> Vec<ObservedNode> {
    let kept = (difference.keep.iter()).filter_map(|host| ObservedNode::of_host(nodes, &host.name).cloned());
    let started = difference
        .create
        .iter()
        .map(|host| match ObservedNode::of_host(nodes, &host.name) {
            Some(node) if difference.stopped.contains(&host.name) => ObservedNode {
                ready: true,
                reachable: node.reachable.map(|_| true),
                ..node.clone()
            },
            _ => assumed(
                &host.name,
                &host.group,
                &host.labels,
                likely_architecture(nodes, difference),
            ),
        });
    kept.chain(started).collect()
}

/// Adds the hosts to create to the observation, and removes the hosts to delete. Services can then
/// be planned for the resulting cluster.
pub fn apply_host_changes(observed: &mut Observation, difference: &HostDifference) {
    assume_images(observed, difference);
    let nodes = &mut observed.cluster.get_or_insert_with(Cluster::default).nodes;
    nodes.retain(|node| !difference.remove.iter().any(|host| host.name == node.host_name()));
    let wanted = difference
        .keep
        .iter()
        .map(|host| (&host.name, (&host.group, &host.labels)))
        .chain((difference.create.iter()).map(|request| (&request.name, (&request.group, &request.labels))));
    let wanted: BTreeMap<&String, (&String, &BTreeMap<String, String>)> = wanted.collect();
    let architecture = likely_architecture(nodes, difference);
    let missing: Vec<ObservedNode> = wanted
        .iter()
        .filter(|(name, _)| !nodes.iter().any(|node| node.host_name() == name.as_str()))
        .map(|(name, (group, of_group))| assumed(name, group, of_group, architecture))
        .collect();
    nodes.extend(missing);
    for node in nodes {
        let name = node.host_name();
        if !difference.stopped.contains(name) && difference.create.iter().any(|new| new.name == name) {
            // A new machine gets a new node, and has none of the data.
            node.id.clear();
        }
        // Hosts that are not ready now become ready before services change. Other nodes keep their
        // state, for example a node that joined but never reported its name.
        node.ready |= wanted.keys().any(|name| node.host_name() == name.as_str());
    }
}

/// Assumes that hosts that cannot be asked still have the images that services already run.
fn assume_images(observed: &mut Observation, difference: &HostDifference) {
    let running: Vec<_> = observed.services.iter().filter_map(images::image_of).collect();
    let mut deployed = BTreeMap::new();
    for found in observed.images.values() {
        // A service names its image by the id, or by an alias if the image stores differ.
        let is_run = |id: &String| {
            running
                .iter()
                .any(|name| name.as_str() == id || found.get(name).is_some_and(|own| own.id == *id))
        };
        deployed.extend(found.clone().into_iter().filter(|(_, image)| is_run(&image.id)));
    }
    let silent = observed.unreachable.iter().map(|(host, _)| host);
    for host in difference.stopped.iter().chain(silent) {
        observed.images.insert(host.clone(), deployed.clone());
    }
}

/// Guesses the processor of new hosts: that of an existing host, otherwise that of most servers.
/// Only local hosts have that of this machine.
fn likely_architecture<'a>(nodes: &'a [ObservedNode], difference: &HostDifference) -> &'a str {
    let kept = difference.keep.iter().map(|host| host.provider);
    let created = difference.create.iter().map(|host| ProviderKind::of(&host.settings));
    let is_local = kept.chain(created).all(|provider| provider == ProviderKind::Local);
    match nodes.iter().find(|node| !node.architecture.is_empty()) {
        Some(node) => node.architecture.as_str(),
        None if is_local => std::env::consts::ARCH,
        None => "x86_64",
    }
}

fn assumed(name: &str, group: &str, of_group: &BTreeMap<String, String>, architecture: &str) -> ObservedNode {
    let names = [(labels::HOST, name), (labels::GROUP, group)].map(|(key, value)| (key.to_owned(), value.to_owned()));
    ObservedNode {
        name: name.to_owned(),
        labels: of_group.clone().into_iter().chain(names).collect(),
        manager: false,
        ready: true,
        active: true,
        operating_system: "linux".to_owned(),
        architecture: architecture.to_owned(),
        ..ObservedNode::default()
    }
}

impl Plan {
    /// Inserts steps before all others. The existing steps wait for them.
    pub fn put_first(&mut self, first: Vec<Step>) {
        let count = first.len();
        for step in &mut self.steps {
            for before in &mut step.after {
                *before += count;
            }
            step.after.extend(0..count);
        }
        self.steps.splice(0..0, first);
    }

    /// Adds steps that each wait for all before them.
    #[doc(hidden)]
    pub fn put_last(&mut self, last: impl IntoIterator<Item = Action>) {
        for action in last {
            let after = Vec::from_iter(0..self.steps.len());
            self.steps.push(Step {
                after,
                ..Step::new(action, "")
            });
        }
    }
}
