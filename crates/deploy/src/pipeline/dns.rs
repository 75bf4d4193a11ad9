//! The part of `x-pool.dns` in the stages: a plan shows the records, and they follow a change.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::AtomicUsize;

use super::Planner;
use super::address::applies_file;
use crate::error::DeployError;
use crate::hosts::dns::{self, Failure, Records};
use crate::hosts::resources;
use crate::session::Session;
use hoist_compose::model::PoolAddress;
use hoist_engine::dns::{Dns, Situation, Zone, is_within, names};
use hoist_engine::observation::ObservedObject;
use hoist_engine::{Observation, labels};
use hoist_hosts::{HostError, ResourceAction, ResourceChange};
use hoist_plan::{Action, Note, Plan, Step};

fn addresses<'a>(stored: &'a Dns, name: &str) -> Option<&'a BTreeSet<IpAddr>> {
    stored
        .names
        .get(name)
        .map(|own| &own.addresses)
        .filter(|all| !all.is_empty())
}

fn listed(all: &BTreeSet<IpAddr>) -> String {
    Vec::from_iter(all.iter().map(IpAddr::to_string)).join(", ")
}

fn change(before: &Dns, name: &str, leads_to: Option<String>) -> ResourceChange {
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
                routes.insert(
                    service.spec.name.as_ref(),
                    service.spec.labels.as_ref().and_then(|own| own.get(labels::INGRESS)),
                );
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

fn may_have_zones(session: &Session, observed: &Observation) -> bool {
    !session.project.notify.zones.is_empty() || !Zone::all(&observed.unattended.receivers).is_empty()
}

/// Adds the changes to a plan that is only shown. It compares with what the pool has last seen in the zones.
pub(super) fn show(planner: &impl Planner, session: &Session, observed: &Observation, plan: &mut Plan) {
    let Some(applies) = applies_file(planner, session).filter(|_| may_have_zones(session, observed)) else {
        return;
    };
    let ((zones, wanted), stored, nodes) = (after(observed, plan), observed.unattended.dns.clone(), observed.nodes());
    let targets = stored.targets(nodes, &observed.ingress, observed.unattended.now);
    let has_new_host = nodes.iter().any(|node| !stored.addresses.contains_key(&node.id));
    let all_hosts = || "each host that serves".to_owned();
    let new_target = match (&session.project.pool.ingress.address, crate::pool::address::of(nodes)) {
        (PoolAddress::Virtual(own), _) if applies => Some(own.to_string()).filter(|own| *own != listed(&targets)),
        (PoolAddress::Balancer(_), None) if applies => Some("the load balancer".to_owned()),
        (PoolAddress::None, Some(_)) if applies => Some(all_hosts()),
        (_, address) => (address.is_none() && has_new_host).then(all_hosts),
    };
    let target = new_target
        .clone()
        .or_else(|| Some(listed(&targets)).filter(|own| !own.is_empty()))
        .unwrap_or_else(all_hosts);
    let (found, after) = (
        Situation {
            stored,
            zones,
            wanted,
            targets,
            ..Situation::default()
        },
        Vec::from_iter(0..plan.steps.len()),
    );
    for (name, _) in found
        .names()
        .into_iter()
        .filter(|(name, _)| new_target.is_some() || !found.is_settled(name))
    {
        let own = change(&found.stored, name, found.wanted.get(name).map(|_| target.clone()));
        plan.steps.push(Step {
            after: after.clone(),
            ..own.into()
        });
    }
    plan.notes
        .extend(dns::problems(&found, |name| found.wanted.contains(name)).map(|own| Note::of(own.to_string())));
}

/// Waits for the records. Returns the number of changed names, and the error with which `up` ends after its other
/// work: a name of the file, in a zone of the file, does not lead to the pool. Other problems are warnings.
pub(super) async fn follow(
    planner: &impl Planner,
    session: &Session,
    before: &Observation,
) -> Result<(usize, Option<HostError>), DeployError> {
    let (operator, project) = (&session.operator, &session.project);
    let manager = session
        .pool
        .engines
        .manager
        .as_ref()
        .filter(|_| may_have_zones(session, before));
    let (Some(providers), Some(applies)) = (&session.providers, applies_file(planner, session)) else {
        return Ok((0, None));
    };
    let Some(records) = Records::of(operator, providers, manager).await? else {
        return Ok((0, None));
    };
    let is_strict = applies && !project.notify.zones.is_empty();
    let found = match records.follow(applies).await {
        Err(Failure::Other(error)) if is_strict => return Ok((0, Some(error))),
        Err(Failure::Other(error)) => {
            dns::warn(operator, Some(error));
            return Ok((0, None));
        }
        outcome => outcome?,
    };
    let (before, done) = (&before.unattended.dns, AtomicUsize::new(0));
    for name in BTreeSet::from_iter(before.names.keys().chain(found.stored.names.keys())) {
        let now = addresses(&found.stored, name);
        if now != addresses(before, name) && (now.is_some() || !found.wanted.contains(name)) {
            resources::report(operator, &done, change(before, name, now.map(listed)));
        }
    }
    let fails = |name: &String| {
        let mut routes = project.services.values().flat_map(|own| &own.ingress);
        is_strict
            && !found.is_settled(name)
            && routes.any(|own| own.hosts.contains(name) || own.options.redirect_from.contains(name))
            && project.notify.zones.iter().any(|zone| is_within(name, &zone.name))
    };
    dns::warn(operator, dns::problems(&found, |name| !fails(name)));
    Ok((done.into_inner(), dns::problems(&found, fails)))
}
