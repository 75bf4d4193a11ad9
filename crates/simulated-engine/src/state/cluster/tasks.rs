//! Tasks: single runs of replicas, each with a container on its node.

mod agent;
mod container;
mod report;
mod states;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Meta;
use super::restarts::DelayedStart;
use super::specification::ServiceMode;
use crate::call::Refusal;
use crate::fields::Fields;
use crate::schema::form;
use crate::state::State;
use crate::state::containers::{KILLED, RunState, SimulatedHealth};
use container::{attachment, container_request, endpoint, task_name};
pub(super) use states::{DesiredState, SimulatedTaskState};

/// The slot of a replica, and for a global service its node.
pub(super) type Replica = (u64, Option<String>);

#[derive(Debug, Clone)]
pub(super) struct SimulatedTask {
    pub service: String,
    /// The labels of its service when it was created.
    service_labels: Option<Value>,
    /// The number of the replica; 0 for a global service.
    pub slot: u64,
    pub node: Option<String>,
    /// *TaskSpec*, as it was when the task was created.
    pub template: Value,
    /// *EndpointSpec* of that time; `null` without one.
    pub endpoint: Value,
    /// The ports of the service at that time.
    pub ports: Vec<Value>,
    pub state: SimulatedTaskState,
    pub desired: DesiredState,
    pub is_global: bool,
    /// The revision of its service when it was created.
    pub revision: u64,
    /// When its replica was restarted, if the restart policy limits the attempts.
    pub restarts: Vec<Timestamp>,
    pub start: Option<DelayedStart>,
    has_due_step: bool,
    /// Whether its node has stopped its container because of the healthcheck.
    is_unhealthy: bool,
    pub error: String,
    container: Option<String>,
    exit_code: i64,
    /// *NetworkAttachment*
    pub networks: Vec<Value>,
    /// The run of the job that it belongs to.
    pub run: Option<u64>,
    /// When its status last changed, on the clock of its node.
    changed: Timestamp,
    /// The same moment in the time of the simulation.
    pub noted: Timestamp,
    pub meta: Meta,
}

impl SimulatedTask {
    pub(super) fn is_wanted(&self) -> bool {
        self.desired <= DesiredState::Running
    }

    /// Returns whether it counts as a replica of its service.
    pub(super) fn is_active(&self) -> bool {
        self.is_wanted() && !self.state.has_ended()
    }

    /// Returns whether a node has it and has not reported its end.
    pub(super) fn may_run(&self) -> bool {
        self.state.is_assigned() && !self.state.has_ended()
    }

    pub(super) fn has_container(&self) -> bool {
        self.container.is_some()
    }

    pub(super) fn replica(&self) -> Replica {
        (self.slot, self.node.as_ref().filter(|_| self.is_global).cloned())
    }

    /// Copies the state and exit code of its container.
    fn set_outcome(&mut self, (state, container, exit_code): (SimulatedTaskState, String, i64)) {
        self.error = match (state, exit_code) {
            (SimulatedTaskState::Failed, code) if self.is_unhealthy => {
                format!("task: non-zero exit ({code}): dockerexec: unhealthy container")
            }
            (SimulatedTaskState::Failed, code) => format!("task: non-zero exit ({code})"),
            _ => String::new(),
        };
        (self.state, self.container, self.exit_code) = (state, Some(container), exit_code);
    }
}

impl State {
    /// Creates a task and, if a node is eligible, its container. A task of a global service has a
    /// given node.
    pub(super) fn new_task(&mut self, service: &str, slot: u64, node: Option<String>) -> String {
        let id = self.insert_task(service, slot, node);
        self.attach(&id);
        self.formed_mut().tasks[&id].state = SimulatedTaskState::Pending;
        self.place(&id);
        id
    }

    /// Creates a task in the state `new`.
    pub(super) fn insert_task(&mut self, service: &str, slot: u64, node: Option<String>) -> String {
        let id = self.ids.of_cluster();
        let (meta, noted) = (self.new_meta(), self.now);
        let cluster = self.formed_mut();
        let found = &cluster.services[service];
        let mut template = found.spec["TaskTemplate"].clone();
        if let Some(fields) = template.as_object_mut() {
            // Only services have this field.
            fields.remove("Runtime");
        }
        let task = SimulatedTask {
            service: service.to_owned(),
            service_labels: found.spec.field("Labels").cloned(),
            slot,
            node,
            template,
            endpoint: found.spec.get("EndpointSpec").cloned().unwrap_or_default(),
            ports: found.endpoint.items("Ports").to_vec(),
            state: SimulatedTaskState::New,
            desired: DesiredState::Running,
            is_global: ServiceMode::of(&found.spec).is_global(),
            revision: found.revision,
            restarts: Vec::new(),
            start: None,
            has_due_step: false,
            is_unhealthy: false,
            noted,
            error: String::new(),
            container: None,
            exit_code: 0,
            networks: Vec::new(),
            run: found.run.map(|(run, _)| run),
            changed: meta.created,
            meta,
        };
        cluster.tasks.insert(id.clone(), task.into());
        id
    }

    /// Starts a pending task if a node is eligible.
    pub(super) fn place(&mut self, id: &str) {
        let Some(cluster) = &self.cluster else {
            return;
        };
        let task = &cluster.tasks[id];
        let node = match &task.node {
            Some(node) => self.check_node(node, task).map(|()| node.clone()),
            None => self.choose_node(&task.service, &task.template, &task.ports),
        };
        match node {
            Ok(node) => {
                self.formed_mut().tasks[id].node = Some(node);
                let started = self.start_task(id);
                self.note(id, |task| match started {
                    Ok(outcome) => task.set_outcome(outcome),
                    Err((state, message)) => (task.state, task.error) = (state, message),
                });
            }
            Err(reason) => self.note(id, |task| task.error = reason),
        }
    }

    /// Changes a task and records the time.
    pub(super) fn note(&mut self, id: &str, change: impl FnOnce(&mut SimulatedTask)) {
        let (updated, version, noted) = (self.tick_on_leader(), self.next_version(), self.now);
        let changed = self.connected_host(id).map_or(updated, |host| self.clock(host));
        if let Some(task) = self.formed_mut().tasks.get_mut(id) {
            change(task);
            (task.changed, task.noted) = (changed, noted);
            (task.meta.updated, task.meta.version) = (updated, version);
        }
    }

    /// Assigns addresses on the networks of a task's service. Returns whether there were enough.
    pub(super) fn attach(&mut self, id: &str) -> bool {
        let cluster = self.formed();
        let task = &cluster.tasks[id];
        let uses_mesh = task.ports.iter().any(|port| port.text("PublishMode") == "ingress");
        let mesh = cluster.networks.values().find(|network| network.report.flag("Ingress"));
        let mesh = mesh.filter(|_| uses_mesh).map(|network| network.id.clone());
        let own = task
            .template
            .items("Networks")
            .iter()
            .map(|network| network.text("Target").to_owned());
        let all: Vec<String> = mesh.into_iter().chain(own).collect();
        let mut attached = Vec::new();
        for network in all {
            let Some(report) = self.formed().networks.get(&network).map(attachment) else {
                continue;
            };
            let Some(address) = self.allocate(&network) else {
                return false;
            };
            attached.push(json!({"Network": report, "Addresses": [address]}));
        }
        self.formed_mut().tasks[id].networks = attached;
        true
    }

    /// Creates and starts the container of a task. Returns the state, the container and its exit
    /// code, or the state and the error of a task that has none.
    fn start_task(&mut self, id: &str) -> Result<(SimulatedTaskState, String, i64), (SimulatedTaskState, String)> {
        let container = self.prepare_task(id);
        let container = container.map_err(|refusal| (SimulatedTaskState::Rejected, refusal.message))?;
        let (_, host) = self.node_of_task(id);
        self.run(host, &container).map_err(|refusal| {
            let message = format!("starting container failed: {}", refusal.message);
            (SimulatedTaskState::Failed, message)
        })?;
        Ok(self.outcome_of(id, host, container))
    }

    /// Returns the node and the host of a task that has been assigned.
    fn node_of_task(&self, id: &str) -> (&str, usize) {
        let cluster = self.formed();
        let node = cluster.tasks[id].node.as_deref().unwrap_or_default();
        (node, cluster.nodes[node].host)
    }

    /// Creates the container of a task, with its image and volumes, and returns its id.
    fn prepare_task(&mut self, id: &str) -> Result<String, Refusal> {
        let cluster = self.formed();
        if self.lacks_balancer(&cluster.tasks[id]) {
            return Err(Refusal::failed(
                "node is missing network attachments, ip addresses may be exhausted",
            ));
        }
        let (node, host) = self.node_of_task(id);
        let found = &cluster.nodes[node];
        let request = container_request(cluster, id, node, self.hostname(found));
        let name = task_name(cluster, id, Some(node));
        let mut networks = cluster.tasks[id].networks.clone();
        let volumes = request["HostConfig"].items("Mounts").to_vec();
        let image = request.text("Image").to_owned();
        if self.image(host, &image).is_none() {
            self.check_space(host, "write /var/lib/docker/tmp")?;
            let pulled = self.pull(host, &image);
            pulled.map_err(|refusal| self.hosts[host].failed_pull_of_task(&image, &refusal))?;
        }
        for mount in volumes
            .iter()
            .filter(|mount| mount.text("Type") == "volume" && !mount.lacks("Source"))
        {
            if let Some(options) = mount.get("VolumeOptions") {
                let driver = &options["DriverConfig"];
                let request = json!({
                    "Driver": driver.text("Name"), "DriverOpts": driver.get("Options"), "Labels": options.get("Labels"),
                });
                self.ensure_volume(host, mount.text("Source"), &request)?;
            }
        }
        let (container, _) = self.new_container(host, &name, request)?;
        networks.drain(..networks.len().min(1));
        for network in networks {
            let endpoint = form("EndpointSettings", endpoint(&network), self.hosts[host].api)?;
            let name = network["Network"]["Spec"].text("Name").to_owned();
            self.hosts[host].containers[&container].endpoints.insert(name, endpoint);
        }
        Ok(container)
    }

    /// Returns the state of a task whose container has started, with the container and its exit
    /// code. Stops the container if it is unhealthy.
    fn outcome_of(&mut self, id: &str, host: usize, container: String) -> (SimulatedTaskState, String, i64) {
        let found = &self.hosts[host].containers[&container];
        let code = found.exit_code;
        let state = match (found.state, found.health) {
            (RunState::Exited, _) if code == 0 => SimulatedTaskState::Complete,
            (RunState::Exited, _) => SimulatedTaskState::Failed,
            (_, Some(SimulatedHealth::Starting)) => SimulatedTaskState::Starting,
            (_, Some(SimulatedHealth::Unhealthy)) => {
                self.formed_mut().tasks[id].is_unhealthy = true;
                self.end(host, &container, None);
                return (SimulatedTaskState::Failed, container, KILLED);
            }
            _ => SimulatedTaskState::Running,
        };
        (state, container, code)
    }

    /// Rechecks the health of a task that was `starting`.
    pub(super) fn check_health(&mut self, id: &str) {
        if let Some((host, container)) = self.container_of_task(id) {
            let outcome = self.outcome_of(id, host, container);
            self.note(id, |task| task.set_outcome(outcome));
        }
    }

    /// Returns the host and the id of a task's container.
    fn container_of_task(&self, id: &str) -> Option<(usize, String)> {
        let cluster = self.cluster.as_ref()?;
        let task = cluster.tasks.get(id)?;
        let host = cluster.nodes.get(task.node.as_ref()?)?.host;
        let container = task.container.clone()?;
        self.hosts[host]
            .containers
            .contains_key(&container)
            .then_some((host, container))
    }

    /// Ends a task permanently. It stays in the history.
    pub(super) fn end_task(&mut self, id: &str) {
        let mut exit_code = 0;
        if let Some((host, container)) = self.container_of_task(id) {
            if self.hosts[host].containers[&container].is_running() && self.connected_host(id).is_some() {
                self.end(host, &container, None);
            }
            exit_code = self.hosts[host].containers[&container].exit_code;
        }
        self.note(id, |task| {
            task.desired = DesiredState::Shutdown;
            if !task.state.has_ended() {
                (task.state, task.error) = (SimulatedTaskState::Shutdown, String::new());
                task.exit_code = exit_code;
            }
        });
    }

    /// Makes a task wait for its start, as after the failure of its predecessor.
    pub(super) fn delay_task(&mut self, id: &str) {
        self.end_task(id);
        if let Some((host, container)) = self.container_of_task(id) {
            self.hosts[host].containers[&container].state = RunState::Created;
        }
        self.note(id, |task| {
            (task.state, task.desired, task.error) = (SimulatedTaskState::Ready, DesiredState::Ready, String::new());
        });
    }

    /// Removes a task with its container. A node without a session removes the container later.
    pub(super) fn forget_task(&mut self, id: &str) {
        if let Some((host, container)) = self.connected_host(id).and_then(|_| self.container_of_task(id)) {
            self.delete(host, &container, true);
        }
        if let Some(cluster) = self.cluster.as_mut() {
            cluster.tasks.shift_remove(id);
        }
    }
}
