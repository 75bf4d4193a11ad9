//! The work of the leader in time: it creates and removes tasks for services, and assigns them to
//! nodes (SwarmKit: `manager/orchestrator`, `manager/scheduler`).

use std::collections::BTreeMap;

use super::specification::ServiceMode;
use super::tasks::{DesiredState, Replica, SimulatedTask, SimulatedTaskState};
use crate::fields::Fields;
use crate::state::State;

/// The ids of tasks by replica, the oldest first.
pub(super) type Slots = BTreeMap<Replica, Vec<String>>;

impl State {
    /// Takes all steps that are possible now.
    pub(in crate::state) fn orchestrate(&mut self) {
        if self.leading_host().is_none() {
            return;
        }
        // In Swarm, these race. The successor of a failed task can get the specification from before
        // or from after the rollback that the failure causes.
        let restarts_first = self.choice(2) == 0;
        if restarts_first {
            self.restart_tasks();
        }
        let services: Vec<String> = self.formed().services.keys().cloned().collect();
        for service in &services {
            self.continue_rollout(service);
        }
        if !restarts_first {
            self.restart_tasks();
        }
        for service in services {
            let found = &mut self.formed_mut().services[&service];
            if std::mem::take(&mut found.has_changed) || found.run.is_some() {
                self.reconcile_service(&service);
                self.continue_rollout(&service);
            }
        }
        self.assign_tasks();
        self.start_delayed_tasks();
        self.reap_tasks();
    }

    /// Reacts to a change of a node's labels, availability or status.
    pub(super) fn nodes_changed(&mut self) {
        if self.is_timed() {
            self.enforce_constraints();
            for service in self.formed_mut().services.values_mut() {
                service.has_changed = true;
            }
        }
        self.reconcile();
    }

    /// Returns the ids of the tasks that satisfy a condition.
    pub(super) fn tasks_where(&self, condition: impl Fn(&SimulatedTask) -> bool) -> Vec<String> {
        let tasks = self.cluster.iter().flat_map(|cluster| &cluster.tasks);
        let tasks = tasks.filter(|(_, task)| condition(task));
        tasks.map(|(id, _)| id.clone()).collect()
    }

    /// Rejects the tasks whose node no longer satisfies the constraints of their service.
    fn enforce_constraints(&mut self) {
        let cluster = self.formed();
        let misplaced = self.tasks_where(|task| {
            let node = task.node.as_ref().and_then(|id| cluster.nodes.get_key_value(id));
            let (Some((id, node)), Some(service)) = (node, cluster.services.get(&task.service)) else {
                return false;
            };
            task.is_active()
                && task.state.is_assigned()
                && node.spec.text("Availability") == "active"
                && !self.satisfies(id, node, &service.spec["TaskTemplate"])
        });
        for id in misplaced {
            self.note(&id, |task| {
                task.state = SimulatedTaskState::Rejected;
                "assigned node no longer meets constraints".clone_into(&mut task.error);
            });
        }
    }

    fn slots(&self, service: &str) -> Slots {
        let cluster = self.formed();
        let run = cluster.services[service].run.map(|(run, _)| run);
        let mut slots = Slots::new();
        for (id, task) in &cluster.tasks {
            if task.service == service && task.run == run && task.desired != DesiredState::Remove {
                slots.entry(task.replica()).or_default().push(id.clone());
            }
        }
        slots
    }

    /// Returns the tasks that stand for a replica: those that should run, or else the newest one if
    /// the restart policy forbids another (SwarmKit: `UpdatableTasksInSlot`).
    fn current_tasks(&self, service: &str, slot: &[String]) -> Vec<String> {
        let cluster = self.formed();
        let wanted = slot.iter().filter(|id| cluster.tasks[*id].is_wanted());
        let wanted: Vec<String> = wanted.cloned().collect();
        if !wanted.is_empty() || cluster.services[service].update_state() == "rollback_started" {
            return wanted;
        }
        let newest = slot.last().filter(|id| !self.may_restart(&cluster.tasks[*id]));
        newest.into_iter().cloned().collect()
    }

    fn reconcile_service(&mut self, service: &str) {
        let slots = self.slots(service);
        match ServiceMode::of(&self.formed().services[service].spec) {
            ServiceMode::Replicated(replicas) => self.reconcile_replicated(service, slots, replicas),
            ServiceMode::Global => self.reconcile_global(service, slots),
            mode => self.reconcile_job(service, &slots, mode),
        }
    }

    /// Lets the leader fail once to remove surplus replicas, as it does when a write times out.
    pub fn lose_next_scale_down(&mut self) {
        self.loses_scale_down = true;
    }

    fn reconcile_replicated(&mut self, service: &str, slots: Slots, replicas: u64) {
        let current = slots
            .iter()
            .map(|(replica, slot)| (replica.clone(), self.current_tasks(service, slot)));
        let mut current: Slots = current.filter(|(_, tasks)| !tasks.is_empty()).collect();
        let replicas = usize::try_from(replicas).unwrap_or(usize::MAX);
        if current.len() > replicas && !std::mem::take(&mut self.loses_scale_down) {
            for replica in self.by_preference(&current).split_off(replicas) {
                current.remove(&replica);
            }
        }
        self.begin_rollout(service, &current);
        let free = (1..).filter(|slot| !current.contains_key(&(*slot, None)));
        let added: Vec<Replica> = free
            .take(replicas.saturating_sub(current.len()))
            .map(|slot| (slot, None))
            .collect();
        for (replica, slot) in &slots {
            if !current.contains_key(replica) && !added.contains(replica) {
                self.desire_all(slot, DesiredState::Remove);
            }
        }
        for replica in added {
            self.add_task(service, &replica);
        }
    }

    /// Orders replicas so that the last ones are removed first: those without a node, those on the
    /// fullest nodes, and among them those that do not run.
    fn by_preference(&self, slots: &Slots) -> Vec<Replica> {
        let tasks = &self.formed().tasks;
        let mut ordered: Vec<(&Replica, &Vec<String>)> = slots.iter().collect();
        ordered.sort_by_key(|(_, slot)| !slot.iter().any(|id| tasks[id].state == SimulatedTaskState::Running));
        let mut on_node: BTreeMap<&String, usize> = BTreeMap::new();
        let mut ranked = Vec::new();
        for (replica, slot) in ordered {
            let rank = match (slot.len(), &tasks[&slot[0]].node) {
                (1, Some(node)) => *on_node.entry(node).and_modify(|count| *count += 1).or_default(),
                _ => usize::MAX,
            };
            ranked.push((rank, replica.clone()));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, replica)| replica).collect()
    }

    fn reconcile_global(&mut self, service: &str, mut slots: Slots) {
        let mut current = Slots::new();
        for id in self.formed().nodes.keys().cloned().collect::<Vec<_>>() {
            let cluster = self.formed();
            let (node, template) = (&cluster.nodes[&id], &cluster.services[service].spec["TaskTemplate"]);
            let is_eligible = !node.must_be_left() && self.satisfies(&id, node, template);
            let is_paused = node.spec.text("Availability") == "pause";
            let replica = (0, Some(id));
            let slot = slots.remove(&replica).unwrap_or_default();
            match self.current_tasks(service, &slot) {
                tasks if !is_eligible => self.desire_all(&tasks, DesiredState::Shutdown),
                _ if is_paused => {}
                tasks if tasks.is_empty() => drop(self.add_task(service, &replica)),
                tasks => drop(current.insert(replica, tasks)),
            }
        }
        for of_removed_node in slots.values() {
            self.desire_all(of_removed_node, DesiredState::Remove);
        }
        self.begin_rollout(service, &current);
    }

    fn reconcile_job(&mut self, service: &str, slots: &Slots, mode: ServiceMode) {
        let cluster = self.formed();
        let found = &cluster.services[service];
        let run = found.run.map(|(run, _)| run);
        let earlier = self.tasks_where(|task| task.service == service && task.run != run && !task.state.has_ended());
        let missing: Vec<Replica> = match mode {
            ServiceMode::ReplicatedJob(completions) => {
                let concurrent = found.spec["Mode"]["ReplicatedJob"].number("MaxConcurrent");
                let active = slots.values().flatten().filter(|id| cluster.tasks[*id].is_active());
                let free = usize::try_from(concurrent).unwrap_or_default();
                let missing = (0..completions).map(|slot| (slot, None));
                let missing = missing.filter(|replica| !slots.contains_key(replica));
                missing.take(free.saturating_sub(active.count())).collect()
            }
            _ if !slots.is_empty() => Vec::new(),
            _ => {
                let template = &found.spec["TaskTemplate"];
                let nodes = cluster.nodes.iter();
                let eligible = nodes.filter(|(id, node)| node.is_available() && self.satisfies(id, node, template));
                eligible.map(|(id, _)| (0, Some(id.clone()))).collect()
            }
        };
        self.desire_all(&earlier, DesiredState::Remove);
        for replica in missing {
            self.add_task(service, &replica);
        }
    }

    /// Creates a task for a replica, and removes the oldest ones of its history.
    pub(super) fn add_task(&mut self, service: &str, (slot, node): &Replica) -> String {
        let id = self.insert_task(service, *slot, node.clone());
        self.trim_history(service, *slot, node.as_deref());
        id
    }

    /// Advances the desired state of tasks. It never goes back.
    pub(super) fn desire_all(&mut self, tasks: &[String], desired: DesiredState) {
        for id in tasks {
            if self.formed().tasks.get(id).is_some_and(|task| task.desired < desired) {
                let meta = self.changed(self.formed().tasks[id].meta);
                let task = &mut self.formed_mut().tasks[id];
                (task.desired, task.meta) = (desired, meta);
                self.wake_task(id);
            }
        }
    }

    /// Gives addresses to new tasks, and nodes to pending ones.
    fn assign_tasks(&mut self) {
        for id in self.tasks_where(|task| !task.state.is_assigned()) {
            let task = &self.formed().tasks[&id];
            if !task.is_wanted() {
                if task.state == SimulatedTaskState::Pending {
                    self.note(&id, |task| {
                        (task.state, task.error) = (SimulatedTaskState::Shutdown, String::new());
                    });
                    self.orchestrate_soon();
                }
                continue;
            }
            if task.state == SimulatedTaskState::New {
                if !self.attach(&id) {
                    continue;
                }
                self.note(&id, |task| task.state = SimulatedTaskState::Pending);
            }
            let task = &self.formed().tasks[&id];
            let node = match &task.node {
                Some(node) => self.check_node(node, task).map(|()| node.clone()),
                None => self.choose_node(&task.service, &task.template, &task.ports),
            };
            match node {
                Ok(node) => {
                    self.note(&id, |task| {
                        (task.state, task.node, task.error) = (SimulatedTaskState::Assigned, Some(node), String::new());
                    });
                    self.wake_task(&id);
                }
                Err(reason) if reason != task.error => self.note(&id, |task| task.error = reason),
                Err(_) => {}
            }
        }
    }

    /// Deletes the tasks that are to be removed and cannot run any more.
    fn reap_tasks(&mut self) {
        let cluster = self.formed();
        let is_orphan = |task: &SimulatedTask| task.node.as_ref().is_some_and(|id| !cluster.nodes.contains_key(id));
        let finished = self.tasks_where(|task| {
            (task.desired == DesiredState::Remove && !task.may_run()) || (!task.is_wanted() && is_orphan(task))
        });
        for id in finished {
            self.forget_task(&id);
        }
    }
}
