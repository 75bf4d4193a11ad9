//! Counts the tasks of a service during a change, and says why it is not up yet.

use std::collections::BTreeSet;

use super::aborted_start::is_aborted;
use super::condition::{is_alive, keeps_running};
use super::failure_reason::why_it_ended;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_plan::ServicePlan;
use hoist_plan::swarm::replicas::Replicas;

/// The state of a service's tasks at one point in time.
pub(super) struct TaskSummary {
    pub running: u64,
    /// Tasks from before the change that still run or may still start.
    pub old: usize,
    /// The old tasks that the cluster has told to stop.
    pub stopping: usize,
    /// The old tasks that run and are not about to stop.
    pub kept: u64,
    /// New tasks that have ended, except those of completed replicas.
    pub ended: Vec<ObservedTask>,
    /// A failed task that is not restarted.
    pub given_up: Option<ObservedTask>,
    /// The reason why the service is not up yet.
    pub message: Option<String>,
    pub no_host: Option<String>,
    /// Replicas that exited with code 0 and are not restarted.
    pub completed: u64,
}

pub(super) fn summarize(
    tasks: &[ObservedTask],
    planned: &ServicePlan,
    id: &str,
    old: &BTreeSet<String>,
    ended_before: &BTreeSet<String>,
) -> TaskSummary {
    let own: Vec<&ObservedTask> = tasks.iter().filter(|task| task.service_id == id).collect();
    let new = || own.iter().filter(|task| !old.contains(&task.id));
    let replicas = Replicas::of(&planned.spec, new().copied());
    let fails = |task: &&&ObservedTask| matches!(task.state, TaskState::Failed | TaskState::Rejected);
    let mut failed = replicas.given_up.iter().filter(fails);
    let given_up = failed.find(|task| !ended_before.contains(&task.id));
    let ended: Vec<ObservedTask> = new()
        .filter(|task| !ended_before.contains(&task.id))
        .filter(|task| match task.state {
            TaskState::Failed | TaskState::Rejected => true,
            // A task that exits with code 0 and is restarted again and again.
            TaskState::Complete => replicas.completed == 0 && task.desired_state > TaskState::Running,
            _ => false,
        })
        .map(|task| (*task).clone())
        .collect();
    let waiting = new().find(|task| task.desired_state == TaskState::Running && task.state < TaskState::Running);
    let no_host = new()
        .filter(|task| task.state == TaskState::Pending)
        .find_map(|task| task.error.clone().filter(|error| error.contains("no suitable node")));
    let message = ended
        .iter()
        .find(|task| !is_aborted(task, &ended))
        .map(why_it_ended)
        .or_else(|| no_host.as_deref().map(no_host_yet))
        .or_else(|| (replicas.completed > 0).then(|| format!("{} completed", replicas.completed)))
        .or_else(|| {
            waiting.map(|task| match task.state {
                TaskState::Preparing => "preparing its image".to_owned(),
                TaskState::Pending => "finding a host".to_owned(),
                _ => "starting".to_owned(),
            })
        });
    let awaited = own
        .iter()
        .filter(|task| old.contains(&task.id) && is_alive(task) && !(planned.release.leaves_old && task.is_stopping()));
    TaskSummary {
        running: new().filter(|task| keeps_running(task)).count() as u64,
        old: awaited.clone().count(),
        stopping: awaited.filter(|task| task.is_stopping()).count(),
        kept: own
            .iter()
            .filter(|task| old.contains(&task.id) && keeps_running(task))
            .count() as u64,
        given_up: given_up.map(|task| (*task).clone()),
        completed: replicas.completed,
        ended,
        message,
        no_host,
    }
}

/// Translates a scheduling error. During an update, a replica waits until its predecessor releases
/// the port, which is no problem.
fn no_host_yet(reason: &str) -> String {
    if reason.contains("host-mode port already in use") {
        "waiting for a host where its port is free".to_owned()
    } else {
        reason.to_owned()
    }
}

pub(super) fn ended(tasks: &[ObservedTask]) -> BTreeSet<String> {
    let ended = tasks.iter().filter(|task| task.state > TaskState::Running);
    ended.map(|task| task.id.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_engine::models::{ServiceSpec, ServiceSpecMode, ServiceSpecModeReplicated};

    fn task(id: &str, state: TaskState, desired_state: TaskState) -> ObservedTask {
        ObservedTask {
            id: id.to_owned(),
            service_id: "s".to_owned(),
            node_id: Some("n".to_owned()),
            slot: Some(1),
            state,
            desired_state,
            ..ObservedTask::default()
        }
    }

    #[test]
    fn replicas_that_ended_before_are_no_failures() {
        let mut spec = ServiceSpec::default();
        let replicated = ServiceSpecModeReplicated { replicas: Some(1) };
        spec.mode = Some(ServiceSpecMode {
            replicated: Some(replicated),
            ..ServiceSpecMode::default()
        });
        let planned = ServicePlan::from_previous_spec("page", spec);
        // The engine restarted three times, and stopped the replica each time.
        let stopped = ["a", "b", "c"].map(|id| task(id, TaskState::Complete, TaskState::Shutdown));
        let mut tasks = stopped.to_vec();
        let ended_before = ended(&tasks);
        tasks.insert(0, task("d", TaskState::Starting, TaskState::Running));
        let failures =
            |before: &BTreeSet<String>| summarize(&tasks, &planned, "s", &BTreeSet::new(), before).ended.len();
        assert_eq!((failures(&BTreeSet::new()), failures(&ended_before)), (3, 0));
    }
}
