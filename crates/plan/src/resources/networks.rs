//! Plans a project's missing networks: overlay networks of a cluster, or bridges of one engine.
//!
//! `recreated` plans the removal of networks that differ from the file.

use std::collections::{BTreeMap, HashMap};

use super::{encryption, mtu};
use crate::controller::METRICS_NETWORK;
use crate::engine_types::{compose_labels, some_if_any, some_if_any_map};
use crate::error::PlanError;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::{Action, NetworkPlan};
use hoist_compose::model::{Network, Project, Service};
use hoist_compose::service_hash;
use hoist_engine::observation::{ObservedNetwork, Target};
use hoist_engine::{labels, models};

/// The settings of a cluster's overlay networks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Overlay {
    pub encrypt: bool,
    /// The MTU between the hosts.
    pub mtu: u32,
}

impl Overlay {
    /// Returns `None` for one engine, whose networks are bridges.
    pub(super) fn of(builder: &PlanBuilder<'_>) -> Option<Overlay> {
        let Target::Cluster(cluster) = builder.target() else {
            return None;
        };
        Some(Overlay {
            encrypt: encryption::is_on(builder.project(), &cluster.nodes),
            mtu: mtu::of_pool(builder.project(), &cluster.nodes),
        })
    }
}

/// Adds the steps for missing networks that `chosen` use, and for those that other steps remove
/// before (`removed`, by key).
///
/// # Errors
///
/// [`PlanError::ExternalMissing`] if an external network does not exist, and
/// [`PlanError::ForeignNetwork`].
pub(crate) fn steps(
    builder: &mut PlanBuilder<'_>,
    chosen: &[&Service],
    removed: &BTreeMap<String, StepId>,
) -> Result<(), PlanError> {
    let (project, observed) = (builder.project(), builder.observed());
    let all = builder.intent().has(|options| options.all_resources);
    let used =
        |key: &str| all || removed.contains_key(key) || chosen.iter().any(|service| service.networks.contains_key(key));
    let target = builder.target();
    // The cluster could assign a subnet that the file gives to another network, so those come first.
    let is_assigned = |network: &Network| target.is_cluster() && network.ipam.is_empty();
    let mut networks: Vec<_> = project.networks.iter().filter(|(key, _)| used(key)).collect();
    networks.sort_by_key(|(_, network)| is_assigned(network));
    let mut with_subnets = Vec::new();
    for (key, network) in networks {
        let before = removed.get(key);
        let exists = before.is_none() && observed.networks.iter().any(|found| found.name == network.name);
        if network.external && network.name == METRICS_NETWORK && metrics_step(builder).is_some() {
            continue;
        }
        if network.external && !exists {
            return Err(PlanError::ExternalMissing {
                kind: "network",
                key: key.clone(),
                name: network.name.clone(),
            });
        }
        if !network.external && !target.is_cluster() {
            check_owner(builder, key, &network.name)?;
        }
        if network.external || exists {
            continue;
        }
        let planned = NetworkPlan {
            name: network.name.clone(),
            host: target.engine().map(str::to_owned),
            request: request(project, key, network, Overlay::of(builder)),
            replaces: before.and_then(|removal| match builder.action(*removal) {
                Action::RemoveNetwork { id, .. } => Some(id.clone()),
                _ => None,
            }),
        };
        let mut after = Vec::from_iter(before.copied());
        if is_assigned(network) {
            after.extend(&with_subnets);
        }
        let step = builder.create_network(key, planned, after, if before.is_some() { "recreated" } else { "new" });
        if !is_assigned(network) {
            with_subnets.push(step);
        }
    }
    Ok(())
}

/// Fails if an existing network with this name was created for something else. As in Compose,
/// projects can share a network if they have the same key for it.
fn check_owner(builder: &mut PlanBuilder<'_>, key: &str, name: &str) -> Result<(), PlanError> {
    let networks = &builder.observed().networks;
    let Some(found) = networks.iter().find(|found| found.name == name) else {
        return Ok(());
    };
    match (found.labels.get(labels::PROJECT), found.labels.get(labels::NETWORK)) {
        (Some(owner), _) if *owner == builder.project().name => Ok(()),
        (Some(owner), Some(own)) if own == key => {
            let message = format!("network `{name}` belongs to project `{owner}`; set `external: true` to share it");
            builder.note(message, Some(format!("networks.{key}")));
            Ok(())
        }
        _ => Err(PlanError::ForeignNetwork {
            key: key.to_owned(),
            name: name.to_owned(),
        }),
    }
}

/// Adds the step for the network on which the routers reach the project's replicas, if it does not
/// exist.
pub(crate) fn ingress_step(builder: &mut PlanBuilder<'_>) {
    let name = crate::ingress::network_of(&builder.project().name);
    if let Some(Overlay { encrypt, mtu }) = Overlay::of(builder)
        && !builder.observed().networks.iter().any(|found| found.name == name)
    {
        builder.create_network(&name, crate::ingress::network(&name, encrypt, mtu), Vec::new(), "new");
    }
}

/// Returns the step for the network of the metrics, unless it exists. It belongs to the pool, so files name it
/// as an external one.
pub(crate) fn metrics_step(builder: &mut PlanBuilder<'_>) -> Option<StepId> {
    let exists = builder
        .observed()
        .networks
        .iter()
        .any(|found| found.name == METRICS_NETWORK);
    let Overlay { encrypt, mtu } = Overlay::of(builder).filter(|_| !exists)?;
    let mut named = builder.project().networks.iter();
    let key = named
        .find(|(_, own)| own.name == METRICS_NETWORK)
        .map_or("x-pool: metrics", |(key, _)| key);
    let mut network = crate::ingress::network(METRICS_NETWORK, encrypt, mtu);
    network.request.labels = Some([(labels::SYSTEM.to_owned(), labels::SYSTEM_CONTROLLER.to_owned())].into());
    network.request.attachable = Some(true);
    builder
        .network_step(key)
        .or_else(|| Some(builder.create_network(key, network, Vec::new(), "new")))
}

/// Returns the request that creates a network.
pub(super) fn request(
    project: &Project,
    key: &str,
    network: &Network,
    overlay: Option<Overlay>,
) -> models::NetworkCreateRequest {
    let mut all = crate::engine_types::project_labels(project);
    all.extend(network.labels.clone());
    all.insert(labels::NETWORK.to_owned(), key.to_owned());
    all.extend(compose_labels(service_hash::of_network(project, key)));
    let mut options: HashMap<String, String> = network.driver_opts.clone().into_iter().collect();
    let driver = match overlay {
        Some(Overlay { encrypt, .. }) => {
            // `docker stack ls` counts resources with this label.
            all.insert(labels::STACK_NAMESPACE.to_owned(), project.name.clone());
            if encrypt {
                options.entry("encrypted".to_owned()).or_default();
            }
            // A bridge network exists on one host only.
            network
                .driver
                .clone()
                .filter(|driver| driver != "bridge")
                .unwrap_or_else(|| "overlay".to_owned())
        }
        None => network.driver.clone().unwrap_or_else(|| "bridge".to_owned()),
    };
    let pools = network.ipam.iter().map(|pool| models::IpamConfig {
        subnet: pool.subnet.clone(),
        ip_range: pool.ip_range.clone(),
        gateway: pool.gateway.clone(),
        // The cluster drops them, so the network would always differ.
        auxiliary_addresses: some_if_any_map(&pool.aux_addresses).filter(|_| driver != "overlay"),
    });
    let mut request = models::NetworkCreateRequest {
        name: network.name.clone(),
        driver: Some(driver.clone()),
        internal: network.internal.then_some(true),
        // Containers that Hoist places join the same networks.
        attachable: Some(overlay.is_some() || network.attachable),
        enable_ipv4: network.enable_ipv4,
        enable_ipv6: network.enable_ipv6.then_some(true),
        options: (!options.is_empty()).then_some(options),
        labels: Some(all),
        ipam: (!network.ipam.is_empty() || network.ipam_driver.is_some()).then(|| models::Ipam {
            driver: network.ipam_driver.clone(),
            config: some_if_any(pools.collect()),
            options: None,
        }),
        ..Default::default()
    };
    if let Some(Overlay { mtu, .. }) = overlay {
        mtu::apply(&mut request, mtu);
    }
    request
}

/// Returns the removal of a network, after these containers (host and id) are disconnected.
pub(crate) fn removal(found: &ObservedNetwork, disconnect: Vec<(String, String)>) -> Action {
    Action::RemoveNetwork {
        name: found.name.clone(),
        host: found.host.clone(),
        id: found.id.clone(),
        disconnect,
    }
}
