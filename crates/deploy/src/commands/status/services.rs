//! Counts the replicas of each service, on both runtimes.

use std::collections::BTreeSet;

use crate::commands::ps::ReplicaStatus;
use crate::wait::published;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::health::{self, Facts, Fault, Verdict};
use hoist_engine::observation::Health;
use hoist_hosts::Host;
use hoist_plan::operations::in_service::{self, UpgradeState};
use hoist_plan::operations::revision::Revision;
use hoist_plan::swarm::replicas::{self};

/// One service of the file, of the last revision, or of the engines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceSummary {
    pub name: String,
    pub state: ServiceState,
    /// The replicas that run and are healthy, or have completed.
    pub ready: u64,
    pub wanted: u64,
    pub addresses: Vec<String>,
    pub upgrade: Option<UpgradeState>,
    /// What the engines say about a replica that is not ready.
    pub reason: Option<String>,
    /// Whether a replica has run, so that it may have a log.
    pub(super) has_failed: bool,
    /// The fault that the numbers do not show.
    pub(super) fault: Option<String>,
    pub(super) is_half_updated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceState {
    Running,
    /// A job that has done its work.
    Completed,
    /// An update replaces the missing replicas.
    Updating,
    /// Some replicas are ready.
    Degraded,
    /// No replica is ready, or none passes the check of a route.
    Down,
    Paused,
    /// Stopped by a command, or scaled to no replicas.
    Stopped,
    /// Only the file has it.
    NotDeployed,
}

impl ServiceState {
    pub fn as_str(self) -> &'static str {
        match self {
            ServiceState::Running => "running",
            ServiceState::Completed => "completed",
            ServiceState::Updating => "updating",
            ServiceState::Degraded => "degraded",
            ServiceState::Down => "down",
            ServiceState::Paused => "paused",
            ServiceState::Stopped => "stopped",
            ServiceState::NotDeployed => "not deployed",
        }
    }
}

/// Returns the services by name.
pub(super) fn all(
    project: &Project,
    observed: &Observation,
    rows: &[ReplicaStatus],
    hosts: &[Host],
    revision: Option<&Revision>,
    facts: Facts<'_>,
) -> Vec<ServiceSummary> {
    let rows = || rows.iter().filter(|row| !row.container.is_one_off());
    let names = BTreeSet::from_iter(project.services.keys().chain(rows().map(|row| &row.service)));
    let (addresses, upgrades) = (
        published::addresses(project, observed, hosts),
        in_service::states(observed),
    );
    let summary = |name: &String| {
        let own: Vec<&ReplicaStatus> = rows().filter(|row| row.service == *name).collect();
        let running = BTreeSet::from_iter(own.iter().filter(|row| row.is_ready()).map(|row| &row.name));
        let lacking = || {
            own.iter()
                .filter(|row| !running.contains(&row.name) && !row.has_completed(project))
        };
        let may_complete = project
            .services
            .get(name)
            .map(|own| replicas::may_complete(project, own));
        let verdict = match observed.service(name) {
            Some(found) => health::judge(found, Facts { may_complete, ..facts }),
            None => {
                // Only the revision knows of containers that were deleted, or whose host is down.
                let applied = revision.and_then(|revision| revision.applied.services.get(name));
                let numbers = BTreeSet::from_iter(own.iter().map(|row| row.number)).len() as u64;
                let wanted = applied.map_or(0, |own| own.replicas.unwrap_or(1)).max(numbers);
                let completed = own.iter().filter(|row| row.has_completed(project)).count();
                Verdict::of_containers(running.len() as u64, completed as u64, wanted)
            }
        };
        let Verdict { ready, wanted, .. } = verdict;
        let state = match verdict.faults.first() {
            _ if verdict.is_stopped => ServiceState::Stopped,
            _ if wanted == 0 => ServiceState::NotDeployed,
            None if verdict.completed >= wanted => ServiceState::Completed,
            None if verdict.is_updating && ready < wanted => ServiceState::Updating,
            None => ServiceState::Running,
            Some(Fault::Unserved(_)) => ServiceState::Down,
            _ if ready >= wanted => ServiceState::Running,
            _ if lacking().any(|row| row.container.state == "paused") => ServiceState::Paused,
            _ if ready == 0 => ServiceState::Down,
            _ => ServiceState::Degraded,
        };
        let explained = lacking().find(|row| row.message.is_some()).or_else(|| lacking().next());
        let explained = explained.filter(|_| matches!(state, ServiceState::Down | ServiceState::Degraded));
        let published = addresses
            .iter()
            .filter(|(service, _)| service == name)
            .flat_map(|(_, all)| all);
        let mut urls = Vec::from_iter(published.map(|address| address.url.clone()));
        urls.dedup();
        ServiceSummary {
            name: name.clone(),
            state,
            ready,
            wanted,
            addresses: urls,
            upgrade: upgrades.get(name).copied(),
            reason: explained.map(|row| row.message.as_ref().unwrap_or(&row.container.status).clone()),
            has_failed: explained.is_some_and(|row| has_failed(row)),
            fault: verdict.hidden_fault(),
            is_half_updated: verdict.is_half_updated(),
        }
    };
    names.into_iter().map(summary).collect()
}

/// `stop` ends a container with `SIGTERM` or `SIGKILL`, which Swarm does not report as an error.
fn has_failed(row: &ReplicaStatus) -> bool {
    let was_stopped = row.message.is_none() && [137, 143].contains(&row.exit_code);
    (row.exit_code > 0 && !was_stopped)
        || row.container.state == "restarting"
        || matches!(row.container.health, Some(Health::Unhealthy | Health::Starting))
}
