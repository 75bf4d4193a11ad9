//! Executes `confirm`, `rollback`, `cancel` and `resume`, and the equivalent options of `up`.

use super::error::CliError;
use super::options::waiting::WaitFlags;
use super::project;
use super::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::in_service;
use hoist_plan::operations::in_service::Decision;

/// Finds the project, applies the decision to the named services and shows the progress. Without
/// names, it applies to all services with a matching upgrade.
pub async fn decide(
    decision: Decision,
    services: &[String],
    waiting: &WaitFlags,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let project = match decision {
        Decision::RollBack => project::load_to_roll_back(settings, output)?,
        Decision::Confirm | Decision::Cancel | Decision::Resume => project::load_or_recall(settings, output)?,
    };
    if settings.dry_run {
        let operator = settings.read_only_operator(output);
        let planned = in_service::planned(&project, &operator, decision, services).await?;
        let effect = match decision {
            Decision::Confirm => "keeps its new version; the previous one is removed",
            Decision::RollBack => "returns to its previous version",
            Decision::Cancel => "stops its upgrade where it is",
            Decision::Resume => "continues its upgrade",
        };
        for name in &planned.sequence {
            output.data(&format!("~ service {name} {effect}"));
        }
        if planned.sequence.is_empty() || !planned.plan.is_empty() {
            output.data(&crate::ui::plan::render(&planned.plan));
        }
        return Ok(());
    }
    let command = async |operator: &_| in_service::decide(project, operator, decision, services).await;
    Ok(waiting.with_progress(settings, output, command).await?)
}
