//! Plans one service as containers, on a single engine or on the hosts of a cluster.
//!
//! Numbers the replicas like `docker compose`. Moves a container to another host only if necessary.

mod dependencies;
mod from_compose;
mod numbers;
pub(crate) mod one_off;
mod provisions;
mod replica;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) use self::provisions::provide_volume;
use self::replica::ReplicaChange;
use super::{container_spec, default_restarts, shared_host};
use crate::operations::revision::Digests;
use crate::placement::{PlacementFailure, ReplicaCount, Reservation};
use crate::plan_builder::{PlanBuilder, StepId, readiness};
use crate::resources::anonymous_volumes;
use crate::running_service::RunningService;
use crate::{Action, ContainerPlan, PlanError, Readiness, Reason, UpdatePace, affinity, placement, pre_start};
use hoist_compose::model::{DeployMode, Service};
use hoist_engine::observation::{ObservedContainer, ObservedNode, Target};
use hoist_engine::{Observation, labels};

/// Plans one service.
///
/// # Errors
///
/// [`PlanError`] if no host fits, or an external volume is missing.
pub(crate) fn plan(builder: &mut PlanBuilder<'_>, service: &Service) -> Result<(), PlanError> {
    let observed = builder.observed();
    let existing = existing(&builder.project().name, observed, service);
    dependencies::check_partners(builder, service)?;
    let hosts = hosts(builder, service, &existing)?;
    builder.set_container_hosts(service, hosts.clone());
    let must_be = readiness(builder.project(), service);
    let digests = Digests {
        configs: builder.situation().configs,
        secrets: builder.situation().secrets,
    };
    let own = || existing.values().flatten().map(|found| &found.labels);
    // Containers created before a rolling upgrade do not have this label.
    let running = own()
        .find(|own| own.contains_key(labels::REPLACES))
        .or_else(|| own().next());
    let standing = builder.standing(service, running);
    let in_service = builder.intent().in_service().is_some() && !existing.is_empty();
    let container = |number: u64, host: &str| {
        let mut planned =
            container_spec::container(builder.project(), service, number, host, must_be, digests, &standing);
        if default_restarts::apply_to(builder.project(), service) {
            default_restarts::add(&mut planned);
        }
        if let Some(exact) = builder.exact_image(&service.name) {
            // Set after the digest, which uses the image name.
            planned.body.image = Some(exact.to_string());
        }
        if builder.intent().has(|options| options.no_start) {
            planned.must_be = Readiness::Created;
        } else if builder.detaches() {
            planned.must_be = Readiness::Started;
        }
        planned
    };
    let numbers: Vec<u64> = match observed.target() {
        Target::Cluster(_) => (1..=hosts.len() as u64).collect(),
        Target::Engine(engine) => {
            let planned = |number| container(number, engine);
            // After an interrupted rollback, a replica may have only containers that are set aside.
            let aside = set_aside(observed, &service.name)
                .into_iter()
                .map(ObservedContainer::index);
            let restoring = aside.filter(|number| replica::placeholder(builder, service, &planned(*number)).is_some());
            let taken: BTreeSet<u64> = existing.keys().copied().chain(restoring).collect();
            numbers::choose(taken.into_iter().collect(), hosts.len(), |number| {
                let (planned, mut found) = (planned(number), existing.get(&number).into_iter().flatten());
                found.all(|found| replica::why_replace(builder, &planned, found).is_some())
            })
        }
    };
    let wanted: Vec<ContainerPlan> = (numbers.iter().zip(&hosts))
        .map(|(number, host)| container(*number, host))
        .collect();
    builder.define(service, wanted.first().and_then(|planned| planned.body.labels.as_ref()));
    provisions::provide(builder, service, &wanted, &existing)?;
    let mut left = existing.clone();
    for found in left.values_mut() {
        found.retain(|found| !builder.removes_container(&found.id));
    }
    let mut steps = replicas(builder, service, wanted, &left);
    let surplus = left
        .iter()
        .filter(|(number, _)| !numbers.contains(number))
        .flat_map(|(_, found)| found);
    let mut removals = Vec::new();
    for found in surplus {
        let action = match in_service {
            true => Action::SetAsideContainer {
                service: service.name.clone(),
                host: found.host.clone(),
                name: found.name.clone(),
                id: found.id.clone(),
                grace: service.stop_grace_period,
            },
            false => removal(found, service.stop_grace_period),
        };
        removals.push(builder.push(action, Vec::new(), "fewer replicas"));
    }
    let confirmed = match builder.intent().in_service().is_none() && !builder.intent().keeps_definitions() {
        true => set_aside(observed, &service.name),
        false => Vec::new(),
    };
    for found in &confirmed {
        builder.push(removal(found, None), steps.clone(), "upgrade confirmed");
    }
    if steps.is_empty() && confirmed.is_empty() {
        builder.details_mut().unchanged.push(service.name.clone());
    }
    if !observed.target().is_cluster() {
        // Dependents must not wait for a surplus container, or share its namespaces.
        steps.extend(removals);
    }
    builder.set_steps_of(service, steps);
    Ok(())
}

/// Plans the steps for a service's replicas and returns them.
///
/// Starts stopped containers, then replaces outdated ones, then creates new ones. The steps run one
/// after another, so that the other replicas keep serving requests. Replicas that must complete
/// serve none, so their steps run in parallel. So do those of an `up` that does not wait.
fn replicas(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    wanted: Vec<ContainerPlan>,
    existing: &BTreeMap<u64, Vec<&ObservedContainer>>,
) -> Vec<StepId> {
    let mut before = builder.prerequisites(service);
    crate::data::carry_over::push(builder, service, &mut before);
    // Engines can give the same port of a range to containers that start at the same time.
    let has_range = service.ports.iter().any(|port| port.last_published.is_some());
    let at_once = readiness(builder.project(), service) == Readiness::Completed
        || builder.detaches() && !is_paced(builder, service) && !has_range;
    let is_new = |planned: &&ContainerPlan| {
        let mut all = RunningService::of(builder.observed(), &service.name)
            .containers
            .into_iter();
        !all.any(|found| replica::has_run_this_version(builder, planned, found))
    };
    let first_of_version = wanted
        .first()
        .filter(|_| !service.pre_start.is_empty())
        .filter(is_new)
        .cloned();
    let (mut starts, mut replacements, mut new) = (Vec::new(), Vec::new(), Vec::new());
    for planned in wanted {
        let found = existing.get(&planned.number).map_or(&[][..], Vec::as_slice);
        match replica::change(builder, service, planned, found, &mut before) {
            Some(ReplicaChange::Start { action, reason }) => starts.push((action, Reason::from(reason))),
            Some(ReplicaChange::Replace(replacement)) => replacements.push(replacement),
            Some(ReplicaChange::Create(planned)) => {
                let container = Box::new(planned);
                new.push((Action::CreateContainer { container }, "new".into()));
            }
            None => {}
        }
    }
    let gone: Vec<Action> = match builder.intent().renews_volumes() && builder.intent().in_service().is_none() {
        true => {
            let old = |found: &&ObservedContainer| replacements.iter().any(|replaced| replaced.old == found.id);
            anonymous_volumes::removals(builder.project(), existing.values().flatten().copied().filter(old))
        }
        false => Vec::new(),
    };
    let reason = replacements.first().map(|first| first.reason.clone());
    // Replace replicas that do not run first: until then, the others may be all that serves.
    replacements.sort_by_key(|replacement| {
        let mut all = existing.values().flatten();
        all.any(|found| found.id == replacement.old && found.state == "running")
    });
    let replace = reason.map(|reason| {
        let mut pace = UpdatePace::of_update(&service.deploy, builder.intent().in_service());
        if at_once {
            pace.parallelism = 0;
        }
        let action = Action::ReplaceContainers {
            service: service.name.clone(),
            pace,
            in_place: builder.intent().in_service().is_some(),
            replacements,
        };
        (action, reason)
    });
    let changes = !starts.is_empty() || replace.is_some() || !new.is_empty();
    before.extend(dependencies::await_conditions(builder, service, changes));
    if let Some(first) = first_of_version.filter(|_| changes) {
        let project = builder.project();
        let name = pre_start::container_name(project, service);
        for left in builder.observed().containers.iter().filter(|found| found.name == name) {
            before.extend(builder.remove_container(left, "left by an interrupted run"));
        }
        let hosts = [first.host.clone()];
        pre_start::push(builder, service, &hosts, &mut before, |entry| {
            pre_start::as_container(project, service, &first, entry)
        });
    }
    let mut steps: Vec<StepId> = Vec::new();
    for (action, reason) in starts.into_iter().chain(replace).chain(new) {
        let mut after = before.clone();
        after.extend(steps.last().filter(|_| !at_once));
        steps.push(builder.push(action, after, reason));
    }
    for action in gone {
        builder.push(action, steps.clone(), "requested");
    }
    steps
}

/// Returns whether the file or the command specifies how the replicas of a service are updated.
fn is_paced(builder: &PlanBuilder<'_>, service: &Service) -> bool {
    service.deploy.update.is_some() || builder.intent().in_service().is_some()
}

/// Returns the action that stops and removes a container.
pub(crate) fn removal(found: &ObservedContainer, grace: Option<Duration>) -> Action {
    Action::RemoveContainer {
        service: found.labels.get(labels::SERVICE).cloned().unwrap_or_default(),
        host: found.host.clone(),
        name: found.name.clone(),
        id: found.id.clone(),
        grace,
    }
}

/// Returns the containers that were stopped and kept when the service was upgraded in place.
fn set_aside<'a>(observed: &'a Observation, service: &str) -> Vec<&'a ObservedContainer> {
    let own = |found: &&ObservedContainer| found.labels.get(labels::SERVICE).is_some_and(|name| name == service);
    observed.set_aside.iter().filter(own).collect()
}

/// Returns the service's containers by number. An interrupted replacement can leave several with
/// the same number.
fn existing<'a>(
    project: &str,
    observed: &'a Observation,
    service: &Service,
) -> BTreeMap<u64, Vec<&'a ObservedContainer>> {
    let mut by_number: BTreeMap<u64, Vec<&ObservedContainer>> = BTreeMap::new();
    for found in &observed.containers {
        let own = found.labels.get(labels::SERVICE) == Some(&service.name);
        if own && !found.is_one_off() {
            by_number.entry(found.index()).or_default().push(found);
        }
    }
    // The container with the regular name comes first. It serves requests while its successor
    // starts under a temporary name.
    for (number, found) in &mut by_number {
        let name = container_spec::name(project, service, *number);
        found.sort_by_key(|found| found.name != name);
    }
    by_number
}

/// Returns the host of each replica, by number from 1: its current host, or the one that
/// [`placement::Placer`] chooses.
fn hosts(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    existing: &BTreeMap<u64, Vec<&ObservedContainer>>,
) -> Result<Vec<String>, PlanError> {
    let running = (!existing.is_empty()).then_some(existing.len() as u64);
    builder.note_kept_replicas(service, running);
    let replicas = builder.replicas(service, running);
    let fixed_port = service.ports.iter().find_map(|port| port.published);
    let check_ports = |hosts: usize| placement::check_hosts_for_port(service, fixed_port, replicas, hosts);
    let cluster = match builder.target() {
        Target::Cluster(cluster) => cluster,
        Target::Engine(engine) => {
            note_ignored_placement(builder, service);
            for port in &service.ports {
                let range = port.published.zip(port.last_published);
                if range.is_none_or(|(first, last)| replicas > u64::from(last.saturating_sub(first)) + 1) {
                    placement::check_hosts_for_port(service, port.published, replicas, 1)?;
                }
            }
            return Ok(vec![engine.to_owned(); usize::try_from(replicas).unwrap_or(0)]);
        }
    };
    let shared = shared_host::host(builder, service, replicas, &cluster.nodes);
    // New volumes are created on the shared host.
    let shared_node = (shared.as_ref()).and_then(|host| ObservedNode::of_host(&cluster.nodes, host));
    let mut allowed = builder.pin_containers(service, shared_node.map_or(&cluster.nodes[..], std::slice::from_ref))?;
    if allowed.is_empty() {
        allowed.extend(shared);
    }
    let is_allowed = |host: &str| allowed.is_empty() || allowed.iter().any(|own| own == host);
    let mut fitting = placement::fitting(service, &cluster.nodes)?;
    fitting.retain(|node| is_allowed(node.host_name()));
    let global = matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob);
    if !global {
        check_ports(fitting.len())?;
    }
    let ports = placement::claimed_ports(service);
    let present: BTreeMap<u64, String> = existing
        .iter()
        .filter_map(|(number, found)| {
            let moves = builder.intent().new_host(&service.name, *number);
            Some((*number, moves.unwrap_or(&found.first()?.host).clone()))
        })
        .filter(|(_, host)| is_allowed(host))
        .collect();
    let demand = placement::PlacementRequest {
        service: &service.name,
        count: if global {
            ReplicaCount::EveryHost
        } else {
            ReplicaCount::Replicas(replicas)
        },
        constraints: &service.deploy.constraints,
        spread: &service.deploy.spread,
        most_per_host: service.deploy.max_replicas_per_node,
        reserved: Reservation::of_service(service),
        ports: &ports,
        only: None,
        present: &present,
        affinity: affinity::affinity(builder, service, cluster)?.only_on(&allowed, &cluster.nodes),
    };
    match builder.place(&demand) {
        Ok(chosen) => Ok(chosen),
        Err(PlacementFailure::Unreadable(error)) => Err(error),
        Err(PlacementFailure::Full { placed, reasons }) => Err(PlanError::HostsFull {
            service: service.name.clone(),
            placed,
            replicas: (!global).then_some(replicas),
            reasons,
        }),
    }
}

/// Adds notes about placement attributes, which have no effect on a single engine.
fn note_ignored_placement(builder: &mut PlanBuilder<'_>, service: &Service) {
    let deploy = &service.deploy;
    let uses = [
        (!deploy.constraints.is_empty(), "placement.constraints"),
        (!deploy.spread.is_empty(), "placement.preferences"),
        (
            !deploy.generic_resources.is_empty(),
            "resources.reservations.generic_resources",
        ),
    ];
    for (_, attribute) in uses.into_iter().filter(|(used, _)| *used) {
        let path = format!("services.{}.deploy.{attribute}", service.name);
        let message = format!(
            "service `{}`: `deploy.{attribute}` has no effect on a single engine, without `x-hosts`",
            service.name
        );
        builder.note(message, Some(path));
    }
}
