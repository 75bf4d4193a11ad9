//! Waits for the containers that must come back after their engine has restarted. Swarm brings back
//! only its tasks.

use std::time::Duration;

use super::{ANSWER_LIMIT, INTERVAL};
use crate::error::HostFailureCause;
use crate::operator::Operator;
use crate::pool::Pool;
use crate::steps::networks::lacks_network;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{EngineError, Progress, labels};
use hoist_hosts::Host;

/// Time within which a host that is back in its cluster can join the networks of its containers.
const LIMIT: Duration = Duration::from_secs(60);

/// Returns the running replicas that are no tasks and always restart.
///
/// # Errors
///
/// An engine runs, but does not list them. One that does not answer at all may need the restart, so it only gets a
/// warning.
pub(super) async fn lasting(
    hosts: &[&Host],
    pool: &Pool,
    operator: &Operator,
) -> Result<Vec<ObservedContainer>, EngineError> {
    let mut all = Vec::new();
    for engine in hosts.iter().filter_map(|host| pool.engines.hosts.get(&host.name)) {
        let engine = engine.with_timeout(ANSWER_LIMIT);
        let listing = async {
            let mut own = engine.containers(&[labels::PROJECT]).await?;
            own.retain(|found| {
                found.state == "running" && !found.labels.contains_key(labels::TASK) && !found.is_one_off()
            });
            engine.with_definitions(own).await
        };
        match listing.await {
            Ok(own) => all.extend(own),
            Err(error) if error.is_unreachable() => operator.events.warn_with(
                format!(
                    "containers on `{}` may stay stopped after its restart: {}",
                    engine.name,
                    cause_chain(&error)
                ),
                "run `hoist up` for their projects afterwards",
            ),
            Err(error) => return Err(error),
        }
    }
    all.retain(ObservedContainer::always_restarts);
    Ok(all)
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
        let runs = || async { Ok::<_, EngineError>(progress_of(engine.start_container(&found.id).await)) };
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

/// A removed container needs no start. The engine also answers "not found" for a missing network.
fn progress_of(start: Result<(), EngineError>) -> Progress<()> {
    match start {
        Err(error) if !error.is_not_found() || lacks_network(&error) => Progress::Pending(cause_chain(&error)),
        _ => Progress::Ready(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_simulated_engine::{Refusal, Simulation};

    #[tokio::test]
    async fn missing_network_is_not_taken_for_a_removed_container() {
        let simulation = Simulation::cluster(&["lab-1"]).await;
        let engine = &simulation.engines().hosts["lab-1"];
        let is_ready = async || matches!(progress_of(engine.start_container("db").await), Progress::Ready(()));
        assert!(is_ready().await);

        let message = "failed to set up container networking: network pbx638 not found".to_owned();
        let refusal = Err(Refusal { status: 404, message });
        simulation.change(|state| state.answer_instead("lab-1", "POST /containers/*/start", 1, refusal));
        assert!(!is_ready().await);
    }
}
