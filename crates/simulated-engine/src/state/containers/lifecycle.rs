//! Starts, stops, renames, updates and removes containers.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::ending::exit_code;
use super::settings::{adjust_resources, check_restart_policy};
use super::{GRACE_PERIOD, RunState, SimulatedContainer, SimulatedHealth};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::schema::form;
use crate::state::State;
use crate::state::networks::endpoints::leave_all;

/// The restart count of a container that exits repeatedly.
const RESTARTS: i64 = 3;
/// The exit code of a process that was killed.
pub(in crate::state) const KILLED: i64 = 137;
/// Numbers of signals that stop processes.
const SIGNALS: [(&str, i64); 7] = [
    ("HUP", 1),
    ("INT", 2),
    ("QUIT", 3),
    ("USR1", 10),
    ("USR2", 12),
    ("TERM", 15),
    ("WINCH", 28),
];

impl SimulatedContainer {
    /// Returns the command with its arguments.
    pub(super) fn command(&self) -> impl Iterator<Item = &str> {
        self.config.texts("Entrypoint").chain(self.config.texts("Cmd"))
    }

    /// Returns the result that the healthcheck will have; `None` without one.
    pub(super) fn checked(&self) -> Option<SimulatedHealth> {
        let check = self.config.get("Healthcheck")?;
        let mut words = check.texts("Test");
        let code = match words.next()? {
            "NONE" => return None,
            "CMD-SHELL" => exit_code(["sh", "-c"].into_iter().chain(words)),
            _ => exit_code(words),
        };
        Some(match code {
            None | Some(0) => SimulatedHealth::Healthy,
            Some(_) => SimulatedHealth::Unhealthy,
        })
    }

    /// Returns the state after the start: the container runs, has exited, or restarts repeatedly.
    fn state_after_start(&self) -> (RunState, i64, i64) {
        let Some(code) = exit_code(self.command()) else {
            return (RunState::Running, 0, 0);
        };
        let policy = &self.host_config["RestartPolicy"];
        match (policy.text("Name"), policy.number("MaximumRetryCount")) {
            ("always" | "unless-stopped", _) => (RunState::Restarting, code, RESTARTS),
            ("on-failure", 0) if code != 0 => (RunState::Restarting, code, RESTARTS),
            ("on-failure", retries) if code != 0 => (RunState::Exited, code, retries),
            _ => (RunState::Exited, code, 0),
        }
    }
}

impl State {
    pub(in crate::state) fn start_container(&mut self, host: usize, wanted: &str) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        match self.hosts[host].containers[&id].state {
            RunState::Paused => Err(Refusal::conflict(
                "cannot start a paused container, try unpause instead",
            )),
            RunState::Running | RunState::Restarting => Ok(SimulatedResponse::Empty(304)),
            RunState::Created | RunState::Exited => {
                self.run(host, &id)?;
                SimulatedResponse::done()
            }
        }
    }

    /// Starts a container that does not run.
    pub(in crate::state) fn run(&mut self, host: usize, id: &str) -> Result<(), Refusal> {
        let connected = self.join_all(host, id).and_then(|()| self.publish(host, id));
        let (now, is_timed) = (self.tick_on(host), self.is_timed());
        let (holds_health, change) = (self.holds_health || is_timed, self.changes);
        let container = &mut self.hosts[host].containers[id];
        match connected {
            Ok(ports) => container.ports = ports,
            Err(refusal) => {
                leave_all(container);
                container.exit_code = 128;
                container.error.clone_from(&refusal.message);
                return Err(refusal);
            }
        }
        container.error.clear();
        if container.host_config.lacks("Runtime") {
            container.host_config["Runtime"] = json!("runc");
        }
        (container.state, container.exit_code, container.restarts) = match is_timed {
            true => (RunState::Running, 0, 0),
            false => container.state_after_start(),
        };
        container.starts += 1;
        container.health = container.checked();
        if holds_health && container.health.is_some() {
            container.health = Some(SimulatedHealth::Starting);
        }
        container.started = Some(now);
        container.finished = None;
        if container.state != RunState::Running {
            container.finished = Some(now);
            container.ended_with = change;
        }
        if container.state == RunState::Exited {
            leave_all(container);
        }
        let has_ended = container.state != RunState::Running;
        self.record_event(host, id, "start");
        if has_ended {
            self.record_event(host, id, "die");
        }
        self.measure_volumes(host, id);
        self.use_markers(host, id);
        if is_timed {
            self.begin_process(host, id);
        }
        Ok(())
    }

    /// Ends the healthchecks of containers that are `starting`.
    pub(in crate::state) fn check_waiting(&mut self) {
        let containers = self.hosts.values_mut().flat_map(|host| host.containers.values_mut());
        for container in containers.filter(|container| container.health == Some(SimulatedHealth::Starting)) {
            container.health = container.checked();
        }
    }

    pub(in crate::state) fn stop_container(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        let container = &self.hosts[host].containers[&id];
        if !container.is_running() {
            let has_waited = self.is_timed() && container.finished.is_some() && container.ended_with >= call.arrived;
            return Ok(SimulatedResponse::Empty(if has_waited { 204 } else { 304 }));
        }
        if !self.is_timed() {
            self.end(host, &id, None);
            return SimulatedResponse::done();
        }
        let seconds = call.parameter("t").parse().ok();
        let seconds = seconds.or(container.config["StopTimeout"].as_i64());
        let grace_period = seconds.filter(|seconds| *seconds >= 0).map(SignedDuration::from_secs);
        if !container.is_stopping {
            self.begin_stop(host, &id, grace_period.unwrap_or(GRACE_PERIOD));
            self.note_change();
        }
        Ok(SimulatedResponse::Later)
    }

    /// Ends a running container. Without an exit code, it ends as after its stop signal: most
    /// programs do not handle the signal as the first process of a container.
    pub(in crate::state) fn end(&mut self, host: usize, id: &str, code: Option<i64>) {
        let (now, change) = (self.tick_on(host), self.changes);
        let container = &mut self.hosts[host].containers[id];
        let signal = container.config.text("StopSignal").trim_start_matches("SIG");
        let signal = SIGNALS
            .iter()
            .find(|(name, _)| *name == signal)
            .map_or(15, |(_, number)| *number);
        let stopped = match container.host_config.flag("Init") {
            true => 128 + signal,
            false => KILLED,
        };
        if container.state != RunState::Restarting || code.is_some() {
            container.exit_code = code.unwrap_or(stopped);
        }
        container.state = RunState::Exited;
        container.finished = Some(now);
        container.ended_with = change;
        if container.health.is_some() {
            container.health = Some(SimulatedHealth::Unhealthy);
        }
        container.is_stopping = false;
        leave_all(container);
        self.record_event(host, id, "die");
        self.measure_ready(host, id);
        self.tell_task(host, id);
    }

    pub(in crate::state) fn kill_container(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        if !self.hosts[host].containers[&id].is_running() {
            return Err(Refusal::conflict(format!(
                "Cannot kill container: {wanted}: Container {id} is not running"
            )));
        }
        let signal = call.parameter("signal").trim_start_matches("SIG");
        if ["", "KILL", "9", "TERM", "15", "INT", "QUIT"].contains(&signal) {
            self.end(host, &id, None);
        }
        SimulatedResponse::done()
    }

    pub(in crate::state) fn pause_container(&mut self, host: usize, wanted: &str, pauses: bool) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        let container = &mut self.hosts[host].containers[&id];
        match (container.state, pauses) {
            (RunState::Running, true) => container.state = RunState::Paused,
            (RunState::Paused, false) => container.state = RunState::Running,
            (RunState::Paused, true) => {
                return Err(Refusal::conflict(format!("Container {id} is already paused")));
            }
            (_, true) => return Err(Refusal::conflict(format!("Container {id} is not running"))),
            (_, false) => return Err(Refusal::failed(format!("Container {id} is not paused"))),
        }
        self.record_event(host, &id, if pauses { "pause" } else { "unpause" });
        self.measure_ready(host, &id);
        SimulatedResponse::done()
    }

    pub(in crate::state) fn remove_container(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        let container = &self.hosts[host].containers[&id];
        if container.is_running() && !call.flag("force") {
            let (state, first) = match container.state {
                RunState::Paused => ("paused", "Unpause and then stop"),
                RunState::Restarting => ("restarting", "Stop"),
                _ => ("running", "Stop"),
            };
            if self.hosts[host].is_29() {
                let reason = match container.state {
                    RunState::Paused => "paused and must be unpaused first".to_owned(),
                    _ => format!("{state}: stop the container before removing or force remove"),
                };
                let message = format!("cannot remove container \"{wanted}\": container is {reason}");
                return Err(Refusal::conflict(message));
            }
            return Err(Refusal::conflict(format!(
                "You cannot remove a {state} container {id}. {first} the container before attempting removal or force \
                 remove"
            )));
        }
        self.delete(host, &id, call.flag("v"));
        SimulatedResponse::done()
    }

    /// Removes a container, running or not, and with `volumes` its anonymous volumes.
    pub(in crate::state) fn delete(&mut self, host: usize, id: &str, volumes: bool) {
        if self.hosts[host].containers[id].is_running() {
            self.end(host, id, None);
        }
        self.record_event(host, id, "destroy");
        let change = self.changes;
        let host = &mut self.hosts[host];
        let Some(container) = host.containers.shift_remove(id) else {
            return;
        };
        host.removed.insert(id.to_owned(), (change, container.exit_code));
        let is_anonymous = |name: &&str| name.len() == 64;
        let own = container.mounts.iter().map(|mount| mount.text("Name"));
        for name in own.filter(is_anonymous).filter(|_| volumes) {
            let uses = |mount: &Value| mount.text("Name") == name;
            if !host.containers.values().any(|other| other.mounts.iter().any(uses)) {
                host.volumes.shift_remove(name);
            }
        }
    }

    pub(in crate::state) fn rename_container(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let name = call.parameter("name");
        if name.is_empty() {
            return Err(Refusal::invalid("Neither old nor new names may be empty"));
        }
        let id = self.container_id(host, wanted)?;
        if self.hosts[host].containers[&id].name == name.trim_start_matches('/') {
            return Err(Refusal::invalid(
                "Renaming a container with the same name as its current name",
            ));
        }
        let name = self.free_name(host, name, &id).map_err(|refusal| Refusal {
            message: format!("Error when allocating new name: {}", refusal.message),
            ..refusal
        })?;
        let container = &self.hosts[host].containers[&id];
        let endpoint = self.cluster_endpoint(container).filter(|_| container.is_running());
        if let Some(endpoint) = endpoint {
            let (network, endpoint) = (endpoint.text("NetworkID"), endpoint.text("EndpointID"));
            return Err(Refusal::failed(format!(
                "Could not add service state for endpoint {name} to cluster on rename: cannot create entry in table \
                 endpoint_table with network id {network} and key {endpoint}, already exists"
            )));
        }
        self.hosts[host].containers[&id].name = name;
        self.record_event(host, &id, "rename");
        SimulatedResponse::done()
    }

    pub(in crate::state) fn update_container(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let given = call.json()?;
        let mut update = form("ContainerUpdate", given, self.hosts[host].api)?;
        let warnings = adjust_resources(&mut update)?;
        check_restart_policy(&update["RestartPolicy"])?;
        let id = self.container_id(host, wanted)?;
        let host_config = &mut self.hosts[host].containers[&id].host_config;
        for (name, value) in update.as_object().into_iter().flatten() {
            let is_set = match value {
                Value::Object(policy) => !policy.lacks("Name"),
                Value::Number(number) => number.as_i64() != Some(0),
                Value::Null => false,
                _ => !update.lacks(name),
            };
            if is_set {
                host_config[name] = value.clone();
            }
        }
        let warnings = if warnings.is_empty() {
            Value::Null
        } else {
            json!(warnings)
        };
        SimulatedResponse::ok(json!({ "Warnings": warnings }))
    }

    /// Waits for the end of a container (Engine API: *ContainerWait*).
    pub(in crate::state) fn wait_for_container(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let is_29 = self.hosts[host].is_29();
        let ended = |code: i64| {
            let mut answer = json!({ "StatusCode": code });
            if !is_29 {
                answer["Error"] = Value::Null;
            }
            SimulatedResponse::ok(answer)
        };
        let condition = call.parameter("condition");
        let found = self.container(host, wanted);
        let removed = self.hosts[host].removed.iter();
        let mut removed = removed.filter(|(id, (change, _))| id.starts_with(wanted) && *change >= call.arrived);
        match (found, removed.next()) {
            (Err(_), Some((_, (_, code)))) => ended(*code),
            (Err(refusal), None) => Err(refusal),
            (Ok(container), _) => match condition {
                "next-exit" if container.finished.is_some() && container.ended_with >= call.arrived => {
                    ended(container.exit_code)
                }
                "" | "not-running" if !container.is_running() => ended(container.exit_code),
                _ => Ok(SimulatedResponse::Later),
            },
        }
    }
}
