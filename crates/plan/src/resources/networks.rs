//! Plans a project's missing networks: overlay networks of a cluster, or bridges of one engine.
//!
//! `recreated` plans the removal of networks that differ from the file.

use std::collections::{BTreeMap, HashMap};

use crate::engine_types::{compose_labels, some_if_any, some_if_any_map};
use crate::error::PlanError;
use crate::plan_builder::PlanBuilder;
use crate::{Action, NetworkPlan, Step};
use hoist_compose::model::{Network, Project, Service};
use hoist_compose::service_hash;
use hoist_engine::{labels, models};

/// Where networks are created.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NetworkScope<'a> {
    /// Overlay networks. `encrypt`: encrypt their traffic. `mtu`: the MTU between the hosts.
    Cluster { encrypt: bool, mtu: u32 },
    /// Bridges of the engine with this name.
    Engine(&'a str),
}

impl<'a> NetworkScope<'a> {
    /// Returns the engine of the networks. `None`: networks of the cluster.
    pub(super) fn host(self) -> Option<&'a str> {
        match self {
            NetworkScope::Cluster { .. } => None,
            NetworkScope::Engine(name) => Some(name),
        }
    }
}

/// Adds the steps for missing networks that `chosen` use, and for those that other steps remove
/// before (`removed`, by key). Returns the indices of the steps by
/// network key.
///
/// # Errors
///
/// [`PlanError::ExternalMissing`] if an external network does not exist, and
/// [`PlanError::ForeignNetwork`].
pub(crate) fn steps(
    builder: &mut PlanBuilder<'_>,
    chosen: &[&Service],
    scope: NetworkScope<'_>,
    removed: &BTreeMap<String, usize>,
) -> Result<HashMap<String, usize>, PlanError> {
    let (project, observed) = (builder.project, builder.situation.observed);
    let all = builder.intent.has(|options| options.all_resources);
    let used =
        |key: &str| all || removed.contains_key(key) || chosen.iter().any(|service| service.networks.contains_key(key));
    let mut created = HashMap::new();
    // The cluster could assign a subnet that the file gives to another network, so those come first.
    let is_assigned = |network: &Network| scope.host().is_none() && network.ipam.is_empty();
    let mut networks: Vec<_> = project.networks.iter().filter(|(key, _)| used(key)).collect();
    networks.sort_by_key(|(_, network)| is_assigned(network));
    let mut with_subnets = Vec::new();
    for (key, network) in networks {
        let before = removed.get(key);
        let exists = before.is_none() && observed.networks.iter().any(|found| found.name == network.name);
        if network.external && !exists {
            return Err(PlanError::ExternalMissing {
                kind: "network",
                key: key.clone(),
                name: network.name.clone(),
            });
        }
        if !network.external && scope.host().is_some() {
            check_owner(builder, key, &network.name)?;
        }
        if network.external || exists {
            continue;
        }
        let host = scope.host().map(str::to_owned);
        let request = request(project, key, network, scope);
        let steps = &mut builder.plan.steps;
        let replaces = before.and_then(|removal| match &steps[*removal].action {
            Action::RemoveNetwork { id, .. } => Some(id.clone()),
            _ => None,
        });
        created.insert(key.clone(), steps.len());
        let mut after: Vec<usize> = before.into_iter().copied().collect();
        match is_assigned(network) {
            true => after.extend(&with_subnets),
            false => with_subnets.push(steps.len()),
        }
        steps.push(Step {
            action: Action::CreateNetwork {
                network: Box::new(NetworkPlan {
                    name: network.name.clone(),
                    host,
                    request,
                    replaces,
                }),
            },
            after,
            reason: if before.is_some() { "recreated" } else { "new" }.into(),
        });
    }
    Ok(created)
}

/// Fails if an existing network with this name was created for something else. As in Compose,
/// projects can share a network if they have the same key for it.
fn check_owner(builder: &mut PlanBuilder<'_>, key: &str, name: &str) -> Result<(), PlanError> {
    let networks = &builder.situation.observed.networks;
    let Some(found) = networks.iter().find(|found| found.name == name) else {
        return Ok(());
    };
    match (found.labels.get(labels::PROJECT), found.labels.get(labels::NETWORK)) {
        (Some(owner), _) if *owner == builder.project.name => Ok(()),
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
pub(crate) fn ingress_step(builder: &mut PlanBuilder<'_>, encrypt: bool, mtu: u32) {
    let name = crate::ingress::network_of(&builder.project.name);
    let network = crate::ingress::network(&name, encrypt, mtu);
    if builder
        .situation
        .observed
        .networks
        .iter()
        .any(|found| found.name == network.name)
    {
        return;
    }
    let network = Box::new(network);
    let index = builder.push(Action::CreateNetwork { network }, Vec::new(), "new");
    builder.networks.insert(name, index);
}

/// Returns the request that creates a network.
pub(super) fn request(
    project: &Project,
    key: &str,
    network: &Network,
    scope: NetworkScope<'_>,
) -> models::NetworkCreateRequest {
    let mut all = crate::engine_types::project_labels(project);
    all.extend(network.labels.clone());
    all.insert(labels::NETWORK.to_owned(), key.to_owned());
    all.extend(compose_labels(service_hash::of_network(project, key)));
    let mut options: HashMap<String, String> = network.driver_opts.clone().into_iter().collect();
    let driver = match scope {
        NetworkScope::Cluster { encrypt, .. } => {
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
        NetworkScope::Engine(_) => network.driver.clone().unwrap_or_else(|| "bridge".to_owned()),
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
        attachable: Some(matches!(scope, NetworkScope::Cluster { .. }) || network.attachable),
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
    if let NetworkScope::Cluster { mtu, .. } = scope {
        super::mtu::apply(&mut request, mtu);
    }
    request
}
