//! The stage that plans the changes of hosts and runs them.

use futures_util::future::BoxFuture;

use super::executor::{self, Target};
use super::planner::HostUse;
use super::{Command, Run, Survey, volume_changes};
use crate::error::{DeployError, LocatedError};
use crate::hosts::make_ready::{self, HostOptions, HostSteps};
use crate::hosts::news;
use crate::lock::{self, Acquisition, Lock};
use crate::operator::Operator;
use crate::pool::settings::settings;
use crate::pool::{self, Pool, PoolSurvey, lost_data};
use crate::session::Session;
use crate::state::known_projects;
use hoist_bootstrap::BootstrapError;
use hoist_compose::Project;
use hoist_compose::model::DockerInstall;
use hoist_engine::Observation;
use hoist_hosts::groups::HostDifference;
use hoist_plan::operations::{host_updates, hosts};
use hoist_plan::{Action, Plan, Step};

/// The plan for hosts in a dry run.
pub(super) struct Foreseen {
    pub plan: Plan,
    /// The hosts that are removed, and those that are replaced.
    pub leaving: [Vec<String>; 2],
    difference: HostDifference,
    restarting: Vec<String>,
    all_at_once: bool,
}

impl Foreseen {
    /// Gives an observation the hosts that the real command would have by now.
    pub(super) fn apply(&mut self, session: &Session, observed: &mut Observation) {
        let restarting: Vec<&str> = self.restarting.iter().map(String::as_str).collect();
        let pace = &session.project.pool.host_updates;
        (self.plan.notes).extend(host_updates::notes(&restarting, observed, pace, self.all_at_once));
        hosts::apply_host_changes(observed, &self.difference);
        let nodes = &mut observed.cluster.get_or_insert_default().nodes;
        hoist_plan::ingress::address::foresee(&session.project.pool.ingress.address, nodes);
    }
}

/// Makes the pool match the Compose file and connects to its engines.
///
/// Creates and bootstraps all hosts concurrently. Cluster members whose engine has to stop follow
/// in turns. Then removes surplus hosts. With [`HostOptions::replace`], also replaces hosts with
/// changed creation settings, one after another.
///
/// # Errors
///
/// [`DeployError::Hosts`] if no host could be prepared. If only some failed, they are in
/// [`Pool::failed`].
pub fn make_ready<'a>(
    project: &'a Project,
    operator: &'a Operator,
    options: HostOptions,
) -> BoxFuture<'a, Result<Pool, DeployError>> {
    Box::pin(async move {
        let survey = match project.hosts.is_empty() {
            true => None,
            false => Some(pool::survey(project, operator).await?),
        };
        make_ready_from(project, operator, survey.as_ref(), &options).await
    })
}

/// Does the same as [`make_ready()`], based on an existing survey. `None` if the project has no pool.
///
/// # Errors
///
/// The same as [`make_ready()`].
pub fn make_ready_from<'a>(
    project: &'a Project,
    operator: &'a Operator,
    survey: Option<&'a PoolSurvey>,
    options: &'a HostOptions,
) -> BoxFuture<'a, Result<Pool, DeployError>> {
    Box::pin(async move {
        let Some(survey) = survey else {
            return Ok(pool::without_hosts(operator.local_engine()?));
        };
        make_ready::check_operator(project, operator, survey, options)?;
        change_with_own_lock(project, operator, survey, options).await
    })
}

pub(crate) fn change_with_own_lock<'a>(
    project: &'a Project,
    operator: &'a Operator,
    survey: &'a PoolSurvey,
    options: &'a HostOptions,
) -> BoxFuture<'a, Result<Pool, DeployError>> {
    Box::pin(async move {
        let work = async |lock: &Lock, operator: &Operator| change(lock, project, operator, survey, options).await;
        lock::while_holding_pool(operator, work).await
    })
}

/// Takes the pool's lock if the plan has steps.
async fn change(
    lock: &Lock,
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    options: &HostOptions,
) -> Result<Pool, DeployError> {
    let is_new_pool = matches!(survey.certificate_store.trust(), Ok(None));
    let changing = async {
        let mut again = None;
        loop {
            let survey = again.as_ref().unwrap_or(survey);
            let plan = Box::pin(make_ready::plan(project, operator, survey, options)).await?;
            let mut on = HostSteps {
                lock,
                project,
                operator,
                survey,
                options,
                pool: None,
                has_waited: false,
            };
            if !plan.is_empty() {
                let (held, acquisition) = lock.take_if_led(&survey.engines, &survey.tunnels).await?;
                on.has_waited = acquisition == Acquisition::AfterWaiting;
                if !on.has_waited {
                    executor::run(held, &plan.steps, Target::Hosts(&mut on)).await?;
                }
            }
            if !on.has_waited {
                return on.into_pool();
            }
            // The previous holder of the lock may have changed any host.
            again = Some(survey.again(project, operator).await?);
        }
    };
    let changed = Box::pin(changing).await;
    if is_new_pool {
        news::of_ca_key(operator, &survey.certificate_store);
    }
    changed
}

impl Run<'_> {
    /// Returns the hosts for the rest of the command, and builds images while they boot. `None`: the survey is old.
    pub(super) async fn change_hosts(&mut self, survey: &mut Survey) -> Result<Option<Pool>, DeployError> {
        let (project, operator) = (&self.project.clone(), &self.operator.clone());
        let Some((surveyed, mut options)) = survey.pool.as_mut().zip(self.host_options().cloned()) else {
            let pool = self.hosts_as_they_are(survey.pool.as_ref())?;
            let built = self.build_early(survey.builder.as_ref()).await;
            if self.description.intent.is_some() && !self.is_dry_run() {
                known_projects::remember(&operator.state, project)?;
            }
            self.so_far.built.extend(built?);
            return Ok(Some(pool));
        };
        let Some(lock) = self.lock else {
            return self.foresee(surveyed, &options).await.map(Some);
        };
        // No host goes before the services have a plan without it. That needs hosts that answer.
        let is_unchecked = self.so_far.checked.is_none();
        let must_check = is_unchecked && surveyed.leaving(options.replace).iter().any(|all| !all.is_empty());
        options.keep_hosts |= is_unchecked;
        if must_check && surveyed.engines.manager.is_some() && surveyed.unready.is_empty() {
            return self.check_removals().await.map(|()| None);
        }
        if self.description.intent.is_some() {
            Box::pin(self.check_hazards(surveyed, options.replace)).await?;
            Box::pin(volume_changes::check_before_hosts(project, operator, surveyed)).await?;
        }
        let changing = async {
            make_ready::check_operator(project, operator, surveyed, &options)?;
            if lock.is_of_pool() {
                change(lock, project, operator, surveyed, &options).await
            } else {
                change_with_own_lock(project, operator, surveyed, &options).await
            }
        };
        let (pool, built) = tokio::join!(
            operator.events.phase("prepare hosts", Box::pin(changing)),
            self.build_early(survey.builder.as_ref())
        );
        let mut pool = pool.map_err(|error| match error {
            // Use the same error as read-only commands.
            DeployError::Cluster(BootstrapError::Cluster { .. }) if surveyed.quorum.is_leaderless() => {
                surveyed.not_ready(project)
            }
            error => error,
        })?;
        known_projects::remember(&operator.state, project)?;
        self.so_far.host_count = pool.host_count();
        self.so_far.failed_hosts = std::mem::take(&mut pool.failed);
        self.so_far.built.extend(built?);
        if must_check && self.so_far.failed_hosts.is_empty() {
            return self.check_removals().await.map(|()| None);
        }
        Ok(Some(pool))
    }

    /// Returns `None` unless the command makes the hosts match the file.
    pub(super) fn host_options(&self) -> Option<&HostOptions> {
        match &self.description.hosts {
            HostUse::AsInFile(options) if !self.project.environment.is_guest => Some(options),
            _ => None,
        }
    }

    fn hosts_as_they_are(&self, survey: Option<&PoolSurvey>) -> Result<Pool, DeployError> {
        let Some(survey) = survey else {
            return Ok(pool::without_hosts(self.operator.local_engine()?));
        };
        match self.description.hosts {
            HostUse::AsInFile(_) | HostUse::WithLeader => survey.to_pool(&self.project),
            HostUse::ThatAnswer => pool::usable_hosts(&self.project, survey),
            HostUse::Chosen(choose) => choose(&self.project, survey),
            HostUse::All { leaving } => {
                let (mut pool, mut staying) = (survey.as_it_is(), survey.engines.hosts.clone());
                staying.retain(|host, _| !leaving.contains(host));
                // Any of them may be the manager that releases the lock.
                pool.engines.manager = pool.engines.manager.map(|own| own.backed_by(staying.values()));
                pool.hosts.clone_from(&survey.existing);
                Ok(pool)
            }
        }
    }

    /// Refuses a hazard before hosts are added or changed for it. Hosts that do not answer are repaired first.
    async fn check_hazards(&mut self, survey: &PoolSurvey, replace: bool) -> Result<(), DeployError> {
        let is_checked = std::mem::replace(&mut self.so_far.is_safe, true) || self.so_far.checked.is_some();
        let may_have_data = match &survey.engines.manager {
            Some(_) => survey.nodes.iter().all(|node| node.ready) && survey.existing.iter().all(|host| host.running),
            None => survey.existing.is_empty() && crate::data::has_other_name(&self.project, &self.operator),
        };
        if is_checked || survey.is_settled(replace) || !may_have_data {
            return Ok(());
        }
        let quiet = self.operator.quiet();
        let mut planning = Run::new(Command::new(&self.file, &quiet, None, ""), self.planner, None)?;
        match planning.finish().await {
            Err(DeployError::Plan(errors)) if errors.iter().any(LocatedError::is_hazard) => {
                Err(DeployError::Plan(errors))
            }
            // The changes of the hosts may fix anything else, and the command plans again after them.
            _ => Ok(()),
        }
    }

    /// Plans the services for the hosts that stay, and asks the operator about the outages.
    async fn check_removals(&mut self) -> Result<(), DeployError> {
        let quiet = self.operator.quiet();
        let mut planning = Run::new(Command::new(&self.file, &quiet, None, ""), self.planner, None)?;
        let planned = planning.finish().await?.planned;
        self.operator.announce_outages(&planned.outages).await?;
        self.so_far.checked = Some(planned);
        Ok(())
    }

    /// Makes the same plan as [`change`], and returns the hosts that exist.
    async fn foresee(&mut self, survey: &mut PoolSurvey, options: &HostOptions) -> Result<Pool, DeployError> {
        let (project, operator) = (&*self.project, &self.operator);
        let has_cluster = survey.compare_over_ssh(project, operator).await;
        let mut plan = Box::pin(make_ready::plan(project, operator, survey, options)).await?;
        if project.pool.docker.install != DockerInstall::Never {
            plan.notes.extend(hosts::installation_note(&plan.steps, &survey.nodes));
        }
        let repairs = |step: &&Step| {
            matches!(step.action, Action::StartHost { .. } | Action::ChangeResource { .. })
                || !step.reason.differences.is_empty()
        };
        self.so_far.repairs = plan.steps.iter().filter(repairs).cloned().collect();
        if survey.engines.manager.is_none() && (has_cluster || survey.may_have_a_cluster()) {
            lost_data::warn_of_lost(project, operator, survey, Observation::default());
            // The running services are unknown, so the plan would create everything again.
            return Err(survey.not_ready(project));
        }
        let restarting = survey.may_restart(&settings(project, operator));
        self.so_far.foreseen = Some(Foreseen {
            plan,
            leaving: survey.leaving(options.replace),
            difference: survey.difference.clone(),
            restarting: restarting.into_iter().map(str::to_owned).collect(),
            all_at_once: options.all_at_once,
        });
        Ok(survey.as_it_is())
    }
}
