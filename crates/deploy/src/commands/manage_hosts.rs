//! Runs `hosts up`, `rm`, `down`, `drain`, `activate` and `label`.
//!
//! Checks whether the hosts may be removed, and warns if the Compose file would bring them back.
//! `drain_host` drains single hosts and `decommission` decommissions them.

mod drain;
mod rm;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

pub use self::drain::{drain, planned_drain};
#[doc(hidden)]
pub use self::rm::Removing;
pub use self::rm::remove;
use crate::error::{DeployError, HostFailure};
use crate::event::{Event, HostProgress};
use crate::hosts::drain_host;
use crate::hosts::handover::Handover;
use crate::hosts::make_ready::HostOptions;
#[doc(hidden)]
pub use crate::hosts::remove_hosts::planned as planned_down;
use crate::hosts::{remove_hosts, serving};
use crate::operator::Operator;
use crate::pipeline::{Command, Hosts, Locking, Planned, Planner};
use crate::pool::{PoolSurvey, survey};
use crate::session::Session;
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, labels};
use hoist_hosts::Host;
use hoist_plan::Plan;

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
        needs_groups(project)?;
        let project = &Arc::new(project.clone());
        Command::new(project, operator, Some("hosts up"), "")
            .change(&options)
            .await
    })
}

impl Planner for HostOptions {
    type Sequence = ();

    fn deploys(&self) -> bool {
        false
    }

    fn hosts(&self, _: &Project) -> Hosts {
        Hosts::AsInFile(self.clone())
    }

    fn locking(&self) -> Locking {
        Locking::Never
    }

    async fn plan(&self, _: &Session, _: &Observation) -> Result<Planned<()>, DeployError> {
        Ok(Planned::new(Plan::default(), ()))
    }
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
        let (survey, manager, nodes) = members(project, operator, names).await?;
        let mut changed = 0;
        for (host, node) in &nodes {
            let ended = drain_host::until_writers_end(&manager, node, operator).await;
            ended.map_err(|error| DeployError::of_host(host, error, nodes.len()))?;
            changed += usize::from(drain_host::activate(&manager, &node.id).await?);
        }
        for (host, node) in &nodes {
            serving::wait(host, &node.id, &manager, operator).await?;
            operator.report_host(host, HostProgress::Activated);
        }
        changed = changed.max(
            Handover::of(operator, &survey.providers, &survey.as_it_is())
                .settle()
                .await?,
        );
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
