//! Takes a task through its states on its node, one step at a time (SwarmKit: `agent/exec`; moby:
//! `daemon/cluster/executor/container/controller.go`).

use std::ops::RangeInclusive;

use super::{DesiredState, SimulatedTaskState};
use crate::fields::Fields;
use crate::state::State;
use crate::state::cluster::nodes::Session;
use crate::state::containers::{GRACE_PERIOD, RunState, SimulatedHealth};
use crate::state::timeline::DueChange;

/// How long the steps take, in milliseconds.
const MESSAGE: RangeInclusive<i64> = 5..=100;
const CREATION: RangeInclusive<i64> = 20..=300;
const PULL: RangeInclusive<i64> = 200..=1500;
const START: RangeInclusive<i64> = 100..=600;

impl State {
    /// Lets the node of a task check what it must do next.
    pub(in crate::state) fn wake_task(&mut self, id: &str) {
        self.schedule_step(id, MESSAGE);
    }

    fn schedule_step(&mut self, id: &str, milliseconds: RangeInclusive<i64>) {
        let cluster = self.cluster.as_mut().filter(|_| self.timeline.is_some());
        let Some(task) = cluster.and_then(|cluster| cluster.tasks.get_mut(id)) else {
            return;
        };
        if task.state.is_assigned() && !std::mem::replace(&mut task.has_due_step, true) {
            let delay = self.duration(milliseconds);
            self.schedule(delay, DueChange::Task(id.to_owned()));
        }
    }

    /// Returns the host of a task while its node has a session with the leader.
    pub(super) fn connected_host(&self, id: &str) -> Option<usize> {
        let cluster = self.cluster.as_ref()?;
        let node = cluster.nodes.get(cluster.tasks.get(id)?.node.as_ref()?)?;
        (node.session == Session::Open && self.reaches_leader(node.host)).then_some(node.host)
    }

    pub(in crate::state) fn step_task(&mut self, id: &str) {
        let host = self.connected_host(id);
        let Some(task) = self.cluster.as_mut().and_then(|cluster| cluster.tasks.get_mut(id)) else {
            return;
        };
        task.has_due_step = false;
        let (Some(host), state, desired) = (host, task.state, task.desired) else {
            return;
        };
        if !task.is_active() {
            return self.shut_down(host, id);
        }
        match state {
            SimulatedTaskState::Assigned => {
                let image = self.formed().tasks[id].template["ContainerSpec"].text("Image");
                let duration = if self.image(host, image).is_some() {
                    CREATION
                } else {
                    PULL
                };
                self.note(id, |task| task.state = SimulatedTaskState::Preparing);
                self.schedule_step(id, duration);
            }
            SimulatedTaskState::Preparing => match self.prepare_task(id) {
                Ok(container) => {
                    self.note(id, |task| {
                        (task.state, task.container) = (SimulatedTaskState::Ready, Some(container));
                    });
                    self.wake_task(id);
                }
                Err(refusal) => self.fail(id, SimulatedTaskState::Rejected, refusal.message),
            },
            SimulatedTaskState::Ready if desired == DesiredState::Running => {
                self.note(id, |task| task.state = SimulatedTaskState::Starting);
                self.schedule_step(id, START);
            }
            SimulatedTaskState::Starting | SimulatedTaskState::Running => self.watch_container(id),
            _ => {}
        }
    }

    fn fail(&mut self, id: &str, state: SimulatedTaskState, error: String) {
        self.note(id, |task| (task.state, task.error) = (state, error));
        self.orchestrate_soon();
    }

    /// Starts the container of a task, and reports its health and its end.
    fn watch_container(&mut self, id: &str) {
        let Some((host, container)) = self.container_of_task(id) else {
            let container = self.formed().tasks[id].container.as_deref().unwrap_or_default();
            let error = format!("No such container: {container}");
            return self.fail(id, SimulatedTaskState::Failed, error);
        };
        if self.hosts[host].containers[&container].state == RunState::Created
            && let Err(refusal) = self
                .prepared_for(host, "task")
                .transpose()
                .and_then(|_| self.run(host, &container))
        {
            let error = format!("starting container failed: {}", refusal.message);
            return self.fail(id, SimulatedTaskState::Failed, error);
        }
        let found = &self.hosts[host].containers[&container];
        let code = found.exit_code;
        let state = match (found.state, found.health) {
            (RunState::Exited, _) if code == 0 => SimulatedTaskState::Complete,
            (RunState::Exited, _) => SimulatedTaskState::Failed,
            (_, Some(SimulatedHealth::Starting)) => return,
            (_, Some(SimulatedHealth::Unhealthy)) => {
                self.formed_mut().tasks[id].is_unhealthy = true;
                return self.stop_task(host, id, &container);
            }
            _ => SimulatedTaskState::Running,
        };
        if self.formed().tasks[id].state != state {
            self.note(id, |task| task.set_outcome((state, container, code)));
            self.orchestrate_soon();
        }
    }

    fn stop_task(&mut self, host: usize, id: &str, container: &str) {
        let spec = &self.formed().tasks[id].template["ContainerSpec"];
        let grace_period = spec.given_duration("StopGracePeriod").unwrap_or(GRACE_PERIOD);
        self.begin_stop(host, container, grace_period);
    }

    /// Stops the container of a task that must not run, and reports when it has ended.
    fn shut_down(&mut self, host: usize, id: &str) {
        let mut exit_code = 0;
        if let Some((_, container)) = self.container_of_task(id) {
            if self.hosts[host].containers[&container].is_running() {
                return self.stop_task(host, id, &container);
            }
            exit_code = self.hosts[host].containers[&container].exit_code;
        }
        if !self.formed().tasks[id].state.has_ended() {
            self.note(id, |task| {
                (task.state, task.exit_code) = (SimulatedTaskState::Shutdown, exit_code);
            });
            self.orchestrate_soon();
        }
    }

    /// Lets a node that has registered catch up with the changes of its tasks.
    pub(in crate::state::cluster) fn resume_tasks(&mut self, node: &str) {
        let cluster = self.formed();
        let host = cluster.nodes[node].host;
        let is_timed = self.is_timed();
        let (mut unknown, mut unwanted, mut ended) = (Vec::new(), Vec::new(), Vec::new());
        for container in self.hosts[host].containers.values() {
            match container.task().map(|id| (id, cluster.tasks.get(id))) {
                Some((_, None)) => unknown.push(container.id.clone()),
                Some((_, Some(task))) if !is_timed && !task.is_active() && container.is_running() => {
                    unwanted.push(container.id.clone());
                }
                Some((id, Some(task))) if !is_timed && task.is_active() && container.state == RunState::Exited => {
                    ended.push(id.to_owned());
                }
                _ => {}
            }
        }
        let own = cluster
            .tasks
            .iter()
            .filter(|(_, task)| task.node.as_deref() == Some(node));
        let own: Vec<String> = own.map(|(id, _)| id.clone()).collect();
        for container in unknown {
            self.delete(host, &container, true);
        }
        for container in unwanted {
            self.end(host, &container, None);
        }
        if !ended.is_empty() {
            self.recheck(ended);
        }
        for id in own {
            self.wake_task(&id);
        }
    }
}
