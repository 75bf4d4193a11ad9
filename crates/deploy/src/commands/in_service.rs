//! Runs `confirm`, `rollback`, `cancel` and `resume` for services that were upgraded with
//! `up --upgrade`.
//!
//! All information about the services comes from the engines. The Compose file is only needed to
//! find the hosts.

mod cluster;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::history::{self, Destination};
use crate::error::{DeployError, StepError, StepFailure};
use crate::lock;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pipeline::planner::{Change, Description, Planner, Planning, Reads};
use crate::pipeline::{self, Command, Locking, Planned};
use crate::pool::ports;
use crate::pool::{self, Pool};
use crate::session::{Session, until_hosts_answer};
use crate::state::command_text;
use crate::state::revisions::{self, Revisions};
use crate::step_context::StepContext;
use crate::steps::{ingress, previous_containers, previous_version};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use hoist_compose::{Project, Service};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{EngineError, Observation, labels, observe};
use hoist_plan::operations::in_service::{self, Decision};
use hoist_plan::operations::revision;
use hoist_plan::operations::revision::going_back::{self, Return};
use hoist_plan::swarm::runtime::{self, Runtime};
use hoist_plan::{self as plan, Plan};

/// Applies a decision to the named services, or to all services that allow it if none is named.
/// Without an unconfirmed upgrade, a rollback of all services undoes a failed change.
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
        let words = command_text::of(decision.as_str(), &[], services);
        lock::while_holding(&project.name, operator, &words, async |lock, operator| {
            if decision == Decision::RollBack && services.is_empty() {
                let pool = lock.reach(&project, operator).await?;
                if let Some(destination) = before_failure(&project, operator, &pool).await? {
                    return history::restore(&project, operator, &pool, &destination, &words, lock).await;
                }
            }
            let command = Command::new(&project, operator, Some(decision.as_str()), &words);
            command
                .change_under(lock, &Deciding { decision, services })
                .await
                .map(drop)
        })
        .await
    })
}

/// Plans [`decide`] without changing anything. The sequence has the services that get the decision.
///
/// # Errors
///
/// [`DeployError::NotUpgraded`], or no engine answers.
pub fn planned<'a>(
    project: &'a Project,
    operator: &'a Operator,
    decision: Decision,
    services: &'a [String],
) -> BoxFuture<'a, Result<Planned<Vec<String>>, DeployError>> {
    Box::pin(async move {
        if decision == Decision::RollBack
            && services.is_empty()
            && let Some(destination) =
                before_failure(project, operator, &pool::reached(project, operator).await?).await?
        {
            return Ok(Planned::new(
                history::planned(project, operator, destination).await?,
                Vec::new(),
            ));
        }
        pipeline::dry_run(project, operator, &Deciding { decision, services }).await
    })
}

/// Returns the last revision if a change has failed since, and no upgrade waits for a decision. After a release that
/// has gone back by itself, it keeps what that has kept.
async fn before_failure(
    project: &Project,
    operator: &Operator,
    pool: &Pool,
) -> Result<Option<Destination>, DeployError> {
    let kept = Revisions::of(&project.name, operator, &pool.engines);
    let failed = kept.failed().await?;
    if failed.is_empty() {
        return Ok(None);
    }
    let observe = || observe::observe(&pool.engines, &project.name, &[], None);
    let observed = until_hosts_answer(&pool.engines, observe).await?;
    if !in_service::states(&observed).is_empty() {
        return Ok(None);
    }
    let all = kept.all().await?;
    let Some(back) = all.last().and_then(|last| Return::pending(&failed, last)) else {
        return Ok(revision::before_failure(&all, &failed, &observed).map(Destination::from));
    };
    back.explain_staying()
        .into_iter()
        .for_each(|sentence| operator.events.warn(sentence));
    let former = all.iter().find(|revision| revision.number == back.to);
    // A later command may have been killed, and restored services may still lack replicas.
    let mut only = back.services.clone();
    if let Some(former) = former.filter(|former| former.number == back.after) {
        only.extend(going_back::differing(former, &observed));
    }
    only.retain(|name| !back.staying.contains_key(name));
    Ok((former.is_some() && !only.is_empty()).then_some(Destination {
        revision: back.to,
        former_secrets: true,
        only: Some(only),
    }))
}

struct Deciding<'a> {
    decision: Decision,
    services: &'a [String],
}

impl Planner for Deciding<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            // The command to be cancelled holds the lock.
            locking: if self.decision == Decision::Cancel {
                Locking::Never
            } else {
                Locking::First
            },
            reads: Reads::Nothing,
            reports_addresses: self.decision == Decision::RollBack,
            ..Description::DEPLOYING
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let planned = self.planned(session, observed).await?;
            let mut restored = planned.sequence.clone();
            restored.retain(|_| self.decision == Decision::RollBack);
            let report = move |observed: &Observation, _| {
                for service in &restored {
                    session.note(format!(
                        "`{service}`: {}",
                        previous_containers::restored_replicas(observed, service)
                    ));
                }
                Ok(())
            };
            Ok(Change {
                report: Some(Box::new(report)),
                ..planned.run_by(|held, chosen| self.run(held, session, observed, chosen))
            })
        })
    }
}

impl Deciding<'_> {
    async fn planned(&self, session: &Session, observed: &Observation) -> Result<Planned<Vec<String>>, DeployError> {
        let chosen = choose(observed, self.decision, self.services)?;
        let mut planned = Planned::new(Plan::default(), chosen.clone());
        // A cancelled upgrade is meant to stay incomplete.
        if self.decision != Decision::Cancel {
            planned.services = chosen.iter().cloned().collect();
        }
        if self.decision != Decision::RollBack {
            return Ok(planned);
        }
        if chosen.is_empty() {
            planned
                .plan
                .notes
                .extend(revision::way_back(&session.revisions().all().await?));
            // An interrupted run may have restored the services, but not their routes.
            planned.plan.steps.extend(plan::ingress::repair(observed));
        }
        // Without the file, the last revision has the version of a complete upgrade.
        let last = if session.project.services.is_empty() && !chosen.is_empty() {
            revisions::last_applied(&session.project, &session.operator, &session.pool.engines).await
        } else {
            None
        };
        let defined = &last.as_ref().unwrap_or(&session.project).services;
        if let Some(message) = revision::hooks::that_stay(chosen.iter().filter_map(|name| defined.get(name)), true) {
            session.operator.events.warn(message);
        }
        for service in &chosen {
            let own = |labels: &BTreeMap<String, String>| labels.get(labels::SERVICE) == Some(service);
            let aside = observed.set_aside.iter().filter(|found| own(&found.labels));
            let mut before: ports::Ports = aside.flat_map(ports::of_container).collect();
            for found in observed.services.iter().filter(|found| own(&found.labels)) {
                let previous = previous_version::of_service(session.step_context().manager()?, service, found).await;
                match previous {
                    Ok(previous) => before.extend(ports::of_spec(&previous.spec)),
                    // The rollback of this service reports it, and the others go ahead.
                    Err(StepError::PreviousVersionLost { .. }) => before.extend(ports::of_spec(&found.spec)),
                    Err(error) => return Err(error.of_service(service)),
                }
            }
            planned.ports.insert(service.clone(), before);
        }
        // An earlier rollback may have restored services and stopped before its revision. Each takes
        // its definition from the revision that it was rolled back to.
        planned.covered = revision::running(observed).into_keys().collect();
        planned
            .covered
            .retain(|name| self.services.is_empty() || self.services.contains(name));
        planned.revision = Some(format!("rollback {}", chosen.join(" ")).trim_end().to_owned());
        Ok(planned)
    }

    async fn run(
        &self,
        _: &Held,
        session: &Session,
        observed: &Observation,
        chosen: Vec<String>,
    ) -> Result<usize, DeployError> {
        let (project, pool, decision) = (&session.project, &session.pool, self.decision);
        let context = session.step_context();
        let mut failed = match decision {
            Decision::Confirm | Decision::RollBack if has_containers(project, observed, self.services) => {
                hosts_left_out(pool, observed)
            }
            // These change only Swarm services, for which the managers are enough.
            _ => Vec::new(),
        };
        for service in &chosen {
            match one(&context, observed, decision, service).await {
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
        // The previous version may have had other routes. An interrupted run may have restored it.
        if decision == Decision::RollBack
            && (any_has_ingress_route(observed, &chosen) || plan::ingress::is_outdated(&session.observe().await?))
            && let Err(error) = ingress::settle(&context).await
        {
            let subject = "the ingress".to_owned();
            failed.push(StepFailure { subject, error });
        }
        if !failed.is_empty() {
            let skipped = Vec::new();
            return Err(DeployError::Steps { failed, skipped });
        }
        if let (Decision::Confirm | Decision::RollBack, Some(manager)) = (decision, &pool.engines.manager) {
            previous_version::remove_unused(manager, &project.name, None).await?;
        }
        Ok(chosen.len())
    }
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
    chosen.retain(|service| named.is_empty() || named.contains(service));
    Ok(chosen)
}

/// Returns whether a service has a Swarm service or replicas.
pub(super) fn runs(observed: &Observation, service: &str) -> bool {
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
    context: &StepContext,
    observed: &Observation,
    decision: Decision,
    service: &str,
) -> Result<(), StepError> {
    let own = |found: Option<&String>| found.is_some_and(|found| found == service);
    for found in (observed.services.iter()).filter(|found| own(found.labels.get(labels::SERVICE))) {
        match decision {
            Decision::Confirm => cluster::confirm(context, service, &found.id).await?,
            Decision::RollBack => cluster::roll_back(context, service, &found.id).await?,
            Decision::Cancel => cluster::cancel(context, service, &found.id).await?,
            Decision::Resume => cluster::resume(context, service, &found.id).await?,
        }
    }
    match decision {
        Decision::Confirm => previous_containers::confirm(context, observed, service).await,
        Decision::RollBack => previous_containers::roll_back(context, observed, service).await,
        // Hoist itself replaces containers. To stop that, interrupt the command that does it.
        Decision::Cancel | Decision::Resume => Ok(()),
    }
}
