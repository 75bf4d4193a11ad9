//! Checks at the end of a command that the replicas of a service still run.

use std::collections::BTreeSet;

use super::{converge, swarm_update};
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::Observation;
use hoist_engine::observation::{ObservedContainer, ObservedService, TaskState};
use hoist_plan::ServicePlan;
use hoist_plan::swarm::replicas::{self, Replicas};

/// Waits for the missing replicas of a Swarm service.
pub(crate) async fn replicas(
    context: &StepContext,
    service: &str,
    found: &ObservedService,
    observed: &Observation,
) -> Result<(), StepError> {
    let tasks = || observed.tasks.iter().filter(|task| task.service_id == found.id);
    if replicas::is_stopped(found, tasks()) {
        return Err(swarm_update::explain(context, service, found, None).await?);
    }
    let now = Replicas::of(&found.spec, tasks());
    if replicas::is_job(&found.spec) || now.running + now.completed >= found.replicas.unwrap_or(now.current) {
        return Ok(());
    }
    let planned = ServicePlan::from_previous_spec(service, found.spec.clone());
    match now.given_up.iter().find(|task| task.state == TaskState::Failed) {
        Some(task) => Err(converge::failure(context, &planned, task).await),
        None if now.current == now.running => Ok(()),
        None => converge::converge(context, &planned, &found.id, &BTreeSet::new()).await,
    }
}

/// Returns a container of a service that has failed, and how.
pub(crate) fn failed_container<'a>(
    service: &str,
    observed: &'a Observation,
) -> Option<(&'a ObservedContainer, String)> {
    let mut own = observed.replica_containers().filter(|found| found.service() == service);
    own.find_map(|found| {
        let code = found.exit_code().filter(|code| *code != 0)?;
        Some((found, format!("container `{}` exited with code {code}", found.name)))
    })
}
