//! Defines the OpenStack settings of `x-openstack` and of host groups.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use indexmap::IndexMap;

/// The settings of a host group: its own `openstack`, merged over `x-openstack`.
#[derive(Debug, Clone, PartialEq)]
pub struct Openstack {
    /// An entry of `clouds.yaml`. `None`: the `OS_*` variables define the cloud and the
    /// credentials.
    pub cloud: Option<String>,
    /// A region of the cloud. `None`: the one in `clouds.yaml` or `OS_REGION_NAME`.
    pub region: Option<String>,
    /// The interface of the API endpoints. `None`: the one in `clouds.yaml`, or the public one.
    pub interface: Option<CloudInterface>,
    /// A file with CA certificates that verify the API of the cloud. `None`: those of the system.
    pub cacert: Option<PathBuf>,
    /// Whether to skip the verification of the cloud's certificate.
    pub insecure: bool,

    /// The image of the servers. Set for every group with `openstack`, unless it boots from an
    /// existing volume.
    pub image: Option<CloudName>,
    /// The size of the servers. Set for every group with `openstack`.
    pub flavor: Option<CloudName>,
    /// `None`: the cloud selects one.
    pub availability_zone: Option<String>,
    /// The zones to spread the hosts over, if `availability_zone` is a list.
    pub zones: Vec<String>,
    /// Whether servers run on the same or on different machines of the cloud. `None`: the cloud
    /// decides.
    pub server_group: Option<ServerGroup>,
    /// `None`: servers boot from the disk of the flavor, if it has one.
    pub boot_volume: Option<BootVolume>,
    /// The minimum size of the root disk in GiB. Applies to the flavor, or to a boot volume without
    /// a size.
    pub root_disk: Option<u32>,
    /// Whether servers get their metadata on a drive. `None`: the default of the cloud.
    pub config_drive: Option<bool>,
    /// Metadata of each server, in addition to Hoist's own.
    pub metadata: IndexMap<String, String>,
    /// A file that is merged with Hoist's cloud-init data.
    pub user_data: Option<PathBuf>,
    /// The time that a server has to become active. The default is 10 minutes.
    pub timeout: Duration,

    /// An existing keypair. `None`: Hoist imports the operator's public key.
    pub keypair: Option<String>,
    /// The private key for SSH logins. `None`: the operator's SSH configuration applies.
    pub private_key_file: Option<PathBuf>,
    /// The user for SSH logins. `None`: the default user of the image.
    pub user: Option<String>,
    /// The SSH port. The default is 22.
    pub port: u16,
    /// `None`: the operator connects to each server itself.
    pub bastion: Option<Bastion>,

    /// `None`: the only network that is available to the project.
    pub network: Option<CloudNetwork>,
    /// Whether hosts get floating IPs, and from which network.
    pub floating_ip: FloatingIp,
    /// `floating_ip.addresses`: existing addresses that hosts get first. They are never released.
    pub floating_addresses: Vec<IpAddr>,
    /// `floating_ip.keep`: whether the addresses that Hoist allocates outlive their hosts.
    pub keep_floating_ips: bool,
    /// The IP version for SSH and the Docker API if a server has addresses of both. `None`: IPv4.
    pub ip_version: Option<IpVersion>,
    /// `None`: the setting of the network. Security groups need port security.
    pub port_security: Option<bool>,
    /// Existing security groups of the servers, in addition to Hoist's own.
    pub security_groups: Vec<CloudName>,
    /// The networks that can reach SSH and the Docker API. Empty: not set; creating hosts then
    /// fails.
    pub allow: Vec<Cidr>,
    /// The networks that can reach published ports. The default is all.
    pub publish_to: Vec<Cidr>,
}

impl Default for Openstack {
    fn default() -> Self {
        Openstack {
            cloud: None,
            region: None,
            interface: None,
            cacert: None,
            insecure: false,
            image: None,
            flavor: None,
            availability_zone: None,
            server_group: None,
            boot_volume: None,
            root_disk: None,
            config_drive: None,
            metadata: IndexMap::new(),
            user_data: None,
            timeout: Duration::from_secs(600),
            keypair: None,
            private_key_file: None,
            user: None,
            port: 22,
            zones: Vec::new(),
            bastion: None,
            floating_addresses: Vec::new(),
            keep_floating_ips: false,
            network: None,
            floating_ip: FloatingIp::Unset,
            ip_version: None,
            port_security: None,
            security_groups: Vec::new(),
            allow: Vec::new(),
            publish_to: Cidr::any(),
        }
    }
}

/// The label of a host with its zone, if `availability_zone` is a list.
pub const ZONE_LABEL: &str = "zone";

/// The machine through which SSH and the Docker API reach the servers.
#[derive(Debug, Clone, PartialEq)]
pub enum Bastion {
    /// `true`: host 1 of the first OpenStack group.
    FirstHost,
    /// A jump host that Hoist does not manage.
    Existing(super::SshHost),
}

/// A reference to an existing resource of the cloud.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloudName {
    /// A name or an id.
    pub text: String,
    /// Which of the two `text` is.
    pub by: NamedBy,
}

/// Whether a reference is a name or an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamedBy {
    /// A plain string: an id if a resource has this id, otherwise a name.
    Either,
    /// `{name: …}`.
    Name,
    /// `{id: …}`.
    Id,
}

impl std::fmt::Display for CloudName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// The endpoints of the cloud to call, as in its service catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloudInterface {
    /// `public`.
    Public,
    /// `internal`.
    Internal,
    /// `admin`.
    Admin,
}

/// The server group (OpenStack Compute) of a host group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerGroup {
    /// Hoist creates a server group with this policy for the host group.
    New(ServerGroupPolicy),
    /// Hoist adds the servers to this server group.
    Existing(CloudName),
}

/// How a server group places servers on the machines of the cloud.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerGroupPolicy {
    /// All on the same machine.
    Affinity,
    /// Each on another machine.
    AntiAffinity,
    /// On the same machine if possible.
    SoftAffinity,
    /// On different machines if possible.
    SoftAntiAffinity,
}

impl ServerGroupPolicy {
    /// Returns the name of the policy in the Compute API.
    pub fn as_str(self) -> &'static str {
        match self {
            ServerGroupPolicy::Affinity => "affinity",
            ServerGroupPolicy::AntiAffinity => "anti-affinity",
            ServerGroupPolicy::SoftAffinity => "soft-affinity",
            ServerGroupPolicy::SoftAntiAffinity => "soft-anti-affinity",
        }
    }
}

/// A volume that a server boots from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootVolume {
    /// The size in GiB. `None`: the value of `root_disk`, or a size that suits flavor and image.
    pub size: Option<u32>,
    /// `type`: a volume type of the cloud. `None`: its default.
    pub kind: Option<String>,
    /// The device name in the server, such as `vda`. `None`: the cloud selects it.
    pub device: Option<String>,
    /// Whether the volume is deleted together with its server. The default is `true` for new
    /// volumes and `false` for existing ones.
    pub delete_on_termination: bool,
    /// The id of an existing volume. Only one server can boot from it.
    pub existing: Option<CloudName>,
    /// A name for the new volume. Hoist refuses it before it creates servers, because the cloud
    /// creates their volumes without names.
    pub name: Option<String>,
}

/// The network that servers are attached to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloudNetwork {
    /// A network that Hoist does not change.
    Existing {
        /// `None`: the network of `subnet`.
        network: Option<CloudName>,
        /// The subnet that addresses come from. `None`: the cloud selects one.
        subnet: Option<CloudName>,
    },
    /// Hoist creates the network.
    New(NewNetwork),
}

/// A network with one subnet that Hoist creates for the pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewNetwork {
    /// The default is the name of the pool.
    pub name: Option<String>,
    /// The default is `10.20.0.0/24`.
    pub cidr: Cidr,
    /// The name servers of the subnet; empty: those of the cloud.
    pub dns: Vec<IpAddr>,
    /// The connection of the network to other networks.
    pub router: CloudRouter,
}

/// The router of a new network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloudRouter {
    /// `router: false`: the network has no router.
    None,
    /// Hoist connects the network to this router.
    Existing(CloudName),
    /// Hoist creates the router. This is the default.
    New {
        /// The default is the name of the pool.
        name: Option<String>,
        /// The network of the gateway. `None`: the network of the floating IPs, or else the only
        /// external network.
        external: Option<CloudName>,
    },
}

/// The values of `floating_ip`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FloatingIp {
    /// The file does not set `floating_ip`. Hosts get no floating IPs.
    Unset,
    /// `false`: hosts are reached at the addresses of their network.
    None,
    /// The external network that the floating IPs come from.
    From(CloudName),
}

/// The values of `ip_version`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IpVersion {
    /// `4`.
    V4,
    /// `6`.
    V6,
}

/// An IP address with a prefix length, such as `10.20.0.0/24`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Cidr {
    /// Can contain host bits; [`Cidr::network`] returns the address without them.
    pub address: IpAddr,
    /// In bits: at most 32 for IPv4 and 128 for IPv6.
    pub prefix: u8,
}

impl Cidr {
    /// Parses `ADDRESS/LENGTH`. A single address is a network with one address.
    pub fn parse(text: &str) -> Option<Cidr> {
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let prefix = match prefix {
            Some(digits) if digits.bytes().all(|byte| byte.is_ascii_digit()) => digits.parse().ok()?,
            Some(_) => return None,
            None => most,
        };
        (prefix <= most).then_some(Cidr { address, prefix })
    }

    /// Returns the networks that contain all IPv4 and all IPv6 addresses.
    pub fn any() -> Vec<Cidr> {
        let of = |address: IpAddr| Cidr { address, prefix: 0 };
        vec![
            of(IpAddr::from([0, 0, 0, 0])),
            of(IpAddr::from([0, 0, 0, 0, 0, 0, 0, 0])),
        ]
    }

    /// Returns the first address of the network, without host bits.
    pub fn network(self) -> IpAddr {
        match self.address {
            IpAddr::V4(address) => {
                let mask = u32::MAX.checked_shl(32 - u32::from(self.prefix)).unwrap_or(0);
                IpAddr::from((u32::from(address) & mask).to_be_bytes())
            }
            IpAddr::V6(address) => {
                let mask = u128::MAX.checked_shl(128 - u32::from(self.prefix)).unwrap_or(0);
                IpAddr::from((u128::from(address) & mask).to_be_bytes())
            }
        }
    }

    /// Returns whether two networks have an address in common.
    pub fn overlaps(self, other: Cidr) -> bool {
        let prefix = self.prefix.min(other.prefix);
        Cidr { prefix, ..self }.network() == Cidr { prefix, ..other }.network()
    }

    /// Returns whether the network contains all addresses.
    pub fn is_any(self) -> bool {
        self.prefix == 0
    }
}

impl std::fmt::Display for Cidr {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}
