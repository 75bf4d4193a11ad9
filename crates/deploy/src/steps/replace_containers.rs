//! Replaces the containers of a service, and rolls back if the replacement fails.

use futures_util::FutureExt;

use super::{batches, containers, previous_containers};
use crate::deployment::Deployment;
use crate::error::StepError;
use crate::event::ServiceProgress;
use hoist_plan::swarm::update_pace::OnFailure;
use hoist_plan::{ContainerReplacement, UpdatePace};

/// Replaces containers at the service's pace. If that fails and `failure_action` is `rollback`,
/// restores the previous containers. With `in_place`, keeps the previous containers in any case.
pub(crate) async fn replace_containers(
    deployment: &Deployment,
    service: &str,
    pace: &UpdatePace,
    in_place: bool,
    replacements: &[ContainerReplacement],
) -> Result<(), StepError> {
    deployment.report_progress(service, ServiceProgress::Updating);
    let rolls_back = pace.on_failure == OnFailure::RollBack;
    let keep = in_place || rolls_back;
    let changes = replacements
        .iter()
        .map(|replacement| containers::replace(deployment, replacement, keep).boxed());
    match batches::carry_out(deployment, service, pace, changes.collect()).await {
        Ok(()) if keep && !in_place => previous_containers::forget_containers(deployment, service).await,
        Err(failure) if rolls_back && !matches!(failure, StepError::Interrupted) => {
            Err(previous_containers::roll_back_failed(deployment, service, replacements, failure).await)
        }
        other => other,
    }
}
