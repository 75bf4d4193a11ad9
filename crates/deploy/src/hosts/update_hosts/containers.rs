//! Waits for the containers that must come back after their engine has restarted. Swarm brings back
//! only its tasks.

use std::time::Duration;

use super::{ANSWER_LIMIT, INTERVAL};
use crate::error::HostFailureCause;
use crate::operator::Operator;
use crate::pool::Pool;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{EngineError, Progress, labels};
use hoist_hosts::Host;

/// Time within which a host that is back in its cluster can join the networks of its containers.
const LIMIT: Duration = Duration::from_secs(60);

/// Returns the running replicas that are no tasks and always restart. Ignores engines that do not
/// answer, because their turn reports them.
pub(super) async fn lasting(hosts: &[&Host], pool: &Pool) -> Vec<ObservedContainer> {
    let mut all = Vec::new();
    for engine in hosts.iter().filter_map(|host| pool.engines.hosts.get(&host.name)) {
        let engine = engine.with_timeout(ANSWER_LIMIT);
        let mut own = engine.containers(&[labels::PROJECT]).await.unwrap_or_default();
        own.retain(|found| found.state == "running" && !found.labels.contains_key(labels::TASK) && !found.is_one_off());
        all.extend(engine.with_definitions(own).await.unwrap_or_default());
    }
    all.retain(ObservedContainer::always_restarts);
    all
}

/// Starts those that their engine has not started. It tries only once, and may be too early for an
/// overlay network.
pub(super) async fn bring_back(
    before: &[ObservedContainer],
    pool: &Pool,
    operator: &Operator,
) -> Result<(), HostFailureCause> {
    for found in before {
        let Some(engine) = pool.engines.hosts.get(&found.host) else {
            continue;
        };
        let runs = || async {
            Ok::<_, EngineError>(match engine.start_container(&found.id).await {
                Err(error) if !error.is_not_found() => Progress::Pending(cause_chain(&error)),
                _ => Progress::Ready(()),
            })
        };
        let wait = operator.wait_for(
            "a container to start again",
            LIMIT.min(operator.service_timeout),
            INTERVAL * 10,
        );
        wait.until(runs)
            .await?
            .map_err(|error| HostFailureCause::NotRecovered {
                hosts: vec![found.host.clone()],
                reason: format!(
                    "container `{}` does not start, and needs `hoist up` of its project: {error}",
                    found.name
                ),
            })?;
    }
    Ok(())
}
