//! Holds the context that the steps of a plan share: engines, contents, events and the interrupt.

pub(crate) mod container_watch;
pub(crate) mod definitions;
mod log_defaults;
mod named_locks;
pub(crate) mod started;
pub(crate) mod task_history;
pub(crate) mod task_watch;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::builders::Builders;
use super::error::StepError;
use super::event::{Event, Events, ServiceProgress};
use super::operator::Operator;
use super::state::contents::Contents;
use super::state::revisions::Revisions;
use crate::polling::{Wait, interruptible};
use crate::step_context::container_watch::ContainerWatch;
use crate::step_context::definitions::Definitions;
use crate::step_context::log_defaults::LogDefaults;
use hoist_base::difference::confidential::{SecretValues, is_confidential};
use hoist_compose::{Project, Service};
use hoist_engine::observation::ObservedTask;
use hoist_engine::transfer::{BlockedRecord, TransferOptions};
use hoist_engine::{Engine, EngineError, Engines, ImageName, Logins};
use hoist_hosts::Host;
use hoist_plan::placement;

/// The shared context of all steps. Clones share the same state.
#[derive(Clone)]
pub struct StepContext {
    pub project: Arc<Project>,
    pub engines: Engines,
    /// The operator's own engine, if it answers.
    pub builder: Option<Engine>,
    /// The builds of the images with `x-build`.
    pub(super) builders: Arc<Builders>,
    pub credentials: Arc<Logins>,
    pub contents: Arc<Contents>,
    pub events: Events,
    pub interrupt: CancellationToken,
    /// Time limit for one service.
    pub timeout: Duration,
    /// How many steps may run at the same time.
    pub parallel: usize,
    /// The hosts that steps can log in to. Empty if the command needs only their engines.
    pub(super) hosts: Arc<[Host]>,
    pub(super) operator: Arc<Operator>,
    /// Images that earlier steps provided: the name in the Compose file and the image reference
    /// that the Swarm service uses.
    pub(super) references: Arc<Mutex<HashMap<ImageName, ImageName>>>,
    /// For folders of secrets and for layers of images.
    pub(super) locks: Arc<crate::step_context::named_locks::NamedLocks>,
    pub(super) tasks: crate::step_context::task_watch::TaskWatch,
    pub(super) containers: Arc<ContainerWatch>,
    /// Cancelled when the step with this context no longer counts towards `parallel`.
    pub(super) working: CancellationToken,
    /// Cancelled when the trial replica of the step with this context has passed.
    pub(super) trial_passed: CancellationToken,
    pub(super) started: Arc<started::Started>,
    /// The command restores the former version if a step fails.
    pub(super) goes_back: bool,
    pub(super) definitions: Arc<Definitions>,
    pub(super) log_defaults: Arc<LogDefaults>,
    /// Descriptions of the `pre_stop` hooks that have failed.
    pub(super) failed_hooks: Arc<Mutex<Vec<String>>>,
}

impl StepContext {
    /// Creates the context for deploying a project to these engines.
    pub fn new(
        project: Arc<Project>,
        operator: &Operator,
        engines: Engines,
        builder: Option<Engine>,
        contents: Arc<Contents>,
    ) -> Self {
        let tasks = crate::step_context::task_watch::TaskWatch::new(engines.manager.clone(), &project.name);
        let revisions = Revisions::of(&project.name, operator, &engines);
        let definitions = Definitions::new(Arc::clone(&project), revisions, operator.events.clone());
        StepContext {
            containers: ContainerWatch::new(&project.name),
            working: CancellationToken::new(),
            trial_passed: CancellationToken::new(),
            goes_back: false,
            started: Arc::default(),
            log_defaults: Arc::new(LogDefaults::new(&project.name, &engines)),
            project,
            engines,
            builder,
            builders: Arc::default(),
            credentials: Arc::clone(&operator.credentials),
            contents,
            events: operator.events.clone(),
            interrupt: operator.interrupt.clone(),
            timeout: operator.service_timeout,
            parallel: operator.parallel,
            hosts: Arc::default(),
            operator: Arc::new(operator.clone()),
            references: Arc::default(),
            locks: Arc::default(),
            tasks,
            definitions: Arc::new(definitions),
            failed_hooks: Arc::default(),
        }
    }

    /// Lets steps log in to these hosts.
    pub(super) fn with_hosts(self, hosts: &[Host]) -> Self {
        let hosts = hosts.into();
        StepContext { hosts, ..self }
    }

    /// Returns the same context for system services. They belong to no project and have this label.
    pub(super) fn for_system(&self, label: &str) -> Self {
        StepContext {
            tasks: crate::step_context::task_watch::TaskWatch::of_label(self.engines.manager.clone(), label),
            // A project's own image named `haproxy` must not become that of the ingress.
            references: Arc::default(),
            builders: Arc::default(),
            started: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns the engine of a host.
    ///
    /// # Errors
    ///
    /// The host did not answer when this run began.
    pub(super) fn engine(&self, host: &str) -> Result<&Engine, EngineError> {
        engine_of(&self.engines, host)
    }

    /// Returns the engine of a task's host, if the task has one and that has answered.
    pub(super) async fn engine_of_task(&self, task: &ObservedTask) -> Option<&Engine> {
        self.engines.hosts.get(&self.tasks.host_of(task).await?)
    }

    /// Returns the operator's own engine if it answers, also in a command that has not asked for it.
    pub(super) async fn local_engine(&self) -> Option<Engine> {
        match &self.builder {
            Some(builder) => Some(builder.clone()),
            None => self.operator.builder().await,
        }
    }

    /// Returns the engines of the hosts that may run a service.
    pub(super) async fn engines_for(&self, service: &Service) -> Result<Vec<&Engine>, EngineError> {
        let Some(manager) = &self.engines.manager else {
            return Ok(self.engines.hosts.values().collect());
        };
        let nodes = manager.nodes().await?;
        // The planner explains why no host fits.
        let fitting = placement::fitting(service, &nodes).unwrap_or_default();
        Ok(fitting
            .iter()
            .filter_map(|node| self.engines.hosts.get(node.host_name()))
            .collect())
    }

    /// Returns the engine for cluster calls. Without a cluster, this is the only engine.
    pub fn manager(&self) -> Result<&Engine, EngineError> {
        let first = self.engines.hosts.values().next();
        self.engines
            .manager
            .as_ref()
            .or(first)
            .ok_or_else(|| EngineError::Unreachable {
                engine: "the cluster".to_owned(),
                endpoint: "a manager".to_owned(),
                source: "no manager answers".into(),
            })
    }

    /// Returns how images may be sent to the hosts.
    pub(super) fn transfer_options(&self) -> TransferOptions {
        let pool = self.operator.certificate_store(&self.project.pool.name);
        TransferOptions {
            blocked: Some(BlockedRecord(pool.folder().join("relay-blocked"))),
            relay: self.engines.manager.clone().filter(|_| self.operator.relay),
            interrupt: self.interrupt.clone(),
        }
    }

    /// Returns what the output of the project's containers must not reveal: its secrets, and its variables that seem
    /// to be one.
    pub(super) fn secret_values(&self) -> SecretValues {
        let variables = self.project.services.values().flat_map(|service| &service.environment);
        let confidential = variables.filter_map(|(name, value)| {
            value
                .as_ref()
                .filter(|value| is_confidential(name, &[value.as_str().into()]))
        });
        (self.contents.secret_values()).with_variables(confidential.chain(&self.project.encrypted.values))
    }

    /// Reports the progress of a service.
    pub(super) fn report_progress(&self, service: &str, progress: ServiceProgress) {
        self.events.emit(Event::Service {
            service: service.to_owned(),
            progress,
        });
    }

    /// Fails if the operator has interrupted.
    pub(super) fn check_interrupt(&self) -> Result<(), StepError> {
        match self.interrupt.is_cancelled() {
            true => Err(StepError::Interrupted),
            false => Ok(()),
        }
    }

    /// Sleeps for `duration`. Fails at once if the operator interrupts.
    pub(super) async fn pause(&self, duration: Duration) -> Result<(), StepError> {
        self.unless_interrupted(tokio::time::sleep(duration)).await
    }

    /// Runs `work` until the operator interrupts.
    pub(super) async fn unless_interrupted<T>(&self, work: impl Future<Output = T>) -> Result<T, StepError> {
        Ok(interruptible(&self.interrupt, work).await?)
    }

    /// Starts a wait that takes no longer than one service may.
    pub(super) fn wait<'a>(&'a self, subject: &'a str, limit: Duration, interval: Duration) -> Wait<'a> {
        Wait::new(&self.interrupt, limit.min(self.timeout), interval).saying(&self.events, subject)
    }

    /// Lets another step start, because this one gives the engines no more work.
    pub(super) fn only_waits(&self) {
        self.working.cancel();
    }
}

/// Returns the engine of a host, or the error that it did not answer.
pub fn engine_of<'a>(engines: &'a Engines, host: &str) -> Result<&'a Engine, EngineError> {
    engines.hosts.get(host).ok_or_else(|| EngineError::Unreachable {
        engine: host.to_owned(),
        endpoint: "its Docker API".to_owned(),
        source: "it did not answer when this command started".into(),
    })
}
