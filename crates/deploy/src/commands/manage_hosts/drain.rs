//! Plans `hosts drain`.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::{change, needs_groups, nodes_of};
use crate::error::{DeployError, LocatedError};
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Planned};
use crate::session::Session;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels};
use hoist_plan::hazard;
use hoist_plan::operations::draining::{Draining, ServiceMove};
use hoist_plan::{Action, Note, Plan, Step};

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
    Box::pin(async move { change("hosts drain", project, operator, &Drain { names }).await })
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
    Box::pin(async move { pipeline::dry_run(project, operator, &Drain { names }).await })
}

struct Drain<'a> {
    names: &'a [String],
}

impl Planner for Drain<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        needs_groups(project).map(|()| Description::on_hosts(&[]))
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let nodes = nodes_of(session, self.names)?;
            let hosts = Vec::from_iter(nodes.iter().map(|node| node.host_name().to_owned()));
            let mut planned = Planned::new(Plan::default(), Drains::new());
            // A killed drain has left these with more replicas.
            let raised = observed
                .services
                .iter()
                .filter(|found| found.labels.contains_key(labels::REPLICAS_BEFORE));
            planned.services = raised
                .filter_map(|found| found.labels.get(labels::SERVICE).cloned())
                .collect();
            let all = planned.add_drains(session, observed, &hosts, true).await?;
            let of_move = |moved: &ServiceMove| {
                let found = observed.services.iter().find(|found| found.id == moved.id)?;
                let name = found.labels.get(labels::SERVICE)?;
                let paths = moved.data.iter().map(String::as_str).collect();
                Some(hazard::of_new_replicas(&session.project, name, moved.replicas, &paths))
            };
            let hazards = all.iter().flat_map(|effects| &effects.moves).filter_map(of_move);
            LocatedError::refuse(&session.project, hazards.flatten().collect())?;
            for ((host, node), effects) in hosts.into_iter().zip(nodes).zip(all) {
                planned.outages.extend(effects.lasting_outages(&host));
                // A real run reports these as they happen.
                if session.is_dry_run {
                    planned.plan.notes.extend(notes(&effects).map(Note::of));
                }
                let why = "takes no replicas, and its routes stop answering";
                planned.plan.steps.push(Step::new(Action::DrainHost { host }, why));
                planned.sequence.push((node.clone(), effects));
            }
            Ok(planned.into())
        })
    }
}

fn notes(effects: &Draining) -> impl Iterator<Item = String> {
    let moves = effects.moves.iter().flat_map(|one| {
        let lost = one
            .data
            .iter()
            .map(|path| format!("service {} loses its data at `{path}`", one.service));
        [format!("service {} moves {} of its replicas", one.service, one.here)]
            .into_iter()
            .chain(lost)
    });
    moves.chain(
        effects
            .stays
            .iter()
            .map(|one| format!("{} cannot leave: {}", one.what, one.why)),
    )
}
