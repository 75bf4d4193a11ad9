//! Does without the listener for redirects if something else has port 80.

use crate::error::StepError;
use crate::step_context::StepContext;
use crate::steps::services;
use hoist_engine::observation::{ObservedIngress, ObservedService};
use hoist_engine::{Engine, ImageName};
use hoist_plan::ServicePlan;
use hoist_plan::ingress::redirects::{PORT, PORT_TAKEN, publisher};
use hoist_plan::ingress::{IngressPlan, NAME, System, SystemConfig};

/// Leaves the listener out if a service publishes the port, or is about to.
pub(super) async fn yield_port(
    manager: &Engine,
    system: &mut System,
    found: &ObservedIngress,
    planned: Option<&IngressPlan>,
) -> Result<(), StepError> {
    if publisher(found).is_some() {
        system.drop_redirects();
    } else if system.only_redirects && planned.is_some_and(|own| !own.ports.contains(&PORT)) {
        // The service may run as containers, which the plans of other projects do not see.
        mark_as_taken(manager, system).await?;
    }
    Ok(())
}

/// Creates the listener, after an idle service of its name has tried the port on no overlay network. On Docker
/// 29.7, a container that does not get its port leaves such a network twice, which can tear it down for
/// the others on its host. `left`: the idle service of an interrupted run.
pub(super) async fn create(
    context: &StepContext,
    listener: &ServicePlan,
    left: Option<&ObservedService>,
    image: ImageName,
) -> Result<(), StepError> {
    let mut idle = listener.idle();
    idle.force = false;
    idle.spec.task_template.get_or_insert_default().networks = None;
    let quiet = &StepContext {
        events: context.events.only_warnings(),
        ..context.clone()
    };
    super::bring_up_service(quiet, &idle, left, image.clone()).await?;
    if let Some(found) = context.manager()?.service(&idle.service).await? {
        services::remove(quiet, &found.name, &found.id).await?;
    }
    super::bring_up_service(context, listener, None, image).await
}

/// Removes the listener that has not got the port.
pub(super) async fn give_up(context: &StepContext, system: &mut System, error: &StepError) -> Result<(), StepError> {
    let manager = context.manager()?;
    if let Some(listener) = manager.service(&format!("{NAME}-{PORT}")).await? {
        services::remove(context, &listener.name, &listener.id).await?;
    }
    let message = format!(
        "`http://` does not redirect to HTTPS, until routes change again and port 80 is free: {}",
        error.reason()
    );
    context.events.note(message);
    mark_as_taken(manager, system).await
}

async fn mark_as_taken(manager: &Engine, system: &mut System) -> Result<(), StepError> {
    let marker = SystemConfig {
        name: PORT_TAKEN.to_owned(),
        content: "The ingress does without redirects.\n".to_owned(),
    };
    super::create_config(manager, &marker).await?;
    system.drop_redirects();
    system.configs.push(marker);
    Ok(())
}
