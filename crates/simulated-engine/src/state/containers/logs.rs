//! Logs of containers. In time, each start writes the words of the container's `echo` commands.

use jiff::Timestamp;

use super::{RunState, SimulatedContainer};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::state::State;
use crate::state::events::time_parameter;

/// The first bytes of a frame of standard output.
const STDOUT: [u8; 4] = [1, 0, 0, 0];
/// The start of the only lines on standard error.
const SAMPLE: &str = "traffic-1 ";

/// Returns a frame of standard output.
pub(super) fn frame(output: &[u8]) -> Vec<u8> {
    let length = u32::try_from(output.len()).unwrap_or_default().to_be_bytes();
    [&STDOUT[..], &length[..], output].concat()
}

impl SimulatedContainer {
    /// Returns the first and the last sample of a router that has had no request.
    fn idle_samples(&self, now: Timestamp) -> Option<[(Timestamp, String); 2]> {
        let started = self.started.filter(|_| self.is_ready_router() && self.log.is_empty())?;
        let number = |at: Timestamp| at.duration_since(started).as_secs() / 30 + 1;
        Some([started, now].map(|at| (at, format!("{SAMPLE}{} host:0,2,900,90,9000,900", number(at)))))
    }

    fn is_ready_router(&self) -> bool {
        self.is_ready() && self.service == "hoist-ingress"
    }

    pub(super) fn write_log(&mut self, at: Timestamp) {
        let words: Vec<&str> = self.command().collect();
        let lines: Vec<String> = match words.as_slice() {
            ["echo", words @ ..] => vec![words.join(" ")],
            [_, option, script, ..] if option.starts_with('-') && option.ends_with('c') => {
                let commands = script.split([';', '\n']).flat_map(|part| part.split("&&"));
                let echoed = commands.filter_map(|command| command.trim().strip_prefix("echo "));
                // Redirections and variables would need a shell.
                let plain = echoed.filter(|text| !text.contains(['>', '|', '$']));
                plain.map(|text| text.replace(['"', '\''], "")).collect()
            }
            _ => Vec::new(),
        };
        self.log.extend(lines.into_iter().map(|line| (at, line)));
    }
}

impl State {
    /// Lets each ready router write a sample with these words, as `provision/ingress/count.awk` does.
    pub fn write_samples(&mut self, mut words: impl FnMut() -> String) {
        let now = self.now;
        for host in 0..self.hosts.len() {
            let all = self.hosts[host]
                .containers
                .iter()
                .filter(|(_, own)| own.is_ready_router());
            for id in Vec::from_iter(all.map(|(id, _)| id.clone())) {
                let log = &mut self.hosts[host].containers[&id].log;
                log.push((now, format!("{SAMPLE}{} {}", log.len() + 1, words())));
            }
        }
    }

    pub(in crate::state) fn task_logs(&self, task: &str, call: &ApiCall) -> ApiResult {
        let found = self.hosts.values().enumerate().find_map(|(index, host)| {
            Some((
                index,
                host.containers.iter().find(|(_, own)| own.task() == Some(task))?.0,
            ))
        });
        let (host, id) = found.ok_or_else(|| Refusal::not_found(format!("task {task} not found")))?;
        self.logs(host, id, call)
    }

    /// Returns the log of a container. With `follow`, the answer comes when the container ends.
    pub(in crate::state) fn logs(&self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let container = self.container(host, wanted)?;
        if call.flag("follow") && matches!(container.state, RunState::Running | RunState::Paused) {
            return Ok(SimulatedResponse::Later);
        }
        let (since, until) = (time_parameter(call, "since"), time_parameter(call, "until"));
        let tail = call.parameter("tail").parse().unwrap_or(usize::MAX);
        let idle = container.idle_samples(self.now);
        let log = idle.as_ref().map_or(&container.log[..], |own| &own[..]);
        let lines = log[log.len().saturating_sub(tail)..].iter();
        let is_wanted =
            |at: &Timestamp| since.is_none_or(|since| *at >= since) && until.is_none_or(|until| *at <= until);
        let mut frames = Vec::new();
        for (at, text) in lines.filter(|(at, _)| call.flag("stdout") && is_wanted(at)) {
            let line = match call.flag("timestamps") {
                true => format!("{at:.9} {text}\n"),
                false => format!("{text}\n"),
            };
            frames.extend(match container.config.flag("Tty") {
                true => line.into_bytes(),
                false if text.starts_with(SAMPLE) => [&[2], &frame(line.as_bytes())[1..]].concat(),
                false => frame(line.as_bytes()),
            });
        }
        Ok(SimulatedResponse::Stream(frames))
    }
}
