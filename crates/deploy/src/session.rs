//! A project on its ready pool: observes it, and plans and executes changes of its services.

mod addresses;
pub(crate) mod certificates;
mod hung_engines;
pub(crate) mod inspection;
pub(crate) mod promoted;
mod pull_policies;
mod read_back;
pub(crate) mod repository;
mod revision;
mod stale;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::builders::Builders;
use super::controller_program::Programs;
use super::error::{DeployError, LocatedError};
use super::hosts::preflight::Preflight;
use super::operator::Operator;
use super::state::contents::Contents;
use super::state::digest_key;
use super::step_context::StepContext;
use super::steps::execute;
use super::steps::images::{aliases, keepers, origin};
use crate::lock::held::Held;
use crate::pool::Pool;
use crate::steps::bind_copies;
use hoist_base::difference::supplied::SuppliedAttributes;
use hoist_compose::Project;
use hoist_engine::error::Logged;
use hoist_engine::images::ImageSettings;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::NEW_LEADER;
use hoist_engine::{Engine, EngineError, Engines, ImageName, Observation, RetryPolicy, observe, retry};
use hoist_hosts::providers::Providers;
use hoist_plan::operations::orphans;
use hoist_plan::operations::revision::{self as revisions, Digests};
use hoist_plan::preflight::external;
use hoist_plan::resources::{images, platforms};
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
    let nodes = observed.nodes();
    let answered = observed.images.keys();
    answered
        .filter_map(|host| ObservedNode::of_host(nodes, host))
        .any(|node| !node.ready)
}

/// The context of a command whose hosts are ready.
pub struct Session {
    pub project: Arc<Project>,
    pub operator: Operator,
    pub pool: Pool,
    /// The operator's own engine, if it answers.
    pub builder: Option<Engine>,
    /// `None` without a pool.
    pub providers: Option<Arc<Providers>>,
    /// The hosts before the command.
    pub(crate) survey: Option<Arc<crate::pool::PoolSurvey>>,
    /// Nothing is built, and no host is waited for.
    pub is_dry_run: bool,
    /// The images that this command promotes.
    pub(crate) promotion: Option<promoted::Promoted>,
    builders: Arc<Builders>,
    contents: Arc<Contents>,
    /// Images to query in addition to those that the Compose file names.
    exact_images: Vec<ImageName>,
    /// See [`Observation::pulled`].
    pulled: BTreeMap<ImageName, ImageName>,
    /// The change that the observations are for, if it may change the numbers of replicas.
    intent: Option<Intent>,
    /// Those that [`Self::inspect`] has read so far.
    image_settings: Arc<Mutex<BTreeMap<ImageName, ImageSettings>>>,
}

impl Session {
    /// Creates a session and computes the digests of `contents`.
    ///
    /// # Errors
    ///
    /// The key for the digests cannot be read.
    pub(super) fn new(
        project: &Arc<Project>,
        operator: &Operator,
        pool: Pool,
        builder: Option<Engine>,
        contents: Contents,
    ) -> Result<Self, DeployError> {
        // A new pool has its key only at this point.
        let contents = Arc::new(contents.with_digests(&digest_key::of_project(project, operator)?));
        Ok(Session {
            project: Arc::clone(project),
            operator: operator.clone(),
            pool,
            builder,
            providers: None,
            survey: None,
            is_dry_run: false,
            promotion: None,
            builders: Arc::default(),
            contents,
            exact_images: Vec::new(),
            pulled: BTreeMap::new(),
            intent: None,
            image_settings: Arc::default(),
        })
    }

    /// Returns a session on the same hosts for a variant of the project, whose further secrets it reads.
    pub(crate) fn of_variant(&self, project: &Arc<Project>) -> Result<Session, DeployError> {
        let pool = self.same_pool();
        let contents = Contents::clone(&self.contents).with_files(project)?;
        Ok(Session {
            builders: Arc::clone(&self.builders),
            exact_images: self.exact_images.clone(),
            ..Session::new(project, &self.operator, pool, self.builder.clone(), contents)?
        })
    }

    /// Returns the same session for a project that differs only in its volumes.
    fn with_project(&self, project: Arc<Project>) -> Session {
        Session {
            project,
            operator: self.operator.clone(),
            pool: Pool {
                changed: self.pool.changed,
                ..self.same_pool()
            },
            builder: self.builder.clone(),
            providers: self.providers.clone(),
            survey: self.survey.clone(),
            is_dry_run: self.is_dry_run,
            promotion: self.promotion.clone(),
            builders: Arc::clone(&self.builders),
            contents: Arc::clone(&self.contents),
            exact_images: self.exact_images.clone(),
            pulled: self.pulled.clone(),
            intent: self.intent.clone(),
            image_settings: Arc::clone(&self.image_settings),
        }
    }

    fn same_pool(&self) -> Pool {
        Pool {
            hosts: self.pool.hosts.clone(),
            engines: self.pool.engines.clone(),
            nodes: self.pool.nodes.clone(),
            failed: Vec::new(),
            changed: 0,
            tunnels: self.pool.tunnels.clone(),
        }
    }

    /// Also observes the images of these builders and of this change.
    pub(super) fn with_images(mut self, builders: Builders, intent: &Intent) -> Self {
        let exact = intent.exact_images().into_iter().flat_map(BTreeMap::values);
        self.exact_images = exact.cloned().chain(builders.own_names()).collect();
        self.builders = Arc::new(builders);
        self.intent = Some(intent.clone());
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
    pub fn observe(&self) -> BoxFuture<'_, Result<Observation, DeployError>> {
        Box::pin(async {
            let (project, engines) = (&*self.project, &self.pool.engines);
            let wait = self
                .operator
                .wait_for("the leader to hear from all hosts", NEW_LEADER, Duration::from_secs(1));
            let mut observed = loop {
                if self.is_dry_run {
                    break self.ask_engines().await?;
                }
                let observed = until_hosts_answer(engines, || self.ask_engines()).await?;
                if !has_silent_hosts(&observed) || !wait.again().await.map_err(|stop| stop.during("the hosts"))? {
                    break observed;
                }
            };
            // The plan names one that cannot be read, which must not block every deployment.
            let last = self.revisions().last(&observed).await.logged().flatten();
            let last = last.filter(|_| project.hosts.is_empty() || engines.manager.is_some());
            self.observe_promoted(last.as_ref(), &mut observed).await?;
            observed.later_commit = self.later_commit(last.as_ref());
            observed.deployed_files = last.as_ref().map(|last| last.files.clone()).unwrap_or_default();
            observed.supplied = (last.as_ref()).map_or_else(SuppliedAttributes::unknown, |last| last.supplied.clone());
            observed.decrypted = last.map(|own| own.decrypted).unwrap_or_default();
            observed.pulled.clone_from(&self.pulled);
            self.builders.add_to(project, &mut observed);
            self.observe_kept_builds(&mut observed).await?;
            self.observe_departed(&mut observed).await;
            bind_copies::observe(engines, &project.name, &self.contents, &mut observed).await?;
            crate::data::observe(project, &self.operator, engines, self.intent.as_ref(), &mut observed).await?;
            Box::pin(self.observe_hung_engines(&mut observed)).await;
            if let Some(intent) = self.intent.as_ref().filter(|_| self.is_dry_run) {
                self.foresee_builds(intent, &mut observed).await;
            }
            Ok(observed)
        })
    }

    /// An orphan stays if the revisions cannot be read.
    async fn observe_departed(&self, observed: &mut Observation) {
        let orphans = orphans::names(&self.project, observed);
        let may_remove = self.intent.as_ref().is_some_and(|intent| intent.up().is_some());
        if orphans.is_empty() || !may_remove || !observed.target().is_cluster() {
            return;
        }
        if let Some(kept) = self.revisions().all().await.logged() {
            let mut departed = revisions::deployed_by(&self.project, &kept);
            departed.retain(|service| orphans.contains(service.as_str()));
            observed.departed = departed;
        }
    }

    /// Observes only what the managers know, so that no silent host is in the way.
    pub(crate) async fn observe_cluster(&self) -> Result<Observation, DeployError> {
        let (manager, hosts) = (self.pool.engines.manager.clone(), [].into());
        if manager.is_none() {
            return Ok(Observation::default());
        }
        Ok(Box::pin(observe::observe(
            &Engines { manager, hosts },
            &self.project.name,
            &[],
            None,
        ))
        .await?)
    }

    /// Observes what exists, without the images and files that only a deployment needs.
    pub(crate) async fn observe_existing(&self) -> Result<Observation, DeployError> {
        let observe = || observe::observe(&self.pool.engines, &self.project.name, &[], None);
        Ok(Box::pin(until_hosts_answer(&self.pool.engines, observe)).await?)
    }

    async fn ask_engines(&self) -> Result<Observation, EngineError> {
        let (project, engines, builder) = (&*self.project, &self.pool.engines, self.builder.as_ref());
        let images = [images::names(project), self.exact_images.clone()].concat();
        let mut observed = Observation::default();
        if let Some(manager) = &engines.manager {
            let configs = external::object_names(project, ObjectKind::Config);
            let secrets = external::object_names(project, ObjectKind::Secret);
            let (found, configs, secrets) = tokio::try_join!(
                observe::observe(engines, &project.name, &images, builder),
                manager.existing_configs(&configs),
                manager.existing_secrets(&secrets)
            )?;
            observed = found;
            (observed.external_configs, observed.external_secrets) = (configs, secrets);
        } else if project.hosts.is_empty() {
            observed = observe::observe(engines, &project.name, &images, builder).await?;
        } else if let Some(builder) = builder {
            // Only a dry run gets here: the pool has no cluster yet.
            observed
                .images
                .insert(builder.name.clone(), builder.images(&images).await?);
        }
        origin::observe(&self.operator, project, engines, builder, &mut observed).await;
        keepers::observe(engines, &mut observed).await;
        if platforms::are_mixed(observed.nodes())
            && let Ok(found @ [_, _, ..]) = Programs::of(&self.operator.state).for_pool(observed.nodes()).as_deref()
        {
            observed.controller_builds = found.iter().map(|own| own.machine).collect();
        }
        if observed.target().is_cluster() || project.hosts.is_empty() {
            aliases::observe(engines, project, builder, &mut observed).await?;
        }
        Ok(observed)
    }

    /// Returns the context that steps need to run.
    pub fn step_context(&self) -> StepContext {
        let mut context = StepContext::new(
            Arc::clone(&self.project),
            &self.operator,
            self.pool.engines.clone(),
            self.builder.clone(),
            Arc::clone(&self.contents),
        )
        .with_hosts(&self.pool.hosts);
        context.builders = Arc::clone(&self.builders);
        context.goes_back = self.intent.as_ref().is_some_and(Intent::goes_back);
        context
    }

    pub(super) fn situation<'a>(&'a self, observed: &'a Observation) -> Situation<'a> {
        Situation {
            observed,
            builder: self.builder.as_ref().map(|builder| builder.name.as_str()),
            configs: &self.contents.config_digests,
            secrets: &self.contents.secret_digests,
        }
    }

    /// Plans the changes from the observed state to the requested one.
    pub(super) fn plan(&self, observed: &Observation, intent: &Intent) -> Result<Plan, DeployError> {
        if let Some(file) = self.project.encrypted.sealed_files.first().filter(|_| !self.is_dry_run) {
            let reason = "this command has not decrypted it, so it deploys no service";
            return Err(DeployError::content("environment file", file, reason));
        }
        let intent = if self.is_dry_run {
            intent
        } else {
            &intent.with_built_images()
        };
        let plan = plan::up(&self.project, self.situation(observed), intent);
        let plan = plan.map_err(|errors| LocatedError::all(&self.project, errors))?;
        let decrypted = self.project.encrypted.values.iter().chain(&observed.decrypted);
        let secrets = self.contents.secret_values().with_variables(decrypted);
        let mut supplied = self.project.supplied.clone();
        supplied.add(&observed.supplied);
        Ok(plan.hiding(|difference| {
            secrets.hide_in(difference);
            if !intent.has(|options| options.show_values) {
                supplied.hide_in(difference);
            }
        }))
    }

    /// Checks that the hosts meet the new requirements of a plan.
    pub(super) async fn check(&self, observed: &Observation, plan: Plan) -> Result<Plan, DeployError> {
        let preflight = Preflight {
            operator: &self.operator,
            engines: &self.pool.engines,
            hosts: &self.pool.hosts,
            builder: self.builder.as_ref(),
        };
        preflight.check(&self.project, observed, plan).await
    }

    /// Plans and executes one step of a sequence on the present state. Returns the number of changes.
    pub async fn apply(&self, intent: &Intent) -> Result<usize, DeployError> {
        self.change(Held::WAIVED, intent).await
    }

    /// Does the same as [`Self::apply`] under the lock.
    pub(crate) async fn change(&self, held: &Held, intent: &Intent) -> Result<usize, DeployError> {
        let mut observed = self.observe().await?;
        let changing = self.may_change(&observed, intent).await;
        let inspected = Box::pin(self.inspect(&mut observed, Some(intent), changing)).await?;
        let session = inspected.session.as_deref().unwrap_or(self);
        let plan = session.plan(&observed, intent)?;
        inspected.unpulled.map_or(Ok(()), Err)?;
        let context = session.step_context();
        let changes = execute::whole(held, &plan, &context).await?;
        // The next step of an upgrade stops old replicas.
        if matches!(intent, Intent::Replace { .. }) && !context.started.replicas.lock().is_empty() {
            let observed = session.observe_existing().await?;
            Box::pin(crate::wait::lifetime::watch(&context, &observed, &[].into())).await?;
        }
        Ok(changes)
    }

    pub(super) fn note(&self, message: String) {
        self.operator.events.note(message);
    }
}
