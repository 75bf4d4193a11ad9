//! Runs `hosts up`, `rm`, `down`, `drain`, `activate` and `label`.
//!
//! Checks whether the hosts may be removed, and warns if the Compose file would bring them back.
//! `drain_host` drains single hosts and `decommission` decommissions them.

mod drain;

use std::collections::BTreeMap;
use std::time::Instant;

pub use self::drain::{drain, planned_drain};
use crate::error::{DeployError, HostFailure};
use crate::event::{Event, HostProgress};
use crate::hosts::decommission::{ProviderRemoval, decommission, settle_managers};
use crate::hosts::drain_host;
use crate::hosts::make_ready::HostOptions;
use crate::hosts::{make_ready, remove_hosts, serving};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pool::firewall;
use crate::pool::{PoolSurvey, machines, survey};
use futures_util::future::BoxFuture;
use hoist_bootstrap as bootstrap;
use hoist_compose::Project;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, labels};
use hoist_hosts::groups::difference;
use hoist_hosts::{Host, ProviderKind};
use hoist_plan::resources::host_data::HostData;

/// Makes the pool match the Compose file, without changing services.
///
/// # Errors
///
/// Describes what failed. Completed changes stay, and the next run continues there.
pub fn up<'a>(
    project: &'a Project,
    operator: &'a Operator,
    options: HostOptions,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        needs_groups(project)?;
        let pool = make_ready::make_ready(project, operator, options).await?;
        let total = pool.host_count();
        ended(pool.failed, total)?;
        finished("hosts up", project, operator, pool.changed, started);
        Ok(())
    })
}

/// Removes the whole pool. Without `force`, only if no project runs on it.
///
/// # Errors
///
/// [`DeployError::PoolInUse`], or the failures of single hosts.
pub fn down<'a>(project: &'a Project, operator: &'a Operator, force: bool) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        needs_groups(project)?;
        let removed = remove_hosts::remove_hosts(project, operator, force, None).await?;
        finished("hosts down", project, operator, removed, started);
        Ok(())
    })
}

/// Decommissions single hosts, one after another. Without `force`, only if they hold no data.
///
/// # Errors
///
/// [`DeployError::NoSuchHost`], [`DeployError::WholePool`] and [`DeployError::HostsHoldData`],
/// before anything is changed; later, the failures of single hosts.
pub fn remove<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
    force: bool,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        needs_groups(project)?;
        let work =
            async |lock: &Lock, operator: &Operator| remove_with_lock(project, operator, names, force, lock).await;
        let removed = lock::while_holding_pool(operator, work).await?;
        finished("hosts rm", project, operator, removed, started);
        Ok(())
    })
}

/// Returns the number of removed hosts.
async fn remove_with_lock(
    project: &Project,
    operator: &Operator,
    names: &[String],
    force: bool,
    lock: &Lock,
) -> Result<usize, DeployError> {
    let survey = survey(project, operator).await?;
    let survey = lock.take_with_survey(survey, project, operator).await?;
    let all = survey.existing.clone();
    let named = named(project, &all, names)?;
    if named.len() == all.len() {
        return Err(DeployError::WholePool {
            pool: project.pool.name.clone(),
        });
    }
    if let Some(host) = hoist_hosts::groups::bastion(&project.hosts).filter(|own| names.contains(own)) {
        return Err(DeployError::Cluster(bootstrap::BootstrapError::Obstacle {
            host,
            reason: "it is the bastion, through which the other hosts are reached".to_owned(),
            hint: "set another `bastion` first".to_owned(),
        }));
    }
    firewall::check_mentioned(project, &survey.nodes)?;
    let data = survey.data(project, operator).of(&named).await;
    let objections: Vec<(String, String)> = (named.iter())
        .filter_map(|host| Some((host.name.clone(), data.get(&host.name)?.blocker(host.provider)?)))
        .collect();
    if !objections.is_empty() && !force {
        return Err(DeployError::HostsHoldData { hosts: objections });
    }
    // Without a manager, the data on a host is unknown, and the host cannot leave the cluster.
    if survey.engines.manager.is_none() && !force {
        return Err(survey.not_ready(project));
    }
    for (host, blocker) in objections {
        operator.events.warn(format!("host `{host}`: {blocker}"));
    }
    let mut engines = survey.engines.clone();
    let failed = decommission(operator, &survey.providers, &named, &mut engines, ProviderRemoval::Host).await?;
    let removed = named.len() - failed.len();
    let gone = |host: &&Host| !names.contains(&host.name) || failed.iter().any(|failure| failure.host == host.name);
    let left: Vec<Host> = all.iter().filter(gone).cloned().collect();
    let requested = project.pool.managers.and_then(|count| usize::try_from(count).ok());
    let managers = requested.unwrap_or_else(|| bootstrap::usual_managers(left.len()));
    settle_managers(&project.pool.name, &mut engines, managers).await?;
    lock.take_if_led(&engines, &[]).await?;
    machines::remember(project, operator, &left);
    // Data that nobody could see, or that stays on the machine of an SSH host, counts as lost.
    for host in named.iter().filter(|host| host.provider != ProviderKind::Ssh) {
        if let (Some(manager), Some(HostData::Volumes(names))) = (&engines.manager, data.get(&host.name))
            && let Some(node) = ObservedNode::of_host(&survey.nodes, &host.name)
            && !left.iter().any(|other| other.name == host.name)
        {
            crate::data::record_deletion(manager, node, names).await?;
        }
    }
    Box::pin(firewall::update(project, operator, &left, &survey.nodes, &engines)).await?;
    warn_if_still_in_file(project, operator, &left);
    ended(failed, named.len())?;
    Ok(removed)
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

/// Activates hosts, so that they take replicas again.
///
/// # Errors
///
/// The same as [`drain()`], or a failed call to the manager.
pub fn activate<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        let (_survey, manager, nodes) = members(project, operator, names).await?;
        let mut changed = 0;
        for (_, node) in &nodes {
            changed += usize::from(drain_host::activate(&manager, &node.id).await?);
        }
        for (host, node) in &nodes {
            serving::wait(host, &node.id, &manager, operator).await?;
            operator.report_host(host, HostProgress::Activated);
        }
        finished("hosts activate", project, operator, changed, started);
        Ok(())
    })
}

/// Labels to set and to remove on a host's node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LabelChange {
    pub set: BTreeMap<String, String>,
    pub remove: Vec<String>,
}

/// Sets and removes labels of a host.
///
/// # Errors
///
/// The same as [`drain()`]; [`DeployError::LabelReserved`] for labels from the Compose file and for
/// Hoist's own labels.
pub fn label<'a>(
    project: &'a Project,
    operator: &'a Operator,
    name: &'a str,
    wanted: &'a LabelChange,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        let (_survey, manager, nodes) = members(project, operator, std::slice::from_ref(&name.to_owned())).await?;
        let mut changed = 0;
        for (host, node) in &nodes {
            for key in wanted.set.keys().chain(&wanted.remove) {
                if let Some(reason) = not_free(project, node, key) {
                    return Err(DeployError::LabelReserved {
                        host: host.clone(),
                        key: key.clone(),
                        reason,
                    });
                }
            }
            let change = NodeChange {
                set_labels: wanted.set.clone(),
                remove_labels: wanted.remove.clone(),
                ..NodeChange::default()
            };
            let differs = manager.change_node(&node.id, &change).await?;
            changed += usize::from(differs);
            let progress = match differs {
                true => HostProgress::Labelled,
                false => HostProgress::UpToDate,
            };
            operator.report_host(host, progress);
        }
        finished("hosts label", project, operator, changed, started);
        Ok(())
    })
}

fn not_free(project: &Project, node: &ObservedNode, key: &str) -> Option<String> {
    if labels::is_reserved(key) {
        return Some("is reserved for Hoist and Docker".to_owned());
    }
    let group = project.hosts.get(node.labels.get(labels::GROUP)?)?;
    group.labels.contains_key(key).then(|| {
        format!(
            "is set in the file, so the next `hoist up` would undo this change; edit `x-hosts.{}.labels`",
            group.name
        )
    })
}

/// Returns the named hosts with their nodes, and a manager.
async fn members(
    project: &Project,
    operator: &Operator,
    names: &[String],
) -> Result<(PoolSurvey, Engine, Vec<(String, ObservedNode)>), DeployError> {
    needs_groups(project)?;
    let survey = survey(project, operator).await?;
    let (manager, nodes) = nodes_of(project, &survey, names)?;
    Ok((survey, manager, nodes))
}

fn nodes_of(
    project: &Project,
    survey: &PoolSurvey,
    names: &[String],
) -> Result<(Engine, Vec<(String, ObservedNode)>), DeployError> {
    let named = named(project, &survey.existing, names)?;
    let Some(manager) = survey.engines.manager.clone() else {
        return Err(survey.not_ready(project));
    };
    let mut nodes = Vec::new();
    for host in named {
        let Some(node) = ObservedNode::of_host(&survey.nodes, &host.name) else {
            return Err(DeployError::NotReady {
                pool: project.pool.name.clone(),
                reasons: vec![(host.name.clone(), "not in the cluster".to_owned())],
            });
        };
        nodes.push((host.name.clone(), node.clone()));
    }
    Ok((manager, nodes))
}

pub fn named<'a>(project: &Project, all: &'a [Host], names: &[String]) -> Result<Vec<&'a Host>, DeployError> {
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|host| host.name == **name)) {
        return Err(DeployError::NoSuchHost {
            host: unknown.clone(),
            pool: project.pool.name.clone(),
            known: all.iter().map(|host| host.name.clone()).collect(),
        });
    }
    Ok(all.iter().filter(|host| names.contains(&host.name)).collect())
}

/// Fails if the project has no `x-hosts`, and so no pool.
pub fn needs_groups(project: &Project) -> Result<(), DeployError> {
    if project.hosts.is_empty() {
        return Err(DeployError::NoGroups {
            project: project.name.clone(),
        });
    }
    Ok(())
}

pub fn ended(failed: Vec<HostFailure>, total: usize) -> Result<(), DeployError> {
    if failed.is_empty() {
        return Ok(());
    }
    Err(DeployError::Hosts {
        failed,
        total,
        then: None,
    })
}

pub fn interrupted() -> DeployError {
    DeployError::Interrupted {
        unfinished: vec!["the hosts".into()],
    }
}

pub fn finished(command: &'static str, project: &Project, operator: &Operator, changes: usize, started: Instant) {
    operator.events.emit(Event::Finished {
        command,
        project: project.name.clone(),
        changes,
        took: started.elapsed(),
    });
}
