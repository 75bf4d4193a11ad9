//! Finds the containers that a command line names, on all hosts and on both runtimes.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::step_context::{StepContext, engine_of};
use hoist_compose::Project;
use hoist_engine::observation::{ObservedContainer, ObservedTask, SetAside};
use hoist_engine::{Engine, EngineError, Engines, labels, observe};

/// The part of a project that a command acts on.
#[derive(Debug, Clone)]
pub struct Selection {
    pub project: Arc<Project>,
    /// Include services that are not in the file and are known only from labels. With `-p` and
    /// without `-f`, `project` may have no services at all.
    pub by_labels: bool,
    /// Empty means all services.
    pub services: Vec<String>,
    /// Empty means all hosts.
    pub hosts: Vec<String>,
    /// The number of one replica.
    pub index: Option<u64>,
    /// Include the containers of `hoist run`.
    pub one_offs: bool,
}

/// A container with its engine.
#[derive(Clone)]
pub struct Replica {
    pub container: ObservedContainer,
    pub engine: Engine,
}

/// The containers of a selection.
pub struct SelectedContainers {
    /// In any state, sorted by service and number. Running containers come before stopping and ended ones with
    /// the same number.
    pub replicas: Vec<Replica>,
    /// The errors of hosts that did not answer.
    pub silent: Vec<EngineError>,
}

impl Selection {
    /// Connects to the hosts. Their engines work as long as the pool is not dropped.
    ///
    /// # Errors
    ///
    /// The pool does not answer, or lacks one of the named hosts.
    pub async fn connect(&self, operator: &Operator) -> Result<Pool, DeployError> {
        let pool = pool::reached(&self.project, operator).await?;
        self.check_hosts(&pool)?;
        Ok(pool)
    }

    /// Fails if the pool lacks one of the named hosts.
    pub(super) fn check_hosts(&self, pool: &Pool) -> Result<(), DeployError> {
        let names = pool.hosts.iter().map(|host| &host.name);
        let known: BTreeSet<&String> = names.chain(pool.engines.hosts.keys()).collect();
        match self.hosts.iter().find(|host| !known.contains(host)) {
            Some(host) => Err(DeployError::NoSuchHost {
                host: host.clone(),
                pool: self.project.pool.name.clone(),
                known: known.into_iter().cloned().collect(),
            }),
            None => Ok(()),
        }
    }

    /// Returns whether the command acts on this service.
    pub fn has_service(&self, service: &str) -> bool {
        match self.services.is_empty() {
            true => self.by_labels || self.project.services.contains_key(service),
            false => self.services.iter().any(|named| named == service),
        }
    }

    /// Returns whether the command acts on this host.
    pub fn has_host(&self, host: &str) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|named| named == host)
    }

    /// Returns whether the command acts on this container of the project.
    pub fn has(&self, container: &ObservedContainer) -> bool {
        self.has_service(container.service())
            && self.has_host(&container.host)
            && (self.one_offs || !container.is_one_off())
            && self.index.is_none_or(|index| container.number() == Some(index))
            && SetAside::read(&container.name).is_none()
    }

    /// Lists the containers.
    ///
    /// # Errors
    ///
    /// No engine answers, or the project lacks one of the named services.
    pub async fn find(&self, pool: &Pool) -> Result<SelectedContainers, DeployError> {
        let listed = observe::containers_by_engine(&self.engines(pool), &[&self.label()]).await;
        self.select(pool, listed).await
    }

    /// Does the same as [`Self::find`] for a command that changes the containers. Each host gets the
    /// full time limit, however fast the others are.
    pub(super) async fn find_on_all_hosts(&self, pool: &Pool) -> Result<SelectedContainers, DeployError> {
        let label = self.label();
        let mut asked = Vec::new();
        for host in self.engines(pool).hosts {
            let (hosts, label) = ([host].into(), label.as_str());
            asked.push(async move { observe::containers_by_engine(&Engines { manager: None, hosts }, &[label]).await });
        }
        let (mut containers, mut silent) = (Vec::new(), Vec::new());
        for (found, failed) in join_all(asked).await {
            containers.extend(found);
            silent.extend(failed);
        }
        self.select(pool, (containers, silent)).await
    }

    /// Does the same as [`Self::find`] for a command that needs one running container. It waits for slow
    /// hosts only if the others have none: an idle host answers first.
    pub(super) async fn find_any_running(&self, pool: &Pool) -> Result<SelectedContainers, DeployError> {
        let found = self.find(pool).await?;
        if found.silent.is_empty() || found.replicas.iter().any(|replica| replica.container.is_running()) {
            return Ok(found);
        }
        Box::pin(self.find_on_all_hosts(pool)).await
    }

    pub(super) fn engines(&self, pool: &Pool) -> Engines {
        let mut engines = pool.engines.clone();
        engines.hosts.retain(|host, _| self.has_host(host));
        engines
    }

    /// Returns the engines of the selected hosts, and the errors of those that have no connection.
    pub(super) fn connections(&self, pool: &Pool) -> (Engines, Vec<EngineError>) {
        let engines = self.engines(pool);
        let hosts = pool.hosts.iter().filter(|host| self.has_host(&host.name));
        let failures = hosts.filter_map(|host| engine_of(&engines, &host.name).err()).collect();
        (engines, failures)
    }

    /// Returns a context for steps that need neither a builder nor the contents of files.
    pub(super) fn step_context(&self, operator: &Operator, engines: Engines) -> StepContext {
        StepContext::new(Arc::clone(&self.project), operator, engines, None, Arc::default())
    }

    async fn select(
        &self,
        pool: &Pool,
        (mut containers, mut silent): (Vec<ObservedContainer>, Vec<EngineError>),
    ) -> Result<SelectedContainers, DeployError> {
        let (engines, unconnected) = self.connections(pool);
        if !silent.is_empty() && silent.len() == engines.hosts.len() {
            return Err(DeployError::Silent { silent });
        }
        // A host whose SSH connection failed has no engine to query, so add its error here.
        silent.extend(unconnected);
        self.check_services(pool, &containers).await?;
        containers.retain(|container| self.has(container));
        let stopping = self.stopping(pool, &containers).await;
        containers.sort_by_cached_key(|found| {
            let replica_key = (found.service().to_owned(), found.is_one_off(), found.number());
            (
                replica_key,
                !found.is_running(),
                stopping.contains(&found.id),
                found.host.clone(),
                -found.created,
            )
        });
        let replicas = containers.into_iter().filter_map(|container| {
            let engine = engines.hosts.get(&container.host)?.clone();
            Some(Replica { container, engine })
        });
        Ok(SelectedContainers {
            replicas: replicas.collect(),
            silent,
        })
    }

    /// Returns the ids of the containers that a release has replaced. Asks only if a replica runs twice.
    async fn stopping(&self, pool: &Pool, containers: &[ObservedContainer]) -> BTreeSet<String> {
        let mut seen = BTreeSet::new();
        let runs_twice = containers.iter().any(|found| {
            found.is_task() && found.is_running() && !seen.insert((found.service(), found.number().ok_or(&found.host)))
        });
        let Some(manager) = pool.engines.manager.as_ref().filter(|_| runs_twice) else {
            return BTreeSet::new();
        };
        // These commands also work in a cluster without a leader.
        let tasks = tokio::time::timeout(std::time::Duration::from_secs(3), manager.tasks(&[&self.label()])).await;
        tasks
            .into_iter()
            .flatten()
            .flatten()
            .filter(ObservedTask::is_stopping)
            .filter_map(|task| task.container_id)
            .collect()
    }

    /// Returns the running replica with the lowest number.
    ///
    /// # Errors
    ///
    /// As for [`Self::find`], or no replica runs.
    pub async fn first_running(&self, pool: &Pool) -> Result<Replica, DeployError> {
        let SelectedContainers { replicas, silent } = self.find_any_running(pool).await?;
        match replicas.into_iter().find(|replica| replica.container.is_running()) {
            Some(replica) => Ok(replica),
            None if silent.is_empty() => Err(self.not_running()),
            None => Err(DeployError::Silent { silent }),
        }
    }

    /// Returns the error of a command that found no container to act on.
    pub fn not_running(&self) -> DeployError {
        DeployError::NotRunning {
            service: self.services.join(", "),
            index: self.index,
        }
    }

    /// Returns the label of all resources of the project, as a filter.
    pub fn label(&self) -> String {
        format!("{}={}", labels::PROJECT, self.project.name)
    }

    /// Fails if neither the file nor the labels know one of the named services.
    pub(super) async fn check_services(
        &self,
        pool: &Pool,
        containers: &[ObservedContainer],
    ) -> Result<(), DeployError> {
        let mut known: BTreeSet<String> = self.project.services.keys().cloned().collect();
        let unknown = |known: &BTreeSet<String>| self.services.iter().find(|service| !known.contains(*service));
        if self.by_labels {
            known.extend(containers.iter().map(|found| found.service().to_owned()));
            // A Swarm service may have no containers.
            if let (Some(_), Some(manager)) = (unknown(&known), &pool.engines.manager) {
                let services = manager.services(&[&self.label()]).await?.into_iter();
                known.extend(services.filter_map(|mut service| service.labels.remove(labels::SERVICE)));
            }
        }
        match unknown(&known) {
            Some(service) => Err(DeployError::NoSuchService {
                service: service.clone(),
                project: self.project.name.clone(),
                known: known.into_iter().collect(),
            }),
            None => Ok(()),
        }
    }
}

/// Returns what the hosts have answered, and adds the errors of the others to `failures`.
pub(super) fn answered<T>(outcomes: Vec<Result<Vec<T>, EngineError>>, failures: &mut Vec<EngineError>) -> Vec<T> {
    let mut all = Vec::new();
    for outcome in outcomes {
        match outcome {
            Ok(found) => all.extend(found),
            Err(error) => failures.push(error),
        }
    }
    all
}

/// Ends a command that continued after failures on some hosts.
///
/// # Errors
///
/// [`DeployError::Silent`] with all failures, if there is one.
pub fn unless_failed(failures: Vec<EngineError>) -> Result<(), DeployError> {
    match failures.is_empty() {
        true => Ok(()),
        false => Err(DeployError::Silent { silent: failures }),
    }
}
