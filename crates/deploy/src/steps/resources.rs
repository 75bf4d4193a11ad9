//! Updates and removes the resources that providers manage in addition to hosts, and reports each
//! change.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use hoist_compose::Project;
use hoist_hosts::{HostChanges, PortUse, Providers, ResourceAction, ResourceChange};

/// The numbers of changed resources.
pub(crate) struct Updated {
    /// Counted as in the plan, including changes that are applied together with their hosts.
    pub planned: usize,
    pub done: usize,
}

/// Checks the changes of all providers, and applies those that do not depend on a host.
pub(crate) async fn update(
    _: &Held,
    project: &Project,
    operator: &Operator,
    providers: &Providers,
    hosts: &HostChanges,
) -> Result<Updated, DeployError> {
    let (mut planned, done) = (0, AtomicUsize::new(0));
    let report = |change| report(operator, &done, change);
    for provider in providers.all() {
        let changes = provider.update_resources(&project.pool.name, hosts, &report);
        planned += changes.await.map_err(DeployError::Provider)?.len();
    }
    Ok(Updated {
        planned,
        done: done.into_inner(),
    })
}

/// Opens and closes ports. Returns the number of changed rules.
pub(crate) async fn update_ports(
    _: &Held,
    operator: &Operator,
    providers: &Providers,
    ports: &PortUse,
) -> Result<usize, DeployError> {
    let done = AtomicUsize::new(0);
    let report = |change| report(operator, &done, change);
    for provider in providers.all() {
        provider
            .update_ports(ports, &report)
            .await
            .map_err(DeployError::Provider)?;
    }
    Ok(done.into_inner())
}

/// Removes the resources of a pool without hosts. Returns their number.
pub(crate) async fn remove(
    _: &Held,
    project: &Project,
    operator: &Operator,
    providers: &Providers,
) -> Result<usize, DeployError> {
    let done = AtomicUsize::new(0);
    let report = |change| report(operator, &done, change);
    for provider in providers.all() {
        provider
            .remove_shared(&project.pool.name, &report)
            .await
            .map_err(DeployError::Provider)?;
    }
    Ok(done.into_inner())
}

pub(crate) fn report(operator: &Operator, count: &AtomicUsize, done: ResourceChange) {
    count.fetch_add(1, Ordering::Relaxed);
    let what = match done.change {
        ResourceAction::Create => "created",
        ResourceAction::Change => "changed",
        ResourceAction::Remove => "removed",
    };
    // These reasons describe the state before the change.
    let why = Some(done.why.in_full()).filter(|why| !why.starts_with("missing") && !why.starts_with("not attached"));
    let why = why.map(|why| format!(": {why}")).unwrap_or_default();
    operator
        .events
        .note(format!("{} `{}` {what}{why}", done.kind, done.name));
}
