//! Applies the ingress routes and ports that the services of all projects in the pool claim in
//! their labels.
//!
//! The order of updates keeps connections open: first routers for the new routes, then listeners
//! for new ports. Unused services are removed next, and their configs last: those tell the next run
//! of an interruption. Several operators may do this at the same time. The last one applies the
//! latest claims.

mod automatic;
pub(super) mod controller;
pub(super) mod image;
mod networks;
pub(crate) mod old_routers;
mod redirects;

use std::collections::BTreeSet;

use futures_util::future::try_join_all;

use super::images::keepers;
use super::{remove_resource, services};
use crate::error::StepError;
use crate::event::Event;
use crate::step_context::StepContext;
use crate::wait::{converge, routers};
use hoist_engine::observation::{ObservedIngress, ObservedService};
use hoist_engine::{Engine, ImageName, labels, models};
use hoist_plan::ServicePlan;
use hoist_plan::ingress::{self, Claim, ImageRefresh, IngressError, IngressPlan, NAME, System, SystemConfig};
use hoist_plan::resources::images::image_of;

/// Maximum number of attempts if claims change in the meantime. After that, the runs that changed
/// the claims apply them.
const ROUNDS: usize = 5;

/// Updates the ingress to the current claims. Removes it completely if there are none.
///
/// # Errors
///
/// Claims of services conflict, HAProxy's image is not available, or a router or listener does not
/// become ready.
pub(crate) async fn settle(context: &StepContext) -> Result<(), StepError> {
    settle_as_planned(context, None).await
}

/// Does the same as [`settle`] as a step of a plan.
///
/// # Errors
///
/// The same as [`settle`].
pub(crate) async fn settle_as_planned(context: &StepContext, planned: Option<&IngressPlan>) -> Result<(), StepError> {
    let leaving = &planned.map(|own| own.leaving.clone()).unwrap_or_default();
    let refresh = planned.map_or(ImageRefresh::None, |own| own.refresh);
    let context = context.for_system(&system_label());
    let manager = context.manager()?;
    let (mut claims, skipped) = claimed(manager, leaving).await?;
    for error in skipped {
        let (message, hint) = (error.skipped(), Some(error.hint()));
        context.events.emit(Event::Warning { message, hint });
    }
    for _ in 0..ROUNDS {
        let nodes = manager.nodes().await?;
        let all = manager.services(&[]).await?;
        let controller = controller::prepare(&context, &claims, &all, &nodes, &BTreeSet::new()).await?;
        let found = ObservedIngress::among(all, Vec::new());
        match ingress::system_on(&claims, &nodes, &found.system) {
            // Another run added a conflicting claim in the meantime. Each error names both
            // services.
            Err(mut clashes) => return Err(StepError::Ingress(clashes.swap_remove(0))),
            Ok(Some(mut system)) => {
                automatic::mount_certificates(manager, &claims, &mut system.routers).await?;
                redirects::yield_port(manager, &mut system, &found, planned).await?;
                bring_up(&context, system, &found.system, refresh).await?;
                if ingress::old_routers::has_takeover(&claims, &context.project.name) {
                    old_routers::left_after(&context, old_routers::LAST_REQUEST, |_| true).await?;
                }
            }
            Ok(None) => {
                if controller.is_none() {
                    manager.forget_traffic().await?;
                }
                remove_all(&context, &found.system).await?;
            }
        }
        // It starts last, because the routers must answer for its names.
        if let Some(controller) = controller {
            Box::pin(controller::bring_up(&context, controller, &found, &nodes)).await?;
        }
        let (now, _) = claimed(manager, leaving).await?;
        if now == claims {
            break;
        }
        claims = now;
    }
    keepers::settle(&context).await
}

fn system_label() -> String {
    format!("{}={}", labels::SYSTEM, labels::SYSTEM_INGRESS)
}

/// Returns the valid claims, and an error for each other one.
async fn claimed(manager: &Engine, leaving: &BTreeSet<String>) -> Result<(Vec<Claim>, Vec<IngressError>), StepError> {
    let services = manager.services(&[labels::INGRESS]).await?;
    let secrets = manager.secrets(&[labels::PROJECT]).await?;
    let (mut claims, skipped) = ingress::valid_claims(&services, &secrets);
    for claim in &mut claims {
        claim.leaves = leaving.contains(&claim.name);
    }
    Ok((claims, skipped))
}

async fn bring_up(
    context: &StepContext,
    mut system: System,
    running: &[ObservedService],
    refresh: ImageRefresh,
) -> Result<(), StepError> {
    let manager = context.manager()?;
    let find = |planned: &ServicePlan| running.iter().find(|service| service.name == planned.service);
    let current = find(&system.routers).and_then(image_of);
    let image = image::provide(context, current, refresh != ImageRefresh::None).await?;
    let subnet = networks::provide(context, &system).await?;
    for config in &system.configs {
        create_config(manager, config).await?;
    }
    let connector = system.connector();
    if let Some(routers) = find(&system.routers)
        && networks::lacks_any(manager, routers, &system).await?
    {
        bring_up_service(context, &connector, find(&connector), image.clone()).await?;
    }
    let routers = system.routers_behind(&subnet);
    Box::pin(bring_up_routers(context, &routers, find(&routers), &image)).await?;
    if let Some(found) = manager.service(&connector.service).await? {
        services::remove(context, &found.name, &found.id).await?;
    }
    let mut listeners = Vec::new();
    for (port, listener) in &system.listeners {
        // A listener closes its port when it is replaced, so it stays as it is unless it must change.
        let kept = find(listener).filter(|found| refresh != ImageRefresh::All && listener.is_met_by(found));
        let image = match kept.and_then(image_of).filter(|former| *former != image) {
            Some(former) => {
                if refresh == ImageRefresh::Routers {
                    note_kept(context, listener, "its image");
                }
                image::provide(context, Some(former), false).await?
            }
            None => image.clone(),
        };
        let is_of_other_kind = find(listener).is_some_and(|found| config_of(&found.spec) != config_of(&listener.spec));
        if is_of_other_kind && kept.is_some() {
            note_kept(context, listener, "its former configuration");
            system
                .configs
                .retain(|config| Some(&config.name) != config_of(&listener.spec));
        }
        let is_optional = system.only_redirects && *port == ingress::redirects::PORT;
        let listener = ServicePlan {
            force: is_of_other_kind && kept.is_none(),
            ..listener.with_variable("LISTENERS", &subnet)
        };
        listeners.push(async move {
            let outcome = match find(&listener) {
                found if is_optional && found.is_none_or(|own| config_of(&own.spec).is_none()) => {
                    Box::pin(redirects::create(context, &listener, found, image)).await
                }
                found => bring_up_service(context, &listener, found, image).await,
            };
            match outcome {
                Err(error @ StepError::PortTaken { .. }) if is_optional => Ok(Some(error)),
                outcome => outcome.map(|()| None),
            }
        });
    }
    if let Some(error) = try_join_all(listeners).await?.into_iter().flatten().next() {
        redirects::give_up(context, &mut system, &error).await?;
    }
    let wanted: BTreeSet<&str> = system.services().map(|planned| planned.service.as_str()).collect();
    for service in running.iter().filter(|service| !wanted.contains(service.name.as_str())) {
        services::remove(context, &service.name, &service.id).await?;
    }
    networks::remove_unused(context, &system).await?;
    for config in manager.configs(&[&system_label()]).await? {
        if system.configs.iter().any(|wanted| wanted.name == config.name) {
            continue;
        }
        match manager.remove_config(&config.id).await {
            // Another run may have begun to use it.
            Err(error) if error.is_in_use() || error.is_not_found() => {}
            other => other?,
        }
    }
    Ok(())
}

/// Returns once new connections reach only routers with this definition.
async fn bring_up_routers(
    context: &StepContext,
    planned: &ServicePlan,
    running: Option<&ObservedService>,
    image: &ImageName,
) -> Result<(), StepError> {
    if let Some(found) = running.filter(|found| !planned.is_met_by(found) || image_of(found).as_ref() != Some(image)) {
        old_routers::keep_counts(context, &found.id).await?;
        old_routers::make_way(context).await?;
    }
    bring_up_service(context, planned, running, image.clone()).await?;
    match running {
        Some(found) => routers::until_old_are_bypassed(context, &found.id).await,
        None => Ok(()),
    }
}

fn config_of(spec: &models::ServiceSpec) -> Option<&String> {
    let container = spec.task_template.as_ref()?.container_spec.as_ref()?;
    container.configs.as_ref()?.first()?.config_name.as_ref()
}

fn note_kept(context: &StepContext, listener: &ServicePlan, what: &str) {
    let message = format!(
        "`{}` keeps {what}, because a replacement closes its port for a moment (`hoist up --pull --force-recreate` replaces it)",
        listener.service
    );
    context.events.note(message);
}

/// Creates a config. Its name is predictable, so an existing one must have the same content.
async fn create_config(manager: &Engine, config: &SystemConfig) -> Result<(), StepError> {
    let own = [(labels::SYSTEM.to_owned(), labels::SYSTEM_INGRESS.to_owned())].into();
    let (name, content) = (&config.name, config.content.as_bytes());
    match manager.create_config(name, &own, content).await {
        Err(error) if error.is_conflict() => {}
        other => return Ok(other.map(drop)?),
    }
    if manager
        .config_content(name)
        .await?
        .is_some_and(|found| found != content)
    {
        return Err(StepError::failed(
            NAME,
            format!("config `{name}` was not written by Hoist; remove it with `docker config rm`"),
        ));
    }
    Ok(())
}

/// Creates or updates a system service, and waits until it is up.
pub(super) async fn bring_up_service(
    context: &StepContext,
    planned: &ServicePlan,
    running: Option<&ObservedService>,
    image: ImageName,
) -> Result<(), StepError> {
    let planned = ServicePlan {
        exact_image: Some(image),
        ..planned.clone()
    };
    match running {
        None => services::create(context, &planned).await,
        Some(service) if !planned.force && planned.is_met_by(service) && image_of(service) == planned.exact_image => {
            converge::converge(context, &planned, &service.id, &BTreeSet::new()).await
        }
        Some(service) => services::update(context, &planned, &service.id).await,
    }
}

async fn remove_all(context: &StepContext, running: &[ObservedService]) -> Result<(), StepError> {
    let manager = context.manager()?;
    let removed = running.iter();
    let removing = try_join_all(removed.map(|service| services::remove(context, &service.name, &service.id)));
    let mut removing = std::pin::pin!(removing);
    loop {
        if let Ok(removed) = tokio::time::timeout(ingress::old_routers::LEAST_DRAIN, &mut removing).await {
            removed?;
            break;
        }
        // Not the shared list of tasks, whose lock the removals may hold.
        old_routers::end(&context.engines, manager, &manager.tasks(&[&system_label()]).await?).await?;
    }
    // An interrupted run may have removed their service.
    old_routers::end(&context.engines, manager, &old_routers::list(context).await?).await?;
    networks::remove_all(context).await?;
    old_routers::remove_sockets(context).await;
    for config in manager.configs(&[&system_label()]).await? {
        remove_resource::remove_when_unused(context, || manager.remove_config(&config.id)).await?;
    }
    Ok(())
}
