//! Refuses changes of a cluster that known bugs of its engines would turn into an outage.

use crate::error::DeployError;
use hoist_bootstrap::{BootstrapError, ReadyHost};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError};
use hoist_plan::engine_releases::{self, LARGEST_SAFE_SNAPSHOT, RECOMMENDED};
use hoist_plan::resources::encryption::is_encrypted;

/// Returns whether the cluster has an encrypted network.
pub(super) async fn encrypts(manager: &Engine) -> Result<bool, EngineError> {
    Ok(manager
        .networks(&[])
        .await?
        .iter()
        .any(|network| is_encrypted(&network.definition)))
}

/// Compares the engines of hosts that will encrypt their traffic.
pub(super) fn before_join(ready: &[ReadyHost], joining: &[&str]) -> Result<(), DeployError> {
    let versions = ready
        .iter()
        .filter_map(|ready| Some((ready.host.name.as_str(), ready.facts.docker_version.as_deref()?)));
    match joining.first().zip(engine_releases::encryption_conflict(versions)) {
        Some((host, conflict)) => Err(obstacle(
            host,
            format!("it cannot join: {conflict}"),
            engine_releases::one_version(),
        )),
        None => Ok(()),
    }
}

/// Checks that a host can get the engine `version` while the others keep theirs.
pub(super) async fn before_update(
    manager: &Engine,
    nodes: &[ObservedNode],
    host: &str,
    version: &str,
) -> Result<(), DeployError> {
    if let Some(conflict) = engine_releases::conflict_of_update(nodes, host, version)
        && encrypts(manager).await?
    {
        let hint = format!(
            "set `x-pool.docker.version: \"{version}\"` and run `hoist up --all-at-once`, which interrupts all services"
        );
        return Err(obstacle(
            host,
            format!("its engine cannot change before the others: {conflict}"),
            hint,
        ));
    }
    Ok(())
}

/// Checks that a new manager would get an intact copy of the cluster's state.
pub(super) async fn before_promotion(
    leader: &Engine,
    nodes: &[ObservedNode],
    managers: usize,
    joining: &[&str],
) -> Result<(), DeployError> {
    let staying = || {
        nodes
            .iter()
            .filter(|node| node.manager && !joining.contains(&node.host_name()))
    };
    let Some(node) = staying().find(|node| engine_releases::corrupts_snapshots(&node.engine_version)) else {
        return Ok(());
    };
    if managers <= staying().count() || leader.cluster_state_bytes().await? <= LARGEST_SAFE_SNAPSHOT {
        return Ok(());
    }
    let reason = format!(
        "its Docker {} would send a new manager a corrupt snapshot, because the cluster stores more than {} MiB",
        node.engine_version,
        LARGEST_SAFE_SNAPSHOT >> 20
    );
    let members: Vec<&str> = staying().map(ObservedNode::host_name).collect();
    Err(obstacle(
        node.host_name(),
        reason,
        format!(
            "run `hoist hosts patch --engine {RECOMMENDED} {}` first",
            members.join(" ")
        ),
    ))
}

fn obstacle(host: &str, reason: String, hint: String) -> DeployError {
    let host = host.to_owned();
    DeployError::Cluster(BootstrapError::Obstacle { host, reason, hint })
}

#[cfg(test)]
mod tests {
    use hoist_simulated_engine::Simulation;

    use super::*;

    #[tokio::test]
    async fn large_state_is_not_sent_by_an_engine_that_corrupts_it() {
        let simulation = Simulation::cluster(&["lab-1"]).await;
        let leader = simulation.engines().manager.unwrap();
        let refuses = async |version: &str, managers| {
            let mut nodes = leader.nodes().await.unwrap();
            nodes[0].engine_version = version.to_owned();
            matches!(
                before_promotion(&leader, &nodes, managers, &[]).await,
                Err(DeployError::Cluster(_))
            )
        };
        assert!(!refuses("29.1.3", 3).await);
        for number in 0..11 {
            let config = serde_json::json!({"Name": format!("large{number}"), "Data": "AAAA".repeat(100_000)});
            simulation
                .change(|state| state.send("lab-1", "POST", "/configs/create", &config))
                .unwrap();
        }
        assert!(refuses("29.1.3", 3).await);
        assert!(!refuses("29.1.3", 1).await && !refuses("29.5.0", 3).await && !refuses("29.0.4", 3).await);
    }
}
