//! Runs the commands that change the state of existing replicas, but not their definition.

mod containers;
mod hazards;
mod remove;
mod signals;
mod swarm;
mod targets;
mod wait;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub use remove::{RemoveOptions, removable, remove};
pub use signals::{kill, set_paused};
pub use wait::wait;

use self::targets::Order;
pub(super) use self::targets::Targets;
use crate::commands::selection::Selection;
use crate::error::{DeployError, StepError};
use crate::event::ServiceProgress;
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Observes, Planner, Planning};
use crate::pipeline::{self, Command, Planned};
use crate::session::Session;
use crate::steps::dependencies;
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_compose::model::{Dependency, DependencyCondition, GroupProvider};
use hoist_engine::Observation;
use hoist_plan::{Action, Plan};

/// Options of `stop`.
#[derive(Debug, Clone, Default)]
pub struct StopOptions {
    /// Replaces the `stop_grace_period` of the services.
    pub timeout: Option<Duration>,
    pub dry_run: bool,
}

/// Options of `restart`.
#[derive(Debug, Clone, Default)]
pub struct RestartOptions {
    /// Replaces the `stop_grace_period` of the services.
    pub timeout: Option<Duration>,
    /// Leave out the services that depend on the selected ones with `restart: true`.
    pub no_deps: bool,
    pub dry_run: bool,
}

/// Starts the stopped replicas of services and of their dependencies.
///
/// # Errors
///
/// A service has no replica, or does not start. Services that do not need it still start.
pub fn start<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    dry_run: bool,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Change::Start.run(selection, operator, dry_run)
}

/// Stops services, each before its dependencies.
///
/// # Errors
///
/// Names the replicas that did not stop, after all others have stopped.
pub fn stop<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    options: &'a StopOptions,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Change::Stop(options).run(selection, operator, options.dry_run)
}

/// Restarts services, and those that restart with them. On a pool, follows their `update_config`.
///
/// # Errors
///
/// A replica does not start again. Services that do not need it still restart.
pub fn restart<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    options: &'a RestartOptions,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Change::Restart(options).run(selection, operator, options.dry_run)
}

#[derive(Clone, Copy)]
enum Change<'a> {
    Start,
    Stop(&'a StopOptions),
    Restart(&'a RestartOptions),
    Pause(bool),
    /// With the names that the operator has confirmed.
    Remove(&'a [String], &'a RemoveOptions),
}

impl<'a> Change<'a> {
    fn run(
        self,
        selection: &'a Selection,
        operator: &'a Operator,
        dry_run: bool,
    ) -> BoxFuture<'a, Result<(), DeployError>> {
        let name = match self {
            Change::Start => "start",
            Change::Stop(_) => "stop",
            Change::Restart(_) => "restart",
            Change::Pause(true) => "pause",
            Change::Pause(false) => "unpause",
            Change::Remove(_, options) if options.volumes => "rm --volumes",
            Change::Remove(..) => "rm",
        };
        Box::pin(async move {
            let (project, words, planner) = (
                &selection.project,
                targets::words(name, selection),
                Lifecycle(self, selection),
            );
            if !dry_run {
                return Command::new(project, operator, None, &words).change(&planner).await;
            }
            let Planned { plan, sequence, .. } = pipeline::dry_run::<Chosen>(project, operator, &planner).await?;
            for step in &plan.steps {
                if let Action::RemoveService { service, .. } = &step.action {
                    sequence.0.context.report_progress(service, ServiceProgress::Removed);
                }
            }
            self.apply(&sequence).await
        })
    }

    async fn apply(self, (targets, chosen): &Chosen) -> Result<(), DeployError> {
        match self {
            Change::Start => targets.start(chosen).await,
            Change::Stop(options) => targets.stop(chosen, options.timeout).await,
            Change::Restart(options) => targets.restart(chosen, options.timeout).await,
            Change::Pause(paused) => signals::pause_all(targets, paused).await,
            Change::Remove(_, options) => remove::remove_all(targets, chosen, options).await,
        }
    }
}

/// All replicas, and the services or containers among them that change.
type Chosen = (Targets, BTreeSet<String>);

struct Lifecycle<'a>(Change<'a>, &'a Selection);

impl Planner for Lifecycle<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        let has_rules = project
            .hosts
            .values()
            .any(|group| matches!(group.provider, GroupProvider::Openstack(_)));
        Ok(Description {
            observes: match self.0 {
                Change::Remove(..) if has_rules => Observes::Existing,
                Change::Start | Change::Restart(_) | Change::Remove(..) => Observes::Cluster,
                Change::Stop(_) | Change::Pause(_) => Observes::Nothing,
            },
            changes_definitions: matches!(self.0, Change::Remove(..)),
            ..Description::ON_EXISTING
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let planned = self.planned(session, observed).await?;
            Ok(planned.run_by(move |_, own| async move { Box::pin(self.0.apply(&own)).await.map(|()| own.1.len()) }))
        })
    }
}

impl Lifecycle<'_> {
    async fn planned(&self, session: &Session, observed: &Observation) -> Result<Planned<Chosen>, DeployError> {
        let (Lifecycle(change, selection), operator) = (self, &session.operator);
        selection.check_hosts(&session.pool)?;
        let targets = Box::pin(Targets::list(selection, operator, &session.pool, session.is_dry_run)).await?;
        let mut services = targets.selected();
        let mut plan = Plan::default();
        match change {
            Change::Start => {
                for service in services.clone() {
                    services.extend(targets.dependencies.reachable(&service, |_| true));
                }
                targets.check_created(&services)?;
                targets.leave_out_swarm_services(&mut services, |_| true)?;
                hazards::check_start(session, &targets, observed, &services).await?;
            }
            Change::Stop(_) => {
                targets.leave_out_swarm_services(&mut services, |_| true)?;
                hazards::keep_through_stop(&mut plan, session, &targets, &services).await?;
            }
            Change::Restart(options) => {
                let named = std::mem::replace(&mut services, targets.existing());
                services.retain(|service| {
                    let follows = targets.dependencies.reachable(service, |entry| entry.restart);
                    named.contains(service) || !(options.no_deps || follows.is_disjoint(&named))
                });
                targets.leave_out_swarm_services(&mut services, |found| !swarm::replaces_ended_replicas(found))?;
                hazards::check_start(session, &targets, observed, &services).await?;
                hazards::check_restart(&targets, &services)?;
            }
            Change::Pause(_) => {}
            Change::Remove(confirmed, options) => return remove::plan(targets, observed, confirmed, options).await,
        }
        let mut planned = Planned::new(plan, (targets, services));
        if let (Change::Start | Change::Restart(_), (targets, services)) = (change, &mut planned.sequence) {
            targets.read_secrets(operator);
            planned.routes = services
                .iter()
                .filter_map(|name| Some(observed.service(name)?.id.clone()))
                .collect();
        }
        Ok(planned)
    }
}

impl Targets {
    pub async fn start(&self, services: &BTreeSet<String>) -> Result<(), DeployError> {
        let start = |service: String| async move {
            if self.swarm.contains_key(&service) || self.containers(&service).any(containers::is_stopped) {
                await_dependencies(self, &service, |_, _| true).await?;
            }
            swarm::start(self, &service).await?;
            let stopped = self.containers(&service).filter(|own| containers::is_stopped(own));
            self.each(stopped, |replica| containers::start(self, replica)).await
        };
        self.in_order(services, Order::DependenciesFirst, start).await
    }

    pub async fn stop(&self, services: &BTreeSet<String>, timeout: Option<Duration>) -> Result<(), DeployError> {
        let stop = |service: String| async move {
            swarm::stop(self, &service, timeout).await?;
            let stop = |replica| containers::stop(self, replica, timeout);
            self.each(self.containers(&service), stop).await
        };
        self.in_order(services, Order::DependentsFirst, stop).await
    }

    pub async fn restart(&self, services: &BTreeSet<String>, timeout: Option<Duration>) -> Result<(), DeployError> {
        let restart = |service: String| async move {
            await_dependencies(self, &service, |name, entry| entry.restart && services.contains(name)).await?;
            swarm::restart(self, &service, timeout).await?;
            containers::restart_all(self, &service, timeout).await
        };
        self.in_order(services, Order::DependenciesFirst, restart).await
    }
}

/// Waits until dependencies meet their `depends_on` conditions. Waits only for those for which
/// `counts` returns true.
async fn await_dependencies(
    targets: &Targets,
    service: &str,
    counts: impl Fn(&str, &Dependency) -> bool,
) -> Result<(), StepError> {
    for (name, entry) in targets.dependencies.of(service) {
        if targets.dry_run || entry.condition == DependencyCondition::Started || !counts(name, entry) {
            continue;
        }
        match swarm::await_up(targets, name).await {
            Err(error) if !entry.required && !matches!(error, StepError::Interrupted) => {
                dependencies::warn_of_optional(&targets.context, name, &error.reason())
            }
            other => other?,
        }
        let all = targets.replicas.iter().map(|replica| &replica.container);
        let own = all
            .filter(|found| found.service() == name && !found.is_task())
            .cloned()
            .collect();
        dependencies::wait_for_containers(&targets.context, name, entry, own).await?;
    }
    Ok(())
}
