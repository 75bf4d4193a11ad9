//! Tasks: single runs of replicas, each with a container on its node.

mod container;
mod report;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Meta;
use crate::call::Refusal;
use crate::fields::Fields;
use crate::schema::form;
use crate::state::State;
use crate::state::containers::{KILLED, RunState, SimulatedHealth};
use container::{attachment, container_request, endpoint, task_name};

#[derive(Debug)]
pub(super) struct SimulatedTask {
    pub service: String,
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
    /// Whether the cluster wants the task to run.
    pub is_wanted: bool,
    error: String,
    container: Option<String>,
    exit_code: i64,
    /// *NetworkAttachment*
    networks: Vec<Value>,
    /// The run of the job that it belongs to.
    pub run: Option<u64>,
    changed: Timestamp,
    meta: Meta,
}

/// The stable states of tasks. The simulation skips the transitional ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SimulatedTaskState {
    /// No node is eligible.
    Pending,
    /// Waits until the restart delay of its predecessor has passed.
    Ready,
    /// Not healthy yet.
    Starting,
    Running,
    Complete,
    Shutdown,
    Failed,
    Rejected,
}

impl SimulatedTaskState {
    /// Returns the API's word and the message that Swarm gives to the state.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            SimulatedTaskState::Pending => ("pending", "pending task scheduling"),
            SimulatedTaskState::Ready => ("ready", "ready to start"),
            SimulatedTaskState::Starting => ("starting", "starting"),
            SimulatedTaskState::Running => ("running", "started"),
            SimulatedTaskState::Complete => ("complete", "finished"),
            SimulatedTaskState::Shutdown => ("shutdown", "shutdown"),
            SimulatedTaskState::Failed => ("failed", "started"),
            SimulatedTaskState::Rejected => ("rejected", "preparing"),
        }
    }

    pub(super) fn has_ended(self) -> bool {
        matches!(
            self,
            SimulatedTaskState::Complete
                | SimulatedTaskState::Shutdown
                | SimulatedTaskState::Failed
                | SimulatedTaskState::Rejected
        )
    }

    pub(super) fn has_failed(self) -> bool {
        matches!(self, SimulatedTaskState::Failed | SimulatedTaskState::Rejected)
    }
}

impl SimulatedTask {
    /// Returns whether it occupies its node.
    pub(super) fn is_active(&self) -> bool {
        self.is_wanted && !self.state.has_ended()
    }

    /// Copies the state and exit code of its container.
    fn set_outcome(&mut self, (state, container, exit_code): (SimulatedTaskState, String, i64)) {
        self.error = match (state, exit_code) {
            (SimulatedTaskState::Failed, KILLED) => {
                "task: non-zero exit (137): dockerexec: unhealthy container".to_owned()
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
        let id = self.ids.of_cluster();
        let meta = self.new_meta();
        let Some(cluster) = self.cluster.as_mut() else {
            return id;
        };
        let found = &cluster.services[service];
        let mut template = found.spec["TaskTemplate"].clone();
        if let Some(fields) = template.as_object_mut() {
            // Only services have this field.
            fields.remove("Runtime");
        }
        let task = SimulatedTask {
            service: service.to_owned(),
            slot,
            node,
            template,
            endpoint: found.spec.get("EndpointSpec").cloned().unwrap_or_default(),
            ports: found.endpoint.items("Ports").to_vec(),
            state: SimulatedTaskState::Pending,
            is_wanted: true,
            error: String::new(),
            container: None,
            exit_code: 0,
            networks: Vec::new(),
            run: found.run.map(|(run, _)| run),
            changed: meta.created,
            meta,
        };
        cluster.tasks.insert(id.clone(), task);
        self.attach(&id);
        self.place(&id);
        id
    }

    /// Starts a pending task if a node is eligible.
    pub(super) fn place(&mut self, id: &str) {
        let Some(cluster) = &self.cluster else {
            return;
        };
        let task = &cluster.tasks[id];
        let node = match &task.node {
            Some(node) => Ok(node.clone()),
            None => self.choose_node(&task.service, &task.template, &task.ports),
        };
        match node {
            Ok(node) => {
                let started = self.start_task(id, &node);
                self.note(id, |task| {
                    task.node = Some(node);
                    match started {
                        Ok(outcome) => task.set_outcome(outcome),
                        Err((state, message)) => (task.state, task.error) = (state, message),
                    }
                });
            }
            Err(reason) => self.note(id, |task| task.error = reason),
        }
    }

    /// Changes a task and records the time.
    fn note(&mut self, id: &str, change: impl FnOnce(&mut SimulatedTask)) {
        let now = self.tick();
        let Some(cluster) = self.cluster.as_mut() else {
            return;
        };
        cluster.version += 1;
        let version = cluster.version;
        if let Some(task) = cluster.tasks.get_mut(id) {
            change(task);
            task.changed = now;
            (task.meta.updated, task.meta.version) = (now, version);
        }
    }

    /// Assigns addresses on the networks of a task's service.
    fn attach(&mut self, id: &str) {
        let Some(cluster) = self.cluster.as_mut() else {
            return;
        };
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
        let attached = all.into_iter().filter_map(|id| {
            let network = cluster.networks.get_mut(&id)?;
            let address = network
                .subnet
                .as_mut()
                .map(|subnet| format!("{}/{}", subnet.assign(), subnet.prefix));
            Some(json!({"Network": attachment(network), "Addresses": [address]}))
        });
        let attached = attached.collect();
        cluster.tasks[id].networks = attached;
    }

    /// Creates and starts the container of a task. Returns the state, the container and its exit
    /// code, or the state and the error of a task that has none.
    fn start_task(
        &mut self,
        id: &str,
        node: &str,
    ) -> Result<(SimulatedTaskState, String, i64), (SimulatedTaskState, String)> {
        let rejected = |refusal: Refusal| (SimulatedTaskState::Rejected, refusal.message);
        let Some(cluster) = &self.cluster else {
            return Err((SimulatedTaskState::Rejected, String::new()));
        };
        let found = &cluster.nodes[node];
        let host = found.host;
        let request = container_request(cluster, id, node, self.hostname(found));
        let name = task_name(cluster, id, Some(node));
        let mut networks = cluster.tasks[id].networks.clone();
        let volumes = request["HostConfig"].items("Mounts").to_vec();
        let image = request.text("Image").to_owned();
        if self.image(host, &image).is_none() {
            self.pull(host, &image);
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
                self.ensure_volume(host, mount.text("Source"), &request)
                    .map_err(rejected)?;
            }
        }
        let (container, _) = self.new_container(host, &name, request).map_err(rejected)?;
        networks.drain(..networks.len().min(1));
        for network in networks {
            let endpoint = form("EndpointSettings", endpoint(&network), self.hosts[host].api).map_err(rejected)?;
            let name = network["Network"]["Spec"].text("Name").to_owned();
            self.hosts[host].containers[&container].endpoints.insert(name, endpoint);
        }
        let started = self.run(host, &container);
        started.map_err(|refusal| {
            let message = format!("starting container failed: {}", refusal.message);
            (SimulatedTaskState::Failed, message)
        })?;
        Ok(self.outcome_of(host, container))
    }

    /// Returns the state of a task whose container has started, with the container and its exit
    /// code. Stops the container if it is unhealthy.
    fn outcome_of(&mut self, host: usize, container: String) -> (SimulatedTaskState, String, i64) {
        let found = &self.hosts[host].containers[&container];
        let code = found.exit_code;
        let state = match (found.state, found.health) {
            (RunState::Exited, _) if code == 0 => SimulatedTaskState::Complete,
            (RunState::Exited, _) => SimulatedTaskState::Failed,
            (_, Some(SimulatedHealth::Starting)) => SimulatedTaskState::Starting,
            (_, Some(SimulatedHealth::Unhealthy)) => {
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
            let outcome = self.outcome_of(host, container);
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
            if self.hosts[host].containers[&container].is_running() {
                self.end(host, &container, None);
            }
            exit_code = self.hosts[host].containers[&container].exit_code;
        }
        self.note(id, |task| {
            task.is_wanted = false;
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
            (task.state, task.is_wanted, task.error) = (SimulatedTaskState::Ready, true, String::new());
        });
    }

    /// Removes a task with its container.
    pub(super) fn forget_task(&mut self, id: &str) {
        if let Some((host, container)) = self.container_of_task(id) {
            self.delete(host, &container, true);
        }
        if let Some(cluster) = self.cluster.as_mut() {
            cluster.tasks.shift_remove(id);
        }
    }
}
