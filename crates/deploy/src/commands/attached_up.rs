//! Follows each run of a project's containers from its start to its exit code, for an attached
//! `up`.
//!
//! Events of the engines drive it. The periodic lists of `logs --follow` would miss the exit code
//! of a container that restarts at once, and the order of two exits.

use std::cell::Cell;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::task::Poll;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{BoxStream, SelectAll};
use jiff::Timestamp;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::commands::selection::{Replica, Selection, unless_failed};
use crate::error::DeployError;
use crate::event::{Events, HookLine};
use crate::operator::Operator;
use crate::pool::Pool;
use crate::steps::containers::final_name;
use hoist_engine::activity::ContainerEvent;
use hoist_engine::log_cursor::LogCursor;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{EngineError, LogLine, LogOptions, LogStream};

/// How long the project must be idle before following ends. Another command may be restarting a
/// container.
const IDLE: Duration = Duration::from_millis(700);
/// How long to wait for the next line of a container that has exited.
const LAST_LINES: Duration = Duration::from_secs(3);

/// Output or an exit of a container.
pub enum ContainerReport {
    Line(LogLine),
    /// A line of output of one of its hooks.
    Hook(String),
    /// Follows the last line of the run.
    Exited(i64),
}

/// The progress of the command that starts the containers.
#[derive(Default)]
pub struct Phases {
    /// The command starts no further containers.
    pub started: CancellationToken,
    /// The command ends although containers still run.
    pub leaving: CancellationToken,
    /// A changed file may start containers again, so following continues even if none runs.
    pub watching: Cell<bool>,
}

/// The runs of the containers of some services.
pub struct Runs {
    selection: Selection,
    /// The services whose output is reported.
    shown: BTreeSet<String>,
    /// Following ends when none of these services runs.
    awaited: BTreeSet<String>,
    pool: Pool,
    events: Events,
    /// Log lines before this time belong to earlier runs of the containers.
    since: Timestamp,
    changes: SelectAll<BoxStream<'static, Result<ContainerEvent, EngineError>>>,
    known: HashMap<String, TrackedReplica>,
    logs: VecDeque<(String, LogStream)>,
}

struct TrackedReplica {
    replica: Replica,
    cursor: LogCursor,
    is_running: bool,
}

impl Runs {
    /// Connects to the engines. `earlier` is the time since the start of the command.
    ///
    /// # Errors
    ///
    /// An engine does not answer.
    pub async fn open(
        project: &Selection,
        (shown, awaited): (&BTreeSet<String>, &BTreeSet<String>),
        earlier: Duration,
        operator: &Operator,
    ) -> Result<Runs, DeployError> {
        let pool = Box::pin(project.connect(operator)).await?;
        let (mut changes, mut since) = (SelectAll::new(), Timestamp::MAX);
        for engine in pool.engines.hosts.values() {
            // The clock of this machine may differ.
            let clock = engine.info().await?.system_time;
            let now = clock.and_then(|time| time.parse().ok()).unwrap_or_else(Timestamp::now);
            since = since.min(now.checked_sub(earlier).unwrap_or(now));
            changes.push(engine.events_with_label(&project.label(), Some(now), None));
        }
        Ok(Runs {
            selection: Selection {
                services: shown.union(awaited).cloned().collect(),
                ..project.clone()
            },
            shown: shown.clone(),
            awaited: awaited.clone(),
            pool,
            events: operator.events.clone(),
            since,
            changes,
            known: HashMap::new(),
            logs: VecDeque::new(),
        })
    }

    /// Reports output and exits until the awaited services have ended.
    ///
    /// # Errors
    ///
    /// The connection to an engine is lost.
    pub async fn follow(
        mut self,
        phases: &Phases,
        mut hooks: UnboundedReceiver<HookLine>,
        mut report: impl FnMut(&ObservedContainer, ContainerReport),
    ) -> Result<(), DeployError> {
        let (mut is_complete, mut is_leaving) = (false, false);
        let mut next_check = Instant::now();
        loop {
            tokio::select! {
                biased;
                Some(change) = self.changes.next() => {
                    if self.apply(change?, &mut report).await? && !is_leaving {
                        next_check = Instant::now() + IDLE;
                    }
                }
                Some(line) = hooks.recv() => {
                    let container = self.known.get(&line.container).map(|known| &known.replica.container);
                    if let Some(container) = container.filter(|found| self.shown.contains(found.service())) {
                        report(container, ContainerReport::Hook(line.text));
                    }
                }
                () = phases.started.cancelled(), if !is_complete => {
                    is_complete = true;
                    self.add_unchanged(&mut report).await?;
                    next_check = Instant::now() + IDLE;
                }
                () = phases.leaving.cancelled(), if !is_leaving => is_leaving = true,
                () = sleep_until(next_check), if is_complete => {
                    if is_leaving || !phases.watching.get() && self.has_ended().await? {
                        return Ok(());
                    }
                    next_check = Instant::now() + IDLE;
                }
                (id, line) = next_line(&mut self.logs) => self.pass(&id, line, &mut report),
            }
        }
    }

    /// Processes an event. Returns whether a run began or ended.
    async fn apply(
        &mut self,
        change: ContainerEvent,
        report: &mut impl FnMut(&ObservedContainer, ContainerReport),
    ) -> Result<bool, DeployError> {
        let id = change.id;
        match change.action.as_str() {
            "start" => {
                // The labels in an event include those of the image, which anyone can set.
                let Some(replica) = self.list().await?.into_iter().find(|found| found.container.id == id) else {
                    return Ok(false);
                };
                self.begin(replica);
            }
            "die" => {
                let code = change.attributes.get("exitCode").and_then(|code| code.parse().ok());
                self.end(&id, code.unwrap_or(-1), Some(change.at), report).await;
            }
            "destroy" => return Ok(self.known.remove(&id).is_some()),
            _ => return Ok(false),
        }
        Ok(self.known.contains_key(&id))
    }

    /// Adds the containers whose start was not seen: those that run, and the newest one of each
    /// service that has ended.
    async fn add_unchanged(
        &mut self,
        report: &mut impl FnMut(&ObservedContainer, ContainerReport),
    ) -> Result<(), DeployError> {
        let mut replicas = self.list().await?;
        replicas.sort_by_key(|found| (!found.container.is_running(), -found.container.created));
        let mut services = BTreeSet::new();
        for replica in replicas {
            let id = replica.container.id.clone();
            let is_first = services.insert(replica.container.service().to_owned());
            if self.known.contains_key(&id) {
                continue;
            }
            if replica.container.is_running() {
                self.begin(replica);
            } else if is_first && replica.container.state == "exited" && self.pool.engines.manager.is_some() {
                // On a pool, following begins only after `up`.
                let state = replica.engine.inspect_container(&id).await?.state.unwrap_or_default();
                self.begin(replica);
                self.end(&id, state.exit_code.unwrap_or(-1), None, report).await;
            }
        }
        Ok(())
    }

    async fn list(&self) -> Result<Vec<Replica>, DeployError> {
        let found = self.selection.find(&self.pool).await?;
        unless_failed(found.silent).map(|()| found.replicas)
    }

    async fn has_ended(&self) -> Result<bool, DeployError> {
        let is_awaited = |replica: &Replica| self.awaited.contains(replica.container.service());
        let is_connected = self.changes.len() == self.pool.engines.hosts.len();
        if is_connected
            && self
                .known
                .values()
                .any(|known| known.is_running && is_awaited(&known.replica))
        {
            return Ok(false);
        }
        // The engine may be about to restart a container.
        Ok(!self
            .list()
            .await?
            .iter()
            .any(|found| is_awaited(found) && found.container.is_running()))
    }

    fn begin(&mut self, mut replica: Replica) {
        replica.container.name = final_name(&replica.container.name).to_owned();
        let id = replica.container.id.clone();
        let mut cursor = self.known.remove(&id).map(|known| known.cursor).unwrap_or_default();
        self.logs.retain(|(other, _)| *other != id);
        if self.shown.contains(replica.container.service()) {
            let options = LogOptions {
                follow: true,
                timestamps: true,
                since: cursor.resume().max(Some(self.since)),
                ..LogOptions::default()
            };
            self.logs
                .push_back((id.clone(), replica.engine.container_logs(&replica.container, &options)));
        }
        self.known.insert(
            id,
            TrackedReplica {
                replica,
                cursor,
                is_running: true,
            },
        );
    }

    /// Reports the last lines of a run and its exit code.
    async fn end(
        &mut self,
        id: &str,
        code: i64,
        at: Option<Timestamp>,
        report: &mut impl FnMut(&ObservedContainer, ContainerReport),
    ) {
        let open = self.logs.iter().position(|(other, _)| other == id);
        if let Some((_, mut log)) = open.and_then(|index| self.logs.remove(index)) {
            while let Ok(Some(line)) = timeout(LAST_LINES, log.next()).await {
                // A log that was opened late may already contain lines of the container's next run.
                let is_later = at.is_some() && line.as_ref().is_ok_and(|line| line.timestamp > at);
                if is_later && self.started_after(id, at).await {
                    break;
                }
                self.pass(id, line, report);
            }
        }
        if let Some(known) = self.known.get_mut(id).filter(|known| known.is_running) {
            known.is_running = false;
            report(&known.replica.container, ContainerReport::Exited(code));
        }
    }

    async fn started_after(&self, id: &str, exit: Option<Timestamp>) -> bool {
        let Some(known) = self.known.get(id) else { return false };
        let found = known.replica.engine.inspect_container(id).await;
        found
            .ok()
            .and_then(|found| found.state?.started_at?.parse::<Timestamp>().ok())
            > exit
    }

    fn pass(
        &mut self,
        id: &str,
        line: Result<LogLine, EngineError>,
        report: &mut impl FnMut(&ObservedContainer, ContainerReport),
    ) {
        let Some(known) = self.known.get_mut(id) else { return };
        match line {
            Ok(line) if known.cursor.pass(&line) => report(&known.replica.container, ContainerReport::Line(line)),
            Err(error) if !error.is_not_found() && !error.is_conflict() => self.events.warn(format!(
                "the output of `{}` is missing: {error}",
                known.replica.container.name
            )),
            _ => {}
        }
    }
}

/// Returns the next line of any log. The logs take turns, and those that end are dropped.
async fn next_line(logs: &mut VecDeque<(String, LogStream)>) -> (String, Result<LogLine, EngineError>) {
    std::future::poll_fn(|context| {
        for _ in 0..logs.len() {
            let Some((id, mut log)) = logs.pop_front() else { break };
            match log.poll_next_unpin(context) {
                Poll::Ready(None) => {}
                Poll::Pending => logs.push_back((id, log)),
                Poll::Ready(Some(line)) => {
                    logs.push_back((id.clone(), log));
                    return Poll::Ready((id, line));
                }
            }
        }
        Poll::Pending
    })
    .await
}
