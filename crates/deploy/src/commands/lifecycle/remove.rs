//! Runs `rm`: removes stopped containers and stopped Swarm services.

use std::collections::BTreeSet;

use super::Change;
use super::targets::Targets;
use super::{containers, swarm};
use crate::commands::selection::{Replica, Selection};
use crate::error::{DeployError, StepError};
use crate::event::ContainerProgress;
use crate::operator::Operator;
use crate::pipeline::Planned;
use crate::pool::ports;
use crate::steps::{container_files, remove_resource};
use futures_util::future::BoxFuture;
use hoist_engine::Observation;
use hoist_engine::error::unless_missing;
use hoist_plan::resources::anonymous_volumes;
use hoist_plan::{self as plan, Action};

/// Options of `rm`.
#[derive(Debug, Clone, Default)]
pub struct RemoveOptions {
    /// Also remove the anonymous volumes of the containers.
    pub volumes: bool,
    /// Treat running replicas as stopped, because a dry run of `--stop` has left them running.
    pub assume_stopped: bool,
    pub dry_run: bool,
}

/// Returns the names of the containers and Swarm services that [`remove`] can remove.
///
/// # Errors
///
/// The pool does not answer, or only a host that does not answer may have such containers.
pub fn removable<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    options: &'a RemoveOptions,
) -> BoxFuture<'a, Result<Vec<String>, DeployError>> {
    Box::pin(async move {
        let targets = Targets::read(selection, operator, false).await?;
        targets.leave_out_swarm_services(&mut targets.selected(), |_| true)?;
        let (replicas, services) = stopped(&targets, options).await?;
        let mut names: Vec<String> = replicas.iter().map(|replica| replica.container.name.clone()).collect();
        names.extend(services.iter().map(|service| targets.swarm[service].name.clone()));
        if names.is_empty() {
            targets.finish(Vec::new())?;
        }
        Ok(names)
    })
}

/// Removes those of the `confirmed` containers and Swarm services that are still stopped.
///
/// # Errors
///
/// Names the hosts and containers that failed. All others are removed.
pub fn remove<'a>(
    selection: &'a Selection,
    operator: &'a Operator,
    confirmed: &'a [String],
    options: &'a RemoveOptions,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Change::Remove(confirmed, options).run(selection, operator, options.dry_run)
}

/// Plans the removal of Swarm services with their routes, but without the resources that they use.
/// The sequence has the ids of the containers.
pub(super) async fn plan(
    targets: Targets,
    observed: &Observation,
    confirmed: &[String],
    options: &RemoveOptions,
) -> Result<Planned<(Targets, BTreeSet<String>)>, DeployError> {
    let (mut replicas, mut services) = stopped(&targets, options).await?;
    replicas.retain(|replica| confirmed.contains(&replica.container.name));
    services.retain(|service| confirmed.contains(&targets.swarm[service].name));
    let ids = BTreeSet::from_iter(replicas.iter().map(|own| own.container.id.clone()));
    let plan = plan::operations::down::of_swarm_services(&targets.defined, observed, services);
    let mut planned = Planned::new(plan, (targets, ids));
    for found in observed.replica_containers() {
        let kept = planned.ports.entry(found.service().to_owned()).or_default();
        kept.extend(
            ports::of_container(found)
                .into_iter()
                .filter(|_| !planned.sequence.1.contains(&found.id)),
        );
    }
    Ok(planned)
}

pub(super) async fn remove_all(
    targets: &Targets,
    ids: &BTreeSet<String>,
    options: &RemoveOptions,
) -> Result<(), DeployError> {
    let replicas = Vec::from_iter(targets.replicas.iter().filter(|own| ids.contains(&own.container.id)));
    let states = (Some(ContainerProgress::Removing), ContainerProgress::Removed);
    let remove = |replica| targets.act(replica, states, remove_container(targets, replica, options));
    targets.record(
        "a container".to_owned(),
        targets.each(replicas.into_iter(), remove).await,
    );
    targets.finish(Vec::new())
}

async fn stopped<'a>(
    targets: &'a Targets,
    options: &RemoveOptions,
) -> Result<(Vec<&'a Replica>, Vec<String>), DeployError> {
    let mut services = Vec::new();
    for (service, found) in &targets.swarm {
        if targets.selection.has_service(service) && !targets.is_partial() {
            let ended = swarm::has_ended(targets, found).await;
            if options.assume_stopped || ended.map_err(|error| error.of_service(service))? {
                services.push(service.clone());
            }
        }
    }
    let replicas = (targets.replicas.iter())
        .filter(|replica| targets.selection.has(&replica.container) && !replica.container.is_task())
        .filter(|replica| options.assume_stopped || containers::is_stopped(replica));
    Ok((replicas.collect(), services))
}

async fn remove_container(targets: &Targets, replica: &Replica, options: &RemoveOptions) -> Result<(), StepError> {
    let (context, Replica { container, engine }) = (&targets.context, replica);
    unless_missing(container_files::remove_with_secrets(context, engine, &container.id).await)?;
    for removal in anonymous_volumes::removals(&targets.defined, options.volumes.then_some(container)) {
        if let Action::RemoveAnonymousVolume { mount, name, host } = removal {
            remove_resource::anonymous_volume(context, &host, &name, &mount).await?;
        }
    }
    Ok(())
}
