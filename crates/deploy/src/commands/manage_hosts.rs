//! Runs `hosts up`, `rm`, `down`, `drain`, `activate` and `label`.
//!
//! These plan their steps, and `hosts/` runs them.

mod drain;
mod rm;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

pub use self::drain::{drain, planned_drain};
#[doc(hidden)]
pub use self::rm::planned_removal;
pub use self::rm::remove;
use crate::error::DeployError;
use crate::event::Event;
use crate::hosts::make_ready::HostOptions;
pub use crate::hosts::on_request::{ended, interrupted};
use crate::hosts::remove_hosts;
#[doc(hidden)]
pub use crate::hosts::remove_hosts::{HostRemoval, planned as planned_down};
use crate::operator::Operator;
use crate::pipeline::planner::{Description, HostUse, Planner, Planning};
use crate::pipeline::{self, Command, Locking, Planned};
use crate::session::Session;
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::labels;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;
use hoist_plan::{Action, Plan, Step};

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
    Box::pin(async move { change("hosts up", project, operator, &options).await })
}

/// Plans [`up`] without changing anything.
#[doc(hidden)]
pub async fn planned_up(project: &Project, operator: &Operator, options: &HostOptions) -> Result<Plan, DeployError> {
    Ok(pipeline::dry_run::<()>(project, operator, options).await?.plan)
}

async fn change(
    name: &'static str,
    project: &Project,
    operator: &Operator,
    planner: &dyn Planner,
) -> Result<(), DeployError> {
    Command::new(&Arc::new(project.clone()), operator, Some(name), "")
        .change(planner)
        .await
}

impl Planner for HostOptions {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        needs_groups(project)?;
        Ok(Description {
            locking: Locking::Pool,
            hosts: HostUse::AsInFile(self.clone()),
            ..Description::ON_EXISTING
        })
    }

    fn plan<'a>(&'a self, _: &'a Arc<Session>, _: &'a Observation) -> Planning<'a> {
        Box::pin(async { Ok(Planned::new(Plan::default(), ()).into()) })
    }
}

/// Removes the whole pool. Without `force`, only if no project runs on it.
///
/// # Errors
///
/// [`DeployError::PoolInUse`], or the failures of single hosts.
pub fn down<'a>(
    project: &'a Project,
    operator: &'a Operator,
    removal: HostRemoval,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        needs_groups(project)?;
        let removed = remove_hosts::remove_hosts(project, operator, removal).await?;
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
    Box::pin(async move { change("hosts activate", project, operator, &NodeRequest::Activate(names)).await })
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
    Box::pin(async move { change("hosts label", project, operator, &NodeRequest::Label(name, wanted)).await })
}

/// The planner of [`activate`] and [`label`].
#[doc(hidden)]
pub enum NodeRequest<'a> {
    Activate(&'a [String]),
    Label(&'a str, &'a LabelChange),
}

impl NodeRequest<'_> {
    pub async fn planned(&self, project: &Project, operator: &Operator) -> Result<Plan, DeployError> {
        Ok(pipeline::dry_run::<()>(project, operator, self).await?.plan)
    }

    fn steps(&self, session: &Session) -> Result<Vec<Step>, DeployError> {
        let (name, wanted) = match *self {
            NodeRequest::Label(name, wanted) => (name.to_owned(), wanted),
            NodeRequest::Activate(names) => {
                let hosts = nodes_of(session, names)?
                    .into_iter()
                    .map(|node| node.host_name().to_owned());
                let why = "takes replicas again, and starts those of global services";
                return Ok(hosts
                    .map(|host| Step::new(Action::ActivateHost { host }, why))
                    .collect());
            }
        };
        let node = nodes_of(session, std::slice::from_ref(&name))?[0];
        for key in wanted.set.keys().chain(&wanted.remove).cloned() {
            if let Some(reason) = not_free(&session.project, node, &key) {
                return Err(DeployError::LabelReserved {
                    host: name,
                    key,
                    reason,
                });
            }
        }
        let change = NodeChange {
            set_labels: wanted.set.clone(),
            remove_labels: wanted.remove.clone(),
            ..NodeChange::default()
        };
        // Values may be secret.
        let set = wanted.set.keys().map(|key| format!("{key}=…"));
        let words = Vec::from_iter(set.chain(wanted.remove.iter().map(|key| format!("{key}-"))));
        let why = format!("changes its labels: {}", words.join(" "));
        Ok(vec![Step::new(Action::LabelHost { host: name, change }, why)])
    }
}

impl Planner for NodeRequest<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        needs_groups(project).map(|()| Description::on_hosts(&[]))
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, _: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let steps = self.steps(session)?;
            Ok(Planned::new(
                Plan {
                    steps,
                    ..Plan::default()
                },
                (),
            )
            .into())
        })
    }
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

/// Returns the nodes of the named hosts, in the order of the pool.
fn nodes_of<'a>(session: &'a Session, names: &[String]) -> Result<Vec<&'a ObservedNode>, DeployError> {
    let (project, survey) = (
        &*session.project,
        session.survey.as_deref().expect("the project has hosts"),
    );
    let named = named(project, &survey.existing, names)?;
    if survey.engines.manager.is_none() {
        return Err(survey.not_ready(project));
    }
    let node = |host: &Host| {
        ObservedNode::of_host(&survey.nodes, &host.name).ok_or_else(|| DeployError::NotReady {
            pool: project.pool.name.clone(),
            reasons: vec![(host.name.clone(), "not in the cluster".to_owned())],
        })
    };
    named.into_iter().map(node).collect()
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

pub(super) fn no_hosts(project: &Project) -> DeployError {
    let pool = project.pool.name.clone();
    DeployError::NoHosts { pool }
}

pub fn finished(command: &'static str, project: &Project, operator: &Operator, changes: usize, started: Instant) {
    operator.events.emit(Event::Finished {
        command,
        project: project.name.clone(),
        changes,
        took: started.elapsed(),
    });
}
