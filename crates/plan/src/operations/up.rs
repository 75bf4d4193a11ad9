//! Plans `up`: the steps from the observed state to the Compose file.
//!
//! Fixes the order: networks, images, configs, then services after their dependencies.
//! `service_changes` and `containers` decide whether a service needs a change.

use std::collections::BTreeMap;

use super::handover::{self, Handovers};
use super::{former_runtime, orphans, rolling};
use crate::backups::continuity;
use crate::containers::container_changes::{self, provide_volume};
use crate::containers::shared_host;
use crate::data;
use crate::ingress::{self, IngressError};
use crate::plan_builder::{PlanBuilder, Situation};
use crate::preflight::PreflightError;
use crate::resources::objects::{self, Objects};
use crate::resources::{encryption, host_paths, images, networks, recreated};
use crate::running_service::RunningService;
use crate::swarm::runtime::{self, Runtime};
use crate::swarm::service_changes::is_global;
use crate::{Intent, Plan, PlanError, hazard, order, preflight, registry_mirror};
use hoist_compose::model::{Project, Service};
use hoist_engine::labels;
use hoist_engine::observation::{Cluster, Target};

/// Plans `up`.
///
/// # Errors
///
/// Returns all errors, not only the first.
pub fn up(project: &Project, situation: Situation<'_>, intent: &Intent) -> Result<Plan, Vec<PlanError>> {
    let handovers = handover::find(project, situation.observed, intent);
    let ordered = order::in_order(project, &handovers.before).map_err(|error| vec![error])?;
    let chosen: Vec<&Service> = ordered
        .into_iter()
        .filter(|service| intent.selects(project, service))
        .collect();
    let mut builder = PlanBuilder::new(project, situation, intent);
    build_images(&mut builder, &chosen);
    let cluster = situation.observed.cluster.as_ref();
    let mirror = cluster.and_then(|cluster| registry_mirror::settle(&mut builder, cluster));
    let mut errors = Vec::new();
    let objects = resources(&mut builder, &chosen, &handovers, &mut errors);
    orphans::remove_blocking_orphans(&mut builder, &chosen);
    let planned = services(&mut builder, &chosen, &handovers, &objects, &mut errors);
    if let Some(cluster) = cluster
        && let Err(clashes) = ingress::check(&builder, cluster)
    {
        errors.extend(clashes);
    }
    errors.extend(preflight::check(&mut builder, &planned));
    if !errors.is_empty() {
        return Err(hazard::with_errors(&builder, &planned, errors));
    }
    data::notes::add(&mut builder, &planned);
    crate::jobs::add_notes(&mut builder, &chosen);
    continuity::add(&mut builder, &chosen);
    if let Some(mirror) = mirror {
        registry_mirror::pull_after(&mut builder, mirror);
    }
    orphans::remove_or_name(&mut builder);
    let hazards = hazard::with_errors(&builder, &planned, Vec::new());
    if !hazards.is_empty() {
        return Err(hazards);
    }
    recreated::remove_renamed_networks(&mut builder);
    if let Some(cluster) = cluster {
        ingress::settle(&mut builder, cluster);
        crate::controller::settle(&mut builder);
        crate::resources::kept_images::settle(&mut builder);
    }
    objects::remove_stale(&mut builder, &objects);
    let mut plan = builder.finish();
    if cluster.is_some() {
        crate::swarm::release::share_capacity(&mut plan, project, situation.observed);
        crate::same_code::hold_back(&mut plan, project);
    }
    continuity::note_end(&mut plan, situation.observed);
    Ok(plan)
}

/// Plans only the container of [`Intent::one_off`], with its image and its files of the project.
///
/// # Errors
///
/// Its host cannot run it.
pub fn only_one_off(project: &Project, situation: Situation<'_>, intent: &Intent) -> Result<Plan, PlanError> {
    let mut builder = PlanBuilder::new(project, situation, intent);
    if let Some(one_off) = intent.one_off()
        && let Some(service) = project.services.get(&one_off.service)
    {
        build_images(&mut builder, &[service]);
        host_paths::copy_project_files(&mut builder, &[service]);
        container_changes::one_off::plan(&mut builder, service, one_off)?;
    }
    Ok(builder.finish())
}

fn build_images(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) {
    let (project, situation, options) = (builder.project(), builder.situation(), builder.intent().images());
    for service in images::to_build(project, situation.observed, situation.builder, options) {
        let image = images::name(project, service);
        if chosen.iter().any(|other| images::name(project, other) == image) {
            let reason = if options.build {
                "requested"
            } else if situation.observed.outdated_builds.contains(&image) {
                "sources changed"
            } else {
                "not built yet"
            };
            builder.build_image(service, reason);
        }
    }
}

/// Plans the networks, volumes, configs, secrets and files that services need.
fn resources(
    builder: &mut PlanBuilder<'_>,
    chosen: &[&Service],
    handovers: &Handovers,
    errors: &mut Vec<PlanError>,
) -> Objects {
    let (project, intent) = (builder.project(), builder.intent());
    let removed = recreated::remove_networks(builder, chosen);
    errors.extend(encryption::check(builder, &removed).err());
    recreated::recreate_volumes(builder, chosen);
    recreated::note_renamed_volumes(builder);
    handovers.stop_first(builder);
    let mut involved = Vec::from_iter(project.services.values());
    involved.retain(|service| intent.involves(project, service));
    errors.extend(networks::steps(builder, &involved, &removed).err());
    let objects = match builder.target() {
        Target::Engine(engine) => {
            // In a cluster, only a service gives a volume its host.
            if intent.has(|options| options.all_resources) {
                let keys = project.volumes.keys();
                errors.extend(keys.filter_map(|key| provide_volume(builder, key, engine).err()));
            }
            Objects::default()
        }
        Target::Cluster(_) => {
            if chosen.iter().any(|service| !service.ingress.is_empty()) {
                networks::ingress_step(builder);
                ingress::connect_routers_first(builder);
            }
            ingress::release_port(builder);
            objects::missing(builder)
        }
    };
    pin_before_copies(builder, chosen);
    host_paths::copy_project_files(builder, &involved);
    objects
}

/// Plans services in this order and the container of `run`. Returns those that are not left out.
fn services<'a>(
    builder: &mut PlanBuilder<'a>,
    chosen: &[&'a Service],
    handovers: &Handovers,
    objects: &Objects,
    errors: &mut Vec<PlanError>,
) -> Vec<&'a Service> {
    let (project, intent) = (builder.project(), builder.intent());
    let mut planned = Vec::new();
    for &service in chosen {
        let name = service.name.clone();
        if let Some(by) = rolling::replaced_by(project, builder.observed(), intent, &name) {
            let message = format!(
                "service `{name}` is not started: `{by}` replaced it and is running (`hoist up {name}` starts it, \
                 `hoist upgrade {by} {name}` reverts the upgrade)"
            );
            builder.note(message, Some(format!("services.{name}")));
        } else if is_global(service) && builder.target().is_cluster() && intent.replicas(&name).is_some() {
            errors.push(PlanError::GlobalScaled { service: name });
        } else if let Some(error) = crate::jobs::check(builder, service) {
            errors.push(error);
        } else if is_scaled_job(builder, service) {
            errors.push(PlanError::JobScaled { service: name });
        } else {
            planned.push(service);
            handovers.wait(builder, service);
            let outcome = match builder.target() {
                Target::Cluster(cluster) => on_cluster(builder, cluster, service, objects),
                Target::Engine(_) if service.ingress.is_empty() => container_changes::plan(builder, service),
                Target::Engine(_) => Err(PlanError::Ingress(IngressError::NoPool { service: name })),
            };
            errors.extend(outcome.err());
        }
    }
    if let Some(one_off) = intent.one_off()
        && let Some(service) = project.services.get(&one_off.service)
    {
        planned.push(service);
        errors.extend(crate::jobs::check_overlap(builder.observed(), service));
        errors.extend(container_changes::one_off::plan(builder, service, one_off).err());
    }
    planned
}

/// Chooses the hosts of data early, so that only they get a copy of its first files. Containers
/// that share namespaces have to wait for the hosts of their partners.
fn pin_before_copies(builder: &mut PlanBuilder<'_>, services: &[&Service]) {
    let (project, observed) = (builder.project(), builder.observed());
    for service in services {
        if !builder.pins().ties.sources(&service.name).is_empty() && shared_host::group(project, service).len() == 1 {
            let _reported_with_the_service = builder.pin(service, observed.nodes());
        }
    }
}

/// Plans a service on its runtime in a cluster, and removes its remaining replicas on the other
/// runtime.
fn on_cluster(
    builder: &mut PlanBuilder<'_>,
    cluster: &Cluster,
    service: &Service,
    objects: &Objects,
) -> Result<(), PlanError> {
    let runtime = runtime::of(builder.project(), service)?;
    let running = RunningService::of(builder.observed(), &service.name);
    let changes_runtime = match runtime {
        Runtime::Service => running.service.is_none() && running.first_container().is_some(),
        Runtime::Container { .. } => running.service.is_some(),
    };
    if changes_runtime && builder.intent().has(|options| options.no_recreate || options.no_start) {
        let message = format!("service `{}` keeps its runtime; `hoist up` changes it", service.name);
        builder.note(message, Some(format!("services.{}", service.name)));
        return Ok(());
    }
    let former = former_runtime::find(builder, service, &runtime);
    let user = shared_host::users(builder.project(), service).next();
    let user = user.filter(|_| service.runtime.is_none()).map(|user| user.name.clone());
    if let Some(index) = service.ports.iter().position(|port| port.last_published.is_some()) {
        let message = format!(
            "service `{}` publishes only the first port of its range: ranges need a single engine",
            service.name
        );
        builder.standing_note(message, Some(format!("services.{}.ports.{index}", service.name)));
    }
    match runtime {
        Runtime::Service => crate::swarm::service_changes::plan(builder, cluster, service, objects)?,
        Runtime::Container { because } if !service.ingress.is_empty() => {
            let service = service.name.clone();
            return Err(match (because, user) {
                (None, Some(user)) => PreflightError::SharedWithIngress { service, user }.into(),
                (because, _) => PlanError::Ingress(IngressError::Containers { service, because }),
            });
        }
        Runtime::Container { because } => {
            if let Some(attribute) = because {
                let message = format!(
                    "service `{}` runs as containers that Hoist places, because Swarm services do not support `{attribute}`",
                    service.name
                );
                builder.standing_note(message, Some(format!("services.{}.{attribute}", service.name)));
            } else if let Some(user) = user {
                let message = format!(
                    "service `{}` runs as containers that Hoist places, because `{user}` shares its namespaces or volumes",
                    service.name
                );
                builder.standing_note(message, Some(format!("services.{}", service.name)));
            }
            container_changes::plan(builder, service)?;
        }
    }
    former.remove_last(builder, service);
    Ok(())
}

/// Returns whether `hoist scale` names a job that already started.
fn is_scaled_job(builder: &PlanBuilder<'_>, service: &Service) -> bool {
    let observed = builder.observed();
    let own = |labels: &BTreeMap<String, String>| labels.get(labels::SERVICE) == Some(&service.name);
    let begun = || {
        let mut services = observed.services.iter().map(|found| &found.labels);
        services.any(own) || observed.replica_containers().any(|found| own(&found.labels))
    };
    let scaled = matches!(builder.intent(), Intent::Scale { replicas, .. } if replicas.contains_key(&service.name));
    scaled && service.deploy.mode.is_job() && begun()
}
