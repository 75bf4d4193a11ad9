//! Keeps changes of data apart from its backups.

use crate::error::DeployError;
use crate::step_context::StepContext;
use crate::wait::jobs::until_idle;
use hoist_engine::Observation;
use hoist_engine::jobs::{BACKUP, JobState};
use hoist_plan::backups::continuity::ends_backups;
use hoist_plan::{Action, Plan};

/// Waits for the end of a backup, and returns whether one was running. The caller must hold the lock,
/// which holds back the next one.
pub(crate) async fn await_run(context: &StepContext, observed: &Observation) -> Result<bool, DeployError> {
    let state = JobState::of_backups(&observed.unattended.states, &context.project.name);
    if !state.is_some_and(|own| own.current.is_some() && observed.services.iter().any(|job| own.is_of(job))) {
        return Ok(false);
    }
    let message = format!("waiting for the running backup; to end it, press Ctrl-C and run `hoist stop {BACKUP}`");
    context.events.note(message);
    let waited = until_idle(context, BACKUP, |_| ()).await;
    waited.map(|()| true).map_err(|error| error.of_service(BACKUP))
}

/// Lets a backup end before a plan deletes or detaches a volume, and starts the plan's generations.
pub(crate) async fn before(plan: &Plan, context: &StepContext, observed: &Observation) -> Result<(), DeployError> {
    let takes_data = plan
        .steps
        .iter()
        .any(|step| matches!(step.action, Action::RemoveVolume { .. }))
        || plan.cloud_volumes.iter().any(|change| change.detaches());
    // A run ends with its job.
    if takes_data && !plan.steps.iter().any(ends_backups) {
        await_run(context, observed).await?;
    }
    let has_state = JobState::of_backups(&observed.unattended.states, &context.project.name).is_some();
    if has_state && !plan.starting_empty.is_empty() {
        let begin = |state: &mut JobState| plan.starting_empty.iter().for_each(|key| state.begin_generation(key));
        context
            .manager()?
            .change_job_state(&context.project.name, BACKUP, begin)
            .await?;
    }
    Ok(())
}
