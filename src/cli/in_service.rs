//! Executes `confirm`, `rollback`, `cancel` and `resume`, and the equivalent options of `up`.

use std::sync::Arc;

use super::error::CliError;
use super::options::waiting::WaitFlags;
use super::settings::Settings;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_plan::operations::in_service::Decision;

/// Applies the decision to the named services and shows the progress. Without names, it applies to
/// all services with a matching upgrade.
pub async fn decide(
    project: Arc<Project>,
    decision: Decision,
    services: &[String],
    waiting: &WaitFlags,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let progress = settings.progress(output);
    let operator = waiting.operator(settings, progress.events());
    let outcome = hoist_deploy::commands::in_service::decide(project, &operator, decision, services).await;
    progress.finish();
    Ok(outcome?)
}
