//! Judges the health of a Swarm service for `status`, `ui`, `doctor`, the alerts and the pipeline. Pure.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;

use super::labels;
use super::observation::{
    Health, Observation, ObservedContainer, ObservedNode, ObservedService, ObservedTask, TaskState,
};
use super::replicas::{self, Replicas};
use crate::api::routers::Unserved;
use crate::models::TaskSpecRestartPolicyConditionEnum as Condition;
use hoist_compose::model::cinder;

/// Seconds after which a task that no node has accepted is stuck.
const UNASSIGNED_LIMIT: f64 = 60.0;
/// The same for a task that pulls its image or waits for its healthcheck. `up` waits as long.
const START_LIMIT: f64 = 600.0;

/// What a caller knows. It may leave out all but the tasks, the nodes and the time.
#[derive(Clone, Copy, Default)]
pub struct Facts<'a> {
    /// Of any services, the newest first.
    pub tasks: &'a [ObservedTask],
    /// All of the cluster.
    pub nodes: &'a [ObservedNode],
    /// Seconds since 1970.
    pub now: i64,
    /// Those of the tasks. A host knows of a pause or an exit before the cluster does.
    pub containers: &'a [ObservedContainer],
    /// The report of a router.
    pub unserved: Option<&'a Unserved>,
    /// Whether the file means an exit with code 0 as the end of the service's work.
    pub may_complete: Option<bool>,
}

impl<'a> Facts<'a> {
    /// Returns those about the services of a project.
    pub fn of(observed: &'a Observation) -> Self {
        Facts {
            tasks: &observed.tasks,
            nodes: observed.nodes(),
            now: observed.unattended.now,
            containers: &observed.replicas,
            ..Facts::default()
        }
    }
}

/// The health of a service.
#[derive(Debug, Clone, Default)]
pub struct Verdict<'a> {
    /// The replicas that run and are healthy, or have done their work.
    pub ready: u64,
    /// Those that have done their work.
    pub completed: u64,
    /// For a stopped service, the number before.
    pub wanted: u64,
    /// A command has stopped it, or scaled it to no replicas.
    pub is_stopped: bool,
    /// The cluster replaces its replicas.
    pub is_updating: bool,
    /// The gravest first. None if the service is healthy.
    pub faults: Vec<Fault<'a>>,
    /// Why a replica is not ready.
    pub reason: Option<String>,
}

/// What is wrong with a service.
#[derive(Debug, Clone, Copy)]
pub enum Fault<'a> {
    /// `hoist volumes move` has stopped it, and has not finished.
    Moving,
    /// An update has stopped it, and has not started the new version.
    StoppedForUpdate,
    /// Replicas run, but none passes the check of the route to this port.
    Unserved(u16),
    /// With the newest of the failed tasks.
    Crashing(&'a ObservedTask),
    /// This task does not get to run.
    Stuck(&'a ObservedTask),
    /// The restart policy does not replace this task.
    Ended(&'a ObservedTask),
    /// Replicas are missing, and may be on their way.
    Lacking,
    /// The cluster has paused an update.
    HalfUpdated,
}

/// Judges a service.
pub fn judge<'a>(service: &ObservedService, facts: Facts<'a>) -> Verdict<'a> {
    let node = |task: &ObservedTask| facts.nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id));
    let mut tasks = Vec::from_iter(facts.tasks.iter().filter(|task| task.service_id == service.id));
    let is_job = replicas::is_job(&service.spec);
    // A global service needs no replica on a host that takes none.
    tasks
        .retain(|task| service.replicas.is_some() || is_job || node(task).is_none_or(|node| node.ready && node.active));
    let serving = tasks.iter().filter(|task| {
        let container = facts
            .containers
            .iter()
            .find(|own| task.container_id.as_ref() == Some(&own.id));
        task.state == TaskState::Running
            && task.desired_state <= TaskState::Complete
            && node(task).is_none_or(|node| node.ready || node.unknown)
            && container.is_none_or(|own| own.state == "running" && own.health != Some(Health::Unhealthy))
    });
    let running = BTreeSet::from_iter(serving.map(|task| replicas::replica_of(&service.spec, task))).len() as u64;
    let mut counted = Replicas::of(&service.spec, tasks.iter().copied());
    counted
        .given_up
        .retain(|task| service.replicas.is_some() || task.state != TaskState::Shutdown);
    let stopped = service
        .labels
        .get(labels::STOPPED)
        .filter(|_| service.replicas.unwrap_or(0) == 0);
    let on_each_host = counted.current + counted.completed + counted.given_up.len() as u64;
    let wanted = stopped
        .and_then(|before| before.parse().ok())
        .or(service.replicas)
        .unwrap_or(on_each_host.max(1));
    let may_complete = is_job || facts.may_complete.unwrap_or_else(|| may_complete(service));
    let completed = if may_complete { counted.completed.min(wanted) } else { 0 };
    let mut verdict = Verdict {
        ready: running + completed,
        completed,
        wanted,
        is_stopped: stopped.is_some() || wanted == 0,
        is_updating: matches!(service.update_state.as_deref(), Some("updating" | "rollback_started")),
        faults: Vec::from_iter(service.labels.get(labels::REPLICAS_MOVING).map(|_| Fault::Moving)),
        reason: None,
    };
    if verdict.is_stopped {
        let update = stopped.and(service.labels.get(labels::STOPPED_FOR_UPDATE));
        verdict.faults.extend(update.map(|_| Fault::StoppedForUpdate));
        return verdict;
    }
    let unserved = facts
        .unserved
        .and_then(|all| all.get(&service.name))
        .filter(|_| running > 0);
    verdict.faults.extend(unserved.map(|port| Fault::Unserved(*port)));
    let crashed = crashing(service, facts).filter(|_| completed < wanted);
    let stuck = tasks
        .iter()
        .copied()
        .find(|task| is_stuck(task, verdict.is_updating, facts.now));
    verdict
        .faults
        .extend(crashed.map(Fault::Crashing).into_iter().chain(stuck.map(Fault::Stuck)));
    // A job may run its replicas one after another, and an update stops one before it starts the next.
    if verdict.ready < wanted && !(running > 0 && (is_job || verdict.is_updating)) {
        let exited = tasks
            .iter()
            .find(|task| !may_complete && counted.completed > 0 && task.state == TaskState::Complete);
        let ended = counted
            .given_up
            .first()
            .or(exited)
            .filter(|_| counted.current + completed < wanted);
        verdict
            .faults
            .push(ended.map_or(Fault::Lacking, |task| Fault::Ended(task)));
    }
    verdict
        .faults
        .extend(replicas::is_half_updated(service, tasks.iter().copied()).then_some(Fault::HalfUpdated));
    verdict.reason = match verdict.faults.first() {
        Some(Fault::Ended(task)) if task.state == TaskState::Complete => {
            Some("a replica has exited with code 0".to_owned())
        }
        Some(Fault::Crashing(task) | Fault::Stuck(task) | Fault::Ended(task)) => error_of(service, task, facts.nodes),
        Some(Fault::Lacking) => tasks.iter().find_map(|task| error_of(service, task, facts.nodes)),
        _ => None,
    };
    verdict
}

/// Guesses [`Facts::may_complete`]. A service that others wait for has `parallelism: 0`.
fn may_complete(service: &ObservedService) -> bool {
    let (spec, task) = (&service.spec, service.spec.task_template.as_ref());
    let check = task.and_then(|own| {
        own.container_spec
            .as_ref()?
            .healthcheck
            .as_ref()?
            .test
            .as_ref()?
            .first()
    });
    let has_ports = spec
        .endpoint_spec
        .iter()
        .flat_map(|own| &own.ports)
        .any(|all| !all.is_empty());
    let is_awaited = spec
        .update_config
        .as_ref()
        .is_some_and(|own| own.parallelism.unwrap_or(0) == 0);
    let restart = task.and_then(|own| own.restart_policy.as_ref()?.condition);
    let serves = !is_awaited && (has_ports || check.is_some_and(|word| word != "NONE"));
    !(serves || service.labels.contains_key(labels::INGRESS) || restart == Some(Condition::ANY))
}

/// Returns the newest crash. Crashes up to two minutes apart show without a gap, and a few at the start of
/// a service are forgotten sooner than an alert is sent.
fn crashing<'a>(service: &ObservedService, facts: Facts<'a>) -> Option<&'a ObservedTask> {
    let newest = replicas::crash_loop(service, facts.tasks, facts.now - 70)?;
    let is_earlier = |task: &ObservedTask| {
        task.service_id == service.id
            && task.state == newest.state
            && (60.0..190.0).contains(&(newest.since - task.since))
    };
    (newest.since > (facts.now - 40) as f64 || facts.tasks.iter().any(is_earlier)).then_some(newest)
}

fn is_stuck(task: &ObservedTask, is_updating: bool, now: i64) -> bool {
    let age = now as f64 - task.since;
    match task.state {
        _ if task.desired_state != TaskState::Running => false,
        // Swarm renews the time whenever it tries again. During an update, the task may only wait for the
        // port of its predecessor.
        TaskState::Pending if task.error.is_some() && !is_updating => true,
        state if state <= TaskState::Assigned => age > UNASSIGNED_LIMIT,
        state => state < TaskState::Running && age > START_LIMIT,
    }
}

/// Returns the error of a task. For one that waits for the host of its data, Swarm names only constraints.
pub fn error_of(service: &ObservedService, task: &ObservedTask, nodes: &[ObservedNode]) -> Option<String> {
    let error = task.error.clone()?;
    let container = service.spec.task_template.iter().flat_map(|own| &own.container_spec);
    let mounts = container
        .flat_map(|own| own.mounts.iter().flatten())
        .filter(|own| own.read_only != Some(true));
    let names = Vec::from_iter(mounts.filter_map(|own| own.source.as_deref()));
    let pinned = service.labels.get(labels::PINNED_TO).map_or("", String::as_str);
    for node in nodes
        .iter()
        .filter(|node| task.state == TaskState::Pending && !(node.ready && node.active))
    {
        let (host, is_attached) = (node.host_name(), |name: &&str| {
            node.labels.contains_key(&cinder::label(name))
        });
        let way = match (pinned.split(',').any(|own| own == host), node.ready) {
            (true, true) => format!("drained; run `hoist hosts activate {host}`, or `hoist volumes move`"),
            (true, false) => "down; start the host, or restore a backup".to_owned(),
            (false, false) if names.iter().any(is_attached) => "down; `hoist up` moves the volume".to_owned(),
            _ => continue,
        };
        let names = String::from_iter(names.iter().map(|name| format!(" `{name}`")));
        return Some(format!("its data{names} is on host `{host}`, which is {way}"));
    }
    Some(error)
}

impl<'a> Verdict<'a> {
    /// Judges a service that runs as containers, of which the cluster knows nothing.
    pub fn of_containers(running: u64, completed: u64, wanted: u64) -> Self {
        let ready = running + completed;
        let faults = Vec::from_iter((ready < wanted).then_some(Fault::Lacking));
        Verdict {
            ready,
            completed,
            wanted,
            faults,
            ..Verdict::default()
        }
    }

    /// Describes the gravest fault, unless the numbers of replicas or the state of an update say it.
    pub fn hidden_fault(&self) -> Option<String> {
        let is_hidden = match self.faults.first()? {
            Fault::Moving | Fault::StoppedForUpdate | Fault::Unserved(_) => true,
            Fault::HalfUpdated => false,
            _ => self.ready >= self.wanted,
        };
        is_hidden.then(|| format!("it {self}"))
    }

    /// Returns the task of [`Fault::Crashing`].
    pub fn crashed(&self) -> Option<&'a ObservedTask> {
        self.faults.iter().find_map(|fault| match fault {
            Fault::Crashing(task) => Some(*task),
            _ => None,
        })
    }

    /// Returns whether it has [`Fault::HalfUpdated`].
    pub fn is_half_updated(&self) -> bool {
        matches!(self.faults.last(), Some(Fault::HalfUpdated))
    }
}

/// Continues a sentence that starts with the service.
impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.faults.first() {
            Some(Fault::Moving) => write!(f, "was stopped by a `hoist volumes move` that has not finished"),
            Some(Fault::StoppedForUpdate) => write!(f, "was stopped for an update that has not finished"),
            Some(Fault::Unserved(port)) => {
                write!(f, "has no replica that passes the check of its route to port {port}")
            }
            Some(Fault::Crashing(_)) => write!(f, "keeps crashing"),
            Some(Fault::Stuck(_)) if self.ready >= self.wanted => write!(f, "has a new replica that does not start"),
            Some(Fault::HalfUpdated) => write!(f, "has an update that has failed halfway"),
            _ => write!(f, "has {} of {} replicas", self.ready, self.wanted),
        }?;
        self.reason.iter().try_for_each(|reason| write!(f, ": {reason}"))
    }
}
