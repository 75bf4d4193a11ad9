//! Defines the host groups of `x-hosts` and the pool settings of `x-pool`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use super::openstack::{Cidr, Openstack};

/// An entry of `x-hosts`: a group of hosts with the same provider and labels.
#[derive(Debug, Clone, PartialEq)]
pub struct HostGroup {
    /// The key under `x-hosts`, which is a part of the host names.
    pub name: String,
    /// The number of hosts; in `ssh` groups, the number of entries.
    pub count: u32,
    /// The labels that the cluster nodes get as `node.labels.KEY`.
    pub labels: BTreeMap<String, String>,
    /// Where the hosts come from.
    pub provider: GroupProvider,
}

/// The providers of hosts. Each group has exactly one.
#[derive(Debug, Clone, PartialEq)]
pub enum GroupProvider {
    /// `local`: containers on this machine that act as hosts.
    Local(LocalHosts),
    /// `ssh`: existing machines, in file order.
    Ssh(Vec<SshHost>),
    /// `openstack`: servers that Hoist creates in a cloud.
    Openstack(Box<Openstack>),
}

/// The settings in `local`.
#[derive(Debug, Clone, PartialEq)]
pub struct LocalHosts {
    /// The base image; the default is `debian:13`.
    pub image: String,
    /// Whether the file names no image. Hosts of the former default, `debian:12`, then stay.
    pub has_default_image: bool,
    /// Whether new hosts start without Docker, so that bootstrap installs it as on a new server.
    pub bare: bool,
}

/// An entry of `ssh:`. The short form is `[USER@]HOST[:PORT]`.
#[derive(Debug, Clone, PartialEq)]
pub struct SshHost {
    /// A host name or an IP address, without brackets.
    pub host: String,
    /// The number in the host's name. By default, it is one more than that of the previous entry.
    pub number: u32,
    /// Whether the file sets `number`. If not, a machine that has joined the pool keeps its name.
    pub has_number: bool,
    /// `None`: the SSH configuration of the operator applies.
    pub user: Option<String>,
    /// `None`: the SSH configuration of the operator applies.
    pub port: Option<u16>,
    /// The absolute path of the private key. `None`: the SSH configuration of the operator applies.
    pub identity_file: Option<PathBuf>,
    /// The public key of the host (`ssh-ed25519 AAAA…`), if the file pins it.
    pub host_key: Option<String>,
    /// The address for connections from other hosts of the pool. `None`: bootstrap detects it.
    pub private_address: Option<String>,
}

/// The settings of `x-pool`, with defaults.
#[derive(Debug, Clone, PartialEq)]
pub struct Pool {
    /// The default is the name of the project.
    pub name: String,
    /// `None`: 1, 3 or 5, depending on the number of hosts.
    pub managers: Option<u32>,
    /// Whether to encrypt overlay networks between hosts. `None`: depends on the hosts' network.
    pub encrypt: Option<bool>,
    /// Which traffic the hosts filter.
    pub firewall: Firewall,
    /// The addresses and the MTU of overlay networks.
    pub networks: PoolNetworks,
    /// How Hoist installs and reaches the engines.
    pub docker: DockerSettings,
    /// How Hoist updates hosts whose engine has to restart.
    pub host_updates: HostUpdates,
    /// Which old images Hoist removes after a deployment. `None`: `prune: false`.
    pub prune: Option<ImagePruning>,
    /// Whether hosts keep the secrets of containers only in memory, so that a reboot loses them.
    pub secrets_in_memory: bool,
    /// Load balancers in front of the pool, and the CA of `tls: auto`.
    pub ingress: super::PoolIngress,
}

/// The settings of `x-pool.networks`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PoolNetworks {
    /// The address range from which overlay networks get their subnets. `None`: Hoist chooses it.
    pub range: Option<Cidr>,
    /// The prefix length of these subnets. `None`: an existing cluster may have any.
    pub size: Option<u8>,
    /// The prefix length for a new cluster without [`Self::size`].
    pub default_size: u8,
    /// The MTU of the network between the hosts, in bytes. `None`: the least one of their
    /// interfaces, and at most 1500.
    pub mtu: Option<u32>,
}

impl PoolNetworks {
    /// Returns the prefix length of the subnets of a new cluster.
    pub fn subnet_size(self) -> u8 {
        self.size.unwrap_or(self.default_size)
    }
}

impl Default for PoolNetworks {
    fn default() -> Self {
        PoolNetworks {
            range: None,
            size: None,
            default_size: 20,
            mtu: None,
        }
    }
}

/// The settings of `x-pool.prune`. An image is removed only if both allow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImagePruning {
    /// How many of the newest images of each repository of a project stay on a host.
    pub keep: u32,
    /// How long an image stays on a host at least.
    pub older_than: Duration,
}

impl Default for ImagePruning {
    fn default() -> Self {
        ImagePruning {
            keep: 3,
            older_than: Duration::from_secs(7 * 24 * 3600),
        }
    }
}

/// `firewall`, `allow`, `publish_to` and `metadata_access` of `x-pool`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Firewall {
    /// Whether hosts filter incoming traffic. `None`: the file does not set it.
    pub enabled: Option<bool>,
    /// The networks that can reach SSH and the Docker API.
    pub allow: Vec<Cidr>,
    /// The networks that can reach published ports. `None`: all.
    pub publish_to: Option<Vec<Cidr>>,
    /// Ports of the hosts themselves that everybody can reach, such as that of WireGuard.
    pub open_ports: Vec<(u16, super::Protocol)>,
    /// Whether containers can reach the metadata service of a cloud.
    pub metadata_access: bool,
    /// Whether containers can reach only each other. No file sets it: it is for the twin of a drill.
    pub confines_containers: bool,
}

/// `x-pool.host_updates`: the order and speed of host updates that stop the engine.
#[derive(Debug, Clone, PartialEq)]
pub struct HostUpdates {
    /// Which hosts come first.
    pub order: HostOrder,
    /// Whether replicas move to other hosts before the engine stops.
    pub drain: bool,
    /// The number of workers to update at the same time. Managers are updated one by one.
    pub parallelism: u32,
    /// The delay between two batches.
    pub delay: Duration,
    /// The maximum number of unavailable hosts, including those that were down before the update.
    /// `None`: the value of `parallelism`.
    pub max_unavailable: Option<u32>,
}

impl Default for HostUpdates {
    fn default() -> Self {
        HostUpdates {
            order: HostOrder::WorkersFirst,
            drain: true,
            parallelism: 1,
            delay: Duration::ZERO,
            max_unavailable: None,
        }
    }
}

/// The order in which hosts are updated. The leader of the cluster is always the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostOrder {
    /// Workers first, then managers.
    WorkersFirst,
    /// The order of the file.
    AsListed,
}

/// The settings of `x-pool.docker`.
#[derive(Debug, Clone, PartialEq)]
pub struct DockerSettings {
    /// The source of Docker for hosts without it, or with another version.
    pub install: DockerInstall,
    /// A version pattern such as `28.*`. `None`: any supported version.
    pub version: Option<String>,
    /// How Hoist connects to the engines.
    pub api: DockerApi,
    /// The port of the Docker API. The default is 2376, or 2375 for [`DockerApi::InsecureTcp`].
    pub port: u16,
    /// Settings that are merged into `daemon.json` of each host.
    pub daemon: serde_json::Map<String, Value>,
    /// `x-pool.registry_mirror`: the URL of the registry that the pool caches. `None`: no cache.
    pub registry_mirror: Option<String>,
}

/// Returns whether an engine with this `daemon.json` refuses Swarm mode because of nftables (moby:
/// `IsSwarmCompatible`).
pub fn nftables_excludes_swarm(daemon: &serde_json::Map<String, Value>) -> bool {
    let is = |key: &str, value: Value| daemon.get(key) == Some(&value);
    let is_allowed = daemon.get("features").is_some_and(|all| all["swarm-nftables"] == true);
    is("firewall-backend", "nftables".into()) && !is("iptables", false.into()) && !is_allowed
}

impl Default for DockerSettings {
    fn default() -> Self {
        DockerSettings {
            install: DockerInstall::Auto,
            version: None,
            api: DockerApi::Tls,
            port: 2376,
            daemon: serde_json::Map::new(),
            registry_mirror: None,
        }
    }
}

/// The values of `x-pool.docker.install`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DockerInstall {
    /// The package of Docker if its repository answers, otherwise that of the distribution.
    Auto,
    /// The package of the distribution.
    Distro,
    /// The package of Docker (`docker-ce`).
    DockerCe,
    /// Installs nothing. The host must already have a supported engine.
    Never,
}

/// The values of `x-pool.docker.api`: the connection to the Docker API of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DockerApi {
    /// TCP with mutual TLS.
    Tls,
    /// Through SSH. The host opens no port for the API.
    Ssh,
    /// TCP without encryption and authentication.
    InsecureTcp,
}
