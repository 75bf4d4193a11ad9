//! Collects the current state of a project's replicas, volumes and hosts. Changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::status::{self, HostStatus, ReplicaStatus, Started, VolumeStatus};
use crate::deploy::error::DeployError;
use crate::deploy::event::Event;
use crate::deploy::hosts::pool::{self, Survey};
use crate::deploy::operator::Operator;
use crate::hosts::Host;
use hoist_compose::Project;
use hoist_engine::observation::{ObservedContainer, ObservedNode, TaskState};
use hoist_engine::quorum::Answer;
use hoist_engine::{Engines, Observation, labels, observe};

/// Time limit for an engine to return the start times of its containers.
const START_LIMIT: Duration = Duration::from_secs(2);
/// Time limit for one list from the cluster.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for a ping to a host that did not answer earlier.
const MOMENT: Duration = Duration::from_millis(1500);

/// Returns the replicas of a project. Includes those that have ended only with `all`.
///
/// The second value is an error if the list may be incomplete. Either the cluster has no leader, or
/// hosts that it reports as ready did not answer. A host that the cluster reports as down is only a
/// warning.
///
/// # Errors
///
/// No engine answers.
pub async fn replicas(
    project: &Project,
    operator: &Operator,
    all: bool,
) -> Result<(Vec<ReplicaStatus>, Option<DeployError>), DeployError> {
    let now = seconds(jiff::Timestamp::now());
    let mut stopped = Vec::new();
    let pool = if project.hosts.is_empty() {
        pool::reached(project, operator).await?
    } else {
        let survey = pool::survey(project, operator).await?;
        if survey.quorum.is_leaderless() {
            let own = format!("{}={}", labels::PROJECT, project.name);
            let (containers, _) = observe::containers_by_engine(&survey.engines, &[&own]).await;
            let started = started(&survey.engines, &containers).await;
            let rows = status::replicas_by_engine(&containers, &survey.difference.keep, &started, all, now);
            return Ok((rows, Some(survey.not_ready(project))));
        }
        stopped.extend(survey.existing.iter().filter(|host| !host.running).cloned());
        tell_stopped(&stopped, operator);
        without_lost_hosts(survey, operator).into_pool(project)?
    };
    let (mut observed, silent) = observe::observe_what_answers(&pool.engines, &project.name).await?;
    // The cluster needs some seconds to notice that a host has stopped.
    for node in observed.cluster.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
        node.ready &= !stopped.iter().any(|host| host.name == node.host_name());
    }
    tell_unreachable(&observed, operator);
    let started = started(&pool.engines, observed.containers.iter().chain(&observed.replicas)).await;
    let silent = (!silent.is_empty()).then_some(DeployError::Silent { silent });
    Ok((status::replicas(&observed, &pool.hosts, &started, all, now), silent))
}

fn seconds(time: jiff::Timestamp) -> f64 {
    time.as_millisecond() as f64 / 1000.0
}

/// Returns the start times of running containers. Omits containers of engines that are too slow.
async fn started(engines: &Engines, containers: impl IntoIterator<Item = &ObservedContainer>) -> Started {
    let containers = containers.into_iter();
    let asked = containers.filter(|found| found.state == "running").map(|found| async {
        let inspected = engines.hosts.get(&found.host)?.inspect_container(&found.id);
        let inspected = tokio::time::timeout(START_LIMIT, inspected).await.ok()?.ok()?;
        let started: jiff::Timestamp = inspected.state?.started_at?.parse().ok()?;
        Some((found.id.clone(), seconds(started)))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Removes hosts that neither this machine nor the cluster can reach, and warns about them.
/// Querying them again would only cost time.
fn without_lost_hosts(mut survey: Survey, operator: &Operator) -> Survey {
    let Survey {
        engines, quorum, nodes, ..
    } = &mut survey;
    let lost = |host: &str| {
        let silent = matches!(quorum.answers.get(host), Some(Answer::Silent(_)));
        silent && ObservedNode::of_host(nodes, host).is_some_and(|node| !node.ready)
    };
    engines.hosts.retain(|host, _| {
        let lost = lost(host);
        if lost {
            tell_lost(host, "no answer", operator);
        }
        !lost
    });
    survey
}

/// Warns about stopped hosts.
fn tell_stopped(hosts: &[Host], operator: &Operator) {
    for host in hosts {
        operator.events.emit(Event::Warning {
            message: format!("host `{}` is stopped", host.name),
            hint: Some("run `hoist up` to start it".to_owned()),
        });
    }
}

/// Warns about hosts that are missing in an observation.
pub(in crate::deploy) fn tell_unreachable(observed: &Observation, operator: &Operator) {
    for (host, reason) in &observed.unreachable {
        tell_lost(host, reason, operator);
    }
}

fn tell_lost(host: &str, reason: &str, operator: &Operator) {
    operator.events.emit(Event::Warning {
        message: format!("neither this machine nor the cluster can reach host `{host}`: {reason}"),
        hint: Some("start the machine, then run `hoist up`".to_owned()),
    });
}

/// Returns the named volumes of a project and their hosts.
///
/// # Errors
///
/// No engine answers.
pub async fn volumes(project: &Project, operator: &Operator) -> Result<Vec<VolumeStatus>, DeployError> {
    let pool = pool::reached(project, operator).await?;
    let observed = observe::observe(&pool.engines, &project.name, &[], None).await?;
    tell_unreachable(&observed, operator);
    Ok(status::volumes(project, &observed))
}

/// Returns the hosts of the project's pool, without changing anything. A cluster without a leader
/// is only a warning.
///
/// # Errors
///
/// A provider cannot list its hosts.
pub async fn hosts(project: &Project, operator: &Operator) -> Result<Vec<HostStatus>, DeployError> {
    let mut survey = pool::survey(project, operator).await?;
    let mut running: BTreeMap<String, u64> = BTreeMap::new();
    // Do not count replicas of Hoist's own services.
    let counts = |labels: &BTreeMap<String, String>| !labels.contains_key(labels::SYSTEM);
    if let Some(manager) = survey.engines.manager.clone() {
        let manager = manager.with_timeout(ANSWER_LIMIT);
        let (tasks, ()) = tokio::join!(manager.tasks(&[]), ask_again(&mut survey));
        for task in tasks? {
            let runs = task.state == TaskState::Running && task.desired_state == TaskState::Running;
            let on = |node: &&ObservedNode| Some(&node.id) == task.node_id.as_ref();
            if let (true, Some(node)) = (runs && counts(&task.labels), survey.nodes.iter().find(on)) {
                *running.entry(node.host_name().to_owned()).or_default() += 1;
            }
        }
    } else if survey.quorum.is_leaderless() {
        let (containers, _) = observe::containers_by_engine(&survey.engines, &[labels::TASK]).await;
        for container in containers {
            if container.state == "running" && counts(&container.labels) {
                *running.entry(container.host).or_default() += 1;
            }
        }
        operator.events.emit(Event::Warning {
            message: format!(
                "{}; the numbers of replicas come from the engines of the hosts",
                survey.not_ready(project)
            ),
            hint: Some(survey.leader_loss().hint().to_owned()),
        });
    }
    Ok(status::hosts(&survey.existing, &survey.nodes, &survey.quorum, &running))
}

/// Pings hosts that have not answered yet once more. Skips those that the cluster reports as down.
async fn ask_again(survey: &mut Survey) {
    let nodes = &survey.nodes;
    let counts = |host: &str| ObservedNode::of_host(nodes, host).is_some_and(|node| node.ready);
    let answers = survey.quorum.answers.iter_mut();
    let late = answers.filter(|(host, answer)| matches!(answer, Answer::Silent(_)) && counts(host));
    let engines = &survey.engines.hosts;
    join_all(late.map(|(name, answer)| async move {
        let Some(engine) = engines.get(name) else { return };
        if let Ok(Ok(())) = tokio::time::timeout(MOMENT, engine.ping()).await {
            *answer = Answer::Undecided;
        }
    }))
    .await;
}

/// Returns a host of the pool by its name.
///
/// # Errors
///
/// [`DeployError::NoSuchHost`] with the names of the existing hosts.
pub async fn host(project: &Project, operator: &Operator, name: &str) -> Result<Host, DeployError> {
    let hosts = pool::survey_unchecked(project, operator).await?.existing;
    let known = hosts.iter().map(|host| host.name.clone()).collect();
    hosts
        .into_iter()
        .find(|host| host.name == name)
        .ok_or_else(|| DeployError::NoSuchHost {
            host: name.to_owned(),
            pool: project.pool.name.clone(),
            known,
        })
}
