//! Runs the commands that change the state of existing replicas, but not their definition.

mod containers;
mod remove;
mod signals;
mod swarm;
mod targets;
mod wait;

use std::collections::BTreeSet;
use std::time::Duration;

pub use remove::{RemoveOptions, removable, remove};
pub use signals::{kill, set_paused};
pub use wait::wait;

use self::targets::Order;
pub(super) use self::targets::Targets;
use crate::commands::selection::Selection;
use crate::error::{DeployError, StepError};
use crate::operator::Operator;
use crate::steps::dependencies;
use futures_util::future::BoxFuture;
use hoist_compose::model::{Dependency, DependencyCondition};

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
    Box::pin(async move {
        Targets::change("start", selection, operator, dry_run, async |mut targets| {
            let mut services = targets.selected();
            for service in services.clone() {
                services.extend(targets.dependencies.reachable(&service, |_| true));
            }
            targets.check_created(&services)?;
            targets.leave_out_swarm_services(&mut services, |_| true)?;
            targets.read_secrets(operator);
            targets.start(&services).await
        })
        .await
    })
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
    Box::pin(async move {
        Targets::change("stop", selection, operator, options.dry_run, async |targets| {
            let mut services = targets.selected();
            targets.leave_out_swarm_services(&mut services, |_| true)?;
            targets.stop(&services, options.timeout).await
        })
        .await
    })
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
    Box::pin(async move {
        Targets::change("restart", selection, operator, options.dry_run, async |mut targets| {
            let named = targets.selected();
            let mut services = targets.existing();
            services.retain(|service| {
                let follows = targets.dependencies.reachable(service, |entry| entry.restart);
                named.contains(service) || !(options.no_deps || follows.is_disjoint(&named))
            });
            targets.leave_out_swarm_services(&mut services, |found| !swarm::replaces_ended_replicas(found))?;
            targets.read_secrets(operator);
            targets.restart(&services, options.timeout).await
        })
        .await
    })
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
