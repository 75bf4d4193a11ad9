//! Logs of containers. In time, each start writes the words of the container's `echo` commands.

use jiff::Timestamp;

use super::{RunState, SimulatedContainer};
use crate::call::{ApiCall, ApiResult, SimulatedResponse};
use crate::fields::Fields;
use crate::state::State;
use crate::state::events::time_parameter;

/// The first bytes of a frame of standard output.
const STDOUT: [u8; 4] = [1, 0, 0, 0];

/// Returns a frame of standard output.
pub(super) fn frame(output: &[u8]) -> Vec<u8> {
    let length = u32::try_from(output.len()).unwrap_or_default().to_be_bytes();
    [&STDOUT[..], &length[..], output].concat()
}

impl SimulatedContainer {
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
    /// Returns the log of a container. With `follow`, the answer comes when the container ends.
    pub(in crate::state) fn logs(&self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let container = self.container(host, wanted)?;
        if call.flag("follow") && matches!(container.state, RunState::Running | RunState::Paused) {
            return Ok(SimulatedResponse::Later);
        }
        let (since, until) = (time_parameter(call, "since"), time_parameter(call, "until"));
        let tail = call.parameter("tail").parse().unwrap_or(usize::MAX);
        let lines = container.log[container.log.len().saturating_sub(tail)..].iter();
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
                false => frame(line.as_bytes()),
            });
        }
        Ok(SimulatedResponse::Stream(frames))
    }
}
