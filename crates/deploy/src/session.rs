//! Deploys a project to a ready pool: observes it, plans the changes and executes them.
//!
//! Shared by all commands that change services, such as `up`, `upgrade` and `rebalance`.

mod pull_policies;
mod read_back;
mod revision;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::builders::Builders;
use super::deployment::Deployment;
use super::error::{DeployError, LocatedError};
use super::event::Event;
use super::hosts::pool::Pool;
use super::hosts::preflight::Preflight;
use super::operator::Operator;
use super::state::contents::Contents;
use super::state::digest_key;
use super::steps::execute;
use super::steps::images::{aliases, origin};
use super::steps::mirror;
use super::wait::address_probe::{self, ProbeOutcome};
use super::wait::published;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::NEW_LEADER;
use hoist_engine::{Engine, EngineError, Engines, ImageName, Observation, RetryPolicy, observe, retry};
use hoist_plan::operations::revision::Digests;
use hoist_plan::preflight::external;
use hoist_plan::resources::images;
use hoist_plan::{self as plan, Intent, ObjectKind, Plan, Situation};

/// Retries while a host does not answer. The limit covers a leader election (up to 20 s) and the
/// few seconds until the new leader marks the host as down.
const SILENT_HOST: RetryPolicy = RetryPolicy {
    first: Duration::from_secs(1),
    longest: Duration::from_secs(2),
    attempts: 20,
    limit: Duration::from_secs(40),
};

/// Repeats an observation until each host of a cluster answers or is marked as down.
pub(super) async fn until_hosts_answer<Observing>(
    engines: &Engines,
    observe: impl FnMut() -> Observing,
) -> Result<Observation, EngineError>
where
    Observing: Future<Output = Result<Observation, EngineError>>,
{
    let passes = |error: &EngineError| engines.manager.is_some() && error.is_unreachable();
    retry(SILENT_HOST, passes, observe).await
}

/// Returns whether the cluster reports a host as down although its engine answers.
fn has_silent_hosts(observed: &Observation) -> bool {
    let nodes = observed.cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
    let answered = observed.images.keys();
    answered
        .filter_map(|host| ObservedNode::of_host(nodes, host))
        .any(|node| !node.ready)
}

/// A project, the pool it is deployed to, and the contents of its configs and secrets.
pub(super) struct DeploymentSession<'a> {
    pub project: &'a Arc<Project>,
    pub operator: &'a Operator,
    pub pool: &'a Pool,
    /// The operator's own engine, if it answers.
    pub builder: Option<&'a Engine>,
    builders: Arc<Builders>,
    contents: Arc<Contents>,
    /// Images to query in addition to those that the Compose file names.
    exact_images: Vec<ImageName>,
    /// See [`Observation::pulled`].
    pulled: BTreeMap<ImageName, ImageName>,
    /// The change that the observations are for, if it may change the numbers of replicas.
    intent: Option<&'a Intent>,
}

impl<'a> DeploymentSession<'a> {
    /// Creates a deployment session and computes the digests of `contents`.
    ///
    /// # Errors
    ///
    /// The key for the digests cannot be read.
    pub(super) fn new(
        project: &'a Arc<Project>,
        operator: &'a Operator,
        pool: &'a Pool,
        builder: Option<&'a Engine>,
        contents: Contents,
    ) -> Result<Self, DeployError> {
        // A new pool has its key only at this point.
        let contents = Arc::new(contents.with_digests(&digest_key::of_project(project, operator)?));
        Ok(DeploymentSession {
            project,
            operator,
            pool,
            builder,
            builders: Arc::default(),
            contents,
            exact_images: Vec::new(),
            pulled: BTreeMap::new(),
            intent: None,
        })
    }

    /// Reads the project's contents, and creates a session for a command that builds and copies no image.
    ///
    /// # Errors
    ///
    /// A content or the key for the digests cannot be read.
    pub(super) fn without_builder(
        project: &'a Arc<Project>,
        operator: &'a Operator,
        pool: &'a Pool,
    ) -> Result<Self, DeployError> {
        let contents = Contents::read(project)?.with_sources(project, true)?;
        Self::new(project, operator, pool, None, contents)
    }

    /// Queries these images too.
    pub(super) fn with_images<'i>(mut self, images: impl IntoIterator<Item = &'i ImageName>) -> Self {
        self.exact_images = images.into_iter().cloned().collect();
        self
    }

    /// Also observes what only this change depends on.
    pub(super) fn with_intent(mut self, intent: &'a Intent) -> Self {
        self.intent = Some(intent);
        self
    }

    /// Takes the images with `x-build` from these builders.
    pub(super) fn with_builders(mut self, builders: Builders) -> Self {
        self.builders = Arc::new(builders);
        self
    }

    /// Returns the digests of the project's configs and secrets.
    pub(super) fn digests(&self) -> Digests<'_> {
        Digests {
            configs: &self.contents.config_digests,
            secrets: &self.contents.secret_digests,
        }
    }

    /// Observes the current state of the project.
    ///
    /// Waits until a silent host of the cluster answers or is marked as down, because its replicas
    /// then start on other hosts. Also gives a newly elected leader time to hear from all hosts.
    pub(super) async fn observe(&self) -> Result<Observation, DeployError> {
        let mut images = images::names(self.project);
        images.extend(self.exact_images.iter().cloned());
        images.extend(self.builders.own_names());
        let engines = &self.pool.engines;
        let observe = || observe_project(self.operator, engines, self.project, &images, self.builder);
        let started = Instant::now();
        loop {
            let mut observed = until_hosts_answer(engines, observe).await?;
            observed.pulled.clone_from(&self.pulled);
            observed.builds.extend(self.builders.observed(self.project));
            if !has_silent_hosts(&observed) || started.elapsed() > NEW_LEADER {
                mirror::observe(engines, &self.project.name, &self.contents, &mut observed).await?;
                Box::pin(crate::data::observe(
                    self.project,
                    self.operator,
                    engines,
                    self.intent,
                    &mut observed,
                ))
                .await?;
                return Ok(observed);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the context that steps need to run.
    pub(super) fn deployment(&self) -> Deployment {
        let mut deployment = Deployment::new(
            Arc::clone(self.project),
            self.operator,
            self.pool.engines.clone(),
            self.builder.cloned(),
            Arc::clone(&self.contents),
        )
        .with_hosts(&self.pool.hosts);
        deployment.builders = Arc::clone(&self.builders);
        deployment
    }

    /// Plans the changes from the observed state to the requested one. Images are built already.
    pub(super) fn plan(&self, observed: &Observation, intent: &Intent) -> Result<Plan, DeployError> {
        let situation = situation(observed, self.builder, &self.contents);
        plan::up(self.project, situation, &intent.with_built_images())
            .map_err(|errors| LocatedError::all(self.project, errors))
    }

    /// Plans the changes, and checks that the hosts meet their new requirements.
    pub(super) async fn checked_plan(&self, observed: &Observation, intent: &Intent) -> Result<Plan, DeployError> {
        self.check(observed, self.plan(observed, intent)?).await
    }

    /// Checks that the hosts meet the new requirements of a plan.
    pub(super) async fn check(&self, observed: &Observation, plan: Plan) -> Result<Plan, DeployError> {
        let preflight = Preflight {
            operator: self.operator,
            engines: &self.pool.engines,
            hosts: &self.pool.hosts,
            builder: self.builder,
        };
        preflight.check(self.project, observed, plan).await
    }

    /// Plans and executes the changes. Returns their number.
    pub(super) async fn apply(&self, observed: &Observation, intent: &Intent) -> Result<usize, DeployError> {
        let plan = self.plan(observed, intent)?;
        execute::execute(&plan, &self.deployment()).await
    }

    /// Probes the project's published addresses and reports which of them answer.
    pub(super) async fn report_addresses(&self, observed: &Observation) {
        for (service, outcome) in self.probe_addresses(observed).await {
            for (reason, addresses) in outcome.silent {
                let waits = self
                    .project
                    .services
                    .get(&service)
                    .is_some_and(|found| found.healthcheck.is_some());
                let hint = match waits {
                    true => format!("see `hoist ps {service}` and `hoist logs {service}`"),
                    false => format!(
                        "see `hoist logs {service}`; add a `healthcheck`, so that `up` waits until the service is ready"
                    ),
                };
                self.operator.events.emit(Event::Warning {
                    message: format!("`{service}` does not answer on {}: {reason}", addresses.join(", ")),
                    hint: Some(hint),
                });
            }
            self.report_answering(service, outcome.answering);
        }
    }

    /// Reports the published addresses that still answer after a failed change. The others are part
    /// of the reported failure.
    pub(super) async fn report_remaining_addresses(&self) {
        let Ok(observed) = self.observe().await else { return };
        for (service, outcome) in self.probe_addresses(&observed).await {
            self.report_answering(service, outcome.answering);
        }
    }

    async fn probe_addresses(&self, observed: &Observation) -> Vec<(String, ProbeOutcome)> {
        address_probe::run(published::addresses(self.project, observed, &self.pool.hosts)).await
    }

    fn report_answering(&self, service: String, addresses: Vec<String>) {
        if !addresses.is_empty() {
            self.operator.events.emit(Event::Published { service, addresses });
        }
    }
}

/// Observes a project, and which of its external configs and secrets the cluster has.
pub(super) async fn observe_project(
    operator: &Operator,
    engines: &Engines,
    project: &Project,
    images: &[ImageName],
    builder: Option<&Engine>,
) -> Result<Observation, EngineError> {
    let configs = external::object_names(project, ObjectKind::Config);
    let secrets = external::object_names(project, ObjectKind::Secret);
    let external = async {
        match &engines.manager {
            Some(manager) => tokio::try_join!(manager.existing_configs(&configs), manager.existing_secrets(&secrets)),
            None => Ok(Default::default()),
        }
    };
    let observed = observe::observe(engines, &project.name, images, builder);
    let (mut observed, (configs, secrets)) = tokio::try_join!(observed, external)?;
    observed.external_configs = configs;
    observed.external_secrets = secrets;
    origin::observe(operator, project, builder, &mut observed).await;
    aliases::observe(engines, project, builder, &mut observed).await?;
    Ok(observed)
}

/// Returns the input of the planner.
pub(super) fn situation<'a>(
    observed: &'a Observation,
    builder: Option<&'a Engine>,
    contents: &'a Contents,
) -> Situation<'a> {
    Situation {
        observed,
        builder: builder.map(|builder| builder.name.as_str()),
        configs: &contents.config_digests,
        secrets: &contents.secret_digests,
    }
}
