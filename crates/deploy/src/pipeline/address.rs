//! The part of the pool's address in the stages: a step for its load balancer, and the check that it leads to a host.

use std::time::Duration;

use crate::error::DeployError;
use crate::pool::address::{self, health};
use crate::session::Session;
use hoist_compose::model::PoolAddress;
use hoist_engine::error::Logged;
use hoist_engine::{Observation, labels};
use hoist_hosts::openstack::balancer::Targets;
use hoist_hosts::{ResourceAction, ResourceChange};
use hoist_plan::problem::Severity;
use hoist_plan::{Action, Plan};

/// Covers an election of VRRP, and the first report of an amphora.
const LIMIT: Duration = Duration::from_secs(45);

/// Plans the listeners and members after the steps of `plan`. Returns `None` for a pool without a load balancer.
pub(super) async fn plan(
    session: &Session,
    observed: &Observation,
    plan: &Plan,
    applies_file: bool,
) -> Result<Option<Action>, DeployError> {
    let has_balancer = if applies_file {
        matches!(session.project.pool.ingress.address, PoolAddress::Balancer(_))
    } else {
        address::of(observed.nodes()).is_some()
    };
    let Some(cloud) = session
        .providers
        .as_ref()
        .and_then(|all| all.cloud())
        .filter(|_| has_balancer)
    else {
        return Ok(None);
    };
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
    let unknown = ResourceChange {
        kind: "load balancer",
        name: session.project.pool.name.clone(),
        change: ResourceAction::Change,
        why: "its state is unknown".into(),
    };
    let changes = match cloud.point_balancer(&targets, None).await {
        changes if session.is_dry_run => changes?,
        // A fault of Octavia must not hold up a rollback. The step reports it.
        changes => changes.logged().unwrap_or(vec![unknown]),
    };
    Ok(Some(Action::SettleBalancer { applies_file, changes }))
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
