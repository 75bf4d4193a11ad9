//! Plans which names of `x-pool.dns` get, change or lose their records.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::ingress::address;
use crate::swarm::spec_parts;
use crate::{Action, Plan};
use hoist_compose::Project;
use hoist_compose::model::PoolAddress;
use hoist_engine::dns::{Dns, Situation, Zone, names};
use hoist_engine::observation::ObservedObject;
use hoist_engine::{Observation, labels};
use hoist_hosts::{ResourceAction, ResourceChange};

const ALL_HOSTS: &str = "each host that serves";

/// Returns the changes that follow the steps of `plan`, and the situation then. `stored` has what the zones had when
/// they were last read.
pub fn changes(
    project: &Project,
    observed: &Observation,
    stored: Dns,
    plan: &Plan,
    applies_file: bool,
) -> (Vec<ResourceChange>, Situation) {
    let nodes = observed.nodes();
    let targets = stored.targets(nodes, &observed.ingress, observed.unattended.now);
    let has_new_host = nodes.iter().any(|node| !stored.addresses.contains_key(&node.id));
    let new_target = match (&project.pool.ingress.address, address::of(nodes)) {
        (PoolAddress::Virtual(own), _) if applies_file => Some(own.to_string()).filter(|own| *own != listed(&targets)),
        (PoolAddress::Balancer(_), None) if applies_file => Some("the load balancer".to_owned()),
        (PoolAddress::None, Some(_)) if applies_file => Some(ALL_HOSTS.to_owned()),
        (_, address) => (address.is_none() && has_new_host).then(|| ALL_HOSTS.to_owned()),
    };
    let target = match &new_target {
        Some(new) => new.clone(),
        None if targets.is_empty() => ALL_HOSTS.to_owned(),
        None => listed(&targets),
    };
    let (zones, wanted) = after(observed, plan);
    let found = Situation {
        stored,
        zones,
        wanted,
        targets,
        ..Situation::default()
    };
    let mut names = found.names();
    names.retain(|(name, _)| new_target.is_some() || !found.is_settled(name));
    let of_name = |name: &String| change(&found.stored, name, found.wanted.get(name).map(|_| target.clone()));
    (names.into_iter().map(|(name, _)| of_name(name)).collect(), found)
}

/// Returns the changes that have led from `before` to `found`.
pub fn made(before: &Dns, found: &Situation) -> Vec<ResourceChange> {
    let names = BTreeSet::from_iter(before.names.keys().chain(found.stored.names.keys()));
    let of_name = |name: &String| {
        let now = addresses(&found.stored, name);
        let edits = |own: &Dns| own.names.get(name).map_or(0, |own| own.edits);
        let differs = now != addresses(before, name) || edits(&found.stored) > edits(before);
        let has_changed = differs && (now.is_some() || !found.wanted.contains(name));
        has_changed.then(|| change(before, name, now.map(listed)))
    };
    names.into_iter().filter_map(of_name).collect()
}

fn addresses<'a>(stored: &'a Dns, name: &str) -> Option<&'a BTreeSet<IpAddr>> {
    Some(&stored.names.get(name)?.addresses).filter(|all| !all.is_empty())
}

fn listed(all: &BTreeSet<IpAddr>) -> String {
    Vec::from_iter(all.iter().map(IpAddr::to_string)).join(", ")
}

/// Returns the change of a name. Without `leads_to`, its records go.
pub fn change(before: &Dns, name: &str, leads_to: Option<String>) -> ResourceChange {
    let change = match (addresses(before, name), &leads_to) {
        (_, None) => ResourceAction::Remove,
        (None, _) => ResourceAction::Create,
        _ => ResourceAction::Change,
    };
    let why = leads_to.map_or_else(|| "no route has it".to_owned(), |own| format!("leads to {own}"));
    ResourceChange {
        kind: "DNS record",
        name: name.to_owned(),
        change,
        why: why.into(),
    }
}

/// Returns the zones, and the names of all routes, after the steps of a plan.
fn after(observed: &Observation, plan: &Plan) -> (Vec<Zone>, BTreeSet<String>) {
    let mut secrets = observed.unattended.receivers.clone();
    let mut routes = BTreeMap::from_iter(
        observed
            .ingress
            .services
            .iter()
            .map(|own| (Some(&own.name), own.labels.get(labels::INGRESS))),
    );
    for step in &plan.steps {
        match &step.action {
            Action::CreateService { service } | Action::UpdateService { service, .. } => {
                let label = spec_parts::label(&service.spec, labels::INGRESS);
                routes.insert(service.spec.name.as_ref(), label);
            }
            Action::RemoveService { name, .. } => routes.retain(|own, _| *own != Some(name)),
            Action::CreateObject { object } => secrets.push(ObservedObject {
                id: String::new(),
                name: object.name.clone(),
                labels: object.labels.clone(),
            }),
            Action::SettleController { controller } => secrets.retain(|own| !controller.leaving.contains(&own.name)),
            _ => {}
        }
    }
    (Zone::all(&secrets), names(routes.into_values().flatten()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_record_is_a_change() {
        let (mut found, name) = (Situation::default(), "shop.test".to_owned());
        found.stored.names.entry(name.clone()).or_default().addresses = [[10, 0, 0, 1].into()].into();
        let before = found.stored.clone();
        assert_eq!(made(&before, &found), []);
        found.stored.names.entry(name.clone()).or_default().edits += 1;
        assert_eq!(made(&before, &found)[0].name, name);
    }
}
