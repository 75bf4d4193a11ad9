//! Creates and removes the networks of the ingress.

use std::collections::BTreeSet;

use super::{old_routers, system_label};
use crate::error::StepError;
use crate::event::{ResourceKind, ResourceProgress};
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

/// Removes the networks of projects without routes. One stays while a rollback may need it, while another
/// command may be about to start its first routed service, and while old routers hold it: Swarm would
/// assign its subnet again, which their hosts would refuse.
pub(super) async fn remove_unused(context: &StepContext, system: &System) -> Result<(), StepError> {
    let (manager, own) = (context.manager()?, ingress::network_of(&context.project.name));
    for network in manager.networks(&[&system_label()]).await? {
        if network.host.is_some() || system.networks.contains(&network.name) {
            continue;
        }
        let (services, locks) =
            tokio::try_join!(manager.services(&[labels::PROJECT]), manager.configs(&[labels::LOCK]))?;
        let is_owner = |project: Option<&String>| project.is_some_and(|name| ingress::network_of(name) == network.name);
        let needs = |found: &ObservedService| {
            found.labels.contains_key(labels::UPGRADED) && is_owner(found.labels.get(labels::PROJECT))
                || found.networks().any(|id| id == network.id)
        };
        let is_own = network.name == own;
        if services.iter().any(needs) || !is_own && locks.iter().any(|lock| is_owner(lock.labels.get(labels::LOCK))) {
            continue;
        }
        let limit = if is_own {
            old_routers::LAST_REQUEST
        } else {
            std::time::Duration::ZERO
        };
        if old_routers::left_after(context, limit, |task| task.joins(&network.id))
            .await?
            .is_empty()
        {
            remove_resource::network(context, None, &network.name, &network.id).await?;
        } else if is_own {
            let reason = "former routers still have connections; a later change of routes removes it".to_owned();
            let kept = ResourceProgress::Kept { reason };
            context.events.resource(ResourceKind::Network, &network.name, kept);
        }
    }
    Ok(())
}

/// Removes all networks, unless a service still uses them.
pub(super) async fn remove_all(context: &StepContext) -> Result<(), StepError> {
    let manager = context.manager()?;
    // Without a leader, a list lacks networks. The list of nodes waits for one, so an election spoils only one of two.
    let mut listed = manager.networks(&[&system_label()]).await?;
    manager.nodes().await?;
    listed.extend(manager.networks(&[&system_label()]).await?);
    let mut seen = BTreeSet::new();
    for network in &listed {
        if network.host.is_none() && seen.insert(&network.id) {
            remove_resource::network(context, None, &network.name, &network.id).await?;
        }
    }
    Ok(())
}
