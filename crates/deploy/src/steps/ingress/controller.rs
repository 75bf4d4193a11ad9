//! Creates, updates and removes the controller, for the duties that all projects give it.

mod image;

use std::collections::BTreeSet;

use super::{bring_up_service, claimed};
use crate::error::StepError;
use crate::state::format;
use crate::step_context::StepContext;
use crate::steps::images::keepers;
use crate::steps::{remove_resource, services};
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{ObservedIngress, ObservedNode, ObservedService};
use hoist_engine::{alerts, labels};
use hoist_plan::ServicePlan;
use hoist_plan::controller::{self, Duties, NAME};
use hoist_plan::ingress::Claim;

fn own_label() -> String {
    format!("{}={}", labels::SYSTEM, labels::SYSTEM_CONTROLLER)
}

fn own_context(context: &StepContext) -> StepContext {
    context.for_system(&own_label())
}

/// Settles the controller without these secrets with receivers, and removes them.
pub(crate) async fn settle(context: &StepContext, leaving: &BTreeSet<String>) -> Result<(), StepError> {
    for _ in 1..super::ROUNDS {
        let before = context.manager()?.secrets(&[labels::NOTIFY]).await?;
        let Err(error) = Box::pin(settle_once(context, leaving)).await else {
            return Ok(());
        };
        // The `up` of another project may have mounted these secrets again, or removed its own.
        let is_mounted = matches!(&error, StepError::Engine(own) if own.is_in_use());
        if !is_mounted && context.manager()?.secrets(&[labels::NOTIFY]).await?.len() == before.len() {
            return Err(error);
        }
        context.pause(std::time::Duration::from_secs(3)).await?;
    }
    settle_once(context, leaving).await
}

async fn settle_once(context: &StepContext, leaving: &BTreeSet<String>) -> Result<(), StepError> {
    let manager = context.manager()?;
    let (claims, _) = claimed(manager, &BTreeSet::new()).await?;
    let (nodes, all) = tokio::try_join!(manager.nodes(), manager.services(&[]))?;
    if let Some(planned) = prepare(context, &claims, &all, &nodes, leaving).await? {
        bring_up(context, planned, &ObservedIngress::among(all, Vec::new()), &nodes).await?;
    }
    keepers::settle(context).await?;
    manager.remove_old_runs().await?;
    if manager
        .secrets(&[labels::NOTIFY])
        .await?
        .iter()
        .all(|found| leaving.contains(&found.name))
    {
        unless_missing(manager.remove_config(alerts::CONFIG).await)?;
    }
    if !leaving.is_empty() {
        remove_unused_network(context).await?;
    }
    for name in leaving {
        unless_missing(manager.remove_secret(name).await)?;
    }
    Ok(())
}

/// Removes the network of the metrics, unless a service or this file still has it.
async fn remove_unused_network(context: &StepContext) -> Result<(), StepError> {
    let manager = context.manager()?;
    for network in manager.networks(&[&own_label()]).await? {
        let is_joined = |found: &ObservedService| found.networks().any(|id| id == network.id);
        let is_named = context.project.networks.values().any(|own| own.name == network.name);
        if network.host.is_none() && !is_named && !manager.services(&[]).await?.iter().any(is_joined) {
            remove_resource::network(context, None, &network.name, &network.id).await?;
        }
    }
    Ok(())
}

/// Returns the controller that the pool needs. Removes one that it does not need.
pub(super) async fn prepare(
    context: &StepContext,
    claims: &[Claim],
    all: &[ObservedService],
    nodes: &[ObservedNode],
    leaving: &BTreeSet<String>,
) -> Result<Option<ServicePlan>, StepError> {
    let manager = context.manager()?;
    let mut duties = Duties::of(all, &manager.secrets(&[labels::NOTIFY]).await?);
    duties.receivers.retain(|name, _| !leaving.contains(name));
    let planned = controller::service(claims, &duties, nodes);
    if planned.is_some() {
        format::raise(
            manager,
            if duties.is_empty() {
                format::WITH_CERTIFICATES
            } else {
                duties.format().unwrap_or(format::WITH_JOBS)
            },
        )
        .await?;
    } else if let Some(running) = all
        .iter()
        .find(|found| found.name == NAME && found.labels.contains_key(labels::SYSTEM))
    {
        if claims.is_empty() {
            manager.forget_traffic().await?;
        }
        services::remove(&own_context(context), NAME, &running.id).await?;
        for reporter in all
            .iter()
            .filter(|found| found.name == hoist_controller::reporters::NAME)
        {
            unless_missing(manager.remove_service(&reporter.id).await)?;
        }
    }
    Ok(planned)
}

/// Creates or updates the controller. For a project that does not need it, a failure is a warning.
pub(super) async fn bring_up(
    context: &StepContext,
    planned: ServicePlan,
    found: &ObservedIngress,
    nodes: &[ObservedNode],
) -> Result<(), StepError> {
    let mut routes = context.project.services.values().flat_map(|service| &service.ingress);
    let mut jobs = context.project.services.values().flat_map(|service| &service.job);
    let is_needed = routes.any(|route| route.options.automatic_tls)
        || jobs.any(|job| job.schedule.is_some())
        || context.project.environment.preview.is_some()
        || context.project.notify != Default::default();
    match start(context, planned, found, nodes).await {
        Err(error) if !is_needed && !matches!(error, StepError::Interrupted) => {
            let message = format!("the controller of other projects does not start: {error}");
            context.events.warn_with(
                message,
                "run `hoist up` in a project with `tls: auto`, a schedule or alerts",
            );
            Ok(())
        }
        outcome => outcome,
    }
}

async fn start(
    context: &StepContext,
    mut planned: ServicePlan,
    found: &ObservedIngress,
    nodes: &[ObservedNode],
) -> Result<(), StepError> {
    let (context, running) = (&own_context(context), found.controller.as_ref());
    let (image, constraints) = Box::pin(image::provide(context, &planned, running, nodes)).await?;
    let placement = &mut planned.spec.task_template.get_or_insert_default().placement;
    let all = placement.get_or_insert_default().constraints.get_or_insert_default();
    all.extend(constraints);
    bring_up_service(context, &planned, running, image).await
}
