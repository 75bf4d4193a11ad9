//! Sums up a project and its pool for `hoist status`. It needs the observation of `ps`, and the locks.

mod problems;
mod services;

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use hoist_plan::ingress::automatic::{self, CertificateStatus};

pub use self::services::{ServiceState, ServiceSummary};
use super::history::differences_to_file;
use super::ps::{self, MeshPorts};
use super::read_state::{without_aliases, without_lost_hosts};
use super::status::{self, HostStatus};
use crate::error::DeployError;
use crate::event::Events;
use crate::hosts::pool::{self, PoolSurvey};
use crate::operator::Operator;
use crate::state::first_reads;
use crate::state::lock::{self, Holder};
use crate::state::revisions::{self, Revisions};
use hoist_compose::Project;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Observation, labels, observe};
use hoist_plan::operations::revision::Revision;
use hoist_plan::problem::{Problem, Severity};

/// The state of a project at one time.
#[derive(Debug, Clone, Default)]
pub struct Summary {
    pub project: String,
    /// `None` on one engine.
    pub pool: Option<String>,
    /// The most urgent first.
    pub problems: Vec<Problem>,
    /// With the ready replicas of this project only.
    pub hosts: Vec<HostStatus>,
    /// Empty if no manager answers.
    pub services: Vec<ServiceSummary>,
    /// Those of `tls: auto`.
    pub certificates: Vec<CertificateStatus>,
    /// The command that changes the project or its hosts now.
    pub change: Option<Holder>,
    /// The last one. It has the values of the file, which may be secret.
    pub revision: Option<Revision>,
    /// The parts of the file that differ from it, such as `services.web`. `None` if one is missing.
    pub differences: Option<Vec<String>>,
}

/// Returns the summary. Hosts that do not answer are among its problems.
///
/// # Errors
///
/// The provider or the only engine does not answer, or this machine may not use the pool.
pub fn summary<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<Summary, DeployError>> {
    Box::pin(async move {
        let work = async |operator: &Operator| read(project, operator).await;
        let mut summary = first_reads::reading_ahead("status", project, operator, work).await?;
        summary
            .problems
            .sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        Ok(summary)
    })
}

async fn read(project: &Project, operator: &Operator) -> Result<Summary, DeployError> {
    let mut summary = Summary {
        project: project.name.clone(),
        ..Summary::default()
    };
    if project.hosts.is_empty() {
        summary.add_project(project, operator, None).await?;
        return Ok(summary);
    }
    let quiet = Operator {
        events: Events::new(drop),
        ..operator.clone()
    };
    let mut survey = without_lost_hosts(pool::survey(project, operator).await?, &quiet);
    let (observed, replicas) = match survey.engines.manager {
        Some(_) => summary.add_project(project, operator, Some(&survey)).await?,
        None => Default::default(),
    };
    // The survey does not wait for slow hosts, so the observation decides which ones answer.
    for node in observed.nodes() {
        let (host, answers) = (node.host_name().to_owned(), &mut survey.quorum.answers);
        match (observed.images.contains_key(&host), answers.get(&host)) {
            (true, Some(QuorumAnswer::Silent(_))) => answers.insert(host, QuorumAnswer::Undecided),
            (false, answer) if answer.is_none_or(QuorumAnswer::is_member) => {
                answers.insert(host, QuorumAnswer::Silent("no answer".to_owned()))
            }
            _ => None,
        };
    }
    summary.pool = Some(project.pool.name.clone());
    summary.hosts = status::hosts(&survey.existing, &survey.nodes, &survey.quorum, &replicas);
    // Causes come before their effects.
    summary
        .problems
        .splice(..0, problems::of_pool(project, &survey, &summary.hosts));
    summary.problems.extend(problems::of_ingress(&observed));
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
    for lost in crate::data::lost(project, operator, &survey, observed) {
        summary.problems.retain(|problem| problem.subject != lost.service);
        summary.problems.push(Problem::new(
            Severity::Error,
            &lost.service,
            lost.to_string(),
            lost.restore_command(),
        ));
    }
    Ok(summary)
}

impl Summary {
    /// Adds all that is not about hosts. Returns the observation, and the ready replicas by host.
    async fn add_project(
        &mut self,
        project: &Project,
        operator: &Operator,
        survey: Option<&PoolSurvey>,
    ) -> Result<(Observation, BTreeMap<String, u64>), DeployError> {
        let pool = match survey {
            Some(survey) => survey.to_pool(project)?,
            None => pool::without_hosts(operator.local_engine()?),
        };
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
        self.revision = Revisions::of(&project.name, operator, engines).last(&observed).await?;
        let mut defined = project.clone();
        if let Some(revision) = &self.revision {
            // A project that is known only by its name has no services.
            if !project.services.is_empty() {
                let sections = differences_to_file(project, operator, revision)?.into_iter();
                let names = sections.flat_map(|section| match section.kind.as_str() {
                    "" => Vec::from_iter(section.changes.into_iter().map(|change| change.attribute)),
                    kind => vec![format!("{kind}.{}", section.name)],
                });
                self.differences = Some(Vec::from_iter(names.collect::<indexmap::IndexSet<String>>()));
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
        self.services = services::all(&defined, &observed, &rows, &hosts, self.revision.as_ref());
        self.problems.extend(problems::of_services(&self.services, &observed));
        let mut replicas = BTreeMap::new();
        for row in rows.into_iter().filter(ps::ReplicaStatus::is_ready) {
            *replicas.entry(row.container.host).or_default() += 1;
        }
        Ok((observed, replicas))
    }
}
