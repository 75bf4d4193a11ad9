//! Replaces the containers of a service, and rolls back if the replacement fails.

use futures_util::FutureExt;

use super::{batches, containers, previous_containers};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use hoist_plan::swarm::update_pace::OnFailure;
use hoist_plan::{ContainerReplacement, UpdatePace};

/// Replaces containers at the service's pace. If that fails and `failure_action` is `rollback`,
/// restores the previous containers. With `in_place`, keeps the previous containers in any case.
pub(crate) async fn replace_containers(
    context: &StepContext,
    service: &str,
    pace: &UpdatePace,
    in_place: bool,
    replacements: &[ContainerReplacement],
) -> Result<(), StepError> {
    context.report_progress(service, ServiceProgress::Updating);
    let rolls_back = pace.on_failure == OnFailure::RollBack;
    let keep = in_place || rolls_back;
    let changes = replacements
        .iter()
        .map(|replacement| containers::replace(context, replacement, keep).boxed());
    match batches::carry_out(context, service, pace, changes.collect()).await {
        Ok(()) if keep && !in_place => previous_containers::forget_containers(context, service).await,
        Err(failure) if rolls_back && !matches!(failure, StepError::Interrupted) => {
            Err(previous_containers::roll_back_failed(context, service, replacements, failure).await)
        }
        other => other,
    }
}
