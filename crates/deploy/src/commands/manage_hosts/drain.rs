//! Runs `hosts drain`. Hosts belong to all projects, so it takes no project's lock.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::{ended, interrupted, needs_groups, nodes_of};
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::hosts::cloud_volumes::evacuation::{Evacuation, Stranded};
use crate::hosts::drain_host::{self, Purpose};
use crate::hosts::handover::Handover;
use crate::operator::Operator;
use crate::pipeline::{self, Command, Locking, Planned, Planner};
use crate::pool::{Pool, PoolSurvey};
use crate::session::Session;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels};
use hoist_plan::Plan;
use hoist_plan::operations::draining::Draining;

/// The hosts to drain in turn, each with the effects on its replicas.
type Drains = Vec<(ObservedNode, Draining)>;

/// Drains hosts. They get no new replicas until they are activated again.
///
/// # Errors
///
/// [`DeployError::NoSuchHost`]; [`DeployError::NotReady`] if no manager answers or a host is not in
/// the cluster; the failures of single hosts.
pub fn drain<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        let project = &Arc::new(project.clone());
        Command::new(project, operator, Some("hosts drain"), "")
            .change(&Drain { names })
            .await
    })
}

/// Plans [`drain`] without changing anything. The sequence has the effects on each host.
///
/// # Errors
///
/// The same as [`drain`], as far as they occur while querying engines.
pub fn planned_drain<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
) -> BoxFuture<'a, Result<Planned<Drains>, DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        pipeline::dry_run(project, operator, &Drain { names }, &mut Plan::default()).await
    })
}

struct Drain<'a> {
    names: &'a [String],
}

impl Planner for Drain<'_> {
    type Sequence = Drains;

    fn locking(&self) -> Locking {
        Locking::Never
    }

    fn deploys(&self) -> bool {
        false
    }

    fn pool(&self, project: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
        nodes_of(project, survey, self.names)?;
        Ok(Pool {
            hosts: survey.existing.clone(),
            ..survey.as_it_is()
        })
    }

    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<Self::Sequence>, DeployError> {
        let pool = &session.pool;
        let mut hosts = Vec::from_iter(pool.hosts.iter().map(|host| host.name.clone()));
        hosts.retain(|host| self.names.contains(host));
        let mut planned = Planned::new(Plan::default(), Vec::new());
        // A killed drain has left these with more replicas.
        let raised = observed
            .services
            .iter()
            .filter(|found| found.labels.contains_key(labels::REPLICAS_BEFORE));
        planned.services = raised
            .filter_map(|found| found.labels.get(labels::SERVICE).cloned())
            .collect();
        for (host, effects) in hosts
            .iter()
            .zip(planned.add_drains(session, observed, &hosts, true).await?)
        {
            planned.outages.extend(effects.lasting_outages(host));
            let node = ObservedNode::of_host(&pool.nodes, host);
            planned.sequence.extend(node.map(|node| (node.clone(), effects)));
        }
        Ok(planned)
    }

    async fn carry_out(
        &self,
        session: &Session,
        _: &Observation,
        hosts: &Self::Sequence,
    ) -> Result<usize, DeployError> {
        let context = session.step_context();
        let manager = context.manager()?;
        let nodes: Vec<&ObservedNode> = hosts.iter().map(|(node, _)| node).collect();
        let evacuation = Evacuation {
            operator: &session.operator,
            providers: session.providers.as_deref(),
            engines: &session.pool.engines,
        };
        let names: Vec<&str> = nodes.iter().map(|node| node.host_name()).collect();
        let moved = evacuation.leave(&names, Stranded::Stays).await?;
        let closed = match nodes.len() {
            1 => Vec::new(),
            _ => drain_host::close(manager, nodes.clone()).await?,
        };
        let handover = Handover::of(
            &session.operator,
            session.providers.as_ref().expect("the project has hosts"),
            &session.pool,
        );
        let (mut failed, mut changed) = (Vec::new(), moved);
        for (turn, node) in nodes.iter().enumerate() {
            let host = session.pool.hosts.iter().find(|host| host.name == node.host_name());
            match handover
                .drain(host.expect("the plan has only hosts of the pool"), Purpose::Leave)
                .await
            {
                Ok(drained) => changed += usize::from(drained),
                Err(HostFailureCause::Interrupted) => {
                    for later in nodes[turn + 1..].iter().filter(|later| closed.contains(later)) {
                        drain_host::activate(manager, &later.id).await?;
                    }
                    return Err(interrupted());
                }
                Err(error) => failed.push(HostFailure {
                    host: node.host_name().to_owned(),
                    error,
                }),
            }
        }
        // A host whose drain has failed is active again.
        let settled = crate::hosts::handover::after(failed.is_empty(), handover.settle().await, handover.operator);
        ended(failed, nodes.len()).and(settled).map(|_| changed)
    }
}
