//! Runs `plan` and `up --dry-run`.

use std::sync::Arc;

use super::up::FromFile;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pipeline::{Command, Run};
use crate::state::first_reads;
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_plan::{Intent, Plan, Step};

/// Plans `up` without changing anything. Treats missing hosts as if they were created already.
///
/// This fails if the engines do not answer. `show_hosts` first gets the steps that may bring them
/// back.
///
/// # Errors
///
/// The same as [`up`](super::up::up), as far as they occur while reading files and querying engines.
pub async fn plan(
    project: &Project,
    operator: &Operator,
    intent: &Intent,
    show_hosts: impl Fn(&Plan),
) -> Result<Plan, DeployError> {
    let mut repairs = Plan::default();
    let planned = dry_run(project, operator, intent, &mut repairs.steps).await;
    if !repairs.is_empty() {
        show_hosts(&repairs);
    }
    planned
}

fn dry_run<'a>(
    project: &'a Project,
    operator: &'a Operator,
    intent: &'a Intent,
    repairs: &'a mut Vec<Step>,
) -> BoxFuture<'a, Result<Plan, DeployError>> {
    Box::pin(async move {
        let planner = FromFile {
            intent,
            contents: None,
            words: "",
        };
        let work = async |operator: &Operator| {
            let mut run = Run::new(
                Command::new(&Arc::new(project.clone()), operator, None, ""),
                &planner,
                None,
            )?;
            let outcome = run.finish().await;
            *repairs = run.so_far.repairs;
            Ok(outcome?.planned.plan)
        };
        first_reads::reading_ahead("plan", project, operator, work).await
    })
}
