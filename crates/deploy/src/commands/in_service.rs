//! Runs `confirm`, `rollback`, `cancel` and `resume` for services that were upgraded with
//! `up --upgrade`.
//!
//! All information about the services comes from the engines. The Compose file is only needed to
//! find the hosts.

mod cluster;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use crate::deployment::Deployment;
use crate::error::{DeployError, StepError, StepFailure};
use crate::event::Event;
use crate::hosts::pool::{self, Pool};
use crate::operator::Operator;
use crate::session::DeploymentSession;
use crate::session::until_hosts_answer;
use crate::state::audit;
use crate::state::contents::Contents;
use crate::state::lock;
use crate::steps::{ingress, previous_containers, previous_version};
use futures_util::future::LocalBoxFuture;
use hoist_compose::{Project, Service};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{EngineError, Observation, labels, observe};
use hoist_plan as plan;
use hoist_plan::operations::in_service::{self, Decision};
use hoist_plan::swarm::runtime::{self, Runtime};

/// Applies a decision to the named services, or to all services that allow it if none is named.
///
/// # Errors
///
/// [`DeployError::NotUpgraded`] if the state of a named service does not allow the decision.
/// Nothing is changed then. Otherwise, the failures of single services, and of hosts that may have
/// containers of them but do not answer.
pub fn decide<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    decision: Decision,
    services: &'a [String],
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let words = [decision.as_str()]
            .into_iter()
            .chain(services.iter().map(String::as_str));
        let words = words.collect::<Vec<_>>().join(" ");
        lock::while_holding(&project.name, operator, &words, async |lock, operator| {
            let pool = match decision {
                // The command to be cancelled holds the lock.
                Decision::Cancel => {
                    audit::begin(operator).await;
                    pool::reached(&project, operator).await?
                }
                _ => lock.reach(&project, operator).await?,
            };
            carry_out(&project, operator, &pool, decision, services).await
        })
        .await
    })
}

async fn carry_out(
    project: &Arc<Project>,
    operator: &Operator,
    pool: &Pool,
    decision: Decision,
    services: &[String],
) -> Result<(), DeployError> {
    let started = Instant::now();
    let observe = || observe::observe(&pool.engines, &project.name, &[], None);
    let observed = until_hosts_answer(&pool.engines, observe).await?;
    let chosen = choose(&observed, decision, services)?;
    let contents = Arc::new(Contents::default());
    let deployment = Deployment::new(Arc::clone(project), operator, pool.engines.clone(), None, contents);
    let mut failed = match decision {
        Decision::Confirm | Decision::RollBack if has_containers(project, &observed, services) => {
            hosts_left_out(pool, &observed)
        }
        // These change only Swarm services, for which the managers are enough.
        _ => Vec::new(),
    };
    for service in &chosen {
        match one(&deployment, &observed, decision, service).await {
            Ok(()) => {}
            Err(StepError::Interrupted) => {
                let unfinished = vec![format!("the {} of `{service}`", decision.as_str())];
                return Err(DeployError::Interrupted { unfinished });
            }
            Err(error) => failed.push(StepFailure {
                subject: format!("service `{service}`"),
                error,
            }),
        }
    }
    if decision == Decision::RollBack {
        let now = until_hosts_answer(&pool.engines, observe).await?;
        // The previous version may have had other routes. An interrupted run may have restored it.
        if (any_has_ingress_route(&observed, &chosen) || plan::ingress::is_outdated(&now))
            && let Err(error) = ingress::settle(&deployment).await
        {
            let subject = "the ingress".to_owned();
            failed.push(StepFailure { subject, error });
        }
    }
    if !failed.is_empty() {
        let skipped = Vec::new();
        return Err(DeployError::Steps { failed, skipped });
    }
    if let (Decision::Confirm | Decision::RollBack, Some(manager)) = (decision, &pool.engines.manager) {
        previous_version::remove_unused(manager, &project.name, None).await?;
    }
    if decision == Decision::RollBack && chosen.is_empty() {
        // An earlier rollback may have restored everything and stopped before its revision.
        let session = DeploymentSession::new(project, operator, pool, None, Contents::default())?;
        let observed = session.observe().await?;
        session.keep_missed_revision("rollback", &observed, &|_| false).await;
    }
    if decision == Decision::RollBack && !chosen.is_empty() {
        let session = DeploymentSession::new(project, operator, pool, None, Contents::default())?;
        let words = format!("rollback {}", chosen.join(" "));
        // A rollback applies nothing from the Compose file. Each service takes its definition from
        // the revision that it was rolled back to.
        let observed = session.observe().await?;
        session.keep_revision(&words, &observed, &|_| false).await;
        for service in &chosen {
            operator.events.emit(Event::Note {
                message: format!(
                    "`{service}`: {}",
                    previous_containers::restored_replicas(&observed, service)
                ),
                place: None,
            });
        }
        session.report_addresses(&observed).await;
    }
    operator.events.emit(Event::Finished {
        command: decision.as_str(),
        project: project.name.clone(),
        changes: chosen.len(),
        took: started.elapsed(),
    });
    Ok(())
}

/// Returns whether one of the named services, or any if none is named, runs as containers.
fn has_containers(project: &Project, observed: &Observation, named: &[String]) -> bool {
    let is_placed = |service: &&Service| matches!(runtime::of(project, service), Ok(Runtime::Container { .. }));
    let defined = project.services.values().filter(is_placed);
    let found = observed.replica_containers().chain(&observed.set_aside);
    let mut all = (defined.map(|service| service.name.as_str())).chain(found.map(ObservedContainer::service));
    all.any(|service| named.is_empty() || named.iter().any(|name| name == service))
}

/// Returns a failure for each host whose containers the observation lacks.
fn hosts_left_out(pool: &Pool, observed: &Observation) -> Vec<StepFailure> {
    let failure = |host: &str| StepFailure {
        subject: format!("host `{host}`"),
        error: StepError::Engine(EngineError::Unreachable {
            engine: host.to_owned(),
            endpoint: "its Docker API".to_owned(),
            source: "its containers are unchanged; repeat this command when it answers".into(),
        }),
    };
    pool.unobserved_hosts(observed).map(failure).collect()
}

/// Returns the services that the decision applies to.
fn choose(observed: &Observation, decision: Decision, named: &[String]) -> Result<Vec<String>, DeployError> {
    let states = in_service::states(observed);
    if let Some(service) = named
        .iter()
        .find(|service| !states.get(*service).is_some_and(|state| decision.fits(*state)))
    {
        return Err(DeployError::NotUpgraded {
            service: service.clone(),
            decision,
            state: states.get(service).copied(),
            runs: runs(observed, service),
        });
    }
    let fitting = states.into_iter().filter(|(_, state)| decision.fits(*state));
    let mut chosen: Vec<String> = fitting.map(|(service, _)| service).collect();
    if !named.is_empty() {
        let named: BTreeSet<&String> = named.iter().collect();
        chosen.retain(|service| named.contains(service));
    }
    Ok(chosen)
}

fn runs(observed: &Observation, service: &str) -> bool {
    let services = observed.services.iter().map(|found| &found.labels);
    let mut all = services.chain(observed.replica_containers().map(|found| &found.labels));
    all.any(|found| found.get(labels::SERVICE).is_some_and(|found| found == service))
}

fn any_has_ingress_route(observed: &Observation, services: &[String]) -> bool {
    let found = observed
        .services
        .iter()
        .filter(|found| found.labels.contains_key(labels::INGRESS));
    let mut names = found.filter_map(|found| found.labels.get(labels::SERVICE));
    names.any(|name| services.contains(name))
}

async fn one(
    deployment: &Deployment,
    observed: &Observation,
    decision: Decision,
    service: &str,
) -> Result<(), StepError> {
    let own = |found: Option<&String>| found.is_some_and(|found| found == service);
    for found in (observed.services.iter()).filter(|found| own(found.labels.get(labels::SERVICE))) {
        match decision {
            Decision::Confirm => cluster::confirm(deployment, service, &found.id).await?,
            Decision::RollBack => cluster::roll_back(deployment, service, &found.id).await?,
            Decision::Cancel => cluster::cancel(deployment, service, &found.id).await?,
            Decision::Resume => cluster::resume(deployment, service, &found.id).await?,
        }
    }
    match decision {
        Decision::Confirm => previous_containers::confirm(deployment, observed, service).await,
        Decision::RollBack => previous_containers::roll_back(deployment, observed, service).await,
        // Hoist itself replaces containers. To stop that, interrupt the command that does it.
        Decision::Cancel | Decision::Resume => Ok(()),
    }
}
