//! Applies the ingress routes and ports that the services of all projects in the pool claim in
//! their labels.
//!
//! The order of updates keeps connections open: first routers for the new routes, then listeners
//! for new ports. Unused services are removed last. Several operators may do this at the same time.
//! The last one applies the latest claims.

mod image;

use std::collections::BTreeSet;

use futures_util::future::try_join_all;

use super::{remove_resource, services};
use crate::deploy::deployment::Deployment;
use crate::deploy::error::StepError;
use crate::deploy::wait::converge;
use crate::plan::ServicePlan;
use crate::plan::ingress::{self, Claim, NAME, System};
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, ImageName, labels};

/// Maximum number of attempts if claims change in the meantime. After that, the runs that changed
/// the claims apply them.
const ROUNDS: usize = 5;

/// Updates the ingress to the current claims. Removes it completely if there are none.
///
/// # Errors
///
/// Claims of services conflict, HAProxy's image is not available, or a router or listener does not
/// become ready.
pub(in crate::deploy) async fn settle(deployment: &Deployment) -> Result<(), StepError> {
    settle_before_removal(deployment, &BTreeSet::new()).await
}

/// Does the same as [`settle`] before services are removed. `leaving` contains their names in the
/// cluster.
///
/// # Errors
///
/// The same as [`settle`].
pub(in crate::deploy) async fn settle_before_removal(
    deployment: &Deployment,
    leaving: &BTreeSet<String>,
) -> Result<(), StepError> {
    let deployment = deployment.for_system(&system_label());
    let manager = deployment.manager()?;
    let mut claims = claimed(manager, leaving).await?;
    for _ in 0..ROUNDS {
        let nodes = manager.nodes().await?.len();
        let running = manager.services(&[&system_label()]).await?;
        match ingress::system(&claims, nodes) {
            // Another run added a conflicting claim in the meantime. Each error names both
            // services.
            Err(mut clashes) => return Err(StepError::Ingress(clashes.swap_remove(0))),
            Ok(Some(system)) => bring_up(&deployment, &system, &running).await?,
            Ok(None) => remove_all(&deployment, &running).await?,
        }
        let now = claimed(manager, leaving).await?;
        if now == claims {
            break;
        }
        claims = now;
    }
    Ok(())
}

fn system_label() -> String {
    format!("{}={}", labels::SYSTEM, labels::SYSTEM_INGRESS)
}

async fn claimed(manager: &Engine, leaving: &BTreeSet<String>) -> Result<Vec<Claim>, StepError> {
    let services = manager.services(&[labels::INGRESS]).await?;
    let mut claims = ingress::claims(&services)?;
    for claim in &mut claims {
        claim.leaves = leaving.contains(&claim.name);
    }
    Ok(claims)
}

async fn bring_up(deployment: &Deployment, system: &System, running: &[ObservedService]) -> Result<(), StepError> {
    let manager = deployment.manager()?;
    let image = image::provide(deployment, running).await?;
    if !manager.networks(&[]).await?.iter().any(|network| network.name == NAME) {
        // The network is usually created with the first claim. It is missing if someone removed it
        // later.
        let encrypt = crate::plan::resources::encryption::is_on(&deployment.project, &manager.nodes().await?);
        let network = ingress::network(encrypt);
        manager.create_network(network.request).await?;
    }
    let own = [(labels::SYSTEM.to_owned(), labels::SYSTEM_INGRESS.to_owned())].into();
    for config in &system.configs {
        match manager
            .create_config(&config.name, &own, config.content.as_bytes())
            .await
        {
            Err(error) if error.is_conflict() => {}
            other => drop(other?),
        }
    }
    bring_up_service(deployment, &system.routers, running, &image).await?;
    let listeners = system.listeners.values();
    try_join_all(listeners.map(|listener| bring_up_service(deployment, listener, running, &image))).await?;
    let wanted: BTreeSet<&str> = system.services().map(|planned| planned.service.as_str()).collect();
    for service in running.iter().filter(|service| !wanted.contains(service.name.as_str())) {
        services::remove(deployment, &service.name, &service.id).await?;
    }
    for config in manager.configs(&[&system_label()]).await? {
        if system.configs.iter().any(|wanted| wanted.name == config.name) {
            continue;
        }
        match manager.remove_config(&config.id).await {
            // Swarm keeps a config that the previous version of a service uses. The next run tries
            // again.
            Err(error) if error.is_in_use() || error.is_not_found() => {}
            other => other?,
        }
    }
    Ok(())
}

async fn bring_up_service(
    deployment: &Deployment,
    planned: &ServicePlan,
    running: &[ObservedService],
    image: &ImageName,
) -> Result<(), StepError> {
    let planned = ServicePlan {
        exact_image: Some(image.clone()),
        ..planned.clone()
    };
    let digest = |labels: Option<&String>| labels.cloned();
    let wanted = planned
        .spec
        .labels
        .as_ref()
        .and_then(|labels| labels.get(labels::CONFIG_HASH));
    match running.iter().find(|service| service.name == planned.service) {
        None => services::create(deployment, &planned).await,
        Some(service) if digest(service.labels.get(labels::CONFIG_HASH)) == digest(wanted) => {
            converge::converge(deployment, &planned, &service.id, &BTreeSet::new()).await
        }
        Some(service) => services::update(deployment, &planned, &service.id).await,
    }
}

async fn remove_all(deployment: &Deployment, running: &[ObservedService]) -> Result<(), StepError> {
    let manager = deployment.manager()?;
    let removed = running.iter();
    try_join_all(removed.map(|service| services::remove(deployment, &service.name, &service.id))).await?;
    for config in manager.configs(&[&system_label()]).await? {
        remove_resource::remove_when_unused(deployment, || manager.remove_config(&config.id)).await?;
    }
    let networks = manager.networks(&[&system_label()]).await?;
    for network in networks.into_iter().filter(|network| network.host.is_none()) {
        remove_resource::remove_when_unused(deployment, || manager.remove_network(&network.id)).await?;
    }
    Ok(())
}
