//! Runs `plan` and `up --dry-run`.

use std::sync::Arc;

use super::history::differences_to_file;
use super::up::FromFile;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pipeline::{Command, Run};
use crate::pool;
use crate::state::first_reads;
use crate::state::revisions::Revisions;
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_plan::operations::as_viewer;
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
    if pool::viewing::access(project, operator).is_some() {
        return Box::pin(as_viewer(project, operator, intent)).await;
    }
    let mut repairs = Plan::default();
    let planned = dry_run(project, operator, intent, &mut repairs.steps).await;
    if !repairs.is_empty() {
        show_hosts(&repairs);
    }
    planned
}

async fn as_viewer(project: &Project, operator: &Operator, intent: &Intent) -> Result<Plan, DeployError> {
    let pool = pool::reached(project, operator).await?;
    let (observed, silent) = hoist_engine::observe_reachable(&pool.engines, &project.name).await?;
    if !silent.is_empty() {
        return Err(DeployError::Silent { silent });
    }
    pool.warn_of_left_out("containers", |_| true, operator);
    let last = Revisions::of(&project.name, operator, &pool.engines)
        .last(&observed)
        .await?;
    let sections = last
        .as_ref()
        .map(|own| differences_to_file(project, operator, own))
        .transpose()?;
    Ok(as_viewer::plan(
        project,
        &observed,
        intent,
        last.as_ref(),
        &sections.unwrap_or_default(),
    ))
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
