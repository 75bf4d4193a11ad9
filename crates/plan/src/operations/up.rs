//! Plans `up`: the steps from the observed state to the Compose file.
//!
//! Fixes the order: networks, images, configs, then services after their dependencies.
//! `service_changes` and `containers` decide whether a service needs a change.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{former_runtime, handover, orphans, rolling};
use crate::containers::container_changes::provide_volume;
use crate::containers::shared_host;
use crate::data::{self, Pins};
use crate::ingress::{self, IngressError};
use crate::placement::{Placer, Reservation};
use crate::plan_builder::{PlanBuilder, Situation};
use crate::preflight::PreflightError;
use crate::resources::objects::{self, Objects};
use crate::resources::{encryption, host_paths, images, mtu, networks, recreated};
use crate::running_service::RunningService;
use crate::swarm::runtime::{self, Runtime};
use crate::swarm::service_changes::is_global;
use crate::{Action, Intent, Plan, PlanError, order, preflight, registry_mirror};
use hoist_compose::model::{Project, Service};
use hoist_engine::observation::{Cluster, TaskState};
use hoist_engine::{Observation, labels};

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
    let mut builder = PlanBuilder {
        project,
        situation,
        intent,
        plan: Plan::default(),
        networks: HashMap::new(),
        images: HashMap::new(),
        objects: Vec::new(),
        services: HashMap::new(),
        pins: Pins::new(project, situation.observed, intent),
        container_hosts: BTreeMap::new(),
        claims: BTreeMap::new(),
        replaced: BTreeSet::new(),
        stopped: BTreeMap::new(),
        removed_containers: BTreeSet::new(),
        definitions: BTreeMap::new(),
        ingress: None,
        orphans: BTreeMap::new(),
        freeing_steps: BTreeMap::new(),
        placer: situation
            .observed
            .cluster
            .as_ref()
            .map(|cluster| occupied(cluster, situation.observed)),
    };
    let cluster = situation.observed.cluster.as_ref();
    for service in images::to_build(project, situation.observed, situation.builder, intent.images()) {
        if chosen
            .iter()
            .any(|other| images::name(project, other) == images::name(project, service))
        {
            let image = images::name(project, service);
            let action = Action::BuildImage {
                image: image.clone(),
                service: service.name.clone(),
            };
            let index = builder.push(
                action,
                Vec::new(),
                if intent.images().build {
                    "requested"
                } else {
                    "not built yet"
                },
            );
            builder.images.insert(image, index);
        }
    }
    let mirror = cluster.and_then(|cluster| registry_mirror::settle(&mut builder, cluster));
    let encrypt = cluster.is_some_and(|cluster| encryption::is_on(project, &cluster.nodes));
    let mtu = mtu::of_pool(project, cluster.map_or(&[], |cluster| &cluster.nodes));
    let scope = match cluster {
        Some(_) => networks::NetworkScope::Cluster { encrypt, mtu },
        None => networks::NetworkScope::Engine(crate::containers::container_changes::only_engine(situation.observed)),
    };
    let mut errors = Vec::new();
    let removed = recreated::remove_networks(&mut builder, &chosen, scope);
    errors.extend(encryption::check(&mut builder, &removed).err());
    recreated::recreate_volumes(&mut builder, &chosen);
    recreated::note_renamed_volumes(&mut builder);
    handovers.stop_first(&mut builder);
    let involved: Vec<&Service> = project
        .services
        .values()
        .filter(|service| intent.involves(project, service))
        .collect();
    match networks::steps(&mut builder, &involved, scope, &removed) {
        Ok(created) => builder.networks = created,
        Err(error) => errors.push(error),
    }
    // In a cluster, only a service gives a volume its host.
    if let networks::NetworkScope::Engine(engine) = scope
        && intent.has(|options| options.all_resources)
    {
        for key in project.volumes.keys() {
            errors.extend(provide_volume(&mut builder, key, engine).err());
        }
    }
    if cluster.is_some() && chosen.iter().any(|service| !service.ingress.is_empty()) {
        networks::ingress_step(&mut builder, encrypt, mtu);
        ingress::connect_routers_first(&mut builder);
    }
    let objects = if cluster.is_some() {
        objects::missing(&mut builder)
    } else {
        Objects::default()
    };
    pin_before_copies(&mut builder, &chosen);
    host_paths::copy_project_files(&mut builder, &involved);
    orphans::remove_blocking_orphans(&mut builder, &chosen);
    let mut planned_services = Vec::new();
    for service in chosen {
        if let Some(by) = rolling::replaced_by(project, situation.observed, intent, &service.name) {
            let message = format!(
                "service `{0}` is not started: `{by}` replaced it and is running (`hoist up {0}` starts it, \
                 `hoist upgrade {by} {0}` reverts the upgrade)",
                service.name
            );
            builder.note(message, Some(format!("services.{}", service.name)));
            continue;
        }
        if is_global(service) && cluster.is_some() && intent.replicas(&service.name).is_some() {
            let service = service.name.clone();
            errors.push(PlanError::GlobalScaled { service });
            continue;
        }
        if is_scaled_job(&builder, service) {
            let service = service.name.clone();
            errors.push(PlanError::JobScaled { service });
            continue;
        }
        planned_services.push(service);
        handovers.wait(&mut builder, service);
        let planned = match cluster {
            Some(cluster) => runtime::of(project, service)
                .and_then(|runtime| on_cluster(&mut builder, cluster, service, runtime, &objects)),
            None if !service.ingress.is_empty() => {
                let service = service.name.clone();
                Err(PlanError::Ingress(IngressError::NoPool { service }))
            }
            None => crate::containers::container_changes::plan(&mut builder, None, service),
        };
        if let Err(error) = planned {
            errors.push(error);
        }
    }
    if let Some(one_off) = intent.one_off()
        && let Some(service) = project.services.get(&one_off.service)
    {
        planned_services.push(service);
        errors.extend(crate::containers::container_changes::one_off::plan(&mut builder, service, one_off).err());
    }
    if let Some(cluster) = cluster
        && let Err(clashes) = ingress::check(&builder, cluster)
    {
        errors.extend(clashes);
    }
    errors.extend(preflight::check(&mut builder, &planned_services));
    if !errors.is_empty() {
        return Err(errors);
    }
    data::notes::add(&mut builder, &planned_services);
    if let Some(mirror) = mirror {
        registry_mirror::pull_after(&mut builder, mirror);
    }
    orphans::remove_or_name(&mut builder, cluster);
    recreated::remove_renamed_networks(&mut builder, scope);
    if let Some(cluster) = cluster {
        ingress::settle(&mut builder, cluster);
    }
    objects::remove_stale(&mut builder, &objects);
    Ok(builder.plan)
}

/// Chooses the hosts of data early, so that only they get a copy of its first files. Containers
/// that share namespaces have to wait for the hosts of their partners.
fn pin_before_copies(builder: &mut PlanBuilder<'_>, services: &[&Service]) {
    let (project, observed) = (builder.project, builder.situation.observed);
    for service in services {
        if !builder.pins.ties.sources(&service.name).is_empty() && shared_host::group(project, service).len() == 1 {
            let _reported_with_the_service = builder.pins.choose(project, service, observed, observed.nodes());
        }
    }
}

/// Plans a service on its runtime in a cluster, and removes its remaining replicas on the other
/// runtime.
fn on_cluster(
    builder: &mut PlanBuilder<'_>,
    cluster: &Cluster,
    service: &Service,
    runtime: Runtime,
    objects: &Objects,
) -> Result<(), PlanError> {
    let running = RunningService::of(builder.situation.observed, &service.name);
    let changes_runtime = match runtime {
        Runtime::Service => running.service.is_none() && running.first_container().is_some(),
        Runtime::Container { .. } => running.service.is_some(),
    };
    if changes_runtime && builder.intent.has(|options| options.no_recreate || options.no_start) {
        let message = format!("service `{}` keeps its runtime; `hoist up` changes it", service.name);
        builder.note(message, Some(format!("services.{}", service.name)));
        return Ok(());
    }
    let former = former_runtime::find(builder, service, &runtime);
    let user = shared_host::users(builder.project, service).next();
    let user = user.filter(|_| service.runtime.is_none()).map(|user| user.name.clone());
    if let Some(index) = service.ports.iter().position(|port| port.last_published.is_some()) {
        let message = format!(
            "service `{}` publishes only the first port of its range: ranges need a single engine",
            service.name
        );
        builder.note(message, Some(format!("services.{}.ports.{index}", service.name)));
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
                builder.note(message, Some(format!("services.{}.{attribute}", service.name)));
            } else if let Some(user) = user {
                let message = format!(
                    "service `{}` runs as containers that Hoist places, because `{user}` shares its namespaces or volumes",
                    service.name
                );
                builder.note(message, Some(format!("services.{}", service.name)));
            }
            crate::containers::container_changes::plan(builder, Some(cluster), service)?;
        }
    }
    former.remove_last(builder, service);
    Ok(())
}

/// Returns whether `hoist scale` names a job that already started.
fn is_scaled_job(builder: &PlanBuilder<'_>, service: &Service) -> bool {
    let observed = builder.situation.observed;
    let own = |labels: &BTreeMap<String, String>| labels.get(labels::SERVICE) == Some(&service.name);
    let begun = || {
        let mut services = observed.services.iter().map(|found| &found.labels);
        services.any(own) || observed.replica_containers().any(|found| own(&found.labels))
    };
    let scaled = matches!(builder.intent, Intent::Scale { replicas, .. } if replicas.contains_key(&service.name));
    scaled && service.deploy.mode.is_job() && begun()
}

/// Returns the cluster's hosts with the reservations and ports of the project's Swarm services.
fn occupied<'a>(cluster: &'a Cluster, observed: &'a Observation) -> Placer<'a> {
    let mut placer = Placer::new(&cluster.nodes);
    let placed = observed
        .tasks
        .iter()
        .filter(|task| task.desired_state <= TaskState::Running);
    for task in placed {
        let node = cluster
            .nodes
            .iter()
            .find(|node| Some(&node.id) == task.node_id.as_ref());
        let service = observed.services.iter().find(|service| service.id == task.service_id);
        let (Some(node), Some(service)) = (node, service) else {
            continue;
        };
        let template = service.spec.task_template.as_ref();
        let reserved = template.map(Reservation::of_task).unwrap_or_default();
        let ports = task.ports.iter().map(|port| (port.published, port.protocol.clone()));
        placer.occupy(node.host_name(), &reserved, &ports.collect::<Vec<_>>());
    }
    placer
}
