//! Converts the progress of BuildKit to lines, in the format of `docker build --progress plain`.

use std::collections::{HashSet, VecDeque};

use bollard_buildkit_proto::google::protobuf::Timestamp;
use bollard_buildkit_proto::moby::buildkit::v1::{StatusResponse, Vertex, VertexLog};
use indexmap::IndexMap;

use crate::build::image::KEPT_LINES;

/// Output without a line break is cut after this many bytes.
const LONGEST_LINE: usize = 64 * 1024;
/// Shorter lines of a secret, such as `{`, also occur in ordinary output.
const SHORTEST_SECRET: usize = 6;

/// The steps of a build. They can run at the same time, so each line has the number of its step.
pub(super) struct Progress<F> {
    /// By digest, in the order of their start.
    steps: IndexMap<String, Step>,
    secrets: Vec<String>,
    print: F,
}

#[derive(Default)]
struct Step {
    started: f64,
    /// The time of the last output.
    written: f64,
    is_done: bool,
    has_failed: bool,
    finished_transfers: HashSet<String>,
    unfinished_line: Vec<u8>,
    kept: VecDeque<String>,
}

impl<F: FnMut(String)> Progress<F> {
    pub(super) fn new<'a>(secrets: impl Iterator<Item = &'a Vec<u8>>, print: F) -> Self {
        let lines = secrets.flat_map(|secret| secret.split(|byte| *byte == b'\n'));
        let lines = lines.map(|line| String::from_utf8_lossy(line).trim().to_owned());
        Progress {
            steps: IndexMap::new(),
            secrets: lines.filter(|line| line.len() >= SHORTEST_SECRET).collect(),
            print,
        }
    }

    pub(super) fn update(&mut self, update: &StatusResponse) {
        for vertex in &update.vertexes {
            if vertex.started.is_some() && !self.steps.contains_key(&vertex.digest) {
                let step = Step {
                    started: seconds(vertex.started),
                    ..Step::default()
                };
                let (index, _) = self.steps.insert_full(vertex.digest.clone(), step);
                self.line(index, &vertex.name);
            }
        }
        for status in update.statuses.iter().filter(|status| status.completed.is_some()) {
            if let Some((index, _, step)) = self.steps.get_full_mut(&status.vertex)
                && step.finished_transfers.insert(status.id.clone())
            {
                match status.current {
                    0 => self.line(index, &format!("{} done", status.id)),
                    bytes => self.line(index, &format!("{} {bytes} B done", status.id)),
                }
            }
        }
        update.logs.iter().for_each(|log| self.output(log));
        for warning in &update.warnings {
            let index = self.steps.get_index_of(&warning.vertex).unwrap_or_default();
            self.line(index, &format!("WARN: {}", String::from_utf8_lossy(&warning.short)));
        }
        for vertex in update.vertexes.iter().filter(|vertex| vertex.completed.is_some()) {
            self.end(vertex);
        }
    }

    /// Returns the last output of the step that has failed, or its name if it has none.
    pub(super) fn finish(mut self) -> Vec<String> {
        (0..self.steps.len()).for_each(|index| self.end_line(index));
        let failed = self.steps.into_values().find(|step| step.has_failed);
        failed.map(|step| step.kept.into()).unwrap_or_default()
    }

    fn end(&mut self, vertex: &Vertex) {
        let Some((index, _, step)) = self.steps.get_full_mut(&vertex.digest) else {
            return;
        };
        let was_done = std::mem::replace(&mut step.is_done, true);
        let text = match vertex.error.as_str() {
            "" if was_done => return,
            "" if vertex.cached => "CACHED".to_owned(),
            "" => format!("DONE {:.1}s", seconds(vertex.completed) - step.started),
            error if error.ends_with("context canceled") => "CANCELED".to_owned(),
            error => {
                // A cache that cannot be imported is an error that does not end the build.
                step.has_failed = !vertex.name.starts_with("importing cache");
                if step.kept.is_empty() && step.unfinished_line.is_empty() {
                    step.kept.push_back(vertex.name.clone());
                }
                format!("ERROR: {error}")
            }
        };
        self.end_line(index);
        self.line(index, &text);
    }

    fn output(&mut self, log: &VertexLog) {
        let Some(index) = self.steps.get_index_of(&log.vertex) else {
            return;
        };
        self.steps[index].written = seconds(log.timestamp);
        for part in log.msg.split_inclusive(|byte| *byte == b'\n') {
            let line = &mut self.steps[index].unfinished_line;
            line.extend_from_slice(part);
            if part.ends_with(b"\n") || line.len() > LONGEST_LINE {
                self.end_line(index);
            }
        }
    }

    fn end_line(&mut self, index: usize) {
        let step = &mut self.steps[index];
        let bytes = std::mem::take(&mut step.unfinished_line);
        let line = String::from_utf8_lossy(&bytes).trim_end().to_owned();
        let line = self
            .secrets
            .iter()
            .fold(line, |line, secret| line.replace(secret, "***"));
        if line.is_empty() {
            return;
        }
        let text = format!("{:.3} {line}", (step.written - step.started).max(0.0));
        if step.kept.len() == KEPT_LINES {
            step.kept.pop_front();
        }
        step.kept.push_back(line);
        self.line(index, &text);
    }

    fn line(&mut self, index: usize, text: &str) {
        (self.print)(format!("#{} {text}", index + 1));
    }
}

fn seconds(time: Option<Timestamp>) -> f64 {
    time.map_or(0.0, |time| time.seconds as f64 + f64::from(time.nanos) / 1e9)
}

/// Removes the names of BuildKit's layers, which older engines put before the reason of a failure.
pub(super) fn plain_reason(message: &str) -> String {
    let noise = [
        "failed to solve with frontend dockerfile.v0: ",
        "failed to create LLB definition: ",
        "failed to build LLB: ",
        "rpc error: code = Unknown desc = ",
        "rpc error: code = NotFound desc = ",
    ];
    noise
        .iter()
        .fold(message.to_owned(), |text, words| text.replace(words, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_keeps_the_output_of_its_step_without_secrets() {
        let time = Some(Timestamp::default());
        let vertex = |name: &str, error: &str| Vertex {
            digest: name.to_owned(),
            name: name.to_owned(),
            started: time,
            completed: time.filter(|_| !error.is_empty()),
            error: error.to_owned(),
            ..Vertex::default()
        };
        let log = |name: &str, text: &str| VertexLog {
            vertex: name.to_owned(),
            msg: text.into(),
            ..VertexLog::default()
        };
        let mut lines = Vec::new();
        let secrets = [b"hunter22\n".to_vec()];
        let mut progress = Progress::new(secrets.iter(), |line| lines.push(line));
        progress.update(&StatusResponse {
            vertexes: vec![vertex("a", ""), vertex("b", "")],
            logs: vec![log("b", "login hun"), log("a", "other\n"), log("b", "ter22\nlast")],
            ..StatusResponse::default()
        });
        progress.update(&StatusResponse {
            vertexes: vec![vertex("a", "context canceled"), vertex("b", "exit code: 1")],
            ..StatusResponse::default()
        });
        assert_eq!(progress.finish(), ["login ***", "last"]);
        assert_eq!(
            lines.join("|"),
            "#1 a|#2 b|#1 0.000 other|#2 0.000 login ***|#1 CANCELED|#2 0.000 last|#2 ERROR: exit code: 1"
        );
    }
}
