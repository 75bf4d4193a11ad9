//! Runs the steps for the hosts that an operator names: drains, activates, labels and removes them.

use super::cloud_volumes::evacuation::{Evacuation, Stranded};
use super::decommission::{ProviderRemoval, decommission, settle_managers};
use super::drain_host::{self, Purpose};
use super::handover::{self, Handover};
use super::{address, firewall, serving};
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::event::HostProgress;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::polling::Interrupted;
use crate::pool::{self, PoolSurvey, machines};
use hoist_compose::Project;
use hoist_compose::model::PoolAddress;
use hoist_engine::Engine;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::groups::difference;
use hoist_hosts::{Host, ProviderKind};
use hoist_plan::resources::host_data::HostData;

/// Fails if any host has.
pub fn ended(failed: Vec<HostFailure>, total: usize) -> Result<(), DeployError> {
    if failed.is_empty() {
        return Ok(());
    }
    Err(DeployError::of_hosts(failed, total))
}

pub fn interrupted() -> DeployError {
    Interrupted.during("the hosts")
}

fn members<'a>(pool: Handover<'a>, names: &[&str]) -> (&'a Engine, Vec<&'a ObservedNode>) {
    let nodes = names.iter().filter_map(|name| ObservedNode::of_host(pool.nodes, name));
    let manager = pool.engines.manager.as_ref();
    (manager.expect("the plan has found the nodes"), nodes.collect())
}

/// Each of these functions returns the number of changes.
pub(crate) async fn drain(pool: Handover<'_>, hosts: &[Host], names: &[&str]) -> Result<usize, DeployError> {
    let (manager, nodes) = members(pool, names);
    let evacuation = Evacuation::new(pool.held, pool.operator, pool.providers, pool.engines);
    let (mut failed, mut changed) = (Vec::new(), evacuation.leave(names, Stranded::Stays).await?);
    let closed = match nodes.len() {
        1 => Vec::new(),
        _ => drain_host::close(manager, nodes.clone()).await?,
    };
    for (turn, host) in hosts.iter().filter(|host| names.contains(&&*host.name)).enumerate() {
        match pool.drain(host, Purpose::Leave).await {
            Ok(drained) => changed += usize::from(drained),
            Err(HostFailureCause::Interrupted) => {
                for later in nodes[turn + 1..].iter().filter(|later| closed.contains(later)) {
                    drain_host::activate(manager, &later.id).await?;
                }
                return Err(interrupted());
            }
            Err(error) => failed.push(HostFailure::new(&host.name, error)),
        }
    }
    // A host whose drain has failed is active again.
    let settled = handover::after(failed.is_empty(), pool.settle().await, pool.operator);
    ended(failed, nodes.len()).and(settled).map(|_| changed)
}

pub(crate) async fn activate(pool: Handover<'_>, names: &[&str]) -> Result<usize, DeployError> {
    let (manager, nodes) = members(pool, names);
    let mut changed = 0;
    for node in &nodes {
        let ended = drain_host::until_writers_end(manager, node, pool.operator).await;
        ended.map_err(|error| DeployError::of_host(node.host_name(), error, nodes.len()))?;
        changed += usize::from(drain_host::activate(manager, &node.id).await?);
    }
    for node in &nodes {
        serving::wait(node.host_name(), &node.id, manager, pool.operator).await?;
        pool.operator.report_host(node.host_name(), HostProgress::Activated);
    }
    Ok(changed.max(pool.settle().await?))
}

pub(crate) async fn label(pool: Handover<'_>, host: &str, change: &NodeChange) -> Result<usize, DeployError> {
    let (manager, nodes) = members(pool, &[host]);
    let differs = manager.change_node(&nodes[0].id, change).await?;
    let progress = if differs {
        HostProgress::Labelled
    } else {
        HostProgress::UpToDate
    };
    pool.operator.report_host(host, progress);
    Ok(usize::from(differs))
}

pub(crate) async fn remove(
    held: &Held,
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    names: &[&str],
) -> Result<usize, DeployError> {
    let named = Vec::from_iter(survey.existing.iter().filter(|host| names.contains(&&*host.name)));
    let data = survey.data(project, operator).of(&named).await;
    let (providers, mut engines, mut nodes) = (&*survey.providers, survey.engines.clone(), survey.nodes.clone());
    let failed = decommission(held, operator, providers, &named, &mut engines, ProviderRemoval::Host).await?;
    let mut left = survey.existing.clone();
    left.retain(|host| !names.contains(&&*host.name) || failed.iter().any(|failure| failure.host == host.name));
    let requested = project.pool.managers.and_then(|count| usize::try_from(count).ok());
    let managers = requested.unwrap_or_else(|| hoist_bootstrap::usual_managers(left.len()));
    settle_managers(&project.pool.name, &mut engines, managers).await?;
    machines::remember(project, operator, &left);
    // Data that nobody could see, or that stays on the machine of an SSH host, counts as lost.
    for host in named.iter().filter(|host| host.provider != ProviderKind::Ssh) {
        if let (Some(manager), Some(HostData::Volumes(names))) = (&engines.manager, data.get(&host.name))
            && let Some(node) = ObservedNode::of_host(&nodes, &host.name)
            && !left.iter().any(|other| other.name == host.name)
        {
            crate::data::record_deletion(manager, node, names).await?;
        }
    }
    Box::pin(firewall::update(held, project, operator, &left, &nodes, &engines)).await?;
    if let PoolAddress::Virtual(own) = project.pool.ingress.address
        && pool::address::of(&nodes) == Some(&own.to_string())
    {
        Box::pin(address::update(
            held, project, operator, providers, &left, &mut nodes, &engines,
        ))
        .await?;
    }
    let handover = Handover {
        held,
        operator,
        providers,
        engines: &engines,
        nodes: &nodes,
    };
    handover.settle().await?;
    warn_if_still_in_file(project, operator, &left);
    ended(failed, named.len()).map(|()| named.len())
}

/// Reports which of the removed hosts the next `up` would add again, because the Compose file still
/// defines them.
fn warn_if_still_in_file(project: &Project, operator: &Operator, left: &[Host]) {
    for request in difference(&project.hosts, &project.pool, left).create {
        let group = &project.hosts[&request.group];
        let message = match ProviderKind::of(&request.settings) {
            ProviderKind::Ssh => format!(
                "the file still lists the machine of `{}` in group `{}`: remove it there, or the next `hoist up` adds it again",
                request.name, group.name
            ),
            ProviderKind::Local | ProviderKind::Openstack => format!(
                "the file sets `count: {}` for group `{}`: lower it, or the next `hoist up` creates `{}` again",
                group.count, group.name, request.name
            ),
        };
        operator.events.note(message);
    }
}
