//! Checks at the end of a command that the replicas of a service still run.

use std::collections::BTreeSet;

use super::condition::INTERVAL;
use super::{converge, swarm_update};
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::Observation;
use hoist_engine::health::{self, Facts, Fault};
use hoist_engine::observation::{ObservedContainer, ObservedService};
use hoist_plan::ServicePlan;
use hoist_plan::swarm::replicas::{self, Replicas};

/// Waits for the missing replicas of a Swarm service.
pub(crate) async fn replicas(
    context: &StepContext,
    service: &str,
    found: &ObservedService,
    observed: &Observation,
) -> Result<(), StepError> {
    // The steps have judged replicas that exit, and `routes` asks the routers.
    let facts = Facts {
        may_complete: Some(true),
        containers: &[],
        ..Facts::of(observed)
    };
    let (verdict, planned) = (
        health::judge(found, facts),
        ServicePlan::from_previous_spec(service, found.spec.clone()),
    );
    match verdict.faults.last() {
        Some(Fault::HalfUpdated) => Err(swarm_update::explain(context, service, found, None).await?),
        _ if replicas::is_job(&found.spec) || verdict.is_stopped || verdict.ready >= verdict.wanted => Ok(()),
        Some(Fault::Ended(task)) if !gets_successors(context, found, verdict.wanted).await? => {
            Err(converge::failure(context, &planned, task).await)
        }
        _ => converge::converge(context, &planned, &found.id, &BTreeSet::new()).await,
    }
}

/// Returns whether an update that was just sent replaces ended tasks, as after the move of a Cinder volume.
async fn gets_successors(context: &StepContext, found: &ObservedService, wanted: u64) -> Result<bool, StepError> {
    let wait = context.wait("a new replica", converge::UPDATE_BEGINS, INTERVAL);
    while wait.again().await? {
        let tasks = context.manager()?.tasks_of(&[&found.id]).await?;
        let now = Replicas::of(&found.spec, &tasks);
        if now.current + now.completed >= wanted {
            return Ok(true);
        }
    }
    Ok(false)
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
