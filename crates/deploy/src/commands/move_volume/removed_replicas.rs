//! Waits for replicas that were removed before a move, because they may still write.

use crate::error::StepError;
use crate::step_context::StepContext;
use crate::wait::condition::{is_surplus, no_surplus};
use hoist_engine::observation::{ObservedContainer, ObservedTask};
use hoist_engine::{Observation, Progress, labels};

/// Waits until the removed replicas of the Swarm service with this id have stopped.
pub(super) async fn until_stopped(
    context: &StepContext,
    observed: &Observation,
    service: &str,
    id: &str,
) -> Result<(), StepError> {
    if observed.tasks.iter().any(is_surplus) {
        context.wait_for_tasks(service, no_surplus(id)).await?;
    }
    // If the service has changed since their removal, only their hosts know them.
    let lacks_task = |found: &ObservedContainer, tasks: &[ObservedTask]| {
        found.is_running()
            && found.labels.get(labels::TASK_SERVICE).is_some_and(|own| own == id)
            && tasks
                .iter()
                .all(|task| found.labels.get(labels::TASK) != Some(&task.id))
    };
    for replica in observed
        .replicas
        .iter()
        .filter(|found| lacks_task(found, &observed.tasks))
    {
        let check = || async {
            let containers = context.engine(&replica.host)?.containers(&[labels::TASK]).await?;
            // In this order, a new replica is never seen without its task.
            let tasks = context.manager()?.tasks_of(&[id]).await?;
            Ok(match containers.iter().find(|found| lacks_task(found, &tasks)) {
                Some(found) => Progress::Pending(format!("container `{}` on {} still runs", found.name, found.host)),
                None => Progress::Ready(()),
            })
        };
        context.wait_for(service, check).await?;
    }
    Ok(())
}
