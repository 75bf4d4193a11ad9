//! Runs what previews add to `up`, and `down --expired`.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::{backup, down};
use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pipeline::planner::{Change, Description, Planner, Planning};
use crate::pipeline::{self, Command, Locking, Planned};
use crate::session::Session;
use hoist_compose::Project;
use hoist_compose::model::PreviewSettings;
use hoist_engine::Observation;
use hoist_engine::error::cause_chain;
use hoist_engine::previews::Preview;
use hoist_plan::previews::{self, FirstData};
use hoist_plan::{Action, Intent, Plan};

/// Plans `up` of a preview.
pub(super) fn plan_up(
    session: &Session,
    settings: &PreviewSettings,
    observed: &Observation,
    intent: &Intent,
) -> Result<Plan, DeployError> {
    let project = &*session.project;
    // A revision comes back with the data that it has, also to a pool that `restore` has just filled.
    let is_from_file = intent.exact_images().is_none();
    if is_from_file {
        previews::check_new(project, settings, observed)
            .map_err(|(message, hint)| DeployError::Environment { message, hint })?;
    }
    let data = project
        .data_source
        .as_deref()
        .filter(|_| is_from_file)
        .map(|source| FirstData::of(source, observed));
    let mut plan = session.plan(data.as_ref().map_or(observed, |own| &own.observed), intent)?;
    data.iter().for_each(|own| own.add_to(&mut plan, project));
    previews::renew(&mut plan, project, settings, observed);
    if is_from_file && intent.up().is_some() {
        previews::remove_expired(&mut plan, observed, false);
    }
    Ok(plan)
}

/// Removes the expired previews of a project's pool. A dry run only returns the plan.
///
/// # Errors
///
/// The pool does not answer, or a preview cannot be removed. The next run continues there.
pub async fn remove_expired(
    project: &Arc<Project>,
    operator: &Operator,
    is_dry_run: bool,
) -> Result<Plan, DeployError> {
    super::manage_hosts::needs_groups(project)?;
    if is_dry_run {
        return Ok(pipeline::dry_run::<()>(project, operator, &Expired).await?.plan);
    }
    let command = Command::new(project, operator, Some("down --expired"), "down --expired");
    command.change(&Expired).await.map(|()| Plan::default())
}

struct Expired;

impl Planner for Expired {
    /// Each step takes the lock of its preview.
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            locking: Locking::Never,
            ..Description::ON_EXISTING
        })
    }

    fn plan<'a>(&'a self, _: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        let mut plan = Plan::default();
        previews::remove_expired(&mut plan, observed, true);
        Box::pin(std::future::ready(Ok(Change {
            command_step: Some(run_step),
            ..Planned::new(plan, ()).into()
        })))
    }
}

pub(super) fn run_step<'a>(
    held: &'a Held,
    session: &'a Session,
    action: &'a Action,
) -> BoxFuture<'a, Result<usize, DeployError>> {
    Box::pin(async move {
        match (action, &session.project.data_source) {
            (Action::RestoreData { records, .. }, Some(source)) => {
                let filling = Box::pin(backup::fill(held, session, source, records));
                session
                    .operator
                    .events
                    .phase("restore the data", filling)
                    .await
                    .map(|()| records.len())
            }
            (Action::RemovePreview { preview, is_required }, _) => {
                Box::pin(remove(session, preview, *is_required)).await
            }
            _ => unreachable!("previews plan no other step"),
        }
    })
}

async fn remove(session: &Session, preview: &Preview, is_required: bool) -> Result<usize, DeployError> {
    let (events, name) = (&session.operator.events, &preview.project);
    // It is a command of its own, with its lock and its audit records. Its services may have the names of this one's.
    let operator = Operator {
        events: events.only_warnings(),
        audit: Default::default(),
        wait_for_lock: false,
        ..session.operator.clone()
    };
    let mut project = super::projects::without_file(name, &session.project);
    project.environment.name = Some(preview.environment.clone());
    match down::of_expired(&Arc::new(project), &operator).await {
        Ok(true) => {
            events.note(format!("removed the expired preview `{name}`"));
            return Ok(1);
        }
        Ok(false) => events.note(format!("another command has renewed or removed the preview `{name}`")),
        Err(error @ DeployError::Interrupted { .. }) => return Err(error),
        Err(error) if is_required => {
            events.add_to_error(format!(
                "the expired preview `{name}` stays until this command is repeated"
            ));
            return Err(error);
        }
        Err(error) => events.warn_with(
            format!("the expired preview `{name}` is not removed: {}", cause_chain(&error)),
            "the next `up` of a preview tries again, and so does `hoist down --expired`",
        ),
    }
    Ok(0)
}
