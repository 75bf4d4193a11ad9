//! Sums up a project and its pool for `hoist status`. It needs the observation of `ps`, and the locks.

mod jobs;
mod problems;
mod services;

// Former paths.
pub use super::lists::{HostStatus, VolumeStatus, hosts, volumes};

use std::collections::BTreeMap;

use futures_util::future::{BoxFuture, OptionFuture};
use hoist_plan::ingress::automatic::{self, CertificateStatus};

pub use self::jobs::{BackupSummary, EndedRun, JobSummary};
pub use self::services::{ServiceState, ServiceSummary};
use super::history::differences_to_file;
use super::ps::{self, MeshPorts};
use super::read_state::{without_aliases, without_lost_hosts};
use crate::commands::lists;
use crate::error::DeployError;
use crate::lock::{self, Holder};
use crate::operator::Operator;
use crate::pool::{self, Pool, PoolSurvey};
use crate::state::first_reads;
use crate::state::revisions::{self, Revisions};
use crate::steps::images::keepers;
use hoist_compose::Project;
use hoist_engine::health::Facts;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Observation, labels, observe, routers};
use hoist_plan::operations::revision::{self, Revision};
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::resources::kept_images;

/// The state of a project at one time.
#[derive(Debug, Clone, Default)]
pub struct Summary {
    pub project: String,
    /// `None` on one engine.
    pub pool: Option<String>,
    /// That of `x-pool.address`.
    pub address: Option<String>,
    /// The most urgent first.
    pub problems: Vec<Problem>,
    /// With the ready replicas of this project only.
    pub hosts: Vec<HostStatus>,
    /// Empty if no manager answers.
    pub services: Vec<ServiceSummary>,
    /// With the job of `x-backup`.
    pub jobs: Vec<JobSummary>,
    pub backups: Vec<BackupSummary>,
    /// Those of `tls: auto`.
    pub certificates: Vec<CertificateStatus>,
    /// The command that changes the project or its hosts now.
    pub change: Option<Holder>,
    /// The last one. It has the values of the file, which may be secret.
    pub revision: Option<Revision>,
    /// The parts of the file that differ from it, such as `services.web`. `None` if one is missing.
    pub differences: Option<Vec<String>>,
    /// The services that a failed change has left with another definition than the revision has.
    pub unrecorded: Vec<String>,
}

/// Returns the summary. Hosts that do not answer are among its problems.
///
/// # Errors
///
/// The provider or the only engine does not answer, or this machine may not use the pool.
pub fn summary<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<Summary, DeployError>> {
    Box::pin(async move {
        let work = async |operator: &Operator| {
            let survey = survey(project, operator).await?;
            let Details {
                mut summary, observed, ..
            } = read(project, operator, survey.as_ref()).await?;
            if let Some(survey) = &survey {
                summary
                    .problems
                    .extend(Box::pin(super::traffic::problems(&survey.engines, &observed)).await?);
                let of_rules =
                    pool::firewall::health::recent_problems(project, operator, survey, observed.unattended.now);
                summary.problems.extend(Box::pin(of_rules).await);
                summary
                    .problems
                    .sort_by_key(|problem| std::cmp::Reverse(problem.severity));
            }
            Ok(summary)
        };
        first_reads::reading_ahead("status", project, operator, work).await
    })
}

/// Returns only the jobs, and warns of their problems.
///
/// # Errors
///
/// No manager answers, or the only engine does not.
pub async fn list_jobs(project: &Project, operator: &Operator) -> Result<Vec<JobSummary>, DeployError> {
    let pool = pool_of(project, operator, survey(project, operator).await?.as_ref())?;
    let (observed, _silent) = observe::observe_reachable(&pool.engines, &project.name).await?;
    let all = jobs::all(project, &observed, &pool.engines).await;
    for Problem { cause, command, .. } in jobs::problems(project, &all, &observed) {
        operator.events.warn_with(cause, format!("run `{command}`"));
    }
    Ok(all)
}

/// Returns only the last backup of each volume.
///
/// # Errors
///
/// No manager answers.
pub async fn list_backups(project: &Project, operator: &Operator) -> Result<Vec<BackupSummary>, DeployError> {
    let pool = pool_of(project, operator, survey(project, operator).await?.as_ref())?;
    let (observed, _silent) = observe::observe_reachable(&pool.engines, &project.name).await?;
    Ok(jobs::backups(project, &observed))
}

/// A summary with the facts behind it.
pub struct Details {
    pub summary: Summary,
    /// The file, with the services that only the last revision has. Its values may be secret.
    pub defined: Project,
    pub observed: Observation,
    /// In any state.
    pub rows: Vec<ps::ReplicaStatus>,
}

/// Connects to the hosts that answer. `None` without a pool.
pub(super) async fn survey(project: &Project, operator: &Operator) -> Result<Option<PoolSurvey>, DeployError> {
    if project.hosts.is_empty() {
        return Ok(None);
    }
    let quiet = operator.quiet();
    Ok(Some(without_lost_hosts(pool::survey(project, operator).await?, &quiet)))
}

pub(super) fn pool_of(
    project: &Project,
    operator: &Operator,
    survey: Option<&PoolSurvey>,
) -> Result<Pool, DeployError> {
    match survey {
        Some(survey) => survey.to_pool(project),
        None => Ok(pool::without_hosts(operator.local_engine()?)),
    }
}

pub(super) async fn read(
    project: &Project,
    operator: &Operator,
    survey: Option<&PoolSurvey>,
) -> Result<Details, DeployError> {
    let mut details = Details {
        summary: Summary {
            address: survey.and_then(|own| pool::address::of(&own.nodes)).cloned(),
            project: project.name.clone(),
            ..Summary::default()
        },
        defined: project.clone(),
        observed: Observation::default(),
        rows: Vec::new(),
    };
    if survey.is_none_or(|survey| survey.engines.manager.is_some()) {
        let of_address = survey.map(|survey| pool::address::health::of_survey(operator, survey, false));
        let adding = details
            .summary
            .add_project(project, &mut details.defined, operator, survey);
        let (added, of_address) = tokio::join!(adding, OptionFuture::from(of_address));
        (details.observed, details.rows) = added?;
        details.summary.problems.extend(of_address.into_iter().flatten());
    }
    if let Some(survey) = survey {
        add_pool(&mut details, project, operator, survey);
    }
    details
        .summary
        .problems
        .sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    Ok(details)
}

fn add_pool(details: &mut Details, project: &Project, operator: &Operator, survey: &PoolSurvey) {
    let (summary, observed) = (&mut details.summary, &details.observed);
    let mut quorum = survey.quorum.clone();
    let mut replicas = BTreeMap::new();
    for row in details.rows.iter().filter(|row| row.is_ready()) {
        *replicas.entry(row.container.host.clone()).or_default() += 1;
    }
    // The survey does not wait for slow hosts, so the observation decides which ones answer.
    for node in observed.nodes() {
        let (host, answers) = (node.host_name().to_owned(), &mut quorum.answers);
        match (observed.images.contains_key(&host), answers.get(&host)) {
            (true, Some(QuorumAnswer::Silent(_))) => answers.insert(host, QuorumAnswer::Undecided),
            (false, answer) if answer.is_none_or(QuorumAnswer::is_member) => {
                answers.insert(host, QuorumAnswer::Silent("no answer".to_owned()))
            }
            _ => None,
        };
    }
    summary.pool = Some(project.pool.name.clone());
    summary.hosts = lists::hosts(&survey.existing, observed.nodes(), &quorum, &replicas);
    // Causes come before their effects.
    summary
        .problems
        .splice(..0, problems::of_pool(project, survey, &summary.hosts));
    summary.problems.extend(kept_images::problems(observed));
    summary.problems.extend(hoist_plan::hazard::problems(project, observed));
    summary.problems.extend(hoist_plan::ingress::problem(observed));
    summary.certificates = automatic::statuses(
        &observed.services,
        &observed.ingress,
        jiff::Timestamp::now().as_second(),
    );
    summary.problems.extend(automatic::problems(
        &summary.certificates,
        &observed.ingress,
        observed.nodes(),
    ));
    for lost in crate::pool::lost_data::lost(project, operator, survey, observed.clone()) {
        summary.problems.retain(|problem| problem.subject != lost.service);
        summary.problems.push(Problem::new(
            Severity::Error,
            &lost.service,
            lost.to_string(),
            lost.restore_command(),
        ));
    }
}

impl Summary {
    /// Adds all that is not about hosts. Returns the observation, and the replicas.
    async fn add_project(
        &mut self,
        project: &Project,
        defined: &mut Project,
        operator: &Operator,
        survey: Option<&PoolSurvey>,
    ) -> Result<(Observation, Vec<ps::ReplicaStatus>), DeployError> {
        let pool = pool_of(project, operator, survey)?;
        let engines = &pool.engines;
        let (observed, of_project, of_pool, mut hosts) = tokio::join!(
            observe::observe_reachable(engines, &project.name),
            lock::peek(&project.name, operator, engines),
            lock::peek(labels::LOCK_OF_POOL, operator, engines),
            without_aliases(&pool.hosts),
        );
        let (mut observed, _silent) = observed?;
        let stopped = survey
            .into_iter()
            .flat_map(|survey| &survey.existing)
            .filter(|host| !host.running);
        for node in observed.cluster.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
            node.ready &= !stopped.clone().any(|host| host.name == node.host_name());
        }
        hosts.retain(|host| {
            observed
                .nodes()
                .iter()
                .any(|node| node.ready && node.host_name() == host.name)
        });
        let (of_project, of_pool) = (of_project?, of_pool?);
        keepers::observe(engines, &mut observed).await;
        let unlock = if of_project.is_some() {
            "hoist unlock"
        } else {
            "hoist unlock --pool"
        };
        match of_project.or(of_pool) {
            Some((holder, true)) => self.change = Some(holder),
            Some((holder, false)) => self.problems.push(problems::of_interrupted(&holder, unlock)),
            None => {}
        }
        let kept = Revisions::of(&project.name, operator, engines);
        self.revision = kept.last(&observed).await?;
        if let Some(revision) = &self.revision {
            // A project that is known only by its name has no services.
            if !project.services.is_empty() {
                let sections = differences_to_file(project, operator, revision)?.into_iter();
                let names = sections.flat_map(|section| match section.kind.as_str() {
                    "" => Vec::from_iter(section.changes.into_iter().map(|change| change.attribute)),
                    kind => vec![format!("{kind}.{}", section.name)],
                });
                self.differences = Some(Vec::from_iter(names.collect::<indexmap::IndexSet<String>>()));
                let left_out = crate::state::contents::withheld::not_compared(project);
                self.problems
                    .extend(left_out.map(|cause| Problem::new(Severity::Note, "project", cause, "hoist plan")));
            }
            if revision
                .applied
                .services
                .keys()
                .any(|name| !project.services.contains_key(name))
            {
                for (name, service) in revisions::load(project, revision)?.services {
                    defined.services.entry(name).or_insert(service);
                }
            }
        }
        let rows = ps::replicas(&observed, &hosts, &MeshPorts::new());
        let now = async { engines.manager.as_ref()?.now().await };
        let (unserved, now, failed) = tokio::join!(routers::of_project(engines, &observed), now, kept.last_failed(1));
        observed.unattended.now = now.unwrap_or(observed.unattended.now);
        let mut facts = Facts::of(&observed);
        facts.unserved = unserved.as_ref().ok();
        if let Err(cause) = &unserved {
            self.problems
                .push(Problem::new(Severity::Unknown, "pool", cause, "hoist doctor"));
        }
        self.services = services::all(defined, &observed, &rows, &hosts, self.revision.as_ref(), facts);
        self.jobs = jobs::all(defined, &observed, engines).await;
        self.backups = jobs::backups(project, &observed);
        self.services
            .retain(|service| self.jobs.iter().all(|job| job.name != service.name));
        if !self.services.is_empty() || self.jobs.is_empty() {
            self.problems.extend(problems::of_services(&self.services, &observed));
        }
        self.problems.extend(jobs::problems(project, &self.jobs, &observed));
        let changed = revision::changed_since(self.revision.as_ref(), &observed);
        if self.change.is_none()
            && let Some(failed) = failed?.pop()
        {
            self.problems.extend(failed.problem(&changed, self.revision.as_ref()));
            self.unrecorded = changed;
        }
        Ok((observed, rows))
    }
}
