//! Decides what to do with one replica, based on the existing containers with its number.

use super::{from_compose, is_paced, removal, set_aside};
use crate::containers::default_restarts;
use crate::containers::secret_folder;
use crate::plan_builder::{PlanBuilder, StepId, readiness};
use crate::preflight::engine_versions;
use crate::resources::{anonymous_volumes, images};
use crate::swarm::replicas::serves;
use crate::swarm::update_order;
use crate::swarm::update_pace::OnFailure;
use crate::{
    Action, Consequence, ContainerPlan, ContainerReplacement, Difference, Readiness, Reason, UpdatePace, comparison,
};
use hoist_compose::model::{Restart, RestartCondition, Service};
use hoist_engine::observation::{Health, ObservedContainer, SetAside};
use hoist_engine::{ImageName, labels};

/// The change that one replica needs.
pub(super) enum ReplicaChange {
    /// Starts an existing container, or waits until it is ready.
    Start { action: Action, reason: String },
    /// Replaces the container with a new one.
    Replace(ContainerReplacement),
    /// Creates a container, because there is none.
    Create(ContainerPlan),
}

/// Decides what to do with one replica. Returns `None` if it needs no change.
///
/// Removes left-over containers of an interrupted run. Adds these steps to `before`, so that all
/// other steps of the service wait for them.
pub(super) fn change(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    mut planned: ContainerPlan,
    found: &[&ObservedContainer],
    before: &mut Vec<StepId>,
) -> Option<ReplicaChange> {
    let good = found
        .iter()
        .find(|found| why_replace(builder, &planned, found).is_none() && found.name == planned.name);
    // An upgrade in place must set the old container aside, not its unfinished successor.
    let is_previous =
        |found: &&&ObservedContainer| found.name == planned.name && builder.intent().in_service().is_some();
    let keep = good.or(found.iter().find(is_previous)).or(found.first());
    for leftover in found.iter().filter(|found| keep.is_none_or(|keep| keep.id != found.id)) {
        let action = removal(leftover, service.stop_grace_period);
        before.push(builder.push(action, Vec::new(), "left by an interrupted run"));
    }
    let kept = kept_for_rollback(builder, service, &planned);
    let Some(current) = keep else {
        // An interrupted rollback has removed the new container. As a replacement, the replica comes
        // before those that still run, and can be rolled back again.
        return Some(match placeholder(builder, service, &planned) {
            Some(placeholder) => ReplicaChange::Replace(ContainerReplacement {
                container: ContainerPlan {
                    must_be: Readiness::Running,
                    ..planned
                },
                old: placeholder.id.clone(),
                old_host: placeholder.host.clone(),
                reason: "left by an interrupted run".into(),
                renew_volumes: true,
                grace: None,
            }),
            None => ReplicaChange::Create(planned),
        });
    };
    let replaced = why_replace(builder, &planned, current);
    if replaced.is_some() {
        builder.mark_replaced(service);
    }
    let misnamed = (current.name != planned.name).then(|| {
        // A replacement has a temporary name until the old container is gone.
        match current.name.ends_with(&format!("_{}", planned.name)) {
            true => Reason::from("left by an interrupted run"),
            false => {
                let consequence = Consequence::ReplicasReplaced;
                vec![Difference::of(
                    "container_name",
                    &current.name,
                    &planned.name,
                    consequence,
                )]
                .into()
            }
        }
    });
    let misnamed = misnamed.filter(|_| !builder.intent().has(|options| options.no_recreate));
    // A mere start would not restore the previous container if the new one fails.
    let is_up = current.state == "running" && current.health.is_none_or(|health| health == Health::Healthy);
    let has_previous = kept.iter().any(|(_, aside)| !aside.is_placeholder);
    let unchecked = (has_previous && !is_up).then(|| "left by an interrupted run".into());
    if let Some(reason) = replaced.or(misnamed).or(unchecked) {
        if planned.must_be == Readiness::Started && is_paced(builder, service) {
            planned.must_be = readiness(builder.project(), service);
        }
        planned.starts_first = starts_first(builder, service, &planned, current);
        anonymous_volumes::note_data_left_behind(builder, service, &planned, current);
        return Some(ReplicaChange::Replace(ContainerReplacement {
            container: planned,
            old: current.id.clone(),
            old_host: current.host.clone(),
            reason,
            renew_volumes: builder.intent().renews_volumes(),
            grace: service.stop_grace_period,
        }));
    }
    if !builder.intent().keeps_definitions()
        && let Some(action) = default_restarts::for_existing(builder.project(), service, current)
    {
        before.push(builder.push(action, Vec::new(), "restarts after a crash or a reboot"));
    }
    let completed = current.state == "exited" && current.status.starts_with("Exited (0)");
    let is_done = match planned.must_be {
        Readiness::Created => true,
        Readiness::Started => current.state == "running" || completed && service.deploy.mode.is_job(),
        Readiness::Completed => completed,
        Readiness::Running if completed => may_complete(service),
        Readiness::Running => {
            current.state == "running" && current.health.is_none_or(|health| health == Health::Healthy)
        }
    };
    let restart = builder
        .why_restart(service, current)
        .filter(|_| planned.must_be != Readiness::Created);
    if restart.is_some() {
        builder.mark_replaced(service);
    } else if current.state == "running" {
        builder
            .details_mut()
            .running
            .push((current.name.clone(), current.host.clone()));
    }
    (!is_done || restart.is_some()).then(|| ReplicaChange::Start {
        action: Action::StartContainer {
            service: service.name.clone(),
            host: current.host.clone(),
            name: current.name.clone(),
            id: current.id.clone(),
            must_be: planned.must_be,
            restart: restart.is_some(),
        },
        reason: restart.unwrap_or_else(|| match current.state == "running" {
            true => "not healthy yet".to_owned(),
            false => "not running".to_owned(),
        }),
    })
}

/// Returns the placeholder that an interrupted rollback has left for a replica.
pub(super) fn placeholder<'a>(
    builder: &PlanBuilder<'a>,
    service: &Service,
    planned: &ContainerPlan,
) -> Option<&'a ObservedContainer> {
    let mut kept = kept_for_rollback(builder, service, planned).into_iter();
    kept.find_map(|(found, aside)| aside.is_placeholder.then_some(found))
}

/// Returns the containers that an update with `failure_action: rollback` has set aside for a replica,
/// if this command may continue that update.
fn kept_for_rollback<'a>(
    builder: &PlanBuilder<'a>,
    service: &Service,
    planned: &ContainerPlan,
) -> Vec<(&'a ObservedContainer, SetAside)> {
    let intent = builder.intent();
    let may_replace = !intent.keeps_definitions() && !intent.has(|options| options.no_recreate || options.no_start);
    let rolls_back = UpdatePace::of_update(&service.deploy, intent.in_service()).on_failure == OnFailure::RollBack;
    if !may_replace || !rolls_back || readiness(builder.project(), service) != Readiness::Running {
        return Vec::new();
    }
    let all = set_aside(builder.observed(), &service.name).into_iter();
    let all = all.filter_map(|found| Some((found, SetAside::read(&found.name)?)));
    all.filter(|(_, aside)| aside.name == planned.name).collect()
}

/// Returns whether a container that exited with code 0 has finished its work.
///
/// This requires that the file disables restarts after success, and that the service serves no
/// requests. If the file has no restart policy, the container counts as stopped, as in
/// `docker compose`.
fn may_complete(service: &Service) -> bool {
    let condition = service
        .deploy
        .restart_policy
        .as_ref()
        .and_then(|policy| policy.condition);
    let ends = match service.restart {
        Some(restart) => matches!(restart, Restart::No | Restart::OnFailure { .. }),
        None => condition.is_some_and(|condition| condition != RestartCondition::Any),
    };
    ends && !serves(service)
}

/// Returns why a container must be replaced. `None` if it is up to date.
pub(super) fn why_replace(
    builder: &PlanBuilder<'_>,
    planned: &ContainerPlan,
    found: &ObservedContainer,
) -> Option<Reason> {
    if found.host != planned.host && moves(builder, planned) {
        return Some(format!("moves from {}", found.host).into());
    }
    if builder.intent().keeps_definitions() {
        return None;
    }
    let differences = differences(builder, planned, found);
    let moved = (found.host != planned.host).then(|| format!("moves from {}", found.host));
    if let Some(text) = builder.why_force_replace(&planned.service, &found.labels).or(moved) {
        let differences = differences.unwrap_or_default();
        return Some(Reason { text, differences });
    }
    if from_compose::created(found) {
        return (differences.map(Reason::from)).or_else(|| from_compose::why_replace(builder, found).map(Reason::from));
    }
    let hash = planned.body.labels.as_ref().and_then(|own| own.get(labels::DIGEST));
    let same_hash = found.digest() == hash;
    // Containers of earlier versions of Hoist do not have a label for the settings that the engine
    // does not report.
    let all_known = found.labels.contains_key(labels::DEFINITION);
    // Earlier versions of Hoist copied secrets into the container's layer.
    let has_secrets = (planned.body.labels.as_ref()).is_some_and(|own| own.contains_key(labels::SECRETS));
    let in_memory = builder.project().pool.secrets_in_memory;
    let mut mounts = found
        .definition
        .iter()
        .flat_map(|own| &own.host_config.mounts)
        .flatten();
    let is_elsewhere = match mounts.find_map(secret_folder::of_mount) {
        Some((parent, _)) => (parent == secret_folder::ON_DISK) == in_memory,
        None => !found.labels.contains_key(labels::SECRETS),
    };
    match differences {
        Some(differences) if !differences.is_empty() => Some(differences.into()),
        _ if has_secrets && is_elsewhere && in_memory => Some("secrets move to tmpfs".into()),
        _ if has_secrets && is_elsewhere => Some("secrets move to files that outlast a reboot".into()),
        _ if same_hash => None,
        Some(_) if all_known => None,
        Some(_) => Some("an attribute changed that the engine does not report".into()),
        None => Some("definition changed".into()),
    }
}

/// Returns whether a replica has been started with the planned definition and image.
pub(super) fn has_run_this_version(
    builder: &PlanBuilder<'_>,
    planned: &ContainerPlan,
    found: &ObservedContainer,
) -> bool {
    let digest = planned.body.labels.as_ref().and_then(|own| own.get(labels::DIGEST));
    let is_same = || found.digest() == digest && image_difference(builder, planned, found).is_none();
    !found.is_one_off()
        && found.state != "created"
        && (builder.intent().keeps_definitions() || is_same() || why_replace(builder, planned, found).is_none())
}

/// Returns the differences between a container and the planned one. `None` if its settings are
/// unknown.
fn differences(
    builder: &PlanBuilder<'_>,
    planned: &ContainerPlan,
    found: &ObservedContainer,
) -> Option<Vec<Difference>> {
    let image = image_difference(builder, planned, found);
    let observed = builder.observed();
    let read_back = builder.intent().up().is_some_and(|options| options.read_back);
    let compared = comparison::container::differences(builder.project(), observed, found, planned, read_back);
    let Some(mut differences) = compared.filter(|_| !from_compose::created(found)) else {
        return image.map(|image| vec![image]);
    };
    // A new name is more informative than the ids of the images.
    if !differences.iter().any(|difference| difference.path == "image") {
        differences.extend(image);
    }
    if let Some(service) = builder.project().services.get(&planned.service) {
        let ignored = engine_versions::ignored_attributes(builder, service, true);
        comparison::without_ignored(&mut differences, &ignored);
        if default_restarts::for_existing(builder.project(), service, found).is_some() {
            differences.retain(|difference| difference.path != "restart");
        }
    }
    Some(differences)
}

/// Returns the difference between the image of a container and the planned one.
fn image_difference(
    builder: &PlanBuilder<'_>,
    planned: &ContainerPlan,
    found: &ObservedContainer,
) -> Option<Difference> {
    let images = builder.observed().images.get(&found.host);
    let id_of = |name: &ImageName| Some(images?.get(name)?.id.clone());
    let wanted = match builder.exact_image(&planned.service) {
        // An engine without the image gets it in an earlier step.
        Some(exact) => Some(id_of(exact).unwrap_or_else(|| exact.to_string())),
        None => {
            let service = builder.project().services.get(&planned.service);
            let local = service.and_then(|service| id_of_local_image(builder, service));
            // The name of builds for several platforms has another id on each platform.
            let local = local.map(|exact| id_of(&ImageName::parse(&exact)).unwrap_or(exact));
            local.or_else(|| id_of(&planned.image))
        }
    };
    let wanted = wanted.filter(|id| *id != found.image_id)?;
    let (old, new) = (images::short_id(&found.image_id), images::short_id(&wanted));
    Some(Difference::of("image", &old, &new, Consequence::ReplicasReplaced))
}

/// Returns whether the new container starts before the old one stops. This requires that the file
/// asks for it or the container moves, and that both can run at the same time.
fn starts_first(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    planned: &ContainerPlan,
    current: &ObservedContainer,
) -> bool {
    let serves = current.state == "running" && planned.must_be == Readiness::Running;
    let moves = moves(builder, planned);
    if !serves || !(moves || update_order::is_start_first(service.deploy.update.as_ref())) {
        return false;
    }
    let same_host = current.host == planned.host;
    let cluster = builder.target().is_cluster();
    let carried = anonymous_volumes::carried(builder, service, planned, current);
    let blocker = update_order::blocker_of_container(builder.project(), service, same_host, cluster)
        .or_else(|| carried.map(update_order::one_at_a_time));
    let Some(blocker) = blocker else {
        return true;
    };
    if !moves {
        let (message, path) = update_order::note(&service.name, &blocker);
        builder.note(message, path);
    }
    false
}

/// Returns whether the operator asked to move this container to another host.
fn moves(builder: &PlanBuilder<'_>, planned: &ContainerPlan) -> bool {
    builder.intent().new_host(&planned.service, planned.number).is_some()
}

/// Returns the id of the service's image if it comes from the operator's engine and must be sent to
/// the cluster's hosts.
pub(super) fn id_of_local_image(builder: &PlanBuilder<'_>, service: &Service) -> Option<String> {
    builder.observed().cluster.as_ref()?;
    let image = images::name(builder.project(), service);
    images::local_image_id(builder.observed(), builder.situation().builder, service, &image)
}
