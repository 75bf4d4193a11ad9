//! The part of the pool's address in the stages: its load balancer follows a change, and it must lead to a host.

use std::time::Duration;

use super::{Hosts, Planner};
use crate::error::DeployError;
use crate::hosts::handover::Handover;
use crate::pool::address::{self, health};
use crate::session::Session;
use hoist_compose::model::PoolAddress;
use hoist_engine::{Observation, labels};
use hoist_hosts::openstack::balancer::Targets;
use hoist_plan::problem::Severity;
use hoist_plan::{Action, Plan, Step};

/// Covers an election of VRRP, and the first report of an amphora.
const LIMIT: Duration = Duration::from_secs(45);

/// Returns whether the command applies the file; `None` if it changes neither routes nor the file's hosts.
pub(super) fn applies_file(planner: &impl Planner, session: &Session) -> Option<bool> {
    let applies = matches!(planner.hosts(&session.project), Hosts::AsInFile(_));
    (applies || planner.locking().covers_project() && planner.changes_definitions()).then_some(applies)
}

/// Adds the changes of listeners and members to a plan that is only shown.
pub(super) async fn show(
    planner: &impl Planner,
    session: &Session,
    observed: &Observation,
    plan: &mut Plan,
) -> Result<(), DeployError> {
    let cloud = session.providers.as_ref().and_then(|all| all.cloud());
    let (Some(cloud), Some(applies_file)) = (cloud, applies_file(planner, session)) else {
        return Ok(());
    };
    let has_balancer = match applies_file {
        true => matches!(session.project.pool.ingress.address, PoolAddress::Balancer(_)),
        false => address::of(observed.nodes()).is_some(),
    };
    if !has_balancer {
        return Ok(());
    }
    let planned = plan.steps.iter().rev().find_map(|step| match &step.action {
        Action::SettleIngress { ingress } => Some(ingress.ports.iter().copied().collect()),
        _ => None,
    });
    let ports = match (planned, &session.pool.engines.manager) {
        (None, Some(manager)) => address::ports(manager).await?,
        (planned, _) => planned.unwrap_or_default(),
    };
    let targets = Targets {
        applies_file,
        ..address::targets(ports, observed.nodes())
    };
    let changes = cloud
        .point_balancer(&targets, None)
        .await
        .map_err(|error| DeployError::Provider(error.into()))?;
    let after = Vec::from_iter(0..plan.steps.len());
    plan.steps.extend(changes.into_iter().map(|one| Step {
        after: after.clone(),
        ..one.into()
    }));
    Ok(())
}

/// Makes those changes, and returns their number.
pub(super) async fn follow(planner: &impl Planner, session: &Session) -> Result<usize, DeployError> {
    match (&session.providers, applies_file(planner, session)) {
        (Some(providers), Some(applies)) => {
            Handover::of(&session.operator, providers, &session.pool)
                .settle_balancer(applies)
                .await
        }
        _ => Ok(0),
    }
}

/// Waits until the address leads to a host, if the project has routes.
pub(super) async fn verify(session: &Session, observed: &Observation) -> Result<(), DeployError> {
    let has_routes = observed
        .services
        .iter()
        .any(|own| own.labels.contains_key(labels::INGRESS));
    let Some(providers) = session.providers.as_ref().filter(|_| has_routes) else {
        return Ok(());
    };
    let (operator, subject) = (&session.operator, "the pool's address");
    let wait = operator.wait_for(subject, LIMIT.min(operator.service_timeout), Duration::from_secs(1));
    loop {
        let problems = health::problems(operator, providers, &session.pool, session.pool.changed > 0).await;
        let Some(outage) = problems.iter().find(|one| one.severity == Severity::Error) else {
            for one in problems {
                operator.events.warn_with(
                    format!("{}: {}", one.subject, one.cause),
                    format!("run `{}`", one.command),
                );
            }
            return Ok(());
        };
        if !wait.again().await.map_err(|stop| stop.during(subject))? {
            let hint = match providers.cloud() {
                Some(_) => format!(
                    "run `openstack loadbalancer status show hoist-{}`, and check the security groups of the hosts",
                    session.project.pool.name
                ),
                None => format!("run `{}`", outage.command),
            };
            return Err(address::error(&outage.subject, &outage.cause, hint));
        }
    }
}
