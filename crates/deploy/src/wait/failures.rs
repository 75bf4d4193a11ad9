//! Turns the outcomes of waits for several services into the result of a command.

use crate::error::{DeployError, StepError, StepFailure};
use crate::event::ServiceProgress;
use crate::step_context::StepContext;

/// Reports each service that has failed, and returns one error for all of them.
pub(crate) fn report<'a>(
    context: &StepContext,
    outcomes: impl Iterator<Item = (&'a str, Result<(), StepError>)>,
) -> Result<(), DeployError> {
    let mut failed = Vec::new();
    for (service, outcome) in outcomes {
        match outcome {
            Ok(()) => {}
            Err(error @ StepError::Interrupted) => return Err(error.of_service(service)),
            Err(error) => {
                let (reason, log) = (error.reason(), error.log().to_vec());
                context.report_progress(service, ServiceProgress::Failed { reason, log });
                let subject = format!("service `{service}`");
                failed.push(StepFailure { subject, error });
            }
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    let skipped = Vec::new();
    Err(DeployError::Steps { failed, skipped })
}
