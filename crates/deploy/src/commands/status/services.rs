//! Counts the replicas of each service, on both runtimes.

use std::collections::BTreeSet;

use crate::commands::ps::ReplicaStatus;
use crate::wait::published;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::observation::{Health, ObservedService};
use hoist_hosts::Host;
use hoist_plan::operations::in_service::{self, UpgradeState};
use hoist_plan::operations::revision::Revision;
use hoist_plan::swarm::replicas::{self, Replicas};
use hoist_plan::swarm::stopped;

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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceState {
    Running,
    /// A job that has done its work.
    Completed,
    /// Some replicas are ready.
    Degraded,
    /// No replica is ready.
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
) -> Vec<ServiceSummary> {
    let rows = || rows.iter().filter(|row| !row.container.is_one_off());
    let names = BTreeSet::from_iter(project.services.keys().chain(rows().map(|row| &row.service)));
    let (addresses, upgrades) = (
        published::addresses(project, observed, hosts),
        in_service::states(observed),
    );
    let summary = |name: &String| {
        let own: Vec<&ReplicaStatus> = rows().filter(|row| row.service == *name).collect();
        let counted = match observed.service(name) {
            Some(found) => Counted::in_swarm(project, name, found, observed),
            None => Counted::as_containers(project, name, &own, revision),
        };
        let running = BTreeSet::from_iter(own.iter().filter(|row| row.is_ready()).map(|row| &row.name));
        let lacking = || {
            own.iter()
                .filter(|row| !running.contains(&row.name) && !row.has_completed(project))
        };
        let (ready, wanted) = (running.len() as u64 + counted.completed, counted.wanted);
        let state = match counted.state {
            Some(state) => state,
            None if counted.completed >= wanted => ServiceState::Completed,
            None if ready >= wanted => ServiceState::Running,
            None if lacking().any(|row| row.container.state == "paused") => ServiceState::Paused,
            None if ready == 0 => ServiceState::Down,
            None => ServiceState::Degraded,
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

struct Counted {
    wanted: u64,
    completed: u64,
    /// The state, if the numbers do not decide it.
    state: Option<ServiceState>,
}

impl Counted {
    fn in_swarm(project: &Project, name: &str, found: &ObservedService, observed: &Observation) -> Counted {
        let now = Replicas::of(
            &found.spec,
            observed.tasks.iter().filter(|task| task.service_id == found.id),
        );
        let is_job = replicas::is_job(&found.spec);
        let may_complete = is_job
            || project
                .services
                .get(name)
                .is_some_and(|own| replicas::may_complete(project, own));
        let tasks = observed.tasks.iter().filter(|task| task.service_id == found.id);
        let on_each_host = now.current + now.completed + replicas::missing(found, tasks, observed.nodes()).len() as u64;
        let wanted = stopped::replicas_before(found)
            .or(found.replicas)
            .unwrap_or(on_each_host.max(1));
        let state = if stopped::is_stopped(found) || wanted == 0 {
            Some(ServiceState::Stopped)
        } else {
            // A job may run its replicas one after another.
            (is_job && now.running > 0).then_some(ServiceState::Running)
        };
        Counted {
            wanted,
            completed: if may_complete { now.completed.min(wanted) } else { 0 },
            state,
        }
    }

    /// Only the revision knows of containers that were deleted, or whose host is down.
    fn as_containers(project: &Project, name: &str, own: &[&ReplicaStatus], revision: Option<&Revision>) -> Counted {
        let applied = revision.and_then(|revision| revision.applied.services.get(name));
        let numbers = BTreeSet::from_iter(own.iter().map(|row| row.number));
        let wanted = applied
            .map_or(0, |applied| applied.replicas.unwrap_or(1))
            .max(numbers.len() as u64);
        Counted {
            wanted,
            completed: own.iter().filter(|row| row.has_completed(project)).count() as u64,
            state: (wanted == 0).then_some(ServiceState::NotDeployed),
        }
    }
}
