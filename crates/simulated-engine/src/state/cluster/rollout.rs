//! Updates and rollbacks in time, replica by replica (SwarmKit: `manager/orchestrator/update`).

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::orchestrator::Slots;
use super::tasks::{DesiredState, Replica, SimulatedTaskState};
use crate::fields::Fields;
use crate::state::State;

const MONITOR: SignedDuration = SignedDuration::from_secs(5);

/// An update or a rollback in progress. A new leader begins it again with the remaining replicas.
#[derive(Debug, Clone)]
pub(super) struct Rollout {
    /// *UpdateConfig*, or `null` for the defaults.
    config: Value,
    /// The replicas to replace, with the tasks that they had when the update began.
    waiting: VecDeque<(Replica, Vec<String>)>,
    total: usize,
    /// As many as `Parallelism` allows.
    workers: Vec<Worker>,
    /// The new tasks whose failure would count, with the time at which they began to run.
    monitored: Vec<(String, Option<Timestamp>)>,
    failures: usize,
    /// Set when all replicas are replaced.
    ends: Option<Timestamp>,
}

#[derive(Debug, Clone)]
enum Worker {
    /// Takes the next replica at this time.
    FreeAt(Timestamp),
    /// Waits until a new task runs or has failed.
    Starting(String),
}

impl Rollout {
    fn starts_first(&self) -> bool {
        self.config.text("Order") == "start-first"
    }

    fn delay(&self) -> SignedDuration {
        self.config.duration("Delay").unwrap_or_default()
    }

    fn monitor(&self) -> SignedDuration {
        self.config.duration("Monitor").unwrap_or(MONITOR)
    }
}

impl State {
    /// Begins to replace the replicas that do not match their service.
    pub(super) fn begin_rollout(&mut self, service: &str, slots: &Slots) {
        let cluster = self.formed();
        let found = &cluster.services[service];
        let state = found.update_state();
        if found.rollout.is_some() || state.ends_with("paused") {
            return;
        }
        let outdated = slots.iter();
        let outdated = outdated.filter(|(_, slot)| slot.len() > 1 || self.is_outdated(found, &cluster.tasks[&slot[0]]));
        let mut waiting: Vec<_> = outdated
            .map(|(replica, slot)| (replica.clone(), slot.clone()))
            .collect();
        if waiting.is_empty() {
            if ["updating", "rollback_started"].contains(&state) {
                self.complete_rollout(service);
            }
            return;
        }
        let config = match state {
            "rollback_started" => found.spec["RollbackConfig"].clone(),
            _ => found.spec["UpdateConfig"].clone(),
        };
        let parallelism = match usize::try_from(config.number("Parallelism")) {
            _ if config.is_null() => 1,
            Ok(0) | Err(_) => waiting.len(),
            Ok(parallelism) => parallelism.min(waiting.len()),
        };
        if state.is_empty() {
            let began = self.tick_on_leader().to_string();
            self.formed_mut().services[service].update_status = Some(json!({ "StartedAt": began }));
            self.report_rollout(service, "updating", "update in progress");
        }
        // Swarm takes the replicas from a hash map.
        for last in (1..waiting.len()).rev() {
            waiting.swap(last, self.choice(last + 1));
        }
        self.formed_mut().services[service].rollout = Some(Rollout {
            config,
            total: waiting.len(),
            waiting: waiting.into(),
            workers: (0..parallelism).map(|_| Worker::FreeAt(self.now)).collect(),
            monitored: Vec::new(),
            failures: 0,
            ends: None,
        });
    }

    pub(super) fn continue_rollout(&mut self, service: &str) {
        let Some(mut rollout) = self.formed_mut().services[service].rollout.take() else {
            return;
        };
        if let Some(failed) = self.intolerable_failure(&mut rollout) {
            let action = rollout.config.text("FailureAction");
            let lingers = action == "rollback" && self.formed().services[service].update_state() == "rollback_started";
            self.abort_rollout(service, action, &failed);
            if !lingers {
                return;
            }
            // Swarm pauses a rollback whose own failure action is `rollback`, but does not end its
            // updater. That replaces no further replica, and then reports a completed update.
            if rollout.waiting.is_empty() {
                return self.complete_rollout(service);
            }
            rollout.waiting.clear();
            rollout.monitored.clear();
        }
        for worker in std::mem::take(&mut rollout.workers) {
            let worker = self.work(service, &mut rollout, worker);
            rollout.workers.extend(worker);
        }
        if rollout.workers.is_empty() {
            let monitor = match rollout.delay() >= rollout.monitor() {
                true => rollout.delay() + SignedDuration::from_secs(1),
                false => rollout.monitor(),
            };
            match *rollout.ends.get_or_insert(self.now + monitor) {
                ends if ends <= self.now => return self.complete_rollout(service),
                ends => self.orchestrate_at(ends),
            }
        }
        self.formed_mut().services[service].rollout = Some(rollout);
    }

    /// Counts the new tasks that have ended too early. Returns the one that exceeds the limit.
    fn intolerable_failure(&self, rollout: &mut Rollout) -> Option<String> {
        let tasks = &self.formed().tasks;
        let monitor = rollout.monitor();
        let tolerated = rollout.config["MaxFailureRatio"].as_f64().unwrap_or_default();
        let has_ended = |(id, _): &(String, _)| tasks.get(id).is_some_and(|task| task.state.has_ended());
        while let Some(index) = rollout.monitored.iter().position(has_ended) {
            let (id, began) = rollout.monitored.remove(index);
            if began.is_none_or(|began| self.now <= began + monitor) {
                rollout.failures += 1;
                let is_too_many = rollout.failures as f64 / rollout.total as f64 > tolerated;
                if is_too_many && rollout.config.text("FailureAction") != "continue" {
                    return Some(id);
                }
            }
        }
        None
    }

    /// Advances a worker as far as possible. Returns `None` when nothing is left for it.
    fn work(&mut self, service: &str, rollout: &mut Rollout, mut worker: Worker) -> Option<Worker> {
        loop {
            worker = match worker {
                Worker::FreeAt(at) if at > self.now => {
                    self.orchestrate_at(at);
                    return Some(worker);
                }
                Worker::FreeAt(_) => {
                    let (replica, known) = rollout.waiting.pop_front()?;
                    self.replace(service, rollout, &replica, &known)
                }
                Worker::Starting(id) => {
                    match self.formed().tasks.get(&id).map(|task| (task.state, task.replica())) {
                        Some((SimulatedTaskState::Running, replica)) if rollout.starts_first() => {
                            let mut others = self.wanted_tasks(service, &replica);
                            others.retain(|other| *other != id);
                            self.desire_all(&others, DesiredState::Shutdown);
                        }
                        Some((state, _)) if state != SimulatedTaskState::Running && !state.has_ended() => {
                            return Some(Worker::Starting(id));
                        }
                        _ => {}
                    }
                    if let Some((_, began)) = rollout.monitored.iter_mut().find(|(task, _)| *task == id) {
                        *began = Some(self.now);
                    }
                    Worker::FreeAt(self.now + rollout.delay())
                }
            };
        }
    }

    fn wanted_tasks(&self, service: &str, replica: &Replica) -> Vec<String> {
        self.tasks_where(|task| task.is_wanted() && task.service == service && task.replica() == *replica)
    }

    /// Gives a replica a task that matches the service: one of the `known` ones, or a new one. The
    /// update does not notice a matching task that a restart has created meanwhile.
    fn replace(&mut self, service: &str, rollout: &mut Rollout, replica: &Replica, known: &[String]) -> Worker {
        let mut old = self.wanted_tasks(service, replica);
        let cluster = self.formed();
        let matching = old.iter().enumerate().filter(|(_, id)| known.contains(id));
        let matching = matching.filter(|(_, id)| !self.is_outdated(&cluster.services[service], &cluster.tasks[*id]));
        let kept = matching.min_by_key(|(_, id)| cluster.tasks[*id].desired != DesiredState::Running);
        let has_lost_node =
            (replica.1.as_ref()).is_some_and(|id| cluster.nodes.get(id).is_none_or(|node| node.must_be_left()));
        if let Some((index, id)) = kept {
            self.measurements.adopted_restarts += u64::from(cluster.tasks[id].desired == DesiredState::Ready);
            old.remove(index);
        } else if !has_lost_node {
            let new = self.add_task(service, replica);
            if !rollout.starts_first() {
                self.desire_all(&old, DesiredState::Shutdown);
                self.delay_start(&new, SignedDuration::ZERO, old.pop());
            }
            rollout.monitored.push((new.clone(), None));
            return Worker::Starting(new);
        }
        self.desire_all(&old, DesiredState::Shutdown);
        Worker::FreeAt(self.now + rollout.delay())
    }

    fn abort_rollout(&mut self, service: &str, action: &str, failed: &str) {
        let found = &self.formed().services[service];
        let (state, outcome) = match (found.update_state(), action) {
            ("rollback_started", "rollback") => ("rollback_paused", "rollback paused"),
            ("rollback_started", _) => ("rollback_paused", "update paused"),
            (_, "rollback") if found.previous.is_some() => ("rollback_started", "update rolled back"),
            _ => ("paused", "update paused"),
        };
        if state == "rollback_started" {
            self.restore_previous(service);
        }
        let message = format!("{outcome} due to failure or early termination of task {failed}");
        self.report_rollout(service, state, &message);
    }

    fn complete_rollout(&mut self, service: &str) {
        match self.formed().services[service].update_state() {
            "rollback_started" => self.report_rollout(service, "rollback_completed", "rollback completed"),
            _ => self.report_rollout(service, "completed", "update completed"),
        }
    }

    /// Changes the *UpdateStatus*, which gives the service a new version. A call that updates the
    /// service without changing it removes the status, and the rollout then continues without one.
    pub(super) fn report_rollout(&mut self, service: &str, state: &str, message: &str) {
        let meta = self.changed(self.formed().services[service].meta);
        let found = &mut self.formed_mut().services[service];
        let Some(status) = &mut found.update_status else {
            return;
        };
        (status["State"], status["Message"]) = (json!(state), json!(message));
        if state.ends_with("completed") {
            status["CompletedAt"] = json!(meta.updated.to_string());
        }
        (found.meta, found.has_changed) = (meta, true);
        self.orchestrate_soon();
    }
}
