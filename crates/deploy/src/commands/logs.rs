//! Reads the logs of a project's replicas and merges them in chronological order.
//!
//! Each log comes from the engine that runs the container, even for Swarm tasks. The service logs
//! of a manager lose lines when a replica is replaced, and never end.
//!
//! With `--follow`, the containers are listed regularly, and more often after a log has ended.
//! New containers are added. Other logs continue where they stopped, after a restart or a lost
//! connection. Following ends when nothing runs any more, as with `docker compose logs -f`.

mod replicas;
mod requests;
mod routers;
mod sources;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, pending};
use futures_util::stream::{BoxStream, SelectAll};
use futures_util::{FutureExt, StreamExt};
use tokio::time::Instant;

use self::replicas::{Activity, FoundReplicas, Run, endpoints, has_no_hosts};
use self::requests::AccessLog;
use self::sources::{LogEvent, LogSource};
use super::events::has_passed;
use crate::commands::selection::{Selection, unless_failed};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use hoist_engine::EngineError;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::logs::merge::Merge;
use hoist_engine::logs::{LogLine, LogOptions};

/// The services of the pool whose logs any project can read by name.
pub const SYSTEM_SERVICES: [&str; 2] = [hoist_plan::ingress::NAME, hoist_plan::controller::NAME];

/// Interval at which the containers are listed. A line also waits this long for older lines.
const INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_ON_ONE_ENGINE: Duration = Duration::from_millis(200);
/// Interval between two checks whether a line has waited long enough.
const TICK: Duration = Duration::from_millis(20);
/// The shorter interval that applies briefly after a log has ended. A restarting container may be
/// replaced soon, and its log is deleted with it.
const SHORT_INTERVAL: Duration = Duration::from_millis(150);
const RESTARTING: Duration = Duration::from_secs(3);
/// How long to wait if nothing runs: a single replica may be restarting.
const RESTART: Duration = Duration::from_secs(3);
/// How long to wait if a container was created but not started yet, such as a replacement.
const REPLACEMENT: Duration = Duration::from_secs(30);
/// Following fails if no engine answers for this time.
const OUTAGE: Duration = Duration::from_secs(120);
/// Interval between two searches for new hosts and changed addresses.
const REDISCOVERY: Duration = Duration::from_secs(10);

/// The merged log lines of a project's services.
pub struct Logs<'a> {
    selection: Arc<Selection>,
    /// Set if the lines are the requests of services. The selection then has the routers.
    access: Option<AccessLog>,
    operator: &'a Operator,
    interval: Duration,
    merge: Merge,
    /// Why lines are missing. Reported after the last line.
    failures: Vec<EngineError>,
    options: LogOptions,
    pool: Arc<Pool>,
    /// The logs by container id.
    sources: HashMap<String, LogSource>,
    streams: SelectAll<BoxStream<'static, (String, LogEvent)>>,
    /// The next list of the containers, when following.
    next_listing: BoxFuture<'a, (FoundReplicas, Option<Pool>)>,
    /// When the project became idle. `None` while something runs.
    idle_since: Option<Instant>,
    /// How long to wait for something to run again.
    idle_limit: Duration,
    /// When the last engine stopped answering.
    silent_since: Option<Instant>,
    silent: BTreeSet<String>,
    rediscovered: Instant,
    /// Time when the last log ended.
    ended: Option<Instant>,
    warnings: BTreeSet<String>,
}

impl<'a> Logs<'a> {
    /// Starts to read the selected logs. A log driver that keeps no log is only a warning.
    ///
    /// # Errors
    ///
    /// [`DeployError::NoSuchService`], or no engine answers.
    pub async fn open(
        selection: &'a Selection,
        operator: &'a Operator,
        options: &LogOptions,
    ) -> Result<Logs<'a>, DeployError> {
        let pool = selection.connect(operator).await?;
        Logs::on(pool, selection, None, operator, options).await
    }

    /// Does the same as [`Self::open`] for the access log of the selected services.
    ///
    /// # Errors
    ///
    /// The same, or the project has no pool.
    pub async fn of_requests(
        selection: &Selection,
        operator: &'a Operator,
        options: &LogOptions,
    ) -> Result<Logs<'a>, DeployError> {
        let (pool, project) = (selection.connect(operator).await?, selection.project.name.clone());
        let manager = pool.engines.manager.as_ref().ok_or(DeployError::NoGroups { project })?;
        let access = AccessLog::of(selection, manager, operator).await?;
        let routers = Selection {
            services: vec![hoist_plan::ingress::NAME.to_owned()],
            ..selection.clone()
        };
        Logs::on(pool, &routers, Some(access), operator, options).await
    }

    async fn on(
        pool: Pool,
        selection: &Selection,
        access: Option<AccessLog>,
        operator: &'a Operator,
        options: &LogOptions,
    ) -> Result<Logs<'a>, DeployError> {
        pool.warn_of_left_out("logs", |host| selection.has_host(host), operator);
        let is_confined = pool::viewing::access(&selection.project, operator).is_some_and(|own| own.project.is_some());
        if is_confined
            && selection
                .services
                .iter()
                .any(|name| name == hoist_plan::controller::NAME)
        {
            let message = "the controller's log is left out, because it is about all projects";
            operator
                .events
                .warn_with(message, "ask an operator, or a viewer of the pool");
        }
        let mut own = selection.clone();
        own.services
            .retain(|name| pool.hosts.is_empty() || !SYSTEM_SERVICES.contains(&name.as_str()));
        if own.services.iter().any(|name| !own.project.services.contains_key(name)) {
            // Only labels can name this service.
            own.find(&pool).await?;
        }
        let options = LogOptions {
            follow: options.follow && !has_passed(options.until),
            ..options.clone()
        };
        let interval = if pool.hosts.is_empty() {
            INTERVAL_ON_ONE_ENGINE
        } else {
            INTERVAL
        };
        let mut found = replicas::find(&pool.engines, selection).await;
        if found.silent.len() == found.asked
            && let Some((_, error)) = found.silent.pop()
        {
            return Err(error.into());
        }
        let now = Instant::now();
        let mut logs = Logs {
            selection: Arc::new(selection.clone()),
            access,
            operator,
            interval,
            merge: Merge::new(options.follow.then_some(interval)),
            failures: Vec::new(),
            options: options.clone(),
            pool: Arc::new(pool),
            sources: HashMap::new(),
            streams: SelectAll::new(),
            next_listing: pending().boxed(),
            idle_since: (found.activity != Activity::Running).then_some(now),
            idle_limit: match found.activity {
                Activity::Starting => REPLACEMENT,
                _ => Duration::ZERO,
            },
            silent_since: None,
            silent: BTreeSet::new(),
            rediscovered: now,
            ended: None,
            warnings: BTreeSet::new(),
        };
        logs.warn_of_silent(&mut found);
        for replica in found.replicas {
            logs.begin(replica, true);
        }
        if options.follow {
            logs.list_again(false);
        }
        Ok(logs)
    }

    /// Returns the names of the replicas that are known so far, in order.
    pub fn names(&self) -> BTreeSet<String> {
        if let Some(access) = &self.access {
            return access.names().collect();
        }
        let sources = self.sources.values();
        sources.map(|source| source.name.clone()).collect()
    }

    /// Returns the next line, or `None` after the last one.
    ///
    /// # Errors
    ///
    /// After the last line: a host has failed or, when following, no engine has answered for two
    /// minutes.
    pub async fn next(&mut self) -> Option<Result<LogLine, DeployError>> {
        loop {
            if let Some(line) = self.merge.pop() {
                return Some(Ok(self.as_requested(line)));
            }
            let is_over = self.idle_since.is_some_and(|since| since.elapsed() >= self.idle_limit);
            if self.streams.is_empty() && (is_over || !self.options.follow) {
                let last = self.next_received().map(Ok);
                return last.or_else(|| unless_failed(std::mem::take(&mut self.failures)).err().map(Err));
            }
            let (began, holds_lines) = (Instant::now(), !self.merge.is_empty());
            let (event, listed) = tokio::select! {
                biased;
                listed = &mut self.next_listing => (None, Some(listed)),
                event = self.streams.next(), if !self.streams.is_empty() => (event, None),
                () = tokio::time::sleep(TICK), if holds_lines => (None, None),
            };
            // Limit the counted time: a much longer tick means that this process was suspended.
            let longest = if holds_lines { 2 * TICK } else { Duration::MAX };
            self.merge.waited(began.elapsed().min(longest));
            if let Some((id, event)) = event {
                self.handle_event(&id, event);
            }
            if let Some((found, pool)) = listed {
                self.update(found, pool);
                if let Some((access, manager)) = self.access.as_mut().zip(self.pool.engines.manager.as_ref()) {
                    access.refresh(&manager.with_timeout(RESTART)).await.logged();
                }
            }
        }
    }

    /// Returns a line that still waits for older ones. A caller that stops early prints these
    /// lines.
    pub fn next_received(&mut self) -> Option<LogLine> {
        self.merge.pop_oldest().map(|line| self.as_requested(line))
    }

    fn as_requested(&self, mut line: LogLine) -> LogLine {
        line = self
            .access
            .as_ref()
            .and_then(|own| own.attribute(&line))
            .unwrap_or(line);
        line.timestamp = line.timestamp.filter(|_| self.options.timestamps);
        line
    }

    /// Closes all logs. If they are opened again, they are read only to their current end.
    fn stop_following(&mut self) {
        self.options.follow = false;
        self.streams.clear();
        for (id, source) in self.sources.iter_mut().filter(|(_, source)| source.is_open) {
            (source.is_open, source.run) = (false, Run::Running);
            self.merge.close(id);
        }
    }

    /// Processes a new list of the containers and schedules the next one.
    fn update(&mut self, mut found: FoundReplicas, pool: Option<Pool>) {
        if let Some(pool) = pool {
            // Logs that lose their connection with the old pool are reopened through the new one.
            self.pool = Arc::new(pool);
        }
        let is_silent = found.silent.len() == found.asked;
        self.silent_since = is_silent.then(|| self.silent_since.unwrap_or(found.began));
        if has_passed(self.options.until) || self.silent_since.is_some_and(|since| since.elapsed() >= OUTAGE) {
            self.stop_following();
        }
        self.warn_of_silent(&mut found);
        self.merge.listed(found.began);
        // Forget tasks that their host no longer lists: they never run again.
        let listed: BTreeSet<&String> = found.replicas.iter().map(|replica| &replica.container.id).collect();
        self.sources.retain(|id, source| {
            let host = &source.container.host;
            let has_answered = self.pool.engines.hosts.contains_key(host) && !self.silent.contains(host);
            source.is_open || listed.contains(id) || !source.container.is_task() || !has_answered
        });
        match found.activity {
            Activity::Running => self.idle_since = None,
            Activity::Starting => self.wait_idle(REPLACEMENT),
            Activity::None => self.wait_idle(RESTART),
            // Connections to removed hosts take half a minute to fail.
            Activity::NoHosts => self.stop_following(),
        }
        for replica in found.replicas {
            if self.continue_reading(replica) {
                self.idle_since = self.idle_since.map(|_| Instant::now());
            }
        }
        match self.options.follow {
            true => self.list_again(found.unreached || !self.silent.is_empty()),
            false => self.next_listing = pending().boxed(),
        }
    }

    fn wait_idle(&mut self, idle_limit: Duration) {
        self.idle_since.get_or_insert_with(Instant::now);
        self.idle_limit = idle_limit;
    }

    /// Schedules the next list of the containers. With `lacks_hosts`, some hosts of the cluster are
    /// unknown or do not answer at their last address.
    fn list_again(&mut self, lacks_hosts: bool) {
        let (selection, operator) = (Arc::clone(&self.selection), self.operator);
        let pool = Arc::clone(&self.pool);
        let rediscover =
            lacks_hosts && !selection.project.hosts.is_empty() && self.rediscovered.elapsed() >= REDISCOVERY;
        if rediscover {
            self.rediscovered = Instant::now();
        }
        let interval = if self.may_restart() {
            SHORT_INTERVAL
        } else {
            self.interval
        };
        let next_listing = async move {
            tokio::time::sleep(interval).await;
            let project = &*selection.project;
            let other = match rediscover {
                true if has_no_hosts(project, operator).await => return (FoundReplicas::without_hosts(), None),
                true => pool::reached(project, operator).await.logged(),
                false => None,
            };
            let other = other.filter(|other| endpoints(other) != endpoints(&pool));
            let engines = other.as_ref().map_or(&pool.engines, |other| &other.engines);
            let found = replicas::find(engines, &selection).await;
            (found, other)
        };
        self.next_listing = next_listing.boxed();
    }

    /// Returns whether a container whose log has ended may soon run again.
    fn may_restart(&self) -> bool {
        self.ended.is_some_and(|ended| ended.elapsed() < RESTARTING)
    }

    /// Warns about unreachable hosts, once per outage. Without `--follow`, there is no retry, so
    /// they are errors.
    fn warn_of_silent(&mut self, found: &mut FoundReplicas) {
        if !self.options.follow {
            self.failures.extend(found.silent.drain(..).map(|(_, error)| error));
        }
        for (host, error) in &found.silent {
            if !self.silent.contains(host) {
                self.operator.events.warn(format!(
                    "host `{host}` does not answer, so its logs are missing: {}",
                    cause_chain(error)
                ));
            }
        }
        self.silent = found.silent.iter().map(|(host, _)| host.clone()).collect();
    }
}
