//! Confirms, rolls back, cancels and resumes upgrades of Swarm services.

use std::time::Duration;

use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::steps::{previous_version, services};
use crate::wait::{old_replicas, swarm_update};
use hoist_engine::observation::ObservedService;
use hoist_engine::{labels, models};
use hoist_plan::operations::in_service::state;

/// Delay between batches of a cancelled upgrade, long enough that no further batch starts. Swarm
/// has no call that stops an update.
const NEVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// Waits until the upgrade has finished, then removes its labels and the stored previous version.
pub(super) async fn confirm(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    let Some(found) = swarm_update::finished(context, service, id).await? else {
        return Ok(());
    };
    let update = match previous_version::of_service(context.manager()?, service, &found).await {
        Ok(before) => before.update_config,
        Err(StepError::PreviousVersionLost { .. }) => found.spec.update_config.clone(),
        Err(error) => return Err(error),
    };
    change(context, id, |spec| {
        forget(spec);
        spec.update_config = update.clone();
    })
    .await?;
    previous_version::remove(context, service).await?;
    context.report_progress(service, ServiceProgress::Confirmed);
    Ok(())
}

/// Restores the previous version and waits until it is up.
pub(super) async fn roll_back(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    let manager = context.manager()?;
    let Some(found) = manager.service(id).await? else {
        return Ok(());
    };
    if state(&found).is_none() {
        return Ok(());
    }
    context.report_progress(service, ServiceProgress::RollingBack);
    let before = previous_version::of_service(manager, service, &found).await?;
    let kept = found.labels.get(labels::UPGRADED).map_or("", String::as_str);
    let marks = [(labels::UPGRADED, kept), (labels::ROLLING_BACK, kept)];
    services::roll_back(context, service, &found, &before, &marks).await?;
    previous_version::remove(context, service).await?;
    context.report_progress(service, ServiceProgress::RolledBack);
    Ok(())
}

/// Prevents further batches. The current one finishes.
pub(super) async fn cancel(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    change(context, id, |spec| {
        let update = spec.update_config.get_or_insert_default();
        update.parallelism = Some(1);
        update.delay = i64::try_from(NEVER.as_nanos()).ok();
        let own = spec.labels.get_or_insert_default();
        own.insert(labels::CANCELLED.to_owned(), "true".to_owned());
    })
    .await?;
    context.report_progress(service, ServiceProgress::Cancelled);
    Ok(())
}

/// Continues a stopped upgrade and waits until it has finished.
pub(super) async fn resume(context: &StepContext, service: &str, id: &str) -> Result<(), StepError> {
    let manager = context.manager()?;
    let Some(found) = manager.service(id).await? else {
        return Ok(());
    };
    context.report_progress(service, ServiceProgress::Updating);
    let before = previous_version::of_service(manager, service, &found).await?;
    let resume_update = |spec: &mut models::ServiceSpec| {
        spec.update_config = before.update_config.clone();
        if let Some(own) = spec.labels.as_mut() {
            own.remove(labels::CANCELLED);
        }
    };
    // The upgrade may have stopped because hosts could not pull the image, so send the credentials
    // again. Any change of the service makes the cluster continue a paused update.
    let credentials = context.credentials.for_service(&found.spec).await;
    let change = |found| std::future::ready(Ok::<_, StepError>(Some(changed(&found, resume_update))));
    manager.try_modify_service(id, &credentials, change).await?;
    // Within this time, the cluster starts the update if it has replicas left to replace.
    context.pause(Duration::from_secs(1)).await?;
    swarm_update::finished(context, service, id).await?;
    old_replicas::after_update(context, service, id).await?;
    context.report_progress(
        service,
        ServiceProgress::Running {
            replicas: found.replicas.unwrap_or(1),
            healthy: false,
        },
    );
    Ok(())
}

/// Changes the specification of a service. Its hosts keep the credentials that they have.
async fn change(context: &StepContext, id: &str, how: impl Fn(&mut models::ServiceSpec)) -> Result<(), StepError> {
    let manager = context.manager()?;
    manager.modify_service(id, |found| Some(changed(found, &how))).await?;
    Ok(())
}

fn changed(found: &ObservedService, how: impl Fn(&mut models::ServiceSpec)) -> models::ServiceSpec {
    let mut spec = found.spec.clone();
    how(&mut spec);
    spec
}

fn forget(spec: &mut models::ServiceSpec) {
    if let Some(own) = spec.labels.as_mut() {
        for label in [labels::UPGRADED, labels::ROLLING_BACK, labels::CANCELLED] {
            own.remove(label);
        }
    }
}
