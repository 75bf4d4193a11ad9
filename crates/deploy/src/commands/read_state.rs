//! Collects the current state of a project's replicas, volumes and hosts. Changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::manage_hosts::named;
use super::ps::{self, MeshPorts, ReplicaStatus};
use crate::commands::lists::{self, HostStatus, VolumeStatus};
use crate::commands::selection::Selection;
use crate::data::paths;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::lost_data;
use crate::pool::{self, PoolSurvey};
use crate::state::first_reads;
use hoist_compose::Project;
use hoist_engine::observation::{ObservedNode, TaskState};
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Engines, Observation, labels, models, observe};
use hoist_hosts::Host;
use hoist_plan::resources::volumes::is_instance;

/// Time limit for one list from the cluster.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for a ping to a host that did not answer earlier.
const MOMENT: Duration = Duration::from_millis(1500);

/// Returns the selected replicas, including those that have ended.
///
/// The second value is an error if the list may be incomplete. Either the cluster has no leader, or
/// hosts that it reports as ready did not answer. A host that the cluster reports as down is only a
/// warning.
///
/// # Errors
///
/// No engine answers, or the selection names an unknown service or host.
pub async fn replicas(
    selection: &Selection,
    operator: &Operator,
) -> Result<(Vec<ReplicaStatus>, Option<DeployError>), DeployError> {
    let work = async |operator: &Operator| read_replicas(selection, operator).await;
    first_reads::reading_ahead("ps", &selection.project, operator, work).await
}

async fn read_replicas(
    selection: &Selection,
    operator: &Operator,
) -> Result<(Vec<ReplicaStatus>, Option<DeployError>), DeployError> {
    let project = &*selection.project;
    let selected = |mut rows: Vec<ReplicaStatus>| {
        rows.retain(|row| selection.has_service(&row.service) && selection.has_host(&row.container.host));
        rows.retain(|row| selection.index.is_none_or(|index| row.number == Some(index)));
        rows
    };
    let (mut stopped, mut surveyed) = (Vec::new(), None);
    let mut pool = if project.hosts.is_empty() {
        pool::reached(project, operator).await?
    } else {
        let survey = pool::survey(project, operator).await?;
        if survey.engines.manager.is_none() {
            lost_data::warn_of_lost(project, operator, &survey, Observation::default());
        }
        if survey.quorum.is_leaderless() {
            let own = format!("{}={}", labels::PROJECT, project.name);
            let (containers, _) = observe::containers_by_engine(&survey.engines, &[&own]).await;
            let hosts = without_aliases(&survey.difference.keep).await;
            let rows = selected(ps::replicas_by_engine(&containers, &hosts));
            return Ok((rows, Some(survey.not_ready(project))));
        }
        stopped.extend(survey.existing.iter().filter(|host| !host.running).cloned());
        warn_of_stopped(&stopped, operator);
        surveyed.insert(without_lost_hosts(survey, operator)).to_pool(project)?
    };
    selection.check_hosts(&pool)?;
    pool.engines.hosts.retain(|host, _| selection.has_host(host));
    let (mut observed, silent) = observe::observe_reachable(&pool.engines, &project.name).await?;
    // The cluster needs some seconds to notice that a host has stopped.
    for node in observed.cluster.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
        node.ready &= !stopped.iter().any(|host| host.name == node.host_name());
    }
    warn_of_unreachable(&observed, operator);
    selection.check_services(&pool, &observed.containers).await?;
    let mesh = mesh_ports(&pool.engines, &observed).await?;
    let silent = (!silent.is_empty()).then_some(DeployError::Silent { silent });
    let rows = selected(ps::replicas(&observed, &without_aliases(&pool.hosts).await, &mesh));
    if let Some(survey) = &surveyed {
        lost_data::warn_of_lost(project, operator, survey, observed);
    }
    Ok((rows, silent))
}

/// Asks the cluster about the services that use the routing mesh.
async fn mesh_ports(engines: &Engines, observed: &Observation) -> Result<MeshPorts, DeployError> {
    let mut mesh = MeshPorts::new();
    let Some(manager) = &engines.manager else {
        return Ok(mesh);
    };
    for service in &observed.services {
        let ports = service.spec.endpoint_spec.as_ref().and_then(|own| own.ports.as_deref());
        let mut ports = ports.unwrap_or_default().iter();
        if ports.any(|port| port.publish_mode != Some(models::EndpointPortConfigPublishModeEnum::HOST)) {
            let found = match manager.mesh_ports(&service.id).await {
                Err(error) if error.is_not_found() => continue,
                outcome => outcome?,
            };
            mesh.insert(service.id.clone(), found);
        }
    }
    Ok(mesh)
}

/// Removes hosts that neither this machine nor the cluster can reach, and warns about them.
/// Querying them again would only cost time.
pub(super) fn without_lost_hosts(mut survey: PoolSurvey, operator: &Operator) -> PoolSurvey {
    let PoolSurvey {
        engines, quorum, nodes, ..
    } = &mut survey;
    let lost = |host: &str| {
        let silent = matches!(quorum.answers.get(host), Some(QuorumAnswer::Silent(_)));
        silent && ObservedNode::of_host(nodes, host).is_some_and(|node| !node.ready)
    };
    engines.hosts.retain(|host, _| {
        let lost = lost(host);
        if lost {
            warn_of_lost_host(host, "no answer", operator);
        }
        !lost
    });
    survey
}

/// Warns about stopped hosts.
fn warn_of_stopped(hosts: &[Host], operator: &Operator) {
    for host in hosts {
        operator
            .events
            .warn_with(format!("host `{}` is stopped", host.name), "run `hoist up` to start it");
    }
}

/// Warns about hosts that are missing in an observation.
pub(crate) fn warn_of_unreachable(observed: &Observation, operator: &Operator) {
    for (host, reason) in &observed.unreachable {
        warn_of_lost_host(host, reason, operator);
    }
}

fn warn_of_lost_host(host: &str, reason: &str, operator: &Operator) {
    operator.events.warn_with(
        format!("neither this machine nor the cluster can reach host `{host}`: {reason}"),
        "start the machine, then run `hoist up`",
    );
}

/// Returns the named volumes of a project, its paths with data, and their hosts.
///
/// # Errors
///
/// No engine answers.
pub async fn volumes(project: &Project, operator: &Operator) -> Result<Vec<VolumeStatus>, DeployError> {
    let pool = pool::reached(project, operator).await?;
    pool.warn_of_left_out("volumes", |_| true, operator);
    let mut observed = observe::observe(&pool.engines, &project.name, &[], None).await?;
    paths::examine(&lists::paths(project, &observed), &pool.engines, &mut observed).await?;
    observed.volumes.retain(|found| {
        found.labels.get(labels::PROJECT) == Some(&project.name)
            || project.volumes.keys().any(|key| is_instance(project, key, found))
    });
    warn_of_unreachable(&observed, operator);
    for lost in hoist_plan::data::lost(project, &observed) {
        lost_data::warn(&lost, operator);
    }
    Ok(lists::volumes(project, &observed))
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
        operator.events.warn_with(
            format!(
                "{}; the numbers of replicas come from the engines of the hosts",
                survey.not_ready(project)
            ),
            survey.leader_loss().hint().to_owned(),
        );
    }
    Ok(lists::hosts(&survey.existing, &survey.nodes, &survey.quorum, &running))
}

/// Pings hosts that have not answered yet once more. Skips those that the cluster reports as down.
async fn ask_again(survey: &mut PoolSurvey) {
    let nodes = &survey.nodes;
    let counts = |host: &str| ObservedNode::of_host(nodes, host).is_some_and(|node| node.ready);
    let answers = survey.quorum.answers.iter_mut();
    let late = answers.filter(|(host, answer)| matches!(answer, QuorumAnswer::Silent(_)) && counts(host));
    let engines = &survey.engines.hosts;
    join_all(late.map(|(name, answer)| async move {
        let Some(engine) = engines.get(name) else { return };
        if let Ok(Ok(())) = tokio::time::timeout(MOMENT, engine.ping()).await {
            *answer = QuorumAnswer::Undecided;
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
    let found = named(project, &hosts, &[name.to_owned()])?;
    Ok(found[0].clone())
}

/// Only SSH knows the aliases of its configuration, so they are no addresses of published ports.
pub(super) async fn without_aliases(hosts: &[Host]) -> Vec<Host> {
    let resolved = hosts.iter().map(async |host| {
        let mut host = host.clone();
        host.login.address = hoist_bootstrap::real_address(&host).await;
        host
    });
    futures_util::future::join_all(resolved).await
}
