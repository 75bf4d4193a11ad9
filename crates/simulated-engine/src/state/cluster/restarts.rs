//! Replaces tasks that have ended or lost their node, after the restart delay (SwarmKit:
//! `manager/orchestrator/restart`).

use jiff::{SignedDuration, Timestamp};

use super::tasks::{DesiredState, SimulatedTask, SimulatedTaskState};
use crate::fields::Fields;
use crate::state::State;

const RESTART_DELAY: SignedDuration = SignedDuration::from_secs(5);
/// How long a task waits at most for the end of its predecessor.
const PREDECESSOR_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// What a task in the desired state `ready` waits for.
#[derive(Debug, Clone)]
pub(super) struct DelayedStart {
    not_before: Timestamp,
    predecessor: Option<String>,
    /// The end of the wait for it, which runs side by side with the delay.
    timeout: Timestamp,
}

impl State {
    pub(super) fn restart_tasks(&mut self) {
        let cluster = self.formed();
        let has_lost_node = |task: &SimulatedTask| {
            let node = task.node.as_ref().map(|id| cluster.nodes.get(id));
            node.is_some_and(|node| node.is_none_or(|node| node.must_be_left()))
        };
        let ended = self.tasks_where(|task| {
            let is_done = task.run.is_some() && task.state == SimulatedTaskState::Complete;
            task.is_wanted() && !is_done && (task.state.has_ended() || has_lost_node(task))
        });
        for id in ended {
            self.restart_task(&id);
        }
    }

    fn restart_task(&mut self, id: &str) {
        let cluster = self.formed();
        let task = &cluster.tasks[id];
        // A task that is rejected during its own delay would otherwise be replaced without a pause.
        if let Some(start) = task.start.as_ref().filter(|start| start.not_before > self.now) {
            return self.orchestrate_at(start.not_before);
        }
        let node = task.node.as_ref().and_then(|node| cluster.nodes.get_key_value(node));
        let delay = match node.is_some_and(|(_, node)| node.is_drained()) {
            true => SignedDuration::ZERO,
            false => (task.template["RestartPolicy"].given_duration("Delay")).unwrap_or(RESTART_DELAY),
        };
        let (service, replica) = (task.service.clone(), task.replica());
        let template = &cluster.services[&service].spec["TaskTemplate"];
        let has_place = !task.is_global
            || node.is_some_and(|(id, node)| !node.must_be_left() && self.satisfies(id, node, template));
        let restarts = has_place && self.may_restart(task);
        // Attempts count for one version of the specification.
        let mut attempts = task.restarts.clone();
        attempts.retain(|_| task.revision == cluster.services[&service].revision);
        if task.template["RestartPolicy"].number("MaxAttempts") > 0 {
            attempts.push(self.now);
        }
        self.desire_all(&[id.to_owned()], DesiredState::Shutdown);
        if restarts {
            let new = self.add_task(&service, &replica);
            self.formed_mut().tasks[&new].restarts = attempts;
            self.delay_start(&new, delay, Some(id.to_owned()));
        }
    }

    /// Returns whether the restart policy of a task allows a successor.
    pub(super) fn may_restart(&self, task: &SimulatedTask) -> bool {
        let policy = &task.template["RestartPolicy"];
        let is_complete = task.state == SimulatedTaskState::Complete;
        let applies = match policy.text("Condition") {
            "none" => false,
            "on-failure" => !is_complete,
            _ => !(is_complete && task.run.is_some()),
        };
        let window = policy.duration("Window");
        let counts = |at: &&Timestamp| window.is_none_or(|window| **at + window > task.noted);
        let limit = usize::try_from(policy.number("MaxAttempts")).unwrap_or_default();
        applies && (limit == 0 || task.restarts.iter().filter(counts).count() < limit)
    }

    /// Lets a new task prepare its container, but start only after a delay and after the end of its
    /// predecessor.
    pub(super) fn delay_start(&mut self, id: &str, delay: SignedDuration, predecessor: Option<String>) {
        let (not_before, timeout) = (self.now + delay, self.now + PREDECESSOR_TIMEOUT);
        let task = &mut self.formed_mut().tasks[id];
        task.desired = DesiredState::Ready;
        task.start = Some(DelayedStart {
            not_before,
            predecessor,
            timeout,
        });
    }

    pub(super) fn start_delayed_tasks(&mut self) {
        for id in self.tasks_where(|task| task.desired == DesiredState::Ready) {
            let cluster = self.formed();
            let start_time = cluster.tasks[&id].start.as_ref().map(|start| {
                let predecessor = start.predecessor.as_ref().and_then(|id| cluster.tasks.get(id));
                let waits = predecessor.is_some_and(|task| {
                    let node = task.node.as_ref().map(|id| cluster.nodes.get(id));
                    !task.state.has_ended() && node.is_none_or(|node| node.is_some_and(|node| !node.is_down()))
                });
                match waits {
                    true => start.not_before.max(start.timeout),
                    false => start.not_before,
                }
            });
            match start_time.filter(|at| *at > self.now) {
                Some(at) => self.orchestrate_at(at),
                None => self.desire_all(&[id], DesiredState::Running),
            }
        }
    }
}
