//! Confirms and rolls back upgrades of services that run as containers. The previous containers are
//! stopped but kept.
//!
//! A rollback must rename a previous container before it starts it: an engine cannot rename a
//! running container on a Swarm network. In between, nothing distinguishes the container from one
//! that the operator has stopped. So the rollback first creates a placeholder with the container's
//! labels and image, which shows the next run that there is work left.

use futures_util::FutureExt;

use super::batches;
use super::containers::{self, ExistingContainer, StartedContainer};
use crate::error::{RestoredReplicas, StepError};
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{Health, ObservedContainer, SetAside};
use hoist_engine::{Observation, labels, models, observe};
use hoist_plan::{ContainerReplacement, Readiness, UpdatePace};

/// The labels that a placeholder takes from its container. Others, such as that of a folder with
/// secrets, would keep resources in use.
const PLACEHOLDER_LABELS: [&str; 8] = [
    labels::PROJECT,
    labels::SERVICE,
    labels::CONTAINER_NUMBER,
    labels::ONE_OFF,
    labels::DIGEST,
    labels::CONFIG_HASH,
    labels::IMAGE,
    labels::ROLLBACK_PACE,
];

/// Confirms an upgrade by removing the previous containers.
pub(crate) async fn confirm(context: &StepContext, observed: &Observation, service: &str) -> Result<(), StepError> {
    if remove_set_aside(context, observed, service).await? > 0 {
        context.report_progress(service, ServiceProgress::Confirmed);
    }
    Ok(())
}

/// Removes the containers that were set aside during a successful update.
pub(crate) async fn forget_containers(context: &StepContext, service: &str) -> Result<(), StepError> {
    let observed = observe::observe(&context.engines, &context.project.name, &[], None).await?;
    remove_set_aside(context, &observed, service).await.map(drop)
}

/// Removes the containers that were set aside and returns their number.
async fn remove_set_aside(context: &StepContext, observed: &Observation, service: &str) -> Result<usize, StepError> {
    let mut removed = 0;
    for kept in set_aside(observed, service) {
        containers::remove(context, context.engine(&kept.host)?, &kept.id, None).await?;
        removed += 1;
    }
    Ok(removed)
}

/// Restores the previous containers after a failed update, and returns the error to report.
pub(crate) async fn roll_back_failed(
    context: &StepContext,
    service: &str,
    replacements: &[ContainerReplacement],
    failure: StepError,
) -> StepError {
    let observe_now = || observe::observe(&context.engines, &context.project.name, &[], None);
    let back = async {
        // The update may have stopped a container without setting it aside, or not have reached one
        // that was stopped before.
        let should_run = |found: &&ObservedContainer| {
            let serves =
                |one: &ContainerReplacement| one.old == found.id && one.container.must_be == Readiness::Running;
            found.state == "exited" && replacements.iter().any(serves)
        };
        let observed = observe_now().await?;
        // These come first, because the rollback stops the new containers, which may be all that serves.
        for found in observed.containers.iter().filter(should_run) {
            // One that needs the port of a new container gets another attempt below.
            if let Err(StepError::Interrupted) = start_previous(context, service, found).await {
                return Err(StepError::Interrupted);
            }
        }
        roll_back(context, &observed, service).await?;
        let observed = observe_now().await?;
        let stopped: Vec<&ObservedContainer> = observed.containers.iter().filter(should_run).collect();
        if stopped.is_empty() {
            return Ok(restored_replicas(&observed, service));
        }
        for found in stopped {
            start_previous(context, service, found).await?;
        }
        Ok(restored_replicas(&observe_now().await?, service))
    };
    let (service, reason, log) = (service.to_owned(), failure.reason(), failure.log().to_vec());
    match back.await {
        Ok(runs) => StepError::RolledBack {
            service,
            reason,
            log,
            runs,
        },
        Err(StepError::Interrupted) => StepError::Interrupted,
        Err(error) => StepError::UpdateStopped {
            service,
            reason: format!(
                "{reason}; the previous version does not start again: {}",
                error.reason()
            ),
            log,
            next_commands: true,
        },
    }
}

/// Counts the running replicas of a Swarm service or of a service that runs as containers.
pub(crate) fn restored_replicas(observed: &Observation, service: &str) -> RestoredReplicas {
    if let Some(found) = observed.service(service) {
        return RestoredReplicas::of_service(found, &observed.tasks);
    }
    let containers = || observed.replica_containers().filter(|found| found.service() == service);
    RestoredReplicas {
        up: containers().filter(|found| is_up(found)).count() as u64,
        wanted: containers().count() as u64,
        checked: containers().any(|found| found.health.is_some()),
    }
}

/// Restores the previous containers at the pace of the service's `rollback_config`. Removes new
/// containers without a predecessor.
pub(crate) async fn roll_back(context: &StepContext, observed: &Observation, service: &str) -> Result<(), StepError> {
    let mut kept: Vec<&ObservedContainer> = set_aside(observed, service).collect();
    if kept.is_empty() {
        return Ok(());
    }
    context.report_progress(service, ServiceProgress::RollingBack);
    let now = || observed.replica_containers().filter(|found| found.service() == service);
    // Restore replicas that are not up first: until then, the others may be all that serves.
    let serves = |number| now().any(|found| found.index() == number && is_up(found));
    kept.sort_by_key(|found| (serves(found.index()), found.index()));
    let mut changes = Vec::new();
    for before in &kept {
        let Some(aside) = SetAside::read(&before.name) else {
            continue;
        };
        let mut same_number = now().filter(|found| found.index() == before.index());
        if !aside.is_placeholder {
            changes.push(restore_previous(context, service, before, aside, same_number.collect()).boxed());
        } else if let Some(renamed) = same_number.find(|found| found.host == before.host && !is_new(found, &kept))
            && !is_up(renamed)
            && kept.iter().filter(|other| other.index() == before.index()).count() == 1
        {
            changes.push(start_previous(context, service, renamed).boxed());
        }
    }
    batches::carry_out(context, service, &pace(context, &kept), changes).await?;
    if !observed.unreachable.is_empty() {
        // The predecessor of a new container may be on a host that is down.
        return Ok(());
    }
    let existed_before = |found: &ObservedContainer| kept.iter().any(|before| before.index() == found.index());
    // An earlier run has left the new container of a restored replica if its host was down.
    let is_restored =
        |found: &ObservedContainer| now().any(|other| other.index() == found.index() && !is_new(other, &kept));
    // The upgrade has not replaced containers that still have the old definition.
    for more in now().filter(|found| is_new(found, &kept) && (!existed_before(found) || is_restored(found))) {
        containers::remove(context, context.engine(&more.host)?, &more.id, None).await?;
    }
    for before in &kept {
        if let Some(aside) = SetAside::read(&before.name) {
            let (engine, name) = (context.engine(&before.host)?, placeholder_name(&aside));
            unless_missing(engine.remove_container(&name, true, true).await)?;
        }
    }
    context.report_progress(service, ServiceProgress::RolledBack);
    Ok(())
}

/// Removes the new containers of a replica and starts the previous one again.
async fn restore_previous(
    context: &StepContext,
    service: &str,
    before: &ObservedContainer,
    aside: SetAside,
    after: Vec<&ObservedContainer>,
) -> Result<StartedContainer, StepError> {
    create_placeholder(context, before, &aside).await?;
    for after in after {
        containers::remove(context, context.engine(&after.host)?, &after.id, None).await?;
    }
    containers::restore(context, service, before, &aside).await?;
    Ok(StartedContainer {
        host: before.host.clone(),
        id: before.id.clone(),
    })
}

/// Starts a previous container that has its own name.
async fn start_previous(
    context: &StepContext,
    service: &str,
    previous: &ObservedContainer,
) -> Result<StartedContainer, StepError> {
    let target = ExistingContainer {
        service: service.to_owned(),
        host: previous.host.clone(),
        id: previous.id.clone(),
        must_be: Readiness::Running,
    };
    containers::start(context, &target).await?;
    Ok(StartedContainer {
        host: target.host,
        id: target.id,
    })
}

async fn create_placeholder(
    context: &StepContext,
    before: &ObservedContainer,
    aside: &SetAside,
) -> Result<(), StepError> {
    let mut own = before.labels.clone();
    own.retain(|label, _| PLACEHOLDER_LABELS.contains(&label.as_str()));
    let body = models::ContainerCreateBody {
        image: Some(before.image_id.clone()),
        // An engine refuses a container without a command.
        cmd: Some(vec!["-".to_owned()]),
        labels: Some(own.into_iter().collect()),
        host_config: Some(models::HostConfig {
            network_mode: Some("none".to_owned()),
            ..Default::default()
        }),
        ..Default::default()
    };
    let engine = context.engine(&before.host)?;
    match engine.create_container(&placeholder_name(aside), None, body).await {
        // An earlier run has created it, or the image is gone. The rollback itself needs no image.
        Err(error) if error.is_conflict() || error.is_not_found() => Ok(()),
        created => Ok(created.map(drop)?),
    }
}

fn placeholder_name(aside: &SetAside) -> String {
    let placeholder = SetAside {
        is_placeholder: true,
        ..aside.clone()
    };
    placeholder.kept_name()
}

fn is_up(found: &ObservedContainer) -> bool {
    found.state == "running" && found.health.is_none_or(|now| now == Health::Healthy)
}

/// Returns the rollback pace from the labels of the previous containers. If it cannot be read, uses
/// the default, because a rollback must not fail for this reason.
fn pace(context: &StepContext, kept: &[&ObservedContainer]) -> UpdatePace {
    let mut texts = kept
        .iter()
        .filter_map(|before| before.labels.get(labels::ROLLBACK_PACE));
    let Some(text) = texts.next() else {
        return UpdatePace::default();
    };
    serde_json::from_str(text).unwrap_or_else(|error| {
        context.events.warn(format!(
            "cannot read `rollback_config` of the previous version, rolling back one replica at a time: {error}"
        ));
        UpdatePace::default()
    })
}

fn set_aside<'a>(observed: &'a Observation, service: &'a str) -> impl Iterator<Item = &'a ObservedContainer> {
    let containers = observed.set_aside.iter();
    containers.filter(move |found| found.service() == service)
}

/// Returns whether the upgrade created a container: its definition or image differs from the
/// previous ones.
fn is_new(found: &ObservedContainer, before: &[&ObservedContainer]) -> bool {
    let definition = |found: &ObservedContainer| found.digest().cloned();
    !before
        .iter()
        .any(|before| definition(before) == definition(found) && before.image_id == found.image_id)
}
