//! Copies an anonymous volume into the named volume that takes its place: see [`hoist_plan::data::carry_over`].

use std::collections::BTreeSet;

use crate::error::StepError;
use crate::event::{ResourceKind, ResourceProgress, ServiceProgress};
use crate::step_context::StepContext;
use crate::steps::containers;
use crate::wait::condition::INTERVAL;
use hoist_engine::data_records::AnonymousVolume;
use hoist_engine::error::{Logged, unless_missing};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError, Progress, labels, stopped, volume_copy};
use hoist_plan::data::carry_over::CarryOver;
use hoist_plan::{Action, Plan};

/// Keeps the anonymous volumes that a plan copies, postpones or sets aside from being deleted with their replicas.
pub(super) async fn hold_originals(plan: &Plan, context: &StepContext) -> Result<(), EngineError> {
    let of_steps = plan.steps.iter().filter_map(|step| match &step.action {
        Action::CarryOver { carry_over } => Some(&carry_over.from),
        _ => None,
    });
    let of_records = plan
        .data_records
        .iter()
        .filter_map(|record| record.carried_from.as_ref());
    let originals: BTreeSet<&AnonymousVolume> = of_steps.chain(of_records).chain(plan.set_aside.keys()).collect();
    for AnonymousVolume { host, name } in originals {
        let engine = context.engine(host)?;
        if !hold_existing(engine, name).await? {
            return Err(failure(engine, format!("volume `{name}` is gone")));
        }
    }
    Ok(())
}

/// Returns false if the volume is gone. The mount of a holder would create it again, without its data.
async fn hold_existing(engine: &Engine, name: &str) -> Result<bool, EngineError> {
    let Some(before) = engine.volume(name).await? else {
        return Ok(false);
    };
    engine.hold_volume(name).await?;
    let after = engine.volume(name).await?;
    Ok(after.is_some_and(|after| after.created == before.created))
}

/// Leaves the service stopped, because the next step gives it the new volume.
pub(super) async fn run(context: &StepContext, planned: &CarryOver) -> Result<(), StepError> {
    let CarryOver { from, to, .. } = planned;
    let (source, target) = (context.engine(&from.host)?, context.engine(&to.host)?);
    stop_writers(context, planned, source).await?;
    let report = |progress| context.events.resource(ResourceKind::Volume, &to.name, progress);
    report(ResourceProgress::Creating);
    // An interrupted run has left a part.
    target.release_volume(&to.name).await?;
    unless_missing(target.remove_volume(&to.name, false).await)?;
    target.create_volume(to.request.clone()).await?;
    let original = source.hold_volume(&from.name).await?;
    let copy = target.hold_volume(&to.name).await?;
    let copying = volume_copy::copy((source, &original), (target, &copy), |_| ());
    let sent = context.unless_interrupted(copying).await??;
    if sent != target.digest_of_volume(&copy).await? {
        return Err(failure(
            target,
            format!("the copy in volume `{}` differs from its original", to.name),
        )
        .into());
    }
    target.release_volume(&to.name).await?;
    let manager = context.manager()?;
    for mut record in manager.data_records(Some(&context.project.name)).await? {
        if record.name == to.name {
            (record.carried_from, record.awaited) = (None, false);
            manager.store_data_record(&record).await?;
        }
    }
    delete_original(source, from).await?;
    report(ResourceProgress::Created);
    Ok(())
}

/// Deletes the anonymous volume that was held for a copy.
pub(crate) async fn delete_original(engine: &Engine, original: &AnonymousVolume) -> Result<(), EngineError> {
    engine.release_volume(&original.name).await?;
    // An ended container may still have it, and takes it along.
    engine.remove_volume(&original.name, false).await.logged();
    Ok(())
}

async fn stop_writers(context: &StepContext, planned: &CarryOver, engine: &Engine) -> Result<(), StepError> {
    context.check_interrupt()?;
    context.report_progress(&planned.service, ServiceProgress::Stopping);
    if let Some(id) = &planned.id {
        // An earlier step may have removed the service.
        unless_missing(
            context
                .manager()?
                .modify_service(id, stopped::stop_for_update)
                .await
                .map(drop),
        )?;
    }
    let project = format!("{}={}", labels::PROJECT, context.project.name);
    let writers = || async {
        let mut all: Vec<ObservedContainer> = engine.containers(&[&project]).await?;
        all.retain(|found| found.is_running() && found.volumes.iter().any(|volume| volume.name == planned.from.name));
        Ok::<_, EngineError>(all)
    };
    for container in writers().await?.iter().filter(|found| !found.is_task()) {
        containers::stop(context, engine, &container.id, None, |_| ()).await?;
    }
    let have_ended = || async {
        Ok(match writers().await?.first() {
            Some(found) => Progress::Pending(format!("container `{}` on {} still runs", found.name, found.host)),
            None => Progress::Ready(()),
        })
    };
    context
        .wait_for_within(&planned.service, context.timeout, INTERVAL * 2, have_ended)
        .await
}

fn failure(engine: &Engine, message: String) -> EngineError {
    EngineError::Call {
        engine: engine.name.clone(),
        action: "copy an anonymous volume".to_owned(),
        status: None,
        message,
    }
}
