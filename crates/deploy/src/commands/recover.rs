//! Runs `recover`: gives a leader to a cluster that has permanently lost the majority of its
//! managers, and then runs `up`.
//!
//! `bootstrap::recovery` chooses the manager whose stored state the cluster continues with. Other
//! commands cannot be locked out in the meantime, because the locks are in the cluster.

use std::sync::Arc;

use futures_util::future::{BoxFuture, LocalBoxFuture, join_all};

use super::manage_hosts::{needs_groups, no_hosts};
use super::up::FromFile;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pipeline::Command;
use crate::pool::{PoolSurvey, survey};
use hoist_bootstrap::recovery::{HostClusterState, Recovery, StoredState, choose};
use hoist_bootstrap::{self as bootstrap, known_cluster};
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::quorum::QuorumAnswer;
use hoist_hosts::HostError;
use hoist_plan::{Intent, UpOptions};

/// A cluster without a leader, and its recovery plan.
#[derive(Debug)]
pub struct LeaderlessCluster {
    /// The error that lists the hosts and their answers.
    pub situation: DeployError,
    pub recovery: Recovery,
    /// Hosts that do not answer and may be managers.
    pub away: Vec<String>,
}

/// Returns how the cluster of the project's pool can be recovered, or `None` if it has a leader.
/// `from` names the host whose state to use.
///
/// # Errors
///
/// [`DeployError::NoRecovery`], or the hosts cannot be listed.
pub fn leaderless<'a>(
    project: &'a Project,
    operator: &'a Operator,
    from: Option<&'a str>,
) -> BoxFuture<'a, Result<Option<LeaderlessCluster>, DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        let survey = survey(project, operator).await?;
        assess(project, operator, &survey, from).await
    })
}

async fn assess(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    from: Option<&str>,
) -> Result<Option<LeaderlessCluster>, DeployError> {
    if survey.existing.is_empty() {
        return Err(no_hosts(project));
    }
    if survey.engines.manager.is_some() {
        return Ok(None);
    }
    // Starting from a stored state during an election would create two clusters.
    let quorum = survey.quorum_after_election(operator).await;
    if quorum.leading().is_some() {
        return Ok(None);
    }
    let asked = survey.existing.iter().map(|host| async {
        let answer = quorum.answers.get(&host.name).filter(|_| host.running).cloned();
        let stored = match (&answer, survey.engines.hosts.get(&host.name)) {
            (None | Some(QuorumAnswer::Silent(_) | QuorumAnswer::NoEngine), _) | (_, None) => Ok(None),
            (Some(_), Some(engine)) => bootstrap::stored_state(host, engine, &operator.runtime).await,
        };
        let host = host.name.clone();
        match stored {
            Ok(stored) => {
                // If the certificate has expired, the log position may come from a much earlier
                // election.
                let named = |state: StoredState| match answer {
                    Some(QuorumAnswer::CertificateExpired) => StoredState { log: None, ..state },
                    _ => state,
                };
                let stored = stored.map(named);
                HostClusterState { host, answer, stored }
            }
            // Treat the host as unreachable: it may have the cluster state. Recovery can still use
            // another host that is known to have it.
            Err(error) => HostClusterState {
                host,
                answer: Some(QuorumAnswer::Silent(cause_chain(&error))),
                stored: None,
            },
        }
    });
    let reports: Vec<HostClusterState> = join_all(asked).await;
    let recovery = choose(&reports, from).map_err(DeployError::NoRecovery)?;
    let away = reports.iter().filter(|report| report.may_be_silent_manager());
    Ok(Some(LeaderlessCluster {
        situation: survey.not_ready(project),
        recovery,
        away: away.map(|report| report.host.clone()).collect(),
    }))
}

/// Recovers the cluster and deploys the project to it. Returns `false` and does nothing if the
/// cluster has a leader.
///
/// # Errors
///
/// The same as [`leaderless`] and [`super::up::up`], or an engine cannot use its stored state.
pub fn recover<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    from: Option<&'a str>,
) -> LocalBoxFuture<'a, Result<bool, DeployError>> {
    Box::pin(async move {
        needs_groups(&project)?;
        let survey = survey(&project, operator).await?;
        let Some(leaderless) = assess(&project, operator, &survey, from).await? else {
            return Ok(false);
        };
        let report_progress = |message: String| operator.events.note(message);
        match &leaderless.recovery {
            Recovery::RestoreFrom { host, expired } => {
                let found = survey.existing.iter().find(|found| found.name == *host);
                let (Some(found), Some(engine)) = (found, survey.engines.hosts.get(host)) else {
                    return Err(leaderless.situation);
                };
                let copy = bootstrap::restore_from(found, engine, &operator.runtime, *expired);
                let copy = copy.await.map_err(DeployError::Cluster)?;
                report_progress(format!(
                    "`{host}` is the leader of the cluster; it keeps a backup of the former cluster state in {copy}"
                ));
            }
            Recovery::CreateCluster { leave } => {
                for host in survey.existing.iter().filter(|host| leave.contains(&host.name)) {
                    if let Some(engine) = survey.engines.hosts.get(&host.name) {
                        let left = bootstrap::leave(host, engine, &operator.runtime);
                        left.await.map_err(DeployError::Cluster)?;
                        report_progress(format!("`{}` has left the former cluster", host.name));
                    }
                }
                let folder = survey.certificate_store.folder();
                known_cluster::forget_cluster(folder).map_err(|source| {
                    DeployError::Provider(HostError::State {
                        action: "removing",
                        path: folder.to_owned(),
                        source,
                    })
                })?;
                let lost =
                    "no host has the state of the former cluster, so the history is lost; volumes keep their data";
                operator.events.warn(lost);
            }
        }
        // The final message is about the services, because the recovery is already reported.
        let command = Command::new(&project, operator, Some("up"), "recover");
        let intent = Intent::Apply(UpOptions {
            rejoin: true,
            ..UpOptions::default()
        });
        let planner = FromFile {
            intent: &intent,
            contents: None,
            words: command.words,
        };
        command.change(&planner).await.inspect_err(|_| {
            let hint = "the cluster is recovered, and only its deployment has failed; continue with `hoist up`";
            operator.events.add_to_error(hint.to_owned());
        })?;
        Ok(true)
    })
}
