//! Keeps a Swarm service on the hosts of its data, with constraints and a label that repeats them.
//!
//! Swarm has no constraint for "one of these". So a service with several hosts excludes all others,
//! and requires the label of the pool, which a new node gets only after it is excluded too.

use std::collections::{BTreeMap, BTreeSet};

use super::stopped::constraints;
use crate::data;
use hoist_compose::model::{Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{labels, models};

/// Follows the name of a host that has lost the data. No node has such a name, so Swarm does not
/// start the service on an empty machine that takes the host's place.
const GONE: &str = ".gone";

/// Returns the hosts in the labels of a service, and whether each has lost the data.
pub fn hosts(own: &BTreeMap<String, String>) -> Vec<(&str, bool)> {
    let names = own
        .get(labels::PINNED_TO)
        .into_iter()
        .flat_map(|names| names.split(','));
    (names.map(|name| name.strip_suffix(GONE).map_or((name, false), |host| (host, true)))).collect()
}

/// Returns whether a constraint belongs to the pin with this label.
pub(crate) fn is_part(constraint: &str, label: &str) -> bool {
    if !label.contains(',') {
        return constraint == on(labels::HOST, "==", label);
    }
    constraint.starts_with(&on(labels::HOST, "!=", "")) || constraint.starts_with(&on(labels::POOL, "==", ""))
}

fn on(label: &str, operator: &str, value: &str) -> String {
    format!("node.labels.{label} {operator} {value}")
}

/// Replaces the pin of a service. Without hosts, removes it. Only several hosts need the `nodes`.
pub fn set(spec: &mut models::ServiceSpec, hosts: &[String], nodes: &[ObservedNode]) {
    if let Some(former) = spec.labels.get_or_insert_default().remove(labels::PINNED_TO) {
        constraints(spec).retain(|constraint| !is_part(constraint, &former));
    }
    match hosts {
        [] => return,
        [host] => {
            constraints(spec).retain(|constraint| !constraint.starts_with(&on(labels::HOST, "==", "")));
            constraints(spec).push(on(labels::HOST, "==", host));
        }
        _ => {
            let pool = nodes.iter().find_map(|node| node.labels.get(labels::POOL));
            let mut others: BTreeSet<&str> = nodes.iter().map(ObservedNode::host_name).collect();
            others.retain(|other| !hosts.iter().any(|host| host == other));
            constraints(spec).extend(pool.map(|pool| on(labels::POOL, "==", pool)));
            constraints(spec).extend(others.into_iter().map(|other| on(labels::HOST, "!=", other)));
        }
    }
    (spec.labels.get_or_insert_default()).insert(labels::PINNED_TO.to_owned(), hosts.join(","));
}

/// Gives a planned or running specification the hosts that were chosen for the file's service, and
/// returns whether that changes it. One with other mounts than the file keeps its pin.
pub(super) fn update(
    spec: &mut models::ServiceSpec,
    project: &Project,
    service: &Service,
    hosts: &[String],
    nodes: &[ObservedNode],
) -> bool {
    let current = spec.labels.as_ref().and_then(|own| own.get(labels::PINNED_TO));
    let in_file = crate::engine_types::mounts(project, service);
    let is_in_file = |name: &str| in_file.iter().any(|mount| mount.source.as_deref() == Some(name));
    if current.map_or("", String::as_str) == hosts.join(",")
        || !data::mounted_by(spec).all(|(name, _)| is_in_file(name))
    {
        return false;
    }
    // A constraint of the file may equal one of the pin.
    let mut own = service.deploy.constraints.clone();
    own.retain(|constraint| current.is_some_and(|label| is_part(constraint, label)));
    set(spec, &[], nodes);
    constraints(spec).extend(own);
    set(spec, hosts, nodes);
    true
}

/// Returns the specification that keeps a pinned service off a host without its data. `None` if the
/// service is not pinned, or cannot run there anyway.
pub fn without_host(service: &ObservedService, host: &str) -> Option<models::ServiceSpec> {
    let names = service.labels.get(labels::PINNED_TO)?.split(',');
    let marked = |name: &str| {
        if name == host {
            format!("{name}{GONE}")
        } else {
            name.to_owned()
        }
    };
    let (hosts, mut spec) = (names.map(marked).collect::<Vec<_>>(), service.spec.clone());
    let exclusion = on(labels::HOST, "!=", host);
    if hosts.len() == 1 {
        set(&mut spec, &hosts, &[]);
    } else if !constraints(&mut spec).contains(&exclusion) {
        constraints(&mut spec).push(exclusion);
        (spec.labels.get_or_insert_default()).insert(labels::PINNED_TO.to_owned(), hosts.join(","));
    }
    (spec != service.spec).then_some(spec)
}

/// Gives a former specification the present pin of its service, if both mount the same data. The
/// data may have got its pin or another host since.
pub fn keep(former: &mut models::ServiceSpec, current: &ObservedService) {
    let is_kept = |name: &str| data::mounted_by(&current.spec).any(|(own, _)| own == name);
    let mounts: Vec<_> = data::mounted_by(former)
        .filter(|(name, _)| !data::is_system_path(name))
        .collect();
    let has_other_data = mounts.iter().any(|(name, writes)| *writes && !is_kept(name));
    let has_same_data = mounts
        .iter()
        .any(|(name, writes)| is_kept(name) && (*writes || !has_other_data));
    let Some(label) = current.labels.get(labels::PINNED_TO) else {
        return;
    };
    if has_same_data {
        let mut parts = constraints(&mut current.spec.clone()).clone();
        parts.retain(|constraint| is_part(constraint, label));
        set(former, &[], &[]);
        constraints(former).extend(parts);
        (former.labels.get_or_insert_default()).insert(labels::PINNED_TO.to_owned(), label.clone());
    }
}
