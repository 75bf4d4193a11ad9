//! Reads the logs of containers as streams of lines. The caller merges the streams of several
//! containers.

#[doc(hidden)]
pub mod merge;

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::Method;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use jiff::Timestamp;

use super::log_frames::{LineReader, RawLine};
use crate::error::EngineError;
use crate::state::labels;
use crate::state::observation::ObservedContainer;
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, empty_body};

/// One line of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// The service's name in the Compose file, if known.
    pub service: Option<String>,
    /// The container's name, or `SERVICE.SLOT` for a task (`SERVICE.HOST` for a global service).
    pub source: String,
    /// The container's host; empty if unknown.
    pub host: String,
    /// Whether the line was written to stderr. Always `false` for a container with a terminal.
    pub stderr: bool,
    /// Set only with [`LogOptions::timestamps`].
    pub timestamp: Option<Timestamp>,
    /// The text without its line break.
    pub text: String,
}

/// Selects the lines of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogOptions {
    /// Whether to wait for new lines after the existing ones.
    pub follow: bool,
    /// Maximum number of last lines of each container; `None` for all lines.
    pub tail: Option<u64>,
    /// Only lines from this time on; `None` for the start of the log.
    pub since: Option<Timestamp>,
    /// Only lines up to this time; `None` for the end of the log.
    pub until: Option<Timestamp>,
    /// Whether to read the engine's timestamps, which [`LogLine::timestamp`] then contains.
    pub timestamps: bool,
}

/// Returns the options for ever longer ends of a log, and then for all of it. With `since`, an engine would
/// read all its files.
#[doc(hidden)]
pub fn growing_tails(first: u64) -> impl Iterator<Item = LogOptions> {
    let tails = std::iter::successors(Some(first.max(1)), |own| (*own < 30_000).then(|| own * 4));
    tails.map(Some).chain([None]).map(|tail| LogOptions {
        tail,
        timestamps: true,
        ..LogOptions::default()
    })
}

/// The lines of one log. Ends when the output ends. With `follow`, it ends when the container stops,
/// even if the container is started again.
pub type LogStream = BoxStream<'static, Result<LogLine, EngineError>>;

impl Engine {
    /// Returns the log of a container of this engine.
    pub fn container_logs(&self, container: &ObservedContainer, options: &LogOptions) -> LogStream {
        let writer = LineOrigin {
            service: container.labels.get(labels::SERVICE).cloned(),
            source: replica_name(container),
            host: container.host.clone(),
        };
        self.lines(&format!("containers/{}", container.id), options, writer)
    }

    /// Returns the log of a container whose service is unknown, by id or name.
    pub fn logs_of(&self, container: &str, options: &LogOptions) -> LogStream {
        self.lines(&format!("containers/{container}"), options, self.origin(container))
    }

    /// Returns the log of a task on any host, through a manager. It may never end.
    pub fn task_logs(&self, task: &str, options: &LogOptions) -> LogStream {
        self.lines(&format!("tasks/{task}"), options, self.origin(task))
    }

    fn origin(&self, source: &str) -> LineOrigin {
        LineOrigin {
            service: None,
            source: source.to_owned(),
            host: self.name.clone(),
        }
    }

    fn lines(&self, owner: &str, options: &LogOptions, writer: LineOrigin) -> LogStream {
        let target = RequestTarget::new(format!("/{owner}/logs"))
            .with("stdout", "1")
            .with("stderr", "1")
            .with_flag("follow", options.follow)
            .with_flag("timestamps", options.timestamps)
            .with_some("since", options.since.map(time_parameter).as_deref())
            .with_some("until", options.until.map(time_parameter).as_deref())
            .with(
                "tail",
                &options.tail.map_or_else(|| "all".to_owned(), |lines| lines.to_string()),
            );
        let reader = LineReader::new(options.timestamps);
        let engine = self.clone();
        let begun = async move {
            // Some engines respond only when there is a line, so effectively there is no time
            // limit.
            let timeout = Some(std::time::Duration::from_secs(u64::from(u32::MAX)));
            let answer = engine
                .request(READ_LOG, Method::GET, target, &[], empty_body(), timeout)
                .await?;
            Ok(LogReadState {
                engine,
                body: Some(answer.into_body()),
                reader,
                writer,
            })
        };
        stream::once(begun)
            .map(|begun: Result<LogReadState, EngineError>| match begun {
                Ok(reading) => stream::unfold(reading, LogReadState::next).boxed(),
                Err(error) => stream::once(async move { Err(error) }).boxed(),
            })
            .flatten()
            .boxed()
    }
}

const READ_LOG: &str = "read a log";

/// Returns a replica's name as `hoist ps` shows it: `SERVICE.SLOT` for a task, `SERVICE.HOST` for a
/// global service, otherwise the container's name.
pub fn replica_name(container: &ObservedContainer) -> String {
    let task = container.labels.get(labels::TASK_NAME);
    match (task, container.number(), container.labels.get(labels::SERVICE)) {
        (Some(_), Some(number), Some(service)) => format!("{service}.{number}"),
        (Some(_), None, Some(service)) => format!("{service}.{}", container.host),
        _ => container.name.clone(),
    }
}

/// Returns a replica's name before its log lines: like [`replica_name`], but `web-1` instead of
/// `shop-web-1`.
pub fn log_name(container: &ObservedContainer) -> String {
    let project = container.labels.get(labels::PROJECT).map_or("", String::as_str);
    let short = ['-', '_'].into_iter().find_map(|separator| {
        let short = format!("{}{separator}{}", container.service(), container.number()?);
        (container.name == format!("{project}{separator}{short}")).then_some(short)
    });
    short.unwrap_or_else(|| replica_name(container))
}

/// Formats a time as the Engine API expects it.
pub(super) fn time_parameter(time: Timestamp) -> String {
    format!("{}.{:09}", time.as_second(), time.subsec_nanosecond())
}

struct LogReadState {
    engine: Engine,
    /// `None` after the end of the response.
    body: Option<Incoming>,
    reader: LineReader,
    writer: LineOrigin,
}

impl LogReadState {
    async fn next(mut self) -> Option<(Result<LogLine, EngineError>, LogReadState)> {
        loop {
            if let Some(line) = self.reader.next() {
                let line = match line.from_engine {
                    true => Err(self.engine.refused(READ_LOG, None, &line.text)),
                    false => Ok(self.writer.sign(line)),
                };
                return Some((line, self));
            }
            let body = self.body.as_mut()?;
            match body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(bytes) = frame.into_data() {
                        self.reader.push(&bytes);
                    }
                }
                Some(Err(error)) => {
                    self.body = None;
                    return Some((Err(self.engine.unreachable(error)), self));
                }
                None => {
                    self.body = None;
                    self.reader.finish();
                }
            }
        }
    }
}

/// The origin of a line.
struct LineOrigin {
    service: Option<String>,
    source: String,
    host: String,
}

impl LineOrigin {
    fn sign(&self, line: RawLine) -> LogLine {
        LogLine {
            service: self.service.clone(),
            source: self.source.clone(),
            host: self.host.clone(),
            stderr: line.stderr,
            timestamp: line.timestamp,
            text: line.text,
        }
    }
}
