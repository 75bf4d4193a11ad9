//! Creates and removes the networks of the ingress.

use super::system_label;
use crate::error::StepError;
use crate::step_context::StepContext;
use crate::steps::{networks, remove_resource};
use hoist_engine::networks::DEFAULT_MTU;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, Progress, labels};
use hoist_plan::ingress::{self, NAME, System};

/// Creates the missing networks. Returns the subnet of the listeners.
pub(super) async fn provide(context: &StepContext, system: &System) -> Result<String, StepError> {
    let manager = context.manager()?;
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
            networks::create(context, &ingress::network(name, encrypt, mtu)).await?;
        }
    }
    let assigned = || async {
        let ranges = manager.inspect_network(NAME).await?.ipam.and_then(|ipam| ipam.config);
        Ok(match ranges.into_iter().flatten().find_map(|range| range.subnet) {
            Some(subnet) => Progress::Ready(subnet),
            None => Progress::Pending("its network has no subnet yet".to_owned()),
        })
    };
    context.wait_for(NAME, assigned).await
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
pub(super) async fn remove_own_if_unused(context: &StepContext, system: &System) -> Result<(), StepError> {
    let own = ingress::network_of(&context.project.name);
    let project = format!("{}={}", labels::PROJECT, context.project.name);
    let manager = context.manager()?;
    if system.networks.contains(&own) || !manager.services(&[&project, labels::UPGRADED]).await?.is_empty() {
        return Ok(());
    }
    remove(context, |name| name == own).await
}

/// Removes the networks with the selected names, unless a service still uses them.
pub(super) async fn remove(context: &StepContext, is_selected: impl Fn(&str) -> bool) -> Result<(), StepError> {
    for network in context.manager()?.networks(&[&system_label()]).await? {
        if network.host.is_none() && is_selected(&network.name) {
            remove_resource::network(context, None, &network.name, &network.id).await?;
        }
    }
    Ok(())
}
