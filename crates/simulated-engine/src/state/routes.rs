//! Finds the handler for a call by its method and its path in the Engine API.

use super::State;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};

impl State {
    pub(super) fn route(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        if self.hosts[host].condition.is_stopped {
            return Err(Refusal::unavailable("the simulated host is stopped"));
        }
        if let Some(answer) = self.prepared_answer(host, call) {
            return answer;
        }
        let path: Vec<&str> = call.path.iter().map(String::as_str).collect();
        match (call.method.as_str(), path.as_slice()) {
            ("GET" | "HEAD", ["_ping"]) => Ok(SimulatedResponse::Stream(b"OK".to_vec())),
            ("GET", ["version"]) => self.version(host),
            ("GET", ["info"]) => self.info(host),
            ("GET", ["events"]) => self.list_events(host, call),
            (_, ["containers" | "exec", ..]) => self.container_route(host, call, &path),
            (_, ["images" | "distribution", ..]) => self.image_route(host, call, &path),
            ("GET", ["volumes"]) => self.list_volumes(host, call),
            ("POST", ["volumes", "create"]) => self.create_volume(host, call),
            ("GET", ["volumes", name]) => SimulatedResponse::ok(self.volume_report(host, name)?),
            ("DELETE", ["volumes", name]) => self.remove_volume(host, name, call),
            ("GET", ["networks"]) => self.list_networks(host, call),
            ("POST", ["networks", "create"]) => self.create_network(host, call),
            ("GET", ["networks", name]) => self.inspect_network(host, name),
            ("DELETE", ["networks", name]) => self.remove_network(host, name),
            ("POST", ["networks", name, "connect"]) => self.connect(host, name, call),
            ("POST", ["networks", name, "disconnect"]) => self.disconnect(host, name, call),
            ("GET", ["tasks", task, "logs"]) => self.task_logs(task, call),
            (_, ["swarm" | "nodes" | "services" | "tasks" | "configs" | "secrets", ..]) => {
                self.cluster_route(host, call, &path)
            }
            _ => Err(unknown(call)),
        }
    }

    fn container_route(&mut self, host: usize, call: &ApiCall, path: &[&str]) -> ApiResult {
        match (call.method.as_str(), path) {
            ("GET", ["containers", "json"]) => self.list_containers(host, call),
            ("POST", ["containers", "create"]) => self.create_container(host, call),
            ("GET", ["containers", name, "json"]) => self.inspect_container(host, name),
            ("POST", ["containers", name, "start"]) => self.start_container(host, name),
            ("GET", ["containers", name, "stats"]) => self.measure_container(host, name),
            ("POST", ["containers", name, "stop"]) => self.stop_container(host, name, call),
            ("POST", ["containers", name, "kill"]) => self.kill_container(host, name, call),
            ("POST", ["containers", name, "pause"]) => self.pause_container(host, name, true),
            ("POST", ["containers", name, "unpause"]) => self.pause_container(host, name, false),
            ("POST", ["containers", name, "rename"]) => self.rename_container(host, name, call),
            ("POST", ["containers", name, "update"]) => self.update_container(host, name, call),
            ("POST", ["containers", name, "wait"]) => self.wait_for_container(host, name, call),
            ("POST", ["containers", name, "attach"]) => self.attach_to_container(host, name),
            ("GET", ["containers", name, "logs"]) => self.logs(host, name, call),
            ("PUT", ["containers", name, "archive"]) => self.upload(host, name, call),
            ("GET" | "HEAD", ["containers", name, "archive"]) => self.download(host, name, call),
            ("POST", ["containers", name, "exec"]) => self.create_command(host, name, call),
            ("DELETE", ["containers", name]) => self.remove_container(host, name, call),
            ("POST", ["exec", id, "start"]) => self.start_command(host, id, call),
            ("GET", ["exec", id, "json"]) => self.inspect_command(host, id),
            _ => Err(unknown(call)),
        }
    }

    /// Finds the handler for a call about images, whose names can contain slashes.
    fn image_route(&mut self, host: usize, call: &ApiCall, path: &[&str]) -> ApiResult {
        match (call.method.as_str(), path) {
            ("GET", ["images", "json"]) => self.list_images(host, call),
            ("POST", ["images", "create"]) => self.create_image(host, call),
            ("POST", ["images", "load"]) => self.load_image(host, call),
            ("GET", ["images", name @ .., "json"]) => self.inspect_image(host, &name.join("/"), call),
            ("GET", ["images", name @ .., "history"]) => self.image_history(host, &name.join("/")),
            ("GET", ["images", name @ .., "get"]) => self.export_image(host, &name.join("/")),
            ("POST", ["images", name @ .., "tag"]) => self.tag_image(host, &name.join("/"), call),
            ("DELETE", ["images", name @ ..]) => self.remove_image(host, &name.join("/"), call),
            ("GET", ["distribution", name @ .., "json"]) => self.distribution(&name.join("/")),
            _ => Err(unknown(call)),
        }
    }
}

pub(super) fn unknown(call: &ApiCall) -> Refusal {
    Refusal::not_simulated(format!("the call {} /{}", call.method, call.path.join("/")))
}
