//! Reads and writes the labels of a service that replaced another one in a rolling upgrade.

use std::collections::BTreeMap;

use crate::swarm::spec_parts;
use hoist_engine::{Observation, labels, models};

/// The state of an upgrade, kept in labels of the new service. With it, Hoist can resume or undo
/// the upgrade, and the next `up` does not revert it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacement {
    pub new: String,
    pub old: String,
    /// Number of replicas that the old service had before the upgrade.
    pub first: u64,
    /// Final number of replicas of the new service.
    pub last: u64,
    /// Services that the old one had replaced earlier.
    pub earlier: Vec<String>,
    /// Additional DNS names of the new service.
    pub names: Vec<String>,
}

impl Replacement {
    /// Returns the labels of the new service.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::from([
            (labels::REPLACES.to_owned(), self.old.clone()),
            (labels::REPLACES_FROM.to_owned(), self.first.to_string()),
            (labels::REPLACES_TO.to_owned(), self.last.to_string()),
        ]);
        let lists = [
            (labels::REPLACES_EARLIER, &self.earlier),
            (labels::ANSWERS_FOR, &self.names),
        ];
        for (label, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
            all.insert(label.to_owned(), names.join(","));
        }
        all
    }
}

/// Labels of a service that replaced another, except its additional DNS names.
const REPLACEMENT: [&str; 4] = [
    labels::REPLACES,
    labels::REPLACES_EARLIER,
    labels::REPLACES_FROM,
    labels::REPLACES_TO,
];

/// Returns the labels of a running service or container that must be kept when its definition
/// changes.
pub fn kept_labels(running: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let kept = REPLACEMENT.iter().chain([&labels::ANSWERS_FOR]);
    let kept = kept
        .filter_map(|label| running.get_key_value(*label))
        .map(|(label, value)| (label.clone(), value.clone()));
    kept.collect()
}

/// Returns the specification of a running service with fewer replicas. Removes the labels that mark
/// it as the replacement of another service, unless it `still_replaces` that service.
pub fn scaled_down(running: &models::ServiceSpec, replicas: u64, still_replaces: bool) -> models::ServiceSpec {
    let mut spec = running.clone();
    spec_parts::set_replicas(&mut spec, replicas);
    if let Some(own) = spec.labels.as_mut().filter(|_| !still_replaces) {
        own.retain(|label, _| !REPLACEMENT.contains(&label.as_str()));
    }
    spec
}

/// Returns the additional DNS names of a service according to its labels.
pub fn answers_for(labels: &BTreeMap<String, String>) -> Vec<String> {
    list(labels, labels::ANSWERS_FOR)
}

/// Returns the names in a label, which are separated by commas.
pub(super) fn list(labels: &BTreeMap<String, String>, label: &str) -> Vec<String> {
    let names = labels.get(label).map(String::as_str).unwrap_or_default();
    names
        .split(',')
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Returns how many replicas a service had before an upgrade replaced it. `None` if it had none.
pub(super) fn replicas_before(observed: &Observation, service: &str) -> Option<u64> {
    let direct = |labels: &&BTreeMap<String, String>| labels.get(labels::REPLACES).is_some_and(|old| old == service);
    let labels = replacements(observed, service).find(direct)?;
    let before: u64 = labels.get(labels::REPLACES_FROM)?.parse().ok()?;
    (before > 0).then_some(before)
}

/// Returns the labels of all running services and containers that replaced a service.
pub(super) fn replacements<'a>(
    observed: &'a Observation,
    service: &'a str,
) -> impl Iterator<Item = &'a BTreeMap<String, String>> + 'a {
    let services = observed.services.iter().map(|found| &found.labels);
    let all = services.chain(observed.containers.iter().map(|found| &found.labels));
    all.filter(move |labels| replaces(labels, service))
}

/// Returns whether a service replaced another according to its labels, directly or in several
/// upgrades.
pub(super) fn replaces(labels: &BTreeMap<String, String>, service: &str) -> bool {
    labels.get(labels::REPLACES).is_some_and(|old| old == service)
        || list(labels, labels::REPLACES_EARLIER).iter().any(|old| old == service)
}
