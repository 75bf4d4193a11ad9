//! Restarts engines that accept no call of this machine until then, as after the loss of the CA key.
//! Their hosts cannot be drained first.

use std::time::Duration;

use super::{HostChangeContext, REJOIN_TIMEOUT, engines_of};
use crate::error::{DeployError, HostFailureCause};
use crate::hosts::baseline::Baseline;
use hoist_bootstrap::ReadyHost;
use hoist_engine::quorum::{Quorum, QuorumAnswer};
use hoist_engine::{EngineError, Engines, Progress};
use hoist_hosts::Host;

const INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Restarts one engine at a time, and adds its host to `ready`. Waits for the services after each.
///
/// # Errors
///
/// The failure of one of the pool's `total` hosts, or the operator interrupted.
pub(super) async fn restart(
    work: &HostChangeContext<'_>,
    hosts: &[Host],
    ready: &mut Vec<ReadyHost>,
    total: usize,
) -> Result<(), DeployError> {
    let outage = |host: &Host| {
        let name = &host.name;
        format!("the replicas and ports of `{name}` stop while its engine restarts: this machine cannot drain it first")
    };
    let outages: Vec<String> = hosts.iter().map(outage).collect();
    work.operator.announce_outages(&outages).await?;
    for host in hosts {
        let restarted = one_turn(work, host, ready).await;
        restarted.map_err(|error| DeployError::of_host(&host.name, error, total))?;
    }
    Ok(())
}

async fn one_turn(
    work: &HostChangeContext<'_>,
    host: &Host,
    ready: &mut Vec<ReadyHost>,
) -> Result<(), HostFailureCause> {
    let not_updated = |reason: String| HostFailureCause::NotUpdated {
        host: host.name.clone(),
        reason,
    };
    let manager = with_leader(work, ready).await?.manager;
    let may_stop = work.wait_until_they_may_stop(&[&host.name], manager.as_ref()).await;
    may_stop.map_err(not_updated)?;
    let mut before = None;
    if let Some(manager) = &manager {
        let observing = async { Baseline::observe(manager, &[host], &manager.nodes().await?).await };
        before = Some(observing.await.map_err(|error| not_updated(error.to_string()))?);
    }
    let restarted = work.restart(host).await.map_err(|failure| failure.error)?;
    let state = restarted.engine.swarm_state().await;
    let has_moved = state.is_ok_and(|state| state.former_address(&restarted.private_address).is_some());
    ready.push(restarted);
    if has_moved {
        // It returns only by joining again, which the next stage decides.
        return Ok(());
    }
    let engines = with_leader(work, ready).await?;
    // Without a manager, the turn of the first one waits for all services.
    let Some(manager) = &engines.manager else { return Ok(()) };
    let before = match before {
        Some(before) => before,
        None => Baseline::complete(manager, host)
            .await
            .map_err(|error| HostFailureCause::NotRecovered {
                hosts: vec![host.name.clone()],
                reason: error.to_string(),
            })?,
    };
    before.wait_until_back(&[host], &engines, work.operator).await
}

/// Returns the engines of hosts. Waits for an election if a manager is among them.
async fn with_leader(work: &HostChangeContext<'_>, ready: &[ReadyHost]) -> Result<Engines, HostFailureCause> {
    let hosts = engines_of(ready);
    let elected = || async {
        let quorum = Quorum::ask(&hosts, ANSWER_LIMIT).await;
        let elects = |answer| {
            matches!(
                answer,
                &(QuorumAnswer::NoLeader | QuorumAnswer::Preparing | QuorumAnswer::Undecided)
            )
        };
        Ok::<_, EngineError>(
            match quorum.leading().is_none() && quorum.answers.values().any(elects) {
                true => Progress::Pending(String::new()),
                false => Progress::Ready(quorum),
            },
        )
    };
    Ok(
        match work
            .operator
            .wait_for("a leader", REJOIN_TIMEOUT, INTERVAL)
            .until(elected)
            .await?
        {
            Ok(quorum) => Engines::led_by(hosts, &quorum),
            Err(_) => Engines { manager: None, hosts },
        },
    )
}
