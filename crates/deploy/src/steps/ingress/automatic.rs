//! Provides what `tls: auto` needs: the account key, a certificate for each name, and the controller.

use super::{bring_up_service, image};
use crate::controller_program::Program;
use crate::error::StepError;
use crate::event::Event;
use crate::step_context::StepContext;
use crate::steps::services;
use hoist_controller::{Failure, keys};
use hoist_engine::observation::{ObservedIngress, ObservedNode};
use hoist_engine::{Engine, ImageName, labels};
use hoist_plan::ServicePlan;
use hoist_plan::controller::NAME;
use hoist_plan::ingress::{Claim, automatic};
use hoist_plan::resources::images::image_of;

fn failed(error: impl Into<Failure>) -> StepError {
    StepError::ServiceFailed {
        service: NAME.to_owned(),
        reason: error.into().to_string(),
        log: Vec::new(),
    }
}

fn own_context(context: &StepContext) -> StepContext {
    context.for_system(&format!("{}={}", labels::SYSTEM, labels::SYSTEM_CONTROLLER))
}

/// Gives the routers the newest certificate of each name, or a placeholder.
pub(super) async fn mount_certificates(
    manager: &Engine,
    claims: &[Claim],
    routers: &mut ServicePlan,
) -> Result<(), StepError> {
    let names = automatic::names(claims);
    if names.is_empty() {
        return Ok(());
    }
    let store = manager.acme_store().await?;
    if store.thumbprint.is_none() && names.values().any(Option::is_some) {
        keys::account().map_err(failed)?.store(manager).await?;
    }
    for name in names.keys().filter(|name| store.best(name, None).is_none()) {
        keys::placeholder(name).map_err(failed)?.store(manager).await?;
    }
    // Another operator may have been first with the account.
    let store = manager.acme_store().await?;
    for (name, issuer) in names {
        if let Some(best) = store.best(name, issuer.map(|own| own.directory.as_str())) {
            best.mount(&mut routers.spec);
        }
    }
    if let Some(thumbprint) = &store.thumbprint {
        *routers = routers.with_variable("ACME_THUMBPRINT", thumbprint);
    }
    Ok(())
}

pub(super) async fn remove_controller(context: &StepContext, found: &ObservedIngress) -> Result<(), StepError> {
    match &found.controller {
        Some(running) => services::remove(&own_context(context), NAME, &running.id).await,
        None => Ok(()),
    }
}

/// Creates or updates the controller. For a project that does not need it, a failure is a warning.
pub(super) async fn bring_up_controller(
    context: &StepContext,
    planned: ServicePlan,
    found: &ObservedIngress,
    nodes: &[ObservedNode],
) -> Result<(), StepError> {
    let mut routes = context.project.services.values().flat_map(|service| &service.ingress);
    let is_needed = routes.any(|route| route.options.automatic_tls);
    match start(context, planned, found, nodes).await {
        Err(error) if !is_needed && !matches!(error, StepError::Interrupted) => {
            let message = format!("no certificate of other projects is renewed: {error}");
            context.events.emit(Event::Warning {
                message,
                hint: Some("run `hoist up` in a project with `tls: auto`".to_owned()),
            });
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
    let placement = &mut planned.spec.task_template.get_or_insert_default().placement;
    let image = match (&planned.exact_image, Program::find(nodes)) {
        (Some(named), _) => image::pinned(context, named, NAME, None).await?,
        (None, Ok(program)) => {
            let constraints = placement.get_or_insert_default().constraints.get_or_insert_default();
            constraints.push(format!("node.platform.arch=={}", program.machine));
            let id = context.unless_interrupted(import(context, &program, nodes)).await??;
            image::pinned(context, &planned.image, NAME, Some(id)).await?
        }
        // An operator without the program keeps the one that runs.
        (None, Err(error)) => {
            *placement = running.and_then(|own| own.spec.task_template.as_ref()?.placement.clone());
            let current = running.and_then(image_of).ok_or(error)?;
            image::pinned(context, &planned.image, NAME, Some(current)).await?
        }
    };
    bring_up_service(context, &planned, running, image).await
}

/// Returns the id of the program's image on a host. This needs no engine on the operator's machine.
async fn import(context: &StepContext, program: &Program, nodes: &[ObservedNode]) -> Result<ImageName, StepError> {
    let (name, archive) = program.image().map_err(failed)?;
    let fitting = nodes
        .iter()
        .filter(|node| node.ready && node.architecture == program.machine);
    let hosts = Vec::from_iter(fitting.filter_map(|node| context.engines.hosts.get(node.host_name())));
    for host in &hosts {
        if let Some(found) = host.image(&name).await? {
            return Ok(ImageName::parse(&found.id));
        }
    }
    let host = hosts.first().ok_or_else(|| failed("no host of its platform answers"))?;
    host.import_image(&name, archive).await?;
    Ok(ImageName::parse(
        &host.inspect_image(&name).await?.id.unwrap_or_default(),
    ))
}
