//! The stages before a project is observed: survey and prepare.

use std::sync::Arc;

use super::{Command, Hosts, Locking, Planner, Run, builds};
use crate::builders::{Builders, deployed, foreign};
use crate::error::DeployError;
use crate::hosts::make_ready::{self, HostOptions};
use crate::pipeline::volume_changes;
use crate::pool::lost_data;
use crate::pool::settings::settings;
use crate::pool::{self, Pool, PoolSurvey};
use crate::session::Session;
use crate::session::promoted::{self, Promoted};
use crate::state::brought_images::ImagesBefore;
use crate::state::contents::Contents;
use crate::state::known_projects;
use hoist_bootstrap::BootstrapError;
use hoist_compose::model::{DockerInstall, GroupProvider, HostGroup};
use hoist_engine::{Engine, ImageName, Observation};
use hoist_hosts::groups::HostDifference;
use hoist_plan::operations::{host_updates, hosts};
use hoist_plan::{Action, Intent, Note, Step};

/// What this machine and the hosts have before anything changes.
pub(super) struct Survey {
    contents: Contents,
    /// `None` without a pool.
    pub pool: Option<PoolSurvey>,
    builder: Option<Engine>,
}

/// The changes of hosts that the real command would make in [`Command::prepare`].
pub(super) struct ForeseenHosts {
    pub steps: Vec<Step>,
    pub notes: Vec<Note>,
    /// The hosts that are removed, and those that are replaced.
    pub leaving: [Vec<String>; 2],
    difference: HostDifference,
    restarting: Vec<String>,
    all_at_once: bool,
}

impl ForeseenHosts {
    /// Gives an observation the hosts that the real command would have by now.
    pub(super) fn apply(&mut self, session: &Session, observed: &mut Observation) {
        let restarting: Vec<&str> = self.restarting.iter().map(String::as_str).collect();
        let pace = &session.project.pool.host_updates;
        (self.notes).extend(host_updates::notes(&restarting, observed, pace, self.all_at_once));
        hosts::apply_host_changes(observed, &self.difference);
        let nodes = &mut observed.cluster.get_or_insert_default().nodes;
        hoist_plan::ingress::address::foresee(&session.project.pool.ingress.address, nodes);
    }
}

impl Command<'_> {
    pub(super) async fn survey(self, planner: &impl Planner) -> Result<Survey, DeployError> {
        let (project, operator) = (self.project, self.operator);
        let contents = planner.contents(project)?;
        if planner.intent().is_some() {
            Builders::check(project, operator)?;
        }
        let pool = async {
            if project.hosts.is_empty() {
                return Ok(None);
            }
            pool::survey(project, operator).await.map(Some)
        };
        let builder = async {
            if planner.sends_images() {
                operator.builder().await
            } else {
                None
            }
        };
        let (pool, builder) = (operator.events.phase("connect", async { tokio::join!(pool, builder) })).await;
        Ok(Survey {
            contents,
            pool: pool?,
            builder,
        })
    }

    /// Returns whether the command takes the lock only if its plan has steps.
    pub(super) fn may_lock_late(self, planner: &impl Planner, survey: &Survey) -> bool {
        let cloud = |group: &HostGroup| matches!(group.provider, GroupProvider::Openstack(_));
        planner.locking() == Locking::IfChanging
            && match planner.hosts(self.project) {
                // Images may be built, and each run checks the resources of a cloud.
                Hosts::AsInFile(options) => {
                    survey
                        .pool
                        .iter()
                        .all(|pool| pool.is_settled(options.replace) && !options.rejoin)
                        && !self.project.hosts.values().any(cloud)
                        && self.project.services.values().all(|service| service.build.is_none())
                }
                Hosts::AsTheyAre => true,
            }
    }

    /// Returns `None` if hosts would go before a dry run has checked the rest of the command.
    pub(super) async fn prepare(
        self,
        run: &mut Run<'_>,
        planner: &impl Planner,
        survey: Survey,
    ) -> Result<Option<Arc<Session>>, DeployError> {
        let Survey {
            contents,
            pool: mut surveyed,
            builder,
        } = survey;
        let (project, intent) = (self.project, planner.intent());
        run.promoted = match (planner.promotion(), intent) {
            (Some(promotion), _) => promotion.as_at_source(),
            (None, Some(intent)) => promoted::before_builds(project, self.operator, surveyed.as_ref(), intent).await,
            (None, None) => Promoted::new(),
        };
        run.deployed_builds = match (&surveyed, intent.filter(|_| run.promoted.is_empty())) {
            // Otherwise the host that has an image may be about to go.
            (Some(survey), Some(intent)) if survey.is_settled(intent.has(|options| options.replace_hosts)) => {
                Box::pin(deployed::find(
                    project,
                    self.operator,
                    &survey.engines,
                    builder.as_ref(),
                    intent.images(),
                ))
                .await?
            }
            _ => None,
        };
        run.builds_late = match (&surveyed, &builder, intent) {
            (Some(survey), Some(here), Some(_)) if run.must_build() => {
                foreign::is_expected(project, here, &survey.nodes, !survey.is_settled(false)).await?
            }
            _ => false,
        };
        let pool = match (&mut surveyed, planner.hosts(project)) {
            (Some(survey), Hosts::AsInFile(options)) if run.is_dry_run() => {
                Box::pin(self.foresee_hosts(run, survey, &options)).await?
            }
            (Some(survey), Hosts::AsInFile(mut options)) => {
                options.keep_hosts =
                    run.checked.is_none() && survey.leaving(options.replace).iter().any(|all| !all.is_empty());
                if options.keep_hosts && survey.engines.manager.is_some() && survey.unready.is_empty() {
                    return Ok(None);
                }
                // The dry run needs hosts that answer.
                let pool = Box::pin(self.make_ready(run, survey, &options, builder.as_ref(), intent)).await?;
                if options.keep_hosts && run.failed_hosts.is_empty() {
                    return Ok(None);
                }
                pool
            }
            (survey, _) => {
                let pool = match survey {
                    Some(survey) => planner.pool(project, survey)?,
                    None => pool::without_hosts(self.operator.local_engine()?),
                };
                let built = self.build(run, builder.as_ref(), intent).await;
                if intent.is_some() && !run.is_dry_run() {
                    known_projects::remember(&self.operator.state, project)?;
                }
                run.built.extend(built?);
                pool
            }
        };
        let mut session = Session::new(project, self.operator, pool, builder, contents)?;
        session.providers = surveyed.as_ref().map(|survey| Arc::clone(&survey.providers));
        session.survey = surveyed;
        session.is_dry_run = run.is_dry_run();
        if let Some(promotion) = planner.promotion() {
            let context = session.step_context();
            let copying = Box::pin(promotion.bring(&context, run.is_dry_run()));
            session.promotion = Some(self.operator.events.phase("copy images", copying).await?);
        }
        if let Some(intent) = intent {
            session = Box::pin(self.prepare_images(run, session, intent)).await?;
        }
        Ok(Some(Arc::clone(run.session.insert(Arc::new(session)))))
    }

    async fn build(
        self,
        run: &Run<'_>,
        builder: Option<&Engine>,
        intent: Option<&Intent>,
    ) -> Result<Vec<ImageName>, DeployError> {
        let Some(intent) = intent.filter(|_| run.must_build() && !run.builds_late) else {
            return Ok(Vec::new());
        };
        self.build_here(run, builder, intent, &Builders::default()).await
    }

    async fn build_here(
        self,
        run: &Run<'_>,
        builder: Option<&Engine>,
        intent: &Intent,
        elsewhere: &Builders,
    ) -> Result<Vec<ImageName>, DeployError> {
        let building = builds::on_this_machine(self.project, self.operator, builder, intent, &run.promoted, elsewhere);
        self.operator.events.phase("build images", building).await
    }

    /// Changes the hosts, and builds images while they boot.
    async fn make_ready(
        self,
        run: &mut Run<'_>,
        survey: &PoolSurvey,
        options: &HostOptions,
        builder: Option<&Engine>,
        intent: Option<&Intent>,
    ) -> Result<Pool, DeployError> {
        let (project, operator, events) = (self.project, self.operator, &self.operator.events);
        if intent.is_some() {
            Box::pin(volume_changes::check_before_hosts(project, operator, survey)).await?;
        }
        let preparing = make_ready::make_ready_from(project, operator, Some(survey), options);
        let (pool, built) = tokio::join!(
            events.phase("prepare hosts", preparing),
            self.build(run, builder, intent)
        );
        let mut pool = pool.map_err(|error| match error {
            // Use the same error as read-only commands.
            DeployError::Cluster(BootstrapError::Cluster { .. }) if survey.quorum.is_leaderless() => {
                survey.not_ready(project)
            }
            error => error,
        })?;
        known_projects::remember(&operator.state, project)?;
        run.host_count = pool.host_count();
        run.failed_hosts = std::mem::take(&mut pool.failed);
        run.built.extend(built?);
        Ok(pool)
    }

    /// Builds the images that need the hosts, and applies the pull policies.
    async fn prepare_images(
        self,
        run: &mut Run<'_>,
        session: Session,
        intent: &Intent,
    ) -> Result<Session, DeployError> {
        let (project, operator, engines) = (self.project, self.operator, &session.pool.engines);
        let here = session.builder.as_ref().filter(|_| run.deployed_builds.is_none());
        let find = || Builders::find(project, operator, engines, here);
        let mut builders = find().await?.without_builds_of_others(operator);
        if run.is_dry_run() {
            return Ok(session.with_images(builders.with(run.deployed_builds.take()), intent));
        }
        let before = ImagesBefore::list(project, engines).await;
        run.images_before.get_or_insert(before);
        if run.builds_late {
            let built = self.build_here(run, here, intent, &builders).await?;
            run.built.extend(built);
        }
        let built = builds::on_builders(project, operator, &builders, intent, &run.promoted).await?;
        if !built.is_empty() {
            builders = find().await?;
        }
        run.built.extend(built);
        let pulling = session
            .with_images(builders.with(run.deployed_builds.take()), intent)
            .with_pull_policies(intent, &run.promoted);
        operator.events.phase("apply pull policies", pulling).await
    }

    /// Plans the changes of hosts, and returns the hosts that exist.
    async fn foresee_hosts(
        self,
        run: &mut Run<'_>,
        survey: &mut PoolSurvey,
        options: &HostOptions,
    ) -> Result<Pool, DeployError> {
        let (project, operator) = (self.project, self.operator);
        Box::pin(pool::address::check(
            project,
            operator,
            &survey.difference.keep,
            &survey.nodes,
        ))
        .await?;
        let has_cluster = survey.compare_over_ssh(project, operator).await;
        let (steps, mut notes) = survey.plan(&project.pool.name, options.replace).await?;
        if project.pool.docker.install != DockerInstall::Never {
            notes.extend(hosts::installation_note(&steps, &survey.nodes));
        }
        let repairs = |step: &&Step| {
            matches!(step.action, Action::StartHost { .. } | Action::ChangeResource { .. })
                || !step.reason.differences.is_empty()
        };
        run.repairs = steps.iter().filter(repairs).cloned().collect();
        if survey.engines.manager.is_none() && (has_cluster || survey.may_have_a_cluster()) {
            lost_data::warn_of_lost(project, operator, survey, Observation::default());
            // The running services are unknown, so the plan would create everything again.
            return Err(survey.not_ready(project));
        }
        let restarting = survey.may_restart(&settings(project, operator));
        run.foreseen = Some(ForeseenHosts {
            steps,
            notes,
            leaving: survey.leaving(options.replace),
            difference: survey.difference.clone(),
            restarting: restarting.into_iter().map(str::to_owned).collect(),
            all_at_once: options.all_at_once,
        });
        Ok(survey.as_it_is())
    }
}
