//! Creates and removes the networks of the ingress.

use super::system_label;
use crate::deployment::Deployment;
use crate::error::StepError;
use crate::steps::{networks, remove_resource};
use hoist_engine::networks::DEFAULT_MTU;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, Progress, labels};
use hoist_plan::ingress::{self, NAME, System};

/// Creates the missing networks. Returns the subnet of the listeners.
pub(super) async fn provide(deployment: &Deployment, system: &System) -> Result<String, StepError> {
    let manager = deployment.manager()?;
    let mut existing = manager.networks(&[&system_label()]).await?;
    existing.retain(|network| network.host.is_none());
    // The plan creates the network of the project, and decides its encryption and MTU.
    let mut options = existing
        .iter()
        .filter_map(|network| network.definition.options.as_ref());
    let encrypt = options.any(|options| options.contains_key("encrypted"));
    let mtus = existing.iter().map(|network| network.mtu().unwrap_or(DEFAULT_MTU));
    let mtu = mtus.min().unwrap_or(DEFAULT_MTU);
    for name in &system.networks {
        if !existing.iter().any(|network| network.name == *name) {
            networks::create(deployment, &ingress::network(name, encrypt, mtu)).await?;
        }
    }
    let assigned = || async {
        let ranges = manager.inspect_network(NAME).await?.ipam.and_then(|ipam| ipam.config);
        Ok(match ranges.into_iter().flatten().find_map(|range| range.subnet) {
            Some(subnet) => Progress::Ready(subnet),
            None => Progress::Pending("its network has no subnet yet".to_owned()),
        })
    };
    deployment.wait_for(NAME, assigned).await
}

/// Returns whether the running routers have yet to join one of the networks.
pub(super) async fn lacks_any(manager: &Engine, routers: &ObservedService, system: &System) -> Result<bool, StepError> {
    let existing = manager.networks(&[&system_label()]).await?;
    let mut wanted = existing
        .iter()
        .filter(|network| system.networks.contains(&network.name));
    Ok(wanted.any(|network| routers.networks().all(|joined| joined != network.id)))
}

/// Removes the network of this project after its last route, unless a rollback may need it. Those
/// of other projects stay, because their first routed services may be about to start.
pub(super) async fn remove_own_if_unused(deployment: &Deployment, system: &System) -> Result<(), StepError> {
    let own = ingress::network_of(&deployment.project.name);
    let project = format!("{}={}", labels::PROJECT, deployment.project.name);
    let manager = deployment.manager()?;
    if system.networks.contains(&own) || !manager.services(&[&project, labels::UPGRADED]).await?.is_empty() {
        return Ok(());
    }
    remove(deployment, |name| name == own).await
}

/// Removes the networks with the selected names, unless a service still uses them.
pub(super) async fn remove(deployment: &Deployment, is_selected: impl Fn(&str) -> bool) -> Result<(), StepError> {
    for network in deployment.manager()?.networks(&[&system_label()]).await? {
        if network.host.is_none() && is_selected(&network.name) {
            remove_resource::network(deployment, None, &network.name, &network.id).await?;
        }
    }
    Ok(())
}
