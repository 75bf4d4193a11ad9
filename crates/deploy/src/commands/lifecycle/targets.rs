//! Lists the targets of a lifecycle command, changes them in order, and collects the failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::commands::selection::{Replica, Selection};
use crate::error::{DeployError, StepError, StepFailure};
use crate::event::{ContainerProgress, ServiceProgress};
use crate::operator::Operator;
use crate::pool::Pool;
use crate::session::Session;
use crate::state::contents::Contents;
use crate::state::revisions;
use crate::state::{command_text, digest_key};
use crate::step_context::StepContext;
use crate::steps::hooks;
use hoist_bootstrap::Tunnel;
use hoist_compose::Project;
use hoist_engine::labels;
use hoist_engine::logs::replica_name;
use hoist_engine::observation::ObservedService;
use hoist_plan::dependencies::Dependencies;

/// The order in which services change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// A failure skips the services that require the failed one.
    DependenciesFirst,
    DependentsFirst,
}

/// The replicas of a project. It includes services outside the selection, which may be
/// dependencies.
pub(crate) struct Targets {
    pub selection: Selection,
    pub context: StepContext,
    /// The Compose file, or else the last revision.
    pub defined: Arc<Project>,
    pub dependencies: Dependencies,
    /// The containers of both runtimes, on all hosts.
    pub replicas: Vec<Replica>,
    /// Swarm services by their name in the Compose file.
    pub swarm: BTreeMap<String, ObservedService>,
    pub dry_run: bool,
    failed: Mutex<Vec<StepFailure>>,
    calls: Semaphore,
    _connections: Vec<Arc<Tunnel>>,
}

/// Returns a command with its selection, for locks and audit records.
pub(super) fn words(command: &str, selection: &Selection) -> String {
    let hosts = selection.hosts.iter().map(|host| format!("--host {host}"));
    let arguments: Vec<String> = hosts.chain(selection.services.iter().cloned()).collect();
    command_text::of(command, &[], &arguments)
}

impl Targets {
    /// Lists the replicas without taking the lock.
    pub async fn read(selection: &Selection, operator: &Operator, dry_run: bool) -> Result<Targets, DeployError> {
        let pool = Box::pin(selection.connect(operator)).await?;
        Box::pin(Targets::list(selection, operator, &pool, dry_run)).await
    }

    /// Lists the replicas on the hosts that another command works with.
    pub async fn of_project(session: &Session, operator: &Operator) -> Result<Targets, DeployError> {
        let selection = Selection {
            project: Arc::clone(&session.project),
            by_labels: true,
            services: Vec::new(),
            hosts: Vec::new(),
            index: None,
            one_offs: false,
        };
        let mut targets = Box::pin(Targets::list(&selection, operator, &session.pool, false)).await?;
        targets.failed = Mutex::default();
        targets.read_secrets(operator);
        Ok(targets)
    }

    pub async fn list(
        selection: &Selection,
        operator: &Operator,
        pool: &Pool,
        dry_run: bool,
    ) -> Result<Targets, DeployError> {
        let project = &selection.project;
        let whole = Selection {
            services: Vec::new(),
            hosts: Vec::new(),
            index: None,
            ..selection.clone()
        };
        let (mut found, all) = tokio::try_join!(selection.find_on_all_hosts(pool), whole.find_on_all_hosts(pool))?;
        let others = all
            .replicas
            .into_iter()
            .filter(|other| !selection.has(&other.container));
        found.replicas.extend(others);
        let mut swarm = BTreeMap::new();
        if let Some(manager) = &pool.engines.manager {
            for service in manager.services(&[&selection.label()]).await? {
                if let Some(name) = service
                    .labels
                    .get(labels::SERVICE)
                    .filter(|name| whole.has_service(name))
                {
                    swarm.insert(name.clone(), service.clone());
                }
            }
        }
        // Use the last revision only in a cluster. On a single engine, Docker Compose may have
        // changed the project since, so the labels are more reliable.
        let applied = match project.services.is_empty() && pool.engines.manager.is_some() {
            true => revisions::last_applied(project, operator, &pool.engines).await,
            false => None,
        };
        let defined = applied.map_or_else(|| Arc::clone(project), Arc::new);
        let context = selection.step_context(operator, pool.engines.clone());
        let failed = found.silent.into_iter().map(|error| StepFailure {
            subject: "a host".to_owned(),
            error: error.into(),
        });
        Ok(Targets {
            selection: selection.clone(),
            dependencies: Dependencies::new(&defined, found.replicas.iter().map(|replica| &replica.container)),
            context,
            defined,
            replicas: found.replicas,
            swarm,
            dry_run,
            failed: Mutex::new(failed.collect()),
            calls: Semaphore::new(operator.parallel.min(Semaphore::MAX_PERMITS)),
            _connections: pool.tunnels.clone(),
        })
    }

    /// Reads the secrets, for containers that lost theirs in a reboot. Only the start of such a
    /// container fails if they cannot be read.
    pub fn read_secrets(&mut self, operator: &Operator) {
        let project = &self.selection.project;
        if !(project.secrets.is_empty() && project.configs.is_empty())
            && let (Ok(contents), Ok(key)) = (Contents::read(project), digest_key::of_project(project, operator))
        {
            self.context.contents = Arc::new(contents.with_digests(&key));
        }
    }

    /// Returns the names of the services that were created.
    pub fn existing(&self) -> BTreeSet<String> {
        let placed = self.replicas.iter().filter(|replica| !replica.container.is_task());
        let placed = placed.map(|replica| replica.container.service().to_owned());
        placed.chain(self.swarm.keys().cloned()).collect()
    }

    /// Returns the names of the selected services.
    pub fn selected(&self) -> BTreeSet<String> {
        let mut all = self.existing();
        all.extend(self.selection.project.services.keys().cloned());
        all.retain(|service| self.selection.has_service(service));
        all
    }

    /// Fails if none of the selected services exists, or if a service that the command names does
    /// not exist.
    pub fn check_created(&self, services: &BTreeSet<String>) -> Result<(), DeployError> {
        let existing = self.existing();
        let is_missing = |name: &&String| {
            let defined = self.defined.services.get(*name);
            !existing.contains(*name)
                && defined.is_some_and(|service| service.deploy.replicas != Some(0))
                && (existing.is_empty() || self.selection.services.contains(name))
        };
        // A host that does not answer may have the containers.
        if !self.failed.lock().is_empty() {
            return Ok(());
        }
        match services.iter().find(is_missing) {
            Some(service) => Err(DeployError::NotCreated {
                service: service.clone(),
            }),
            None if services.is_empty() => Err(DeployError::NoContainers {
                project: self.selection.project.name.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Returns whether the selection has only some replicas of its services.
    pub fn is_partial(&self) -> bool {
        !self.selection.hosts.is_empty() || self.selection.index.is_some()
    }

    /// With `--host`, drops the Swarm services that can only change as a whole. Fails if the
    /// command names one.
    pub fn leave_out_swarm_services(
        &self,
        services: &mut BTreeSet<String>,
        only_whole: impl Fn(&ObservedService) -> bool,
    ) -> Result<(), DeployError> {
        for (service, found) in &self.swarm {
            if self.is_partial() && only_whole(found) && services.remove(service) {
                let error = DeployError::PlacedBySwarm {
                    service: service.clone(),
                };
                if self.selection.services.contains(service) {
                    return Err(error);
                }
                self.context.events.warn(format!("{error}; it stays as it is"));
            }
        }
        Ok(())
    }

    /// Returns the containers of a service on the selected hosts, on either runtime.
    pub fn on_hosts<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a Replica> {
        self.replicas.iter().filter(move |Replica { container, .. }| {
            container.service() == service
                && self.selection.has_host(&container.host)
                && (!self.selection.has_service(service) || self.selection.has(container))
        })
    }

    /// Returns the containers of [`Self::on_hosts`] that Swarm does not manage.
    pub fn containers<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a Replica> {
        self.on_hosts(service).filter(|replica| !replica.container.is_task())
    }

    /// Returns the selected containers that run, on either runtime.
    pub fn running(&self) -> impl Iterator<Item = &Replica> {
        let selected = self
            .replicas
            .iter()
            .filter(|replica| self.selection.has(&replica.container));
        selected.filter(|replica| replica.container.is_running())
    }

    pub fn report_progress(&self, replica: &Replica, progress: ContainerProgress) {
        let container = &replica.container;
        self.context
            .events
            .container(&replica_name(container), &container.host, progress);
    }

    /// Changes one container and reports its states. A dry run only reports them.
    pub async fn act(
        &self,
        replica: &Replica,
        (during, after): (Option<ContainerProgress>, ContainerProgress),
        change: impl Future<Output = Result<(), StepError>>,
    ) -> Result<(), StepError> {
        let _call = self.calls.acquire().await;
        self.context.check_interrupt()?;
        if let Some(during) = during {
            self.report_progress(replica, during);
        }
        let outcome = if self.dry_run { Ok(()) } else { change.await };
        match &outcome {
            Ok(()) => self.report_progress(replica, after),
            Err(StepError::Interrupted) => {}
            Err(_) => self.report_progress(replica, ContainerProgress::Error),
        }
        outcome
    }

    /// Changes containers at the same time. Returns the first failure and keeps the others for
    /// [`Self::finish`].
    pub async fn each<'a, Change: Future<Output = Result<(), StepError>>>(
        &self,
        replicas: impl Iterator<Item = &'a Replica>,
        change: impl Fn(&'a Replica) -> Change,
    ) -> Result<(), StepError> {
        let replicas: Vec<&Replica> = replicas.collect();
        let outcomes = join_all(replicas.iter().copied().map(change)).await;
        let mut first = Ok(());
        for (replica, outcome) in replicas.into_iter().zip(outcomes) {
            match first {
                Ok(()) => first = outcome,
                Err(_) => self.record(format!("container `{}`", replica.container.name), outcome),
            }
        }
        first
    }

    /// Changes the services in dependency order, and ends the command.
    pub async fn in_order<Change: Future<Output = Result<(), StepError>>>(
        &self,
        services: &BTreeSet<String>,
        order: Order,
        change: impl Fn(String) -> Change,
    ) -> Result<(), DeployError> {
        let needs: BTreeMap<&String, _> = (services.iter())
            .map(|service| (service, self.dependencies.reachable(service, |_| true)))
            .collect();
        let follows = |service: &String, other: &String| match order {
            Order::DependenciesFirst => needs[service].contains(other),
            Order::DependentsFirst => needs[other].contains(service),
        };
        let (mut waiting, mut unfinished) = (services.clone(), services.clone());
        let (mut running, mut skipped) = (FuturesUnordered::new(), Vec::new());
        loop {
            for service in waiting.clone() {
                if !unfinished.iter().any(|other| follows(&service, other)) {
                    waiting.remove(&service);
                    let change = change(service.clone());
                    running.push(async move { (service, change.await) });
                }
            }
            let Some((service, outcome)) = running.next().await else {
                return self.finish(skipped);
            };
            unfinished.remove(&service);
            if let Err(error) = &outcome {
                if self.swarm.contains_key(&service) {
                    let (reason, log) = (error.reason(), error.log().to_vec());
                    self.context
                        .report_progress(&service, ServiceProgress::Failed { reason, log });
                }
                for other in waiting.clone() {
                    if self
                        .dependencies
                        .reachable(&other, |entry| entry.required)
                        .contains(&service)
                    {
                        waiting.remove(&other);
                        unfinished.remove(&other);
                        skipped.push(format!("service `{other}`"));
                    }
                }
            }
            self.record(format!("service `{service}`"), outcome);
        }
    }

    /// Keeps a failure for [`Self::finish`].
    pub fn record(&self, subject: String, outcome: Result<(), StepError>) {
        if let Err(error) = outcome {
            let mut failed = self.failed.lock();
            failed.push(StepFailure { subject, error });
        }
    }

    /// Ends the command with all failures, including hosts that did not answer.
    pub fn finish(&self, skipped: Vec<String>) -> Result<(), DeployError> {
        let all = std::mem::take(&mut *self.failed.lock());
        let is_interrupted = |failure: &StepFailure| matches!(failure.error, StepError::Interrupted);
        let (interrupted, failed): (Vec<_>, Vec<_>) = all.into_iter().partition(is_interrupted);
        if !failed.is_empty() {
            return Err(DeployError::Steps { failed, skipped });
        }
        if !interrupted.is_empty() {
            let unfinished = interrupted
                .into_iter()
                .map(|failure| failure.subject)
                .chain(skipped)
                .collect();
            return Err(DeployError::Interrupted { unfinished });
        }
        hooks::check_pre_stop(&self.context)
    }
}
