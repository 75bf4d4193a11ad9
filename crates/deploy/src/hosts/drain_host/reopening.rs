//! Makes a drained host active again, without a second writer on its data.

use super::{INTERVAL, activate, during, not_empty};
use crate::error::HostFailureCause;
use crate::operator::Operator;
use crate::wait::condition::ready_if;
use crate::wait::old_replicas;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError};
use hoist_plan::swarm::slow_stop;

/// Waits until no replica with data is stopping on a drained host. Once that is active, Swarm starts the successors
/// there, and it waits at most a minute for their predecessors.
pub(crate) async fn until_writers_end(
    manager: &Engine,
    node: &ObservedNode,
    operator: &Operator,
) -> Result<(), HostFailureCause> {
    let host = node.host_name();
    let writers = || async {
        let mut tasks = manager.tasks_on(&node.id).await?;
        tasks.retain(|task| task.is_stopping() && !slow_stop::written_by_task(task).is_empty());
        Ok::<_, EngineError>(tasks)
    };
    let first = writers().await.map_err(|source| during(host, source))?;
    if first.is_empty() || !node.ready {
        return Ok(());
    }
    let subject = format!("host `{host}`");
    let wait = operator.wait_for(&subject, old_replicas::longest_stop(&first), INTERVAL * 5);
    let waited = wait.until(|| async { Ok(ready_if(writers().await?.is_empty(), old_replicas::STILL_STOPPING)) });
    waited.await?.map_err(|error| not_empty(host, error))
}

/// Activates a host after a failure, which is the error of the command. Warns if the host stays drained.
pub(crate) async fn reopen(manager: &Engine, node: &ObservedNode, operator: &Operator) {
    let host = node.host_name();
    let activating = async {
        until_writers_end(manager, node, operator).await?;
        activate(manager, &node.id).await.map_err(|source| during(host, source))
    };
    if let Err(error) = activating.await {
        warn_of_drained(host, &error, operator);
    }
}

pub(crate) fn warn_of_drained(host: &str, error: &dyn std::error::Error, operator: &Operator) {
    operator.events.warn_with(
        format!("host `{host}` may stay drained: {}", cause_chain(error)),
        format!("run `hoist hosts activate {host}`"),
    );
}
