//! Finds the resources that the file refers to among the observed ones. Pure.

use super::cloud_spec::{CloudSpec, NetworkSpec, RouterSpec, named};
use super::error::CloudError;
use super::mark::{self, Marked};
use super::observed::{
    NeutronFloatingIp, NeutronNetwork, NeutronPort, NeutronRouter, NeutronSubnet, NovaServerGroup, ObservedCloud,
    SecurityGroup, Server,
};
use hoist_compose::model::{self, CloudName};

/// Returns the first resource of the pool that `fits`, in the cloud's order.
fn own<'a, T: Marked>(cloud_spec: &CloudSpec, all: &'a [T], fits: impl Fn(&T) -> bool) -> Option<&'a T> {
    all.iter()
        .find(|resource| mark::is_of_pool(*resource, &cloud_spec.pool) && fits(resource))
}

/// Returns the network that Hoist created for the pool, whatever its name is now.
pub fn own_network<'a>(cloud_spec: &CloudSpec, observed: &'a ObservedCloud) -> Option<&'a NeutronNetwork> {
    let NetworkSpec::New { name, .. } = &cloud_spec.network else {
        return None;
    };
    let has_server = |port: &NeutronPort| observed.servers.iter().any(|server| server.id == port.device_id);
    let is_used = |network: &NeutronNetwork| {
        observed
            .ports
            .iter()
            .any(|port| port.network_id == network.id && has_server(port))
    };
    own(cloud_spec, &observed.networks, is_used)
        .or_else(|| own(cloud_spec, &observed.networks, |network| network.name == *name))
        .or_else(|| own(cloud_spec, &observed.networks, |_| true))
}

/// Returns the subnet that Hoist created in this network.
pub fn own_subnet<'a>(
    cloud_spec: &CloudSpec,
    observed: &'a ObservedCloud,
    network: &NeutronNetwork,
) -> Option<&'a NeutronSubnet> {
    own(cloud_spec, &observed.subnets, |subnet| subnet.network_id == network.id)
}

/// Returns the router of the pool's own network; `None` if it has none, or Hoist has yet to create
/// it.
///
/// # Errors
///
/// [`CloudError::Missing`] or [`CloudError::Ambiguous`].
pub fn router_of<'a>(
    cloud_spec: &CloudSpec,
    observed: &'a ObservedCloud,
) -> Result<Option<&'a NeutronRouter>, CloudError> {
    let NetworkSpec::New { router, .. } = &cloud_spec.network else {
        return Ok(None);
    };
    match router {
        RouterSpec::None => Ok(None),
        RouterSpec::Existing(wanted) => {
            named(&observed.routers, wanted, "router", |router| (&router.id, &router.name)).map(Some)
        }
        RouterSpec::New { .. } => {
            let network = own_network(cloud_spec, observed).map(|network| &network.id);
            let connects = |router: &NeutronRouter| {
                observed
                    .ports
                    .iter()
                    .any(|port| port.device_id == router.id && Some(&port.network_id) == network)
            };
            Ok(own(cloud_spec, &observed.routers, connects).or_else(|| own(cloud_spec, &observed.routers, |_| true)))
        }
    }
}

/// Returns the pool's security group.
pub fn own_security_group<'a>(cloud_spec: &CloudSpec, observed: &'a ObservedCloud) -> Option<&'a SecurityGroup> {
    own(cloud_spec, &observed.security_groups, |_| true)
}

/// Returns the ports that Hoist created for a host. That of its server comes first.
pub fn ports_of<'a>(observed: &'a ObservedCloud, pool: &str, host: &str) -> Vec<&'a NeutronPort> {
    let name = mark::host_resource(pool, host);
    let server = Server::of_host(&observed.servers, host);
    let is_attached = |port: &NeutronPort| server.is_some_and(|server| server.id == port.device_id);
    let own = observed.ports.iter().filter(|port| mark::is_of_pool(*port, pool));
    let mut ports: Vec<&NeutronPort> = own.filter(|port| is_attached(port) || port.name == name).collect();
    ports.sort_by_key(|port| !is_attached(port));
    ports
}

/// Returns the host that Hoist created a port for.
pub fn host_of_port<'a>(observed: &'a ObservedCloud, pool: &str, port: &'a NeutronPort) -> Option<&'a str> {
    if !mark::is_of_pool(port, pool) || port.name == mark::router_port(pool) {
        return None;
    }
    match observed.servers.iter().find(|server| server.id == port.device_id) {
        Some(server) => server.recorded(mark::HOST),
        None => port.name.strip_prefix(&mark::host_resource(pool, "")),
    }
}

/// Returns the host that Hoist created a floating IP for. Older versions did not name the host in
/// the description, so the port identifies it.
pub fn host_of_address<'a>(observed: &'a ObservedCloud, pool: &str, address: &'a NeutronFloatingIp) -> Option<&'a str> {
    let port = observed
        .ports
        .iter()
        .find(|port| address.port_id.as_ref() == Some(&port.id));
    let by_port = || host_of_port(observed, pool, port.filter(|_| mark::is_of_pool(address, pool))?);
    mark::host_of(address, pool).or_else(by_port)
}

/// Returns whether someone has attached a floating IP to a port outside the pool.
pub fn is_used_elsewhere(observed: &ObservedCloud, pool: &str, address: &NeutronFloatingIp) -> bool {
    let mut own = observed.ports.iter().filter(|port| mark::is_of_pool(*port, pool));
    address
        .port_id
        .as_ref()
        .is_some_and(|id| !own.any(|port| port.id == *id))
}

/// Returns the network of the hosts; `None` if it is the pool's own network and does not exist yet.
/// An existing network is the one that the file names, directly or by its subnet, or else the
/// project's only one.
///
/// # Errors
///
/// [`CloudError::Missing`], [`CloudError::Ambiguous`], or [`CloudError::Settings`] if the file must
/// name a network.
pub fn network_of<'a>(
    cloud_spec: &CloudSpec,
    observed: &'a ObservedCloud,
) -> Result<Option<&'a NeutronNetwork>, CloudError> {
    match &cloud_spec.network {
        NetworkSpec::New { .. } => Ok(own_network(cloud_spec, observed)),
        NetworkSpec::Existing {
            network: Some(wanted), ..
        } => named(&observed.networks, wanted, "network", |network| {
            (&network.id, &network.name)
        })
        .map(Some),
        NetworkSpec::Existing {
            network: None,
            subnet: Some(wanted),
        } => {
            let subnet = named(&observed.subnets, wanted, "subnet", |subnet| (&subnet.id, &subnet.name))?;
            let network = observed.networks.iter().find(|network| network.id == subnet.network_id);
            network.map(Some).ok_or_else(|| CloudError::Missing {
                kind: "network",
                name: subnet.network_id.clone(),
                known: Vec::new(),
            })
        }
        NetworkSpec::Existing {
            network: None,
            subnet: None,
        } => {
            let inner: Vec<&NeutronNetwork> = observed
                .networks
                .iter()
                .filter(|network| !network.external && mark::balancer_of(*network).is_none())
                .collect();
            match inner[..] {
                [one] => Ok(Some(one)),
                _ => Err(CloudError::Settings {
                    group: cloud_spec.groups.keys().next().cloned().unwrap_or_default(),
                    message: format!(
                        "`network` is missing, and the project has {} networks to choose from",
                        inner.len()
                    ),
                    hint: match inner[..] {
                        [] => {
                            "create one: `network: {name: app, cidr: 10.20.0.0/24, router: {external: public}}`".into()
                        }
                        _ => {
                            let names: Vec<String> =
                                inner.iter().map(|network| format!("`{}`", network.name)).collect();
                            format!("set `network` to one of {}", names.join(", "))
                        }
                    },
                }),
            }
        }
    }
}

/// Returns the external network with this name, or the only one if `wanted` is `None`.
///
/// # Errors
///
/// [`CloudError::Missing`] with the existing external networks, or [`CloudError::Ambiguous`].
/// [`CloudError::Configuration`] if the file must name a network.
pub fn external_network<'a>(
    observed: &'a ObservedCloud,
    wanted: Option<&CloudName>,
) -> Result<&'a NeutronNetwork, CloudError> {
    let external: Vec<&NeutronNetwork> = observed.networks.iter().filter(|network| network.external).collect();
    match (wanted, &external[..]) {
        (Some(wanted), all) => named(all, wanted, "external network", |network| (&network.id, &network.name)).copied(),
        (None, [one]) => Ok(one),
        (None, []) => Err(CloudError::Configuration {
            message: "the router needs an external network, but the cloud has none".into(),
            hint: "set `router: false` under `network` to create no router".into(),
        }),
        (None, several) => {
            let names: Vec<String> = several.iter().map(|network| format!("`{}`", network.name)).collect();
            Err(CloudError::Configuration {
                message: format!(
                    "the cloud has {} external networks for the router to choose from",
                    several.len()
                ),
                hint: format!(
                    "set `router: {{external: NAME}}` under `network` to one of {}",
                    names.join(", ")
                ),
            })
        }
    }
}

/// Returns the name of a network, or its id if the project cannot see it.
pub fn network_name<'a>(observed: &'a ObservedCloud, id: &'a str) -> &'a str {
    let found = observed.networks.iter().find(|network| network.id == id);
    found.map_or(id, |network| &network.name)
}

/// Returns the existing subnet that the file names.
///
/// # Errors
///
/// [`CloudError::Missing`] or [`CloudError::Ambiguous`].
pub fn named_subnet<'a>(
    cloud_spec: &CloudSpec,
    observed: &'a ObservedCloud,
) -> Result<Option<&'a NeutronSubnet>, CloudError> {
    let (
        NetworkSpec::Existing {
            subnet: Some(wanted), ..
        },
        Some(network),
    ) = (&cloud_spec.network, network_of(cloud_spec, observed)?)
    else {
        return Ok(None);
    };
    let all: Vec<&NeutronSubnet> = observed
        .subnets
        .iter()
        .filter(|subnet| subnet.network_id == network.id)
        .collect();
    named(&all, wanted, "subnet", |subnet| (&subnet.id, &subnet.name)).map(|subnet| Some(*subnet))
}

/// Returns the server group of a host group; `None` if it has none, or Hoist has yet to create it.
///
/// # Errors
///
/// [`CloudError::Missing`] or [`CloudError::Ambiguous`].
pub fn server_group_of<'a>(
    cloud_spec: &CloudSpec,
    observed: &'a ObservedCloud,
    group: &str,
) -> Result<Option<&'a NovaServerGroup>, CloudError> {
    match &cloud_spec.groups[group].server_group {
        None => Ok(None),
        Some(model::ServerGroup::Existing(wanted)) => named(&observed.server_groups, wanted, "server group", |group| {
            (&group.id, &group.name)
        })
        .map(Some),
        Some(model::ServerGroup::New(policy)) => {
            let name = mark::shared_resource(&cloud_spec.pool, Some(group));
            let mut all = observed.server_groups.iter();
            Ok(all.find(|found| found.name == name && found.policies == [policy.as_str()]))
        }
    }
}
