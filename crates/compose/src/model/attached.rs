//! Defines the attachments of a service to networks, other services and containers.

use indexmap::IndexMap;

/// The attachment of a service to a network (Compose Specification, `networks` of a service).
/// `None`: the engine selects the value.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServiceNetwork {
    /// Host names of the service on this network, in addition to its own name.
    pub aliases: Vec<String>,
    /// `use_service_name_alias: false`. The service does not answer to its own name on this network.
    pub hides_service_name: bool,
    /// A fixed IPv4 address.
    pub ipv4_address: Option<String>,
    /// A fixed IPv6 address.
    pub ipv6_address: Option<String>,
    /// Additional link-local addresses.
    pub link_local_ips: Vec<String>,
    /// The MAC address of the network interface.
    pub mac_address: Option<String>,
    /// Options of the network driver for this attachment.
    pub driver_opts: IndexMap<String, String>,
    /// The name of the network interface in the container, such as `eth0`.
    pub interface_name: Option<String>,
    /// `gw_priority`. The network with the highest value provides the default gateway of the
    /// container. `None`: 0.
    pub gateway_priority: Option<i64>,
    /// The network with the highest value is the first one of the container. `None`: 0.
    pub priority: Option<i64>,
}

/// An entry of `links` or `external_links`: an additional name that only this service can resolve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// A service of the project, or the name of a container outside the project.
    pub to: String,
    /// The additional name. Without an alias in the file, it equals `to`.
    pub alias: String,
}

/// An entry of `volumes_from`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumesFrom {
    /// The owner of the volumes.
    pub source: VolumesSource,
    /// `ro` or `rw`. `None`: each mount keeps the access mode of the source.
    pub mode: Option<String>,
}

/// A service or container whose volumes are mounted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumesSource {
    /// A service of the project.
    Service(String),
    /// A container name. The container can belong to another project.
    Container(String),
}
