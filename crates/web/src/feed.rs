//! Reads the topics that tabs show, and runs their actions.

mod figures;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{AbortHandle, LocalBoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::board::{Board, Topic, Transcript};
use crate::{Action, Commands, drawings, view};
use hoist_compose::Project;
use hoist_deploy::commands::logs::Logs;
use hoist_deploy::commands::selection::Selection;
use hoist_deploy::commands::ui::{Connection, LoadMeter, Overview};
use hoist_deploy::commands::{history, inspect};
use hoist_deploy::event::{Event, Events};
use hoist_deploy::pool::Pool;
use hoist_deploy::{DeployError, Operator};
use hoist_engine::LogOptions;
use hoist_engine::error::cause_chain;
use hoist_engine::traffic::Figures;

const TICK: Duration = Duration::from_millis(50);
/// The interval between two readings of the pool.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause between two questions to the provider about the hosts.
const REDISCOVERY: Duration = Duration::from_secs(10);
const LOAD_PAUSE: Duration = Duration::from_secs(3);
/// Plans, revisions and predictions are read this often, and whenever a project changes.
const SLOW: Duration = Duration::from_secs(30);
const LONGEST_LINE: usize = 4000;

struct Feed<'a> {
    board: &'a Board,
    operator: &'a Operator,
    commands: &'a dyn Commands,
    /// The last file that has loaded.
    project: RefCell<Arc<Project>>,
    connection: watch::Sender<Option<Arc<Connection>>>,
    discovery_error: RefCell<Option<String>>,
    read_has_failed: Notify,
    overview: RefCell<Option<Overview>>,
    /// `None` until they are read, and without routers.
    figures: watch::Sender<Option<Result<Figures, String>>>,
    /// Changes with the file, and with each revision, lock, host and number of replicas.
    version: watch::Sender<String>,
}

/// Fills the board until the operator interrupts, and a running action has ended.
pub fn feed<'a>(
    board: &'a Board,
    project: Arc<Project>,
    operator: &'a Operator,
    commands: &'a dyn Commands,
) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        let feed = Feed {
            board,
            operator,
            commands,
            project: project.into(),
            connection: Default::default(),
            overview: Default::default(),
            figures: Default::default(),
            discovery_error: Default::default(),
            read_has_failed: Notify::new(),
            version: Default::default(),
        };
        tokio::select! {
            () = feed.read_topics() => {}
            () = feed.run_actions() => {}
        }
    })
}

fn text(error: DeployError) -> String {
    cause_chain(&error)
}

impl Feed<'_> {
    async fn run_actions(&self) {
        while !self.operator.interrupt.is_cancelled() {
            let open = self
                .board
                .lock()
                .activity
                .as_mut()
                .filter(|own| own.has_succeeded.is_none())
                .map(|own| {
                    own.command = self.command(&own.action);
                    (own.action.clone(), own.plan.clone(), own.output.clone())
                });
            if let Some((action, plan, output)) = open {
                let has_succeeded = self.run(&action, &plan, output).await;
                self.board
                    .lock()
                    .activity
                    .iter_mut()
                    .for_each(|own| own.has_succeeded = Some(has_succeeded));
            }
            sleep(TICK).await;
        }
    }

    /// Runs an action if it still has the changes of the plan that the operator has seen.
    async fn run(&self, action: &Action, seen: &str, mut output: Transcript) -> bool {
        fn changes(plan: &str) -> BTreeSet<&str> {
            plan.lines()
                .filter(|line| line.trim_start().starts_with(['+', '-', '~']))
                .collect()
        }
        let refusal = match self.commands.preview(action).await {
            _ if self.operator.interrupt.is_cancelled() => return false,
            Ok(plan) if changes(&plan) == changes(seen) => return self.commands.run(action, output).await,
            Ok(plan) => format!("Nothing was done, because the plan has changed. Ask for the action again.\n\n{plan}"),
            Err(error) => error,
        };
        self.version.send_modify(String::clear);
        let _in_memory = output.write_all(refusal.as_bytes());
        false
    }

    async fn read_topics(&self) {
        let (mut readers, mut handles) = (FuturesUnordered::new(), BTreeMap::<Topic, AbortHandle>::new());
        loop {
            let wanted = self.board.wanted();
            handles
                .extract_if(.., |topic, _| !wanted.contains(topic))
                .for_each(|(_, handle)| handle.abort());
            if wanted.is_empty() {
                self.connection.send_replace(None);
                self.overview.take();
                self.figures.send_replace(None);
            }
            for topic in wanted {
                handles.entry(topic.clone()).or_insert_with(|| {
                    let (reader, handle) = abortable(Box::pin(self.read(topic)));
                    readers.push(reader);
                    handle
                });
            }
            tokio::select! {
                Some(_) = readers.next() => {}
                () = sleep(TICK) => {}
            }
        }
    }

    async fn read(&self, topic: Topic) {
        while topic != Topic::Pool && self.overview.borrow().is_none() {
            sleep(TICK).await;
        }
        let commands = self.commands;
        match &topic {
            Topic::Pool => drop(tokio::join!(
                self.keep_connected(),
                self.read_pool(),
                self.read_figures()
            )),
            Topic::Traffic => self.draw_traffic().await,
            Topic::Loads => self.read_loads().await,
            Topic::Usage(project, service) => self.read_usage(&topic, project, service).await,
            Topic::Log(project, service) => self.read_log(&topic, project, service).await,
            Topic::Plan => {
                self.at_changes(&topic, async || Ok(json!(commands.plan().await?)))
                    .await
            }
            Topic::Losses => {
                self.at_changes(&topic, async || Ok(json!(commands.losses().await?)))
                    .await
            }
            Topic::Preview(action) => {
                let preview =
                    async || Ok(json!({"command": self.command(action), "plan": commands.preview(action).await?}));
                self.at_changes(&topic, preview).await;
            }
            Topic::History(name) => {
                let read = async || {
                    let project = self.defined(name)?;
                    let history = history::history(&project, self.operator).await.map_err(text)?;
                    Ok(view::history(&project, history, commands))
                };
                self.at_changes(&topic, read).await;
            }
        }
    }

    async fn at_changes(&self, topic: &Topic, read: impl AsyncFn() -> Result<Value, String>) {
        let mut version = self.version.subscribe();
        loop {
            self.board.put(topic, read().await);
            let _unchanged = timeout(SLOW, version.changed()).await;
        }
    }

    fn command(&self, action: &Action) -> String {
        format!("{} {}", self.commands.start(), self.commands.words(action))
    }

    fn project(&self) -> Arc<Project> {
        Arc::clone(&self.project.borrow())
    }

    fn pool(&self) -> Result<Pool, String> {
        let connection = self.connection.borrow().clone().ok_or("there is no connection")?;
        connection.pool(&self.project(), self.operator).map_err(text)
    }

    fn defined(&self, name: &str) -> Result<Project, String> {
        let overview = self.overview.borrow();
        let found = overview
            .iter()
            .flat_map(|all| &all.projects)
            .find(|one| one.summary.project == name);
        found
            .map(|one| one.defined.clone())
            .ok_or(format!("there is no project `{name}`"))
    }

    fn selection(&self, project: &str, service: &str) -> Result<Selection, String> {
        Ok(Selection {
            project: Arc::new(self.defined(project)?),
            by_labels: true,
            services: vec![service.to_owned()],
            hosts: Vec::new(),
            index: None,
            one_offs: false,
        })
    }

    async fn keep_connected(&self) {
        let mut failures = 0;
        loop {
            let project = self.project();
            let opened = Connection::open(&project, self.operator).await.map_err(text);
            self.discovery_error.replace(opened.as_ref().err().cloned());
            failures = if opened.is_ok() { 0 } else { failures + 1 };
            match opened {
                Ok(connection) => drop(self.connection.send_replace(Some(connection))),
                // The engines may answer while their cloud does not.
                Err(_) if self.pool().is_ok() => {}
                Err(error) => {
                    self.connection.send_replace(None);
                    self.board.put(&Topic::Pool, Err(error));
                }
            }
            sleep(PAUSE).await;
            match failures {
                _ if project.hosts.is_empty() => {}
                0 => drop(timeout(REDISCOVERY, self.read_has_failed.notified()).await),
                // Frequent failed logins can lock an account.
                _ => sleep(REDISCOVERY * 2_u32.pow(failures.min(6) - 1)).await,
            }
        }
    }

    async fn read_pool(&self) {
        loop {
            let Some(connection) = self.connection.borrow().clone() else {
                sleep(TICK).await;
                continue;
            };
            let started = Instant::now();
            let file_error = self.commands.project().map(|loaded| self.project.replace(loaded)).err();
            let project = self.project();
            let overview = connection
                .read(&project, self.operator)
                .await
                .map_err(text)
                .map(|mut overview| {
                    if let Some(error) = &*self.discovery_error.borrow() {
                        overview.note_old_connection(error);
                    }
                    self.figures
                        .borrow()
                        .iter()
                        .flatten()
                        .for_each(|own| overview.add_traffic(own));
                    let mut shown = view::pool(&overview, &self.commands.start());
                    shown["file_error"] = json!(file_error);
                    let version = version(&project, &overview) + &file_error.unwrap_or_default();
                    self.version
                        .send_if_modified(|known| std::mem::replace(known, version) != *known);
                    self.overview.replace(Some(overview));
                    shown
                });
            if overview.is_err() {
                self.read_has_failed.notify_waiters();
            }
            self.board.put(&Topic::Pool, overview);
            sleep(PAUSE.saturating_sub(started.elapsed()).max(PAUSE / 4)).await;
        }
    }

    async fn read_loads(&self) {
        let mut meter = LoadMeter::default();
        loop {
            let loads = match self.pool() {
                Ok(pool) => meter.measure(&pool, self.operator).await,
                Err(_) => BTreeMap::new(),
            };
            self.board.put(&Topic::Loads, Ok(view::loads(&loads)));
            sleep(LOAD_PAUSE).await;
        }
    }

    async fn read_usage(&self, topic: &Topic, project: &str, service: &str) {
        let mut samples = VecDeque::new();
        loop {
            let mut measure = async || {
                let report = inspect::usage(&self.selection(project, service)?, &self.pool()?, false)
                    .await
                    .map_err(text)?;
                let all = || report.rows.iter().map(|(_, usage)| usage);
                samples.push_back((
                    Instant::now(),
                    [
                        all().map(|one| one.cpu_percent).sum::<f64>(),
                        all().map(|one| one.memory as f64).sum(),
                    ],
                ));
                samples.retain(|(time, _)| time.elapsed() <= drawings::CHART_SPAN);
                let chart = |index: usize, least| {
                    drawings::chart(
                        samples.iter().map(|(time, values)| (time.elapsed(), values[index])),
                        least,
                    )
                };
                Ok(json!({"cpu": chart(0, 1.0), "memory": chart(1, 1e6), "is_partial": !report.failures.is_empty()}))
            };
            let (result, ()) = tokio::join!(measure(), sleep(PAUSE));
            self.board.put(topic, result);
        }
    }

    /// A log ends while no replica runs. It then continues after its last line.
    async fn read_log(&self, topic: &Topic, project: &str, service: &str) {
        let (board, own) = (self.board.clone(), topic.clone());
        // These say that lines are missing.
        let events = Events::new(move |event| {
            if let Event::Warning { message, .. } = event {
                board.put(&own, Ok(json!(message)));
            }
        });
        let operator = &Operator {
            events,
            ..self.operator.clone()
        };
        let mut options = LogOptions {
            follow: true,
            tail: Some(500),
            timestamps: true,
            ..LogOptions::default()
        };
        loop {
            let mut follow = async || {
                let (selection, seen) = (self.selection(project, service)?, options.since);
                self.board.put(topic, Ok(Value::Null));
                let mut logs = Logs::open(&selection, operator, &options).await.map_err(text)?;
                while let Some(line) = logs.next().await.transpose().map_err(text)? {
                    if seen.is_none() || line.timestamp > seen {
                        options.since = options.since.max(line.timestamp);
                        let plain = anstream::adapter::strip_str(&line.text).flat_map(str::chars);
                        self.board.log(topic, line.source, plain.take(LONGEST_LINE).collect());
                    }
                    // A flood of lines must not hold up the other topics, or the lock of an action.
                    tokio::task::coop::consume_budget().await;
                }
                Ok(())
            };
            if let Err(error) = follow().await {
                self.board.put(topic, Err(error));
            }
            let _unchanged = timeout(REDISCOVERY, self.version.subscribe().changed()).await;
        }
    }
}

fn version(project: &Project, overview: &Overview) -> String {
    let hosts = Vec::from_iter(overview.hosts.iter().map(|host| &host.state));
    let projects = Vec::from_iter(overview.projects.iter().map(|one| &one.summary).map(|own| {
        let wanted = Vec::from_iter(own.services.iter().map(|service| service.wanted));
        (
            own.revision.as_ref().map(|last| last.number),
            own.change.is_some(),
            &own.differences,
            wanted,
        )
    }));
    hoist_plan::digest::of(&(project.canonical.loadable_yaml(), hosts, projects))
}
