//! Decides the MTU of overlay networks, and reports networks whose packets a host cannot carry.
//!
//! All values are MTUs of the hosts' network. The engine subtracts the headers of VXLAN and ESP from
//! the option itself (*libnetwork, overlay*: `maxMTU`).

use crate::plan_builder::PlanBuilder;
use hoist_compose::Project;
use hoist_engine::labels;
use hoist_engine::models::NetworkCreateRequest;
use hoist_engine::networks::{DEFAULT_MTU, GATEWAY_BRIDGE, MTU_OPTION};
use hoist_engine::observation::{ObservedNetwork, ObservedNode};

const PATH: &str = "x-pool.networks.mtu";

fn of_node(node: &ObservedNode) -> Option<u32> {
    node.labels.get(labels::MTU)?.parse().ok()
}

/// Returns the MTU for new overlay networks. Larger packets than Ethernet's need the setting,
/// because an interface with jumbo frames says little about the path to other hosts.
pub(crate) fn of_pool(project: &Project, nodes: &[ObservedNode]) -> u32 {
    let least = || nodes.iter().filter_map(of_node).fold(DEFAULT_MTU, u32::min);
    project.pool.networks.mtu.unwrap_or_else(least)
}

/// Returns the MTU to compare an existing network with. Only a change of the file recreates a
/// network, because that stops its services. A change of the hosts does not.
pub(super) fn to_keep(project: &Project, found: &ObservedNetwork, of_pool: u32) -> u32 {
    match (project.pool.networks.mtu, found.mtu()) {
        (Some(wanted), _) => wanted,
        (None, None) => DEFAULT_MTU,
        (None, Some(own)) if found.labels.contains_key(labels::MTU) => own,
        // It came from `driver_opts`.
        (None, Some(_)) => of_pool,
    }
}

/// Sets the MTU of an overlay network, unless `driver_opts` has one or the default is right.
pub(crate) fn apply(request: &mut NetworkCreateRequest, mtu: u32) {
    let is_set = (request.options.as_ref()).is_some_and(|options| options.contains_key(MTU_OPTION));
    if is_set || mtu == DEFAULT_MTU || request.driver.as_deref() != Some("overlay") {
        return;
    }
    (request.options.get_or_insert_default()).insert(MTU_OPTION.to_owned(), mtu.to_string());
    (request.labels.get_or_insert_default()).insert(labels::MTU.to_owned(), mtu.to_string());
}

/// Adds notes about the networks that the project uses after the plan, if their packets are too
/// large. `uses_mesh`: whether a service publishes a port through the routing mesh.
pub(crate) fn note_oversized(builder: &mut PlanBuilder<'_>, networks: &[ObservedNetwork], uses_mesh: bool) {
    let (project, observed) = (builder.project(), builder.observed());
    let Some(cluster) = observed.cluster.as_ref().filter(|_| builder.intent().up().is_some()) else {
        return;
    };
    note_gateway_bridges(builder, &cluster.nodes);
    let of_hosts =
        (cluster.nodes.iter()).filter_map(|node| Some((of_node(node)?, format!("host {}", node.host_name()))));
    let of_file = project.pool.networks.mtu.map(|mtu| (mtu, "the pool".to_owned()));
    let Some((limit, carrier)) = of_hosts.chain(of_file).min() else {
        return;
    };
    let routes = crate::ingress::network_of(&project.name);
    let has_routes = networks.iter().any(|found| found.name == routes);
    for found in networks.iter().filter(|found| found.host.is_none()) {
        let mtu = found.mtu().unwrap_or(DEFAULT_MTU);
        if mtu <= limit || found.definition.driver.as_deref() != Some("overlay") {
            continue;
        }
        let of_project = project.networks.iter().find(|(_, network)| network.name == found.name);
        let (remedy, path) = match of_project {
            Some((key, network)) if network.external => (
                format!("create it again with the option `{MTU_OPTION}={limit}`"),
                format!("networks.{key}"),
            ),
            Some((key, network)) if network.driver_opts.contains_key(MTU_OPTION) => (
                format!("remove `{MTU_OPTION}` from its `driver_opts`"),
                format!("networks.{key}.driver_opts"),
            ),
            Some(_) => (
                format!("set `{PATH}` to {limit} to recreate it, which restarts its services"),
                PATH.to_owned(),
            ),
            None if (found.is_ingress() && uses_mesh)
                || found.name == routes
                || (found.name == crate::ingress::NAME && has_routes)
                || (found.name == crate::registry_mirror::NAME && project.pool.docker.registry_mirror.is_some()) =>
            {
                (
                    "docs/manual/networks.md explains how to replace it".to_owned(),
                    PATH.to_owned(),
                )
            }
            None => continue,
        };
        let message = format!(
            "network `{}` sends packets of {mtu} bytes, but {carrier} has an MTU of {limit}, so large transfers can \
             hang; {remedy}",
            found.name
        );
        builder.note(message, Some(path));
    }
}

fn note_gateway_bridges(builder: &mut PlanBuilder<'_>, nodes: &[ObservedNode]) {
    let networks = builder.observed().networks.iter();
    let oversized = networks
        .filter(|found| found.name == GATEWAY_BRIDGE)
        .filter_map(|found| {
            let host = found.host.as_deref()?;
            let limit = of_node(ObservedNode::of_host(nodes, host)?)?;
            (found.mtu().unwrap_or(DEFAULT_MTU) > limit).then(|| format!("{host} ({limit})"))
        });
    let hosts: Vec<String> = oversized.collect();
    if !hosts.is_empty() {
        let message = format!(
            "`{GATEWAY_BRIDGE}` has a larger MTU than its host on {}, so large transfers between containers and the \
             outside can hang; docs/manual/networks.md explains how to replace it",
            hosts.join(", ")
        );
        builder.note(message, None);
    }
}
