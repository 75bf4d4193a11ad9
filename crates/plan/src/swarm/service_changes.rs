//! Plans one service as a Swarm service: creates it, updates it, waits for it, or leaves it
//! unchanged.
//!
//! Decides whether a running service matches the Compose file, where it can run, and which hosts
//! need its image.

use super::replicas::{self, Replicas};
use super::service_spec::{self, ServiceInputs, Specification};
use super::{pin, runtime, stopped, update_order};
use crate::operations::rebalance;
use crate::plan_builder::{PlanBuilder, readiness};
use crate::preflight::engine_versions;
use crate::resources::objects::Objects;
use crate::resources::{anonymous_volumes, host_paths, images};
use crate::{
    Action, Consequence, Difference, PlanError, Readiness, Reason, ServicePlan, Step, comparison, data, ingress,
    placement, replacement,
};
use hoist_compose::model::{DeployMode, Service};
use hoist_engine::observation::{Cluster, ObservedNode, ObservedService};
use hoist_engine::{ImageName, labels, models};

/// Plans one service.
///
/// # Errors
///
/// [`PlanError`] if no host fits the service, or too few hosts do.
pub(crate) fn plan(
    builder: &mut PlanBuilder<'_>,
    cluster: &Cluster,
    service: &Service,
    objects: &Objects,
) -> Result<(), PlanError> {
    let (project, observed) = (builder.project, builder.situation.observed);
    let running = observed
        .services
        .iter()
        .find(|found| found.labels.get(labels::SERVICE) == Some(&service.name));
    let no_start = builder.intent.has(|options| options.no_start);
    let resumed = running.filter(|_| no_start).and_then(stopped::resumed);
    let running = resumed.as_ref().or(running);
    let ipvs = placement::every_kernel_has(&cluster.nodes, labels::IPVS);
    let pinned_to = builder.pins.choose(project, service, observed, &cluster.nodes)?;
    builder.note_kept_replicas(service, running.and_then(replicas_wanted));
    let replicas = builder.replicas(service, running.and_then(replicas_wanted));
    let fitting = placement::fitting(service, &cluster.nodes);
    let mut fitting = fitting.map_err(|error| builder.missing_host(service).unwrap_or(error))?;
    fitting.retain(|node| pinned_to.is_empty() || pinned_to.iter().any(|host| host == node.host_name()));
    let must_be = readiness(project, service);
    let capacity = update_order::Capacity {
        volume: (pinned_to.first()).and_then(|_| Some(data::of_service(project, service).first()?.key.clone())),
        host_port: service_spec::host_port(service, ipvs),
        replicas,
        hosts: fitting.len() as u64,
    };
    let apart = update_order::blocker(service, &capacity);
    check_host_ports(service, ipvs, replicas, fitting.len())
        .map_err(|error| builder.missing_host(service).unwrap_or(error))?;
    let standing = builder.standing(service, running.map(|running| &running.labels));
    let claim = match running.filter(|_| builder.intent.keeps_definitions()) {
        Some(running) => ingress::claims(std::slice::from_ref(running))?
            .pop()
            .map(|claim| ingress::Claim {
                replicas: running.replicas.map(|_| replicas),
                ..claim
            }),
        None => ingress::of_service(project, service, (!is_global(service)).then_some(replicas), |key| {
            builder.situation.secrets.get(key).cloned()
        }),
    };
    let claim = claim.map(|claim| ingress::Claim {
        replaces: standing.get(labels::REPLACES).cloned(),
        ..claim
    });
    if let Some(claim) = &claim {
        ingress::missing_certificates(builder, claim);
    }
    let ended = running.is_some_and(|running| {
        let own = observed.tasks.iter().filter(|task| task.service_id == running.id);
        Replicas::of(&running.spec, own).have_ended()
    });
    let again = running
        .filter(|_| !no_start && !builder.intent.keeps_definitions())
        .and_then(|running| {
            let wanted = if is_global(service) {
                fitting.len() as u64
            } else {
                replicas
            };
            replicas::why_run_again(running, &observed.tasks, service, wanted)
        });
    let around = ServiceInputs {
        ingress: claim.as_ref().map(ingress::Claim::label),
        ipvs,
        has_data: capacity.volume.is_some(),
        one_shot: must_be == Readiness::Completed,
        ended,
        apart: apart.clone(),
        replicas,
        configs: objects.configs.clone(),
        secrets: objects.secrets.clone(),
        answers_for: replacement::answers_for(&standing),
    };
    let mut definition = match running.filter(|_| builder.intent.keeps_definitions()) {
        Some(running) => scaled(running, replicas),
        None => service_spec::specification(project, service, &around),
    };
    let spec = &mut definition.spec;
    let changes_hosts = pin::update(spec, project, service, &pinned_to, &cluster.nodes);
    spec.labels.get_or_insert_default().extend(standing);
    let asked = running.and_then(|running| builder.why_force_replace(&service.name, &running.labels));
    let force = asked.is_some() || again.is_some();
    // A service that is removed first starts again from the beginning.
    let is_removed = builder.stopped.contains_key(&service.name);
    count_replacements(spec, running.filter(|_| !is_removed), force);
    builder.define(service, spec.labels.as_ref());
    let image = images::name(project, service);
    let keeps_image = builder.intent.keeps_definitions() && running.is_some();
    let exact = builder
        .intent
        .exact_image(&service.name)
        .or(observed.pulled.get(&image))
        .cloned();
    let local_image_id = exact
        .as_ref()
        .map(ImageName::to_string)
        .or_else(|| images::local_image_id(observed, builder.situation.builder, service, &image))
        .filter(|_| !keeps_image);
    builder.claims.insert(service.name.clone(), claim);
    let mut planned = ServicePlan {
        service: service.name.clone(),
        image: image.clone(),
        replicas: (!is_global(service)).then_some(replicas),
        must_be,
        in_service: (builder.intent.in_service().cloned())
            .filter(|_| running.is_some_and(|running| replicas::can_roll_back(&running.spec, spec))),
        force,
        exact_image: match running.filter(|_| keeps_image) {
            Some(running) => images::image_of(running),
            None => local_image_id
                .as_deref()
                .map(ImageName::parse)
                .or_else(|| images::running_reference(running, &image)),
        },
        spec: spec.clone(),
    };
    let differences = match running.filter(|_| !builder.intent.keeps_definitions()) {
        Some(running) => differences(builder, running, &planned, &definition, local_image_id.as_deref()),
        None => Vec::new(),
    };
    if let Some(running) = running.filter(|_| no_start && resumed.is_none() && !is_removed) {
        if force || !differences.is_empty() || running.replicas != planned.replicas {
            let message = format!(
                "service `{}` runs and stays as it is; `hoist up` changes it",
                service.name
            );
            builder.note_differences(message, format!("services.{}", service.name), differences);
        }
        builder.definitions.remove(&service.name);
        builder.claims.remove(&service.name);
        return Ok(());
    }
    if running.is_some() && (planned.force || comparison::replaces_replicas(&differences)) {
        builder.replaced.insert(service.name.clone());
        anonymous_volumes::note_deleted_data(builder, service);
    }
    let change: Option<Reason> = match running {
        None => Some("new".into()),
        Some(running) => asked
            .map(|text| Reason {
                text,
                differences: differences.clone(),
            })
            .or_else(|| what_changed(builder, running, &planned, differences, ended))
            .or(again.map(Reason::from)),
    };
    if change.is_some() {
        note_host_limitations(builder, service, ipvs);
        if builder.intent.in_service().is_some() && running.is_some() && planned.in_service.is_none() {
            let message = format!(
                "service `{}` cannot be rolled back on its own: Hoist keeps no previous version of a job or after a change of mode",
                service.name
            );
            builder.note(message, Some(format!("services.{}.deploy.mode", service.name)));
        }
        if let Some(blocker) = apart.filter(|_| update_order::starts_first(service)) {
            let (message, path) = update_order::note(&service.name, &blocker);
            builder.note(message, path);
        }
    }
    if let Some(exact) = exact {
        provide_exact(builder, service, &exact, &fitting);
    } else if !keeps_image {
        provide_image(builder, service, local_image_id.as_deref(), &fitting, change.is_some());
    } else if changes_hosts && let Some(exact) = &planned.exact_image {
        provide_exact(builder, service, exact, &fitting);
    }
    if !builder.intent.keeps_definitions() || changes_hosts {
        let hosts: Vec<String> = fitting.iter().map(|node| node.host_name().to_owned()).collect();
        // Swarm does not create missing folders for bind mounts. Paths with `create_host_path` are
        // added even for an unchanged service: a replica may move to a new host.
        let changes = change.is_some();
        host_paths::add(builder, service, &hosts, |may_be_created| may_be_created || changes);
    }
    if no_start {
        planned.spec = stopped::without_replicas(planned.spec);
        planned.must_be = Readiness::Created;
    }
    let after = builder.prerequisites(service);
    let settled =
        || running.is_some_and(|running| replicas::is_settled(running, &observed.tasks, &planned, fitting.len()));
    let step = match (running, change) {
        (None, _) => builder.push(
            Action::CreateService {
                service: Box::new(planned),
            },
            after,
            "new",
        ),
        (Some(running), Some(reason)) => {
            let action = Action::UpdateService {
                service: Box::new(planned),
                id: running.id.clone(),
                version: running.version,
            };
            builder.push(action, after, reason)
        }
        (Some(running), None) if !no_start && !settled() => {
            let action = Action::AwaitService {
                service: Box::new(planned),
                id: running.id.clone(),
            };
            builder.push(action, after, "not all replicas run")
        }
        (Some(_), None) => {
            builder.plan.unchanged.push(service.name.clone());
            return Ok(());
        }
    };
    builder.services.insert(service.name.clone(), vec![step]);
    Ok(())
}

/// Returns the intended number of replicas of a running service. Ignores the temporary numbers that
/// `stop`, an interrupted drain or a volume move has set.
pub(crate) fn replicas_wanted(running: &ObservedService) -> Option<u64> {
    let set_back = [labels::REPLICAS_BEFORE, labels::REPLICAS_MOVING];
    let before = set_back.iter().find_map(|label| running.labels.get(*label));
    let before = before.and_then(|before| before.parse().ok());
    before.or(stopped::replicas_before(running)).or(running.replicas)
}

pub fn is_global(service: &Service) -> bool {
    matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob)
}

/// Returns the running specification with another number of replicas. Does not use the Compose
/// file, which may have changed since.
fn scaled(running: &ObservedService, replicas: u64) -> Specification {
    let spec = rebalance::without_exclusion(&running.spec).unwrap_or_else(|| running.spec.clone());
    let mut spec = stopped::resume(spec);
    if let Some(own) = spec.labels.as_mut() {
        own.remove(labels::REPLICAS_BEFORE);
        own.remove(labels::REPLICAS_MOVING);
    }
    if let Some(replicated) = spec.mode.as_mut().and_then(|mode| mode.replicated.as_mut()) {
        replicated.replicas = i64::try_from(replicas).ok();
    }
    Specification {
        update_config: spec.update_config.clone(),
        rollback_config: spec.rollback_config.clone(),
        spec,
    }
}

/// Sets the specification's `ForceUpdate` counter. Swarm replaces the replicas of a service when
/// the counter changes, so it increases only if `asked` is true.
fn count_replacements(spec: &mut models::ServiceSpec, running: Option<&ObservedService>, asked: bool) {
    let before = running
        .and_then(|running| running.spec.task_template.as_ref())
        .and_then(|template| template.force_update)
        .unwrap_or(0);
    if let (Some(_), Some(template)) = (running, spec.task_template.as_mut()) {
        template.force_update = Some(before + u64::from(asked));
    }
}

/// Returns the differences between a running service and the planned one, except for its number of
/// replicas.
fn differences(
    builder: &PlanBuilder<'_>,
    running: &ObservedService,
    planned: &ServicePlan,
    definition: &Specification,
    local_image_id: Option<&str>,
) -> Vec<Difference> {
    let mut found: Vec<Difference> = images::difference(running, planned, local_image_id)
        .into_iter()
        .collect();
    let wanted = comparison::service::DesiredService {
        project: builder.project,
        service: &planned.service,
        definition,
    };
    let networks = &builder.situation.observed.networks;
    found.extend(comparison::service::differences(running, networks, &wanted));
    if let Some(service) = builder.project.services.get(&planned.service) {
        let ignored = engine_versions::ignored_attributes(builder, service, false);
        comparison::without_ignored(&mut found, &ignored);
    }
    let planned = planned.spec.labels.as_ref();
    found.extend(comparison::routes::differences(
        |label| running.labels.get(label),
        |label| planned?.get(label),
    ));
    found
}

/// Returns why a running service needs a change.
fn what_changed(
    builder: &PlanBuilder<'_>,
    running: &ObservedService,
    planned: &ServicePlan,
    mut differences: Vec<Difference>,
    ended: bool,
) -> Option<Reason> {
    if rebalance::excludes_node(&running.spec) {
        return Some("left by an interrupted run".into());
    }
    if stopped::is_stopped(running) {
        let text = "stopped".to_owned();
        return Some(Reason { text, differences });
    }
    if let (Some(from), Some(to)) = (running.replicas, planned.replicas)
        && from != to
    {
        let (from, to) = (from.to_string(), to.to_string());
        let replicas = Difference::of("deploy.replicas", &from, &to, Consequence::ChangedInPlace);
        if builder.intent.keeps_definitions() {
            return Some(vec![replicas].into());
        }
        differences.push(replicas);
    }
    if !differences.is_empty() {
        return Some(differences.into());
    }
    let pinned = planned
        .spec
        .labels
        .as_ref()
        .and_then(|labels| labels.get(labels::PINNED_TO));
    // The new constraint would run a completed service again. Its next run starts on the right host
    // anyway.
    if running.labels.get(labels::PINNED_TO) != pinned && !ended {
        return Some(match (running.labels.get(labels::PINNED_TO), pinned) {
            (None, _) => "pinned to the host of its data".into(),
            (_, None) => "no longer pinned".into(),
            _ => "volumes are on another host".into(),
        });
    }
    if builder.intent.keeps_definitions() {
        return None;
    }
    // An `up` without `--upgrade` confirms an earlier upgrade in place.
    if builder.intent.in_service().is_none() && running.labels.contains_key(labels::UPGRADED) {
        return Some("upgrade confirmed".into());
    }
    // Swarm resumes the update with any change of the service.
    let is_paused = replicas::is_stopped(running, &builder.situation.observed.tasks);
    is_paused.then(|| "last update was paused".into())
}

/// Provides the service's image.
///
/// An image built on the operator's engine must be on every host that fits, because a replica may
/// move there. For an image from a registry, the step only resolves the digest when the service
/// changes: each host pulls it itself.
fn provide_image(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    local_image_id: Option<&str>,
    fitting: &[&ObservedNode],
    changing: bool,
) {
    let image = images::name(builder.project, service);
    let builds = |step: &Step| matches!(&step.action, Action::BuildImage { image: built, .. } if *built == image);
    let built_by_this_plan = builder.plan.steps.iter().any(builds);
    let hosts = fitting.iter().map(|node| node.host_name().to_owned());
    let hosts: Vec<String> = match local_image_id {
        Some(id) if !built_by_this_plan => images::hosts_without_image(builder.situation.observed, &image, id, hosts),
        _ if built_by_this_plan => hosts.collect(),
        _ => Vec::new(),
    };
    if hosts.is_empty() && (!changing || local_image_id.is_some()) {
        return;
    }
    let reason = if builder.situation.observed.builds.contains_key(&image) {
        "from its builder"
    } else if local_image_id.is_some() || built_by_this_plan {
        "from this machine"
    } else if service.glance_image().is_some() {
        "from Glance"
    } else {
        "from its registry"
    };
    builder.provide_image(service, image, hosts, reason);
}

/// Provides an exact image.
///
/// Each host pulls an image with a registry digest itself. An image without one must be on every
/// host that fits: `deploy` copies it there from the operator's engine, if that still has it.
fn provide_exact(builder: &mut PlanBuilder<'_>, service: &Service, exact: &ImageName, fitting: &[&ObservedNode]) {
    if !images::is_in_no_registry(exact) {
        return;
    }
    let hosts = fitting.iter().map(|node| node.host_name().to_owned());
    let hosts = images::hosts_without_image(builder.situation.observed, exact, exact.as_str(), hosts);
    if !hosts.is_empty() {
        builder.provide_image(service, exact.clone(), hosts, "previous version");
    }
}

/// Checks that a replicated service with a host port has enough hosts: a host can publish a port
/// only once.
fn check_host_ports(service: &Service, ipvs: bool, replicas: u64, hosts: usize) -> Result<(), PlanError> {
    if service.deploy.mode != DeployMode::Replicated {
        return Ok(());
    }
    placement::check_hosts_for_port(service, service_spec::host_port(service, ipvs), replicas, hosts)
}

/// Adds notes where the hosts' capabilities lead to a different result than the file suggests.
fn note_host_limitations(builder: &mut PlanBuilder<'_>, service: &Service, ipvs: bool) {
    for attribute in runtime::ignored_attributes(service) {
        builder.note(
            format!(
                "service `{}`: `{attribute}` has no effect on Swarm services; use `x-runtime: container` to apply it",
                service.name
            ),
            Some(format!("services.{}.{attribute}", service.name)),
        );
    }
    if !ipvs && service.deploy.endpoint_mode.is_none() {
        builder.note(
            "the hosts' kernel has no IPVS: services are found by DNS round robin instead of a virtual IP, and ports are \
             published on the hosts that run the replicas"
                .to_owned(),
            None,
        );
    }
}
