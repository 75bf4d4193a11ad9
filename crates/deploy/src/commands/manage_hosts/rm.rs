//! Plans `hosts rm`.

use std::sync::Arc;

use super::{change, named, needs_groups};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Planned};
use crate::pool::firewall;
use crate::session::Session;
use futures_util::future::BoxFuture;
use hoist_bootstrap as bootstrap;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::Plan;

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
    Box::pin(async move { change("hosts rm", project, operator, &Removing { names, force }).await })
}

/// Plans [`remove`] without changing anything.
pub async fn planned_removal(
    project: &Project,
    operator: &Operator,
    names: &[String],
    force: bool,
) -> Result<Plan, DeployError> {
    Ok(pipeline::dry_run::<()>(project, operator, &Removing { names, force })
        .await?
        .plan)
}

struct Removing<'a> {
    names: &'a [String],
    force: bool,
}

impl Planner for Removing<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        needs_groups(project).map(|()| Description::on_hosts(self.names))
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let (project, operator, Removing { names, force }) = (&*session.project, &session.operator, self);
            let survey = session.survey.as_ref().expect("the project has hosts");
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
            let mut planned = Planned::new(Plan::default(), ());
            planned.plan.steps = hoist_plan::operations::hosts::removals(named);
            planned.add_drains(session, observed, names, true).await?;
            Ok(planned.into())
        })
    }
}
