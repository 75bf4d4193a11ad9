//! Waits for the runs of scheduled jobs.

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::Progress;
use hoist_engine::jobs::{JobState, Run};

/// Changes the run in progress, and waits until the controller reports its end.
pub(crate) async fn until_idle(context: &StepContext, job: &str, change: fn(&mut Run)) -> Result<(), StepError> {
    let check = || async {
        let change = |state: &mut JobState| state.current.iter_mut().for_each(change);
        let state = context
            .manager()?
            .change_job_state(&context.project.name, job, change)
            .await?;
        if state.current.is_some() && !context.manager()?.has_controller().await? {
            return Err(StepError::failed(
                job,
                "its run cannot end, because the pool has no controller",
            ));
        }
        Ok(state.current.map_or(Progress::Ready(()), |_| {
            Progress::Pending("the controller has not ended its run".to_owned())
        }))
    };
    context.wait_for(job, check).await
}
