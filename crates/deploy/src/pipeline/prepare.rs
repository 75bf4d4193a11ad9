//! The stages that survey the pool and prepare the images.

use std::sync::Arc;

use super::{Locking, Run, Survey, builds};
use crate::builders::{Builders, deployed, foreign};
use crate::error::DeployError;
use crate::pool::{self, Pool};
use crate::session::Session;
use crate::session::promoted::{self, Promoted};
use crate::state::brought_images::{self, ImagesBefore};
use hoist_engine::{Engine, ImageName};
use hoist_plan::Intent;

impl Run<'_> {
    /// Asks hosts and cloud, and decides when the command takes its lock.
    pub(super) async fn survey(&mut self) -> Result<Survey, DeployError> {
        let (file, operator) = (&*self.file, &self.operator);
        let contents = self.description.reads.read(file)?;
        if self.description.intent.is_some() {
            Builders::check(file, operator)?;
        }
        let pool = async {
            if file.hosts.is_empty() {
                return Ok(None);
            }
            pool::survey(file, operator).await.map(Some)
        };
        let builder = async {
            if self.description.sends_images {
                operator.builder().await
            } else {
                None
            }
        };
        let (pool, builder) = (operator.events.phase("connect", async { tokio::join!(pool, builder) })).await;
        let mut pool = pool?;
        let guest = Box::pin(self.as_guest(pool.as_ref())).await?;
        self.project = guest.unwrap_or_else(|| Arc::clone(&self.file));
        let (project, options) = (&*self.project, self.host_options());
        if let Some(pool) = pool.as_mut().filter(|_| options.is_some()) {
            let checking = Box::pin(pool::firewall::health::add_unready(project, operator, pool));
            operator.unless_interrupted("the hosts", checking).await?;
        }
        // During a build without the lock, a later command could deploy first.
        let may_build = project.services.values().any(|service| service.build.is_some());
        self.locks_late = match (self.description.locking, options) {
            (Locking::Pool, Some(_)) => true,
            (Locking::IfChanging, None) => project.hosts.is_empty() || !may_build,
            // The survey does not know the resources of a cloud.
            (Locking::IfChanging, Some(options)) => {
                let is_settled = |pool: &pool::PoolSurvey| {
                    pool.is_settled(options.replace) && !options.rejoin && pool.providers.cloud().is_none()
                };
                pool.iter().all(is_settled) && !may_build
            }
            _ => false,
        };
        Ok(Survey {
            contents,
            pool,
            builder,
        })
    }

    /// Decides which images need a build, and whether that can start before the hosts are ready.
    pub(super) async fn choose_builds(&mut self, survey: &Survey) -> Result<(), DeployError> {
        let (project, operator, intent) = (&self.project, &self.operator, self.description.intent);
        let (pool, here) = (survey.pool.as_ref(), survey.builder.as_ref());
        self.so_far.promoted = match (self.description.promotion, intent) {
            (Some(promotion), _) => promotion.as_at_source(),
            (None, Some(intent)) => promoted::before_builds(project, operator, pool, intent).await,
            (None, None) => Promoted::new(),
        };
        self.so_far.deployed_builds = match (pool, intent.filter(|_| self.so_far.promoted.is_empty())) {
            // Otherwise the host that has an image may be about to go.
            (Some(pool), Some(intent)) if pool.is_settled(intent.has(|options| options.replace_hosts)) => {
                Box::pin(deployed::find(project, operator, &pool.engines, here, intent.images())).await?
            }
            _ => None,
        };
        self.so_far.builds_late = match (pool, here, intent) {
            (Some(pool), Some(here), Some(_)) if self.must_build() => {
                foreign::is_expected(project, here, &pool.nodes, !pool.is_settled(false)).await?
            }
            _ => false,
        };
        Ok(())
    }

    fn must_build(&self) -> bool {
        !self.is_dry_run() && self.so_far.deployed_builds.is_none()
    }

    pub(super) async fn build_early(&self, here: Option<&Engine>) -> Result<Vec<ImageName>, DeployError> {
        match self.description.intent {
            Some(intent) if self.must_build() && !self.so_far.builds_late => {
                self.build_here(here, intent, &Builders::default()).await
            }
            _ => Ok(Vec::new()),
        }
    }

    async fn build_here(
        &self,
        here: Option<&Engine>,
        intent: &Intent,
        elsewhere: &Builders,
    ) -> Result<Vec<ImageName>, DeployError> {
        let (project, operator) = (&self.project, &self.operator);
        let building = builds::on_this_machine(project, operator, here, intent, &self.so_far.promoted, elsewhere);
        operator.events.phase("build images", building).await
    }

    /// Copies promoted images, builds those that need the hosts, and applies the pull policies. Only then can a plan
    /// tell which services run an older image.
    pub(super) async fn prepare_images(&mut self, survey: Survey, pool: Pool) -> Result<Arc<Session>, DeployError> {
        let mut session = Session::new(&self.project, &self.operator, pool, survey.builder, survey.contents)?;
        session.providers = survey.pool.as_ref().map(|pool| Arc::clone(&pool.providers));
        (session.survey, session.is_dry_run) = (survey.pool.map(Arc::new), self.is_dry_run());
        let is_early = |intent| brought_images::may_arrive_early(&self.project, intent);
        if self.description.promotion.is_some() || self.description.intent.is_some_and(is_early) {
            self.list_images(&session).await;
        }
        if let Some(promotion) = self.description.promotion {
            let context = session.step_context();
            let copying = Box::pin(promotion.bring(&context, self.held));
            session.promotion = Some(self.operator.events.phase("copy images", copying).await?);
        }
        if let Some(intent) = self.description.intent {
            session = Box::pin(self.build_and_pull(session, intent)).await?;
        }
        Ok(Arc::clone(self.so_far.session.insert(Arc::new(session))))
    }

    /// Remembers the images of the hosts, once, before a deployment brings any.
    pub(super) async fn list_images(&mut self, session: &Session) {
        if self.description.intent.is_some() && !self.is_dry_run() && self.so_far.images_before.is_none() {
            self.so_far.images_before = Some(ImagesBefore::list(&self.project, &session.pool.engines).await);
        }
    }

    async fn build_and_pull(&mut self, session: Session, intent: &Intent) -> Result<Session, DeployError> {
        let (project, operator, engines) = (&*self.project, &self.operator, &session.pool.engines);
        let here = session
            .builder
            .as_ref()
            .filter(|_| self.so_far.deployed_builds.is_none());
        let find = || Builders::find(project, operator, engines, here);
        let mut builders = find().await?.without_builds_of_others(operator);
        if self.is_dry_run() {
            return Ok(session.with_images(builders.with(self.so_far.deployed_builds.take()), intent));
        }
        if self.so_far.builds_late {
            let built = self.build_here(here, intent, &builders).await?;
            self.so_far.built.extend(built);
        }
        let built = builds::on_builders(project, operator, &builders, intent, &self.so_far.promoted).await?;
        if !built.is_empty() {
            builders = find().await?;
        }
        self.so_far.built.extend(built);
        let pulling = session
            .with_images(builders.with(self.so_far.deployed_builds.take()), intent)
            .with_pull_policies(intent, &self.so_far.promoted);
        operator.events.phase("apply pull policies", pulling).await
    }
}
