//! Reports of tasks, as the API lists and inspects them.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::{DesiredState, SimulatedTask, SimulatedTaskState};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;
use crate::state::State;

/// The time for which the cluster hides a task that exits at once and is restarted. Clients rely on
/// this delay: they list the tasks after they create a service, and ignore those that have already
/// ended.
const ENDING_DELAY: SignedDuration = SignedDuration::from_millis(300);

impl SimulatedTask {
    fn desired_word(&self) -> &'static str {
        let is_job = self.run.is_some();
        match (self.desired, self.state) {
            (DesiredState::Ready, _) => "ready",
            (DesiredState::Running, _) if is_job => "complete",
            (DesiredState::Running, _) => "running",
            (DesiredState::Shutdown, SimulatedTaskState::Complete) if is_job => "complete",
            (DesiredState::Shutdown, _) => "shutdown",
            (DesiredState::Remove, _) => "remove",
        }
    }
}

impl State {
    fn task_report(&self, host: usize, id: &str) -> Result<Value, Refusal> {
        let cluster = self.managed(host)?;
        let task = &cluster.tasks[id];
        let (state, message) = match task.state.words() {
            // It was never healthy, and so it never ran.
            (state, _) if task.error.contains("unhealthy") => (state, "starting"),
            (state, _) if task.error.contains("meets constraints") => (state, "task rejected by constraint enforcer"),
            words => words,
        };
        let mut status = json!({
            "Timestamp": task.changed.to_string(), "State": state, "Message": message, "Err": task.error,
            "PortStatus": {"Ports": self.published_by(id)},
        });
        if task.container.is_some() || task.state == SimulatedTaskState::Rejected {
            let container = task.container.as_deref().unwrap_or_default();
            let process = i64::from(task.state == SimulatedTaskState::Running);
            status["ContainerStatus"] = json!({
                "ContainerID": container, "PID": 1000 * process, "ExitCode": task.exit_code,
            });
        }
        let mut report = task.meta.report(json!({
            "ID": id, "Labels": {}, "ServiceID": task.service, "Slot": task.slot,
            "NodeID": task.node.as_deref().unwrap_or_default(), "Status": status,
            "DesiredState": task.desired_word(),
        }));
        report["Spec"] = task.template.clone();
        report["NetworksAttachments"] = Value::Array(task.networks.clone());
        if let Some(run) = task.run {
            report["JobIteration"] = json!({ "Index": run });
        }
        form("Task", report, self.hosts[host].api)
    }

    /// Returns the ports that a task's container publishes on its host, as *PortConfig*.
    fn published_by(&self, id: &str) -> Vec<Value> {
        let Some((host, container)) = self.container_of_task(id) else {
            return Vec::new();
        };
        let ports = self.hosts[host].containers[&container].ports.as_object();
        let published = ports.into_iter().flatten().flat_map(|(port, bindings)| {
            let (target, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
            let target: u64 = target.parse().unwrap_or_default();
            let bindings = bindings.as_array().into_iter().flatten();
            bindings.map(move |binding| {
                let number: u64 = binding.text("HostPort").parse().unwrap_or_default();
                json!({"Protocol": protocol, "TargetPort": target, "PublishedPort": number, "PublishMode": "host"})
            })
        });
        published.collect()
    }

    pub(in crate::state::cluster) fn inspect_task(&self, host: usize, wanted: &str) -> ApiResult {
        match self.managed(host)?.tasks.contains_key(wanted) {
            true => SimulatedResponse::ok(self.task_report(host, wanted)?),
            false => Err(Refusal::not_found(format!("task {wanted} not found"))),
        }
    }

    pub(in crate::state::cluster) fn list_tasks(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        let known = ["label", "service", "node", "desired-state"];
        if let Some(other) = filters.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for tasks")));
        }
        let cluster = self.managed(host)?;
        let wanted = cluster.tasks.iter().filter(|(_, task)| {
            let service = cluster.services.get(&task.service);
            let name = service.map_or("", |service| service.spec.text("Name"));
            let any = |filter: &str, values: &[&str]| {
                let wanted = filters.get(filter);
                wanted.is_none_or(|wanted| wanted.iter().any(|wanted| values.contains(&wanted.as_str())))
            };
            let node = task.node.as_deref().unwrap_or_default();
            let hostname = cluster.nodes.get(node).map_or("", |node| self.hostname(node));
            any("service", &[&task.service, name])
                && any("desired-state", &[task.desired_word()])
                && any("node", &[node, hostname])
                && has_labels(task.service_labels.as_ref(), filters.get("label"))
        });
        let is_listed = |task: &SimulatedTask| {
            if self.is_timed() {
                return true;
            }
            let completes = task.state == SimulatedTaskState::Complete && !self.restarts(&task.service, task.state);
            !task.state.has_ended() || completes || self.now >= task.noted + ENDING_DELAY
        };
        let wanted = wanted.filter(|(_, task)| is_listed(task));
        let reports = wanted.map(|(id, task)| {
            let circumstances = (self.hosts[host].api, self.published_by(id));
            task.report(circumstances, || self.task_report(host, id))
        });
        SimulatedResponse::list(reports)
    }

    /// Returns all tasks, the newest first.
    pub(in crate::state) fn all_tasks(&self, host: usize) -> Result<Value, Refusal> {
        let tasks = self.managed(host)?.tasks.keys().rev();
        tasks.map(|id| self.task_report(host, id)).collect()
    }
}
