//! Commands in containers. A command ends at once. Only the questions of a router get answers, and
//! `cat` writes Swarm secrets and `/etc/hostname`.

use serde_json::{Value, json};

use super::RunState;
use super::ending::exit_code;
use super::logs::frame;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::schema::form;
use crate::state::State;

/// The most bytes in one frame of output. It is small, so that short secrets have several.
const FRAME: usize = 8;

impl State {
    pub(in crate::state) fn create_command(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let command = form("ExecConfig", call.json()?, self.hosts[host].api)?;
        let id = self.container_id(host, wanted)?;
        match self.hosts[host].containers[&id].state {
            RunState::Running => {}
            RunState::Paused => {
                let message = format!("Container {id} is paused, unpause the container before exec");
                return Err(Refusal::conflict(message));
            }
            RunState::Restarting => {
                let message = format!("Container {id} is restarting, wait until the container is running");
                return Err(Refusal::conflict(message));
            }
            RunState::Created | RunState::Exited => {
                return Err(Refusal::conflict(format!("Container {id} is not running")));
            }
        }
        if command.lacks("Cmd") {
            return Err(Refusal::invalid("No exec command specified"));
        }
        let exec = self.ids.of_engine();
        let report = json!({
            "ID": exec, "Running": false, "ExitCode": null, "ContainerID": id,
            "ProcessConfig": {"arguments": command["Cmd"]},
        });
        self.hosts[host].commands.insert(exec.clone(), report);
        Ok(SimulatedResponse::Json(201, json!({ "Id": exec })))
    }

    pub(in crate::state) fn start_command(&mut self, host: usize, exec: &str, call: &ApiCall) -> ApiResult {
        let report = self.command_report(host, exec)?;
        report["ExitCode"] = json!(exit_code(report["ProcessConfig"].texts("arguments")).unwrap_or(0));
        let report = report.clone();
        let output = self.output(host, &report).unwrap_or_default();
        let frames = output.chunks(FRAME).map(frame).collect();
        match call.json()?.flag("Detach") {
            true => Ok(SimulatedResponse::Empty(200)),
            false => Ok(SimulatedResponse::Attached(frames)),
        }
    }

    /// Ends the streams at once, as an engine does after the detach keys.
    pub(in crate::state) fn attach_to_container(&self, host: usize, wanted: &str) -> ApiResult {
        self.container(host, wanted)?;
        Ok(SimulatedResponse::Attached(Vec::new()))
    }

    fn output(&self, host: usize, command: &Value) -> Option<Vec<u8>> {
        let words: Vec<&str> = command["ProcessConfig"].texts("arguments").collect();
        if let ["bash", "-c", _, "ask", questions @ ..] = &words[..] {
            return Some(self.answer_questions(questions));
        }
        if let ["bash", "-c", _, "ready", _, "once"] = &words[..] {
            return Some(self.unserved(host).into_bytes());
        }
        if let ["getent", _, name] = &words[..] {
            return Some(self.resolve(name).into_bytes());
        }
        let ["cat" | "/bin/cat", paths @ ..] = &words[..] else {
            return None;
        };
        let container = self.hosts[host].containers.get(command.text("ContainerID"))?;
        let contents = paths.iter().map(|path| match *path {
            "/proc/meminfo" => Some(b"MemAvailable: 1000000 kB\n".into()),
            "/etc/hostname" => Some(format!("{}\n", container.config.text("Hostname")).into_bytes()),
            _ => self.mounted_secret(container.task()?, path.strip_prefix("/run/secrets/")?),
        });
        Some(contents.collect::<Option<Vec<_>>>()?.concat())
    }

    pub(in crate::state) fn inspect_command(&mut self, host: usize, exec: &str) -> ApiResult {
        let report = self.command_report(host, exec)?.clone();
        SimulatedResponse::ok(report)
    }

    fn command_report(&mut self, host: usize, exec: &str) -> Result<&mut Value, Refusal> {
        let found = self.hosts[host].commands.get_mut(exec);
        found.ok_or_else(|| Refusal::not_found(format!("No such exec instance: {exec}")))
    }
}
