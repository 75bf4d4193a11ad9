//! Handles orphans: services that run but are no longer in the Compose file. On a pool, removes those
//! that the same files have deployed. Lists the others, or removes them with `--remove-orphans`.
//!
//! An orphan may still serve requests for a service of the file, after an upgrade or a rename. So
//! it stops after the services of the file are up. It stops earlier only if one of them needs its
//! port, volume or container name.

use std::collections::{BTreeMap, BTreeSet};

use super::rolling::{self, SharedPort};
use crate::containers::container_changes;
use crate::data;
use crate::hazard::{self, Acceptance, Hazard};
use crate::plan_builder::{PlanBuilder, StepId};
use crate::replacement::replaces;
use crate::running_service::{RunningService, is_orphan};
use crate::swarm::service_changes::is_global;
use crate::swarm::spec_parts;
use crate::{Action, Intent, ingress};
use hoist_compose::model::{Project, Service};
use hoist_engine::observation::{ObservedContainer, ObservedService, Target};
use hoist_engine::{Observation, labels, models};

/// Orphans by service name.
type Orphans<'a> = BTreeMap<&'a str, Orphan<'a>>;

#[derive(Default)]
struct Orphan<'a> {
    services: Vec<&'a ObservedService>,
    containers: Vec<&'a ObservedContainer>,
}

fn orphans<'a>(project: &Project, observed: &'a Observation) -> Orphans<'a> {
    let mut all = Orphans::new();
    for service in observed
        .services
        .iter()
        .filter(|found| is_orphan(project, &found.labels))
    {
        let name = service.labels.get(labels::SERVICE).unwrap_or(&service.name);
        all.entry(name).or_default().services.push(service);
    }
    let containers = observed.containers.iter().chain(&observed.set_aside);
    for container in containers.filter(|found| is_orphan(project, &found.labels)) {
        let name = container.labels.get(labels::SERVICE).unwrap_or(&container.name);
        all.entry(name).or_default().containers.push(container);
    }
    all
}

/// Returns the names of the orphans.
pub fn names<'a>(project: &Project, observed: &'a Observation) -> BTreeSet<&'a str> {
    orphans(project, observed).into_keys().collect()
}

fn may_remove(builder: &PlanBuilder<'_>, name: &str) -> bool {
    let intent = builder.intent();
    intent.removes_orphans() || intent.removes_departed() && builder.observed().departed.contains(name)
}

/// Finds the orphans that stay, and write to the data on which a service would start.
pub(crate) fn second_writers(builder: &PlanBuilder<'_>, service: &Service) -> Vec<Hazard> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    let running = RunningService::of(observed, &service.name);
    if !intent.selects(project, service) || data::implicit::ends(project, service) {
        return Vec::new();
    }
    let mut sources = data::exclusive(project, service);
    sources.retain(|source| {
        data::can_write(project, service, source)
            && !data::has_several_writers(project, source)
            && !(running.replicas() > 0 && running.writes_to(source))
    });
    let mut hazards = Vec::new();
    for name in names(project, observed) {
        let orphan = RunningService::of(observed, name);
        // An upgrade stops the old service first.
        let is_upgraded = matches!(intent, Intent::Replace { replacement, .. } if replacement.old == name);
        let runs = orphan.replicas() > 0 && orphan.label(labels::JOB).is_none();
        if is_upgraded || may_remove(builder, name) || !runs {
            continue;
        }
        hazards.extend(
            sources
                .iter()
                .filter(|source| orphan.writes_to(source))
                .map(|source| Hazard {
                    path: hazard::mounts_of(service),
                    harm: format!(
                        "service `{}` would write to `{}` together with `{name}`, which runs and is not in the file",
                        service.name, source.key
                    ),
                    remedy: format!("run `hoist up --remove-orphans`, which removes `{name}` first"),
                    acceptance: Some(Acceptance::shared(source)),
                }),
        );
    }
    hazards
}

/// Plans the removal of orphans that block a service from starting, and makes that service wait for
/// it.
pub(crate) fn remove_blocking_orphans(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) {
    for (name, orphan) in orphans(builder.project(), builder.observed()) {
        if !may_remove(builder, name) {
            continue;
        }
        let blocked: Vec<(&Service, String)> = chosen
            .iter()
            .filter_map(|service| Some((*service, blocks(builder, name, &orphan, service)?)))
            .collect();
        if blocked.is_empty() {
            continue;
        }
        let steps = remove(builder, name, &orphan, &[]);
        for (service, reason) in blocked {
            let message = format!("`{name}` stops before `{}` starts: {reason}", service.name);
            builder.note(message, Some(format!("services.{}", service.name)));
            builder.before_service(&service.name, &steps);
        }
    }
}

/// Returns why a service cannot start while an orphan runs. `None` if it can.
fn blocks(builder: &PlanBuilder<'_>, name: &str, orphan: &Orphan<'_>, service: &Service) -> Option<String> {
    let observed = builder.observed();
    let found = RunningService::of(observed, name);
    if let Some(SharedPort { port, hosts }) = rolling::shared_port(builder.project(), service, observed, &found) {
        let replicas = builder.replicas(service, None).saturating_add(found.replicas());
        let on_every_host = is_global(service) || orphan.services.iter().any(|running| running.replicas.is_none());
        if on_every_host || hosts.is_none_or(|hosts| replicas > hosts as u64) {
            return Some(format!("both publish port {port}"));
        }
    }
    let own_name = |container: &&ObservedContainer| service.container_name.as_ref() == Some(&container.name);
    if orphan.containers.iter().any(own_name) {
        return Some("both have the same `container_name`".to_owned());
    }
    // During an upgrade from one to the other, both ran on the same volumes.
    let upgraded = found.labels().is_some_and(|own| replaces(own, &service.name));
    if upgraded {
        return None;
    }
    let running = RunningService::of(observed, &service.name);
    let mounted = orphan.volumes();
    let mut sources = data::exclusive(builder.project(), service);
    sources.retain(|source| !source.is_path() || builder.pins().of_service(service).is_some());
    sources.retain(|source| running.replicas() == 0 || !running.writes_to(source));
    let shared = sources
        .into_iter()
        .find(|source| mounted.contains(source.name.as_str()))?
        .key;
    Some(format!("only one of them can use volume `{shared}` at a time"))
}

impl<'a> Orphan<'a> {
    /// Returns the names of the mounted volumes, and the mounted paths.
    fn volumes(&self) -> BTreeSet<&'a str> {
        let of_services = self.services.iter().flat_map(|found| data::mounted_by(&found.spec));
        let binds = self.containers.iter().flat_map(|found| &found.details.writable_binds);
        let of_containers = self.containers.iter().flat_map(|container| &container.volumes);
        of_services
            .map(|(name, _)| name)
            .chain(binds.map(String::as_str))
            .chain(of_containers.map(|volume| volume.name.as_str()))
            .collect()
    }

    fn has_route(&self) -> bool {
        self.services
            .iter()
            .any(|service| service.labels.contains_key(labels::INGRESS))
    }
}

/// Plans the removal of the remaining orphans, after all services of the file are up and their
/// routes work. Adds a note that lists those that stay.
pub(crate) fn remove_or_name(builder: &mut PlanBuilder<'_>) {
    let intent = builder.intent();
    let mut orphans = orphans(builder.project(), builder.observed());
    orphans.retain(|name, _| !builder.has_removals(name));
    // A command for single services leaves the others alone, and an upgrade can still be rolled back.
    let is_final = intent.named().is_empty() && intent.in_service().is_none();
    let goes = |name: &str| intent.removes_orphans() || is_final && may_remove(builder, name);
    let staying: Vec<&str> = orphans
        .extract_if(.., |name, _| !goes(name))
        .map(|(name, _)| name)
        .collect();
    if !intent.has(|options| options.ignore_orphans)
        && let Some(message) = note_of(staying)
    {
        builder.note(message, None);
    }
    for found in &builder.observed().containers {
        let has_ended = found.is_one_off() && found.state == "exited" && !is_orphan(builder.project(), &found.labels);
        if has_ended && intent.has(|options| options.remove_orphans) {
            builder.remove_container(found, "left by `run`");
        }
    }
    keep_needed(builder, &mut orphans);
    if let Target::Cluster(cluster) = builder.target()
        && orphans.values().any(Orphan::has_route)
    {
        // Update the routers first, so that they route to the services of the file.
        ingress::settle(builder, cluster);
    }
    let after = builder.after_routes();
    for (name, orphan) in &orphans {
        remove(builder, name, orphan, &after);
    }
}

/// Keeps orphans that replaced a service which this run does not start. Otherwise nothing would
/// serve its requests.
fn keep_needed(builder: &mut PlanBuilder<'_>, orphans: &mut Orphans<'_>) {
    let (project, observed) = (builder.project(), builder.observed());
    let stopped = |service: &&Service| {
        !builder.intent().selects(project, service) && RunningService::of(observed, &service.name).replicas() == 0
    };
    let stopped: Vec<&Service> = project.services.values().filter(stopped).collect();
    orphans.retain(|name, _| {
        let found = RunningService::of(observed, name);
        let serves_for = stopped
            .iter()
            .find(|service| found.labels().is_some_and(|own| replaces(own, &service.name)));
        if let Some(Service { name: service, .. }) = serves_for {
            let message = format!(
                "`{name}` is not in the file but is kept: it replaced `{service}`, which does not run (`hoist up {service}` starts it)"
            );
            builder.note(message, Some(format!("services.{service}")));
        }
        serves_for.is_none()
    });
}

/// Returns the action that removes a Swarm service.
pub(crate) fn service_removal(found: &ObservedService) -> Action {
    Action::RemoveService {
        service: found.labels.get(labels::SERVICE).unwrap_or(&found.name).clone(),
        name: found.name.clone(),
        id: found.id.clone(),
    }
}

/// Returns the names of the volumes that a Swarm service mounts.
pub(crate) fn volumes_of(service: &ObservedService) -> impl Iterator<Item = &str> {
    let spec = spec_parts::container(&service.spec);
    let mounts = spec.and_then(|spec| spec.mounts.as_ref()).into_iter().flatten();
    mounts
        .filter(|mount| mount.typ == Some(models::MountType::VOLUME))
        .filter_map(|mount| mount.source.as_deref())
}

/// Adds the steps that remove an orphan and returns them.
fn remove(builder: &mut PlanBuilder<'_>, name: &str, orphan: &Orphan<'_>, after: &[StepId]) -> Vec<StepId> {
    let services = orphan.services.iter().copied().map(service_removal);
    let containers = orphan
        .containers
        .iter()
        .map(|found| container_changes::removal(found, None));
    builder.push_removals(name, services.chain(containers), after, "not in the file")
}

/// Names the orphans, if there are any.
pub(super) fn note(project: &Project, observed: &Observation) -> Option<String> {
    note_of(names(project, observed))
}

fn note_of<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let names: Vec<String> = names.into_iter().map(|name| format!("`{name}`")).collect();
    let names = names.join(", ");
    (!names.is_empty())
        .then(|| format!("still running and no longer in the file: {names} (`--remove-orphans` removes them)"))
}
