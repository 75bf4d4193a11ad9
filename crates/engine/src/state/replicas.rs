//! Determines the state of a Swarm service's replicas from their tasks: running, completed, or
//! ended and not restarted.
//!
//! When a task ends, Swarm changes its desired state and, if it restarts the replica, creates the
//! next task at the same moment. A replica is therefore active while Swarm wants one of its tasks
//! to run: the task's desired state is `running`, or a state that precedes it, such as `ready`.
//! During a start-first update, a replica has two such tasks, and the newer one may fail.
//!
//! If a replica has no such task, its newest task shows how it ended, regardless of the restart
//! policy.

use std::collections::{BTreeMap, BTreeSet};

use super::observation::{ObservedService, ObservedTask, TaskState};
use crate::models;

/// A replica that has failed twice within these seconds keeps crashing, even if it runs right now.
const CRASH_WINDOW: f64 = 120.0;

/// The replicas of one service, counted by state.
#[derive(Debug, Default)]
pub struct Replicas<'a> {
    /// Running or about to run.
    pub current: u64,
    /// Running and, if they have a healthcheck, healthy.
    pub running: u64,
    /// Exited with code 0 and not restarted.
    pub completed: u64,
    /// Failed or stopped, and not restarted.
    pub given_up: Vec<&'a ObservedTask>,
}

impl<'a> Replicas<'a> {
    /// Counts the replicas of a service. `tasks`: its tasks, newest first.
    pub fn of(spec: &models::ServiceSpec, tasks: impl IntoIterator<Item = &'a ObservedTask>) -> Self {
        let mut by_replica: BTreeMap<_, Vec<&ObservedTask>> = BTreeMap::new();
        for task in tasks {
            by_replica.entry(replica_of(spec, task)).or_default().push(task);
        }
        let mut replicas = Replicas::default();
        for own in by_replica.into_values() {
            let mut wanted = own
                .iter()
                .filter(|task| task.desired_state <= TaskState::Running)
                .peekable();
            if wanted.peek().is_some() {
                replicas.current += 1;
                replicas.running += u64::from(wanted.any(|task| task.state == TaskState::Running));
                continue;
            }
            let task = own[0];
            // The service was scaled down.
            if task.desired_state == TaskState::Remove {
                continue;
            }
            match task.state {
                TaskState::Complete => replicas.completed += 1,
                TaskState::Shutdown | TaskState::Failed | TaskState::Rejected | TaskState::Orphaned => {
                    replicas.given_up.push(task)
                }
                _ => {}
            }
        }
        replicas
    }

    /// Returns whether there were any replicas and all have ended.
    pub fn have_ended(&self) -> bool {
        self.current == 0 && (self.completed > 0 || !self.given_up.is_empty())
    }
}

/// Returns the replica that a task belongs to: identified by its node for a global service, or else
/// by its slot.
pub fn replica_of<'a>(spec: &models::ServiceSpec, task: &'a ObservedTask) -> (Option<&'a str>, Option<u64>) {
    let mode = spec.mode.as_ref();
    let global = mode.is_some_and(|mode| mode.global.is_some() || mode.global_job.is_some());
    (task.node_id.as_deref().filter(|_| global), task.slot)
}

/// Returns whether a service is a Swarm job. Swarm runs a job again after every change of its
/// specification, even of a label.
pub fn is_job(spec: &models::ServiceSpec) -> bool {
    let mode = spec.mode.as_ref();
    mode.is_some_and(|mode| mode.replicated_job.is_some() || mode.global_job.is_some())
}

/// Returns the newest failed task of a service whose replicas keep crashing. `tasks`: newest first.
pub fn crash_loop<'a>(service: &ObservedService, tasks: &'a [ObservedTask], now: i64) -> Option<&'a ObservedTask> {
    // The failures of a version that was rolled back do not count.
    let has_crashed = |task: &&ObservedTask| {
        task.service_id == service.id
            && task.state == TaskState::Failed
            && task.since > now as f64 - CRASH_WINDOW
            && task.is_of(service)
    };
    let (mut crashed, mut seen) = (tasks.iter().filter(has_crashed), BTreeSet::new());
    let repeats = crashed
        .clone()
        .any(|task| !seen.insert(replica_of(&service.spec, task)));
    crashed.next().filter(|_| repeats)
}

/// Returns whether the cluster paused an update before it finished: a replica has an outdated task,
/// or two tasks. If a host fails during a start-first update, Swarm restarts both the old and the
/// new task, and only an update stops one of them.
#[doc(hidden)]
pub fn is_half_updated<'a>(running: &ObservedService, tasks: impl IntoIterator<Item = &'a ObservedTask>) -> bool {
    let own = tasks.into_iter().filter(|task| task.service_id == running.id);
    let mut wanted = own.filter(|task| task.desired_state <= TaskState::Running);
    let mut seen = BTreeSet::new();
    let paused = running
        .update_state
        .as_deref()
        .is_some_and(|state| state.ends_with("paused"));
    paused && wanted.any(|task| task.is_left_over(running) || !seen.insert(replica_of(&running.spec, task)))
}
