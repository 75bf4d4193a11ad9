//! Reads the log of each container, and continues it where it has stopped.

use futures_util::stream::once;
use futures_util::{FutureExt, StreamExt};
use tokio::time::Instant;

use super::Logs;
use super::replicas::{LoggedReplica, Run};
use super::requests::AccessLog;
use super::routers::RouterLines;
use crate::event::Event;
use hoist_engine::error::cause_chain;
use hoist_engine::log_cursor::LogCursor;
use hoist_engine::logs::merge::AdmittedLine;
use hoist_engine::logs::{LogLine, LogOptions, log_name};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{EngineError, labels};

/// The log of one container.
pub(super) struct LogSource {
    pub(super) name: String,
    pub(super) container: ObservedContainer,
    cursor: LogCursor,
    /// The latest run of the container whose log was read or is being read.
    pub(super) run: Run,
    pub(super) is_open: bool,
    /// The log driver keeps no readable log, or the container no longer exists.
    is_closed: bool,
}

pub(super) enum LogEvent {
    /// The last line from before `--follow` started.
    Earlier(Option<LogLine>),
    Line(AdmittedLine),
    Failed(EngineError),
    Ended,
}

impl Logs<'_> {
    /// Starts or continues to read the log of a replica. Returns whether the replica has run since
    /// the last list, even if it has stopped by now.
    pub(super) fn continue_reading(&mut self, replica: LoggedReplica) -> bool {
        let id = replica.container.id.clone();
        let Some(source) = self.sources.get_mut(&id) else {
            self.begin(replica, false);
            return true;
        };
        let has_run = source.run != replica.run;
        if source.is_open || (!has_run && replica.run != Run::Running) {
            return false;
        }
        source.run = replica.run;
        if !source.is_closed {
            let options = LogOptions {
                since: source.cursor.resume().max(self.options.since),
                tail: None,
                ..self.options.clone()
            };
            self.read(&id, options, false);
        }
        has_run
    }

    pub(super) fn begin(&mut self, replica: LoggedReplica, is_initial: bool) {
        let id = replica.container.id.clone();
        let source = LogSource {
            name: log_name(&replica.container),
            container: replica.container,
            cursor: LogCursor::default(),
            run: replica.run,
            is_open: false,
            is_closed: false,
        };
        self.sources.insert(id.clone(), source);
        let options = LogOptions {
            tail: self.options.tail.filter(|_| is_initial),
            ..self.options.clone()
        };
        self.read(&id, options, is_initial && self.options.follow);
    }

    fn read(&mut self, id: &str, options: LogOptions, has_backlog: bool) {
        let Some(source) = self.sources.get_mut(id) else {
            return;
        };
        let Some(engine) = self.pool.engines.hosts.get(&source.container.host) else {
            return;
        };
        source.is_open = true;
        let options = LogOptions {
            // The cursor needs the timestamps, even if they are not shown.
            timestamps: true,
            ..options
        };
        let space = self.merge.open(id);
        let to_event = move |line: Result<LogLine, EngineError>| {
            let space = space.clone();
            async move {
                match line {
                    Ok(line) => LogEvent::Line(space.admit(line).await),
                    Err(error) => LogEvent::Failed(error),
                }
            }
        };
        let of_routers = self.access.as_ref().map_or(RouterLines::All, AccessLog::lines);
        let open = |options: &LogOptions| match source.container.labels.contains_key(labels::SERVED_ROUTES) {
            true => of_routers.read(engine, &source.container, options),
            false => engine.container_logs(&source.container, options),
        };
        let mut events = open(&options).then(to_event).boxed();
        if has_backlog {
            let last = LogOptions {
                follow: false,
                tail: Some(1),
                ..options
            };
            let earlier = open(&last);
            // Ignore errors here, because the next request reports them.
            let earlier = earlier.fold(None, |last: Option<LogLine>, line| async move { line.ok().or(last) });
            events = once(earlier.map(LogEvent::Earlier)).chain(events).boxed();
            self.merge.expect_backlog(id, Some(jiff::Timestamp::MAX));
        }
        let id = id.to_owned();
        let with_id = events
            .chain(once(async { LogEvent::Ended }))
            .map(move |event| (id.clone(), event));
        self.streams.push(with_id.boxed());
    }

    /// Processes an event of a log.
    pub(super) fn handle_event(&mut self, id: &str, event: LogEvent) {
        let Some(source) = self.sources.get_mut(id) else { return };
        match event {
            // Even if no earlier lines are shown, the last one is needed to continue after a
            // restart.
            LogEvent::Earlier(Some(line)) if self.options.tail == Some(0) => {
                source.cursor.pass(&line);
                self.merge.expect_backlog(id, None);
            }
            LogEvent::Earlier(line) => self.merge.expect_backlog(id, line.and_then(|line| line.timestamp)),
            LogEvent::Line(mut admitted) => {
                admitted.line.source.clone_from(&source.name);
                if source.cursor.pass(&admitted.line) {
                    self.merge.push(id, admitted);
                }
            }
            LogEvent::Ended => {
                self.merge.close(id);
                source.is_open = false;
                let is_awaited = self.may_restart();
                self.ended = Some(Instant::now());
                // Do this only for the first of several logs that end, because each call restarts
                // the interval.
                if self.options.follow && !is_awaited {
                    self.list_again(!self.silent.is_empty());
                }
            }
            LogEvent::Failed(error) => {
                let gone = error.is_not_found() || error.is_conflict();
                let unreadable = error.is_not_implemented();
                source.is_closed = source.is_closed || gone || unreadable;
                // When following, the log continues once the engine answers again. `warn_of_silent`
                // reports the unreachable host.
                let continues = self.options.follow && error.is_unreachable();
                if continues {
                    source.run = Run::Running;
                } else if error.is_unreachable() {
                    self.failures.push(error);
                } else if !gone {
                    let container = &source.container;
                    let service = container.labels.get(labels::SERVICE).unwrap_or(&container.name).clone();
                    self.warn_of_log(&service, &error, unreadable);
                }
            }
        }
    }

    /// Warns about an unreadable log, once for all replicas of a service.
    fn warn_of_log(&mut self, service: &str, error: &EngineError, unreadable: bool) {
        let reason = match error {
            EngineError::Call { message, .. } => message.clone(),
            other => cause_chain(other),
        };
        let message = format!("the log of service `{service}` cannot be read: {reason}");
        if self.warnings.insert(message.clone()) {
            let hint = "check `logging.driver` of the service: it sets where its logs go";
            self.operator.events.emit(Event::Warning {
                message,
                hint: unreadable.then(|| hint.to_owned()),
            });
        }
    }
}
