//! Data types for the cloud's answers, with only the fields that Hoist uses.
//!
//! The field names are those of the APIs (Network API v2.0, Compute API v2.52).

use std::collections::BTreeMap;

use serde::Deserialize;

use super::mark::{self, Marked};

/// The existing resources that matter to one pool.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ObservedCloud {
    /// Every network that the project can see.
    pub networks: Vec<NeutronNetwork>,
    pub subnets: Vec<NeutronSubnet>,
    pub routers: Vec<NeutronRouter>,
    pub ports: Vec<NeutronPort>,
    pub security_groups: Vec<SecurityGroup>,
    /// The cloud has no security groups, or their quota is 0.
    pub refuses_security_groups: bool,
    pub floating_ips: Vec<NeutronFloatingIp>,
    /// Names of the keypairs.
    pub keypairs: Vec<String>,
    pub server_groups: Vec<NovaServerGroup>,
    pub servers: Vec<Server>,
}

/// A resource that has the ownership mark also as a tag.
pub trait Tagged: Marked {
    fn id(&self) -> &str;
    fn tags(&self) -> &[String];
}

macro_rules! marked {
    ($($kind:ty),*) => {$(
        impl Marked for $kind {
            fn description(&self) -> Option<&str> {
                self.description.as_deref()
            }
        }
    )*};
}

macro_rules! tagged {
    ($($kind:ty),*) => {$(
        impl Tagged for $kind {
            fn id(&self) -> &str {
                &self.id
            }

            fn tags(&self) -> &[String] {
                &self.tags
            }
        }
    )*};
}

marked!(
    NeutronNetwork,
    NeutronSubnet,
    NeutronRouter,
    NeutronPort,
    SecurityGroup,
    SecurityGroupRule,
    NeutronFloatingIp
);
tagged!(
    NeutronNetwork,
    NeutronSubnet,
    NeutronRouter,
    NeutronPort,
    SecurityGroup,
    NeutronFloatingIp
);

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NeutronNetwork {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    #[serde(default)]
    pub tags: Vec<String>,
    #[serde(default, rename = "router:external")]
    pub external: bool,
    /// Another project owns it, whose routers this one cannot see. [`super::survey`] sets this.
    #[serde(default)]
    pub is_foreign: bool,
    /// Their ids, also of those that the project cannot see.
    pub subnets: Option<Vec<String>>,
    /// The default for new ports.
    pub port_security_enabled: Option<bool>,
    pub admin_state_up: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NeutronSubnet {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    #[serde(default)]
    pub tags: Vec<String>,
    pub network_id: String,
    pub cidr: String,
    #[serde(default)]
    pub dns_nameservers: Vec<String>,
    pub enable_dhcp: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NeutronRouter {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    #[serde(default)]
    pub tags: Vec<String>,
    pub admin_state_up: Option<bool>,
    #[serde(rename = "external_gateway_info")]
    pub gateway: Option<Gateway>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct Gateway {
    pub network_id: String,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NeutronPort {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    #[serde(default)]
    pub tags: Vec<String>,
    pub network_id: String,
    #[serde(default)]
    pub device_id: String,
    #[serde(default)]
    pub device_owner: String,
    #[serde(default)]
    pub fixed_ips: Vec<FixedIp>,
    #[serde(default)]
    pub mac_address: String,
    #[serde(default)]
    pub security_groups: Vec<String>,
    /// `None` if the cloud has no such setting.
    pub port_security_enabled: Option<bool>,
    pub admin_state_up: Option<bool>,
}

impl NeutronPort {
    pub fn ipv4_address(&self) -> Option<&str> {
        let mut all = self.fixed_ips.iter().map(|address| address.ip_address.as_str());
        all.find(|address| address.contains('.'))
    }

    /// Returns whether the port connects a router to its network.
    pub fn is_router_interface(&self) -> bool {
        self.device_owner.starts_with("network:") && self.device_owner.contains("_interface")
    }
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct FixedIp {
    pub subnet_id: String,
    #[serde(default)]
    pub ip_address: String,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct SecurityGroup {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    #[serde(default)]
    pub tags: Vec<String>,
    #[serde(default, rename = "security_group_rules")]
    pub rules: Vec<SecurityGroupRule>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct SecurityGroupRule {
    pub id: String,
    pub description: Option<String>,
    pub direction: String,
    pub ethertype: String,
    pub protocol: Option<String>,
    pub port_range_min: Option<u16>,
    pub port_range_max: Option<u16>,
    pub remote_ip_prefix: Option<String>,
    pub remote_group_id: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NeutronFloatingIp {
    pub id: String,
    pub description: Option<String>,
    #[serde(default)]
    pub tags: Vec<String>,
    pub port_id: Option<String>,
    #[serde(rename = "floating_ip_address")]
    pub address: String,
    #[serde(rename = "floating_network_id")]
    pub network_id: String,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NovaServerGroup {
    pub id: String,
    pub name: String,
    pub policies: Vec<String>,
    /// Ids of its servers.
    #[serde(default)]
    pub members: Vec<String>,
}

/// The size of a server.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Flavor {
    #[serde(alias = "original_name")]
    pub name: String,
    pub vcpus: u64,
    /// In MiB.
    pub ram: u64,
    /// In GiB.
    pub disk: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct Server {
    pub id: String,
    pub name: String,
    pub status: String,
    /// The server's project, and the user who created it.
    pub tenant_id: Option<String>,
    pub user_id: Option<String>,
    #[serde(rename = "OS-EXT-STS:task_state")]
    pub task_state: Option<String>,
    /// When the server first started; `None` if Nova could not build it.
    #[serde(rename = "OS-SRV-USG:launched_at")]
    pub launched_at: Option<String>,
    pub fault: Option<NovaFault>,
    #[serde(default)]
    pub flavor: Flavor,
    #[serde(rename = "OS-EXT-AZ:availability_zone")]
    pub zone: Option<String>,
    pub key_name: Option<String>,
    /// `None` if Nova has ignored the microversion.
    pub tags: Option<Vec<String>>,
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// Addresses by network name.
    #[serde(default)]
    pub addresses: BTreeMap<String, Vec<ServerAddress>>,
}

impl Server {
    /// Returns the server of a host. If there are several, prefers one that is not being deleted.
    pub fn of_host<'a>(servers: &'a [Server], host: &str) -> Option<&'a Server> {
        let own = |server: &&Server| server.metadata.get(mark::HOST).is_some_and(|name| name == host);
        let mut of_host: Vec<&Server> = servers.iter().filter(own).filter(|server| !server.is_gone()).collect();
        of_host.sort_by_key(|server| (server.is_leaving(), server.status != "ACTIVE", server.id.clone()));
        of_host.first().copied()
    }

    /// Returns whether the server is deleted. Some clouds still list deleted servers for a while.
    pub fn is_gone(&self) -> bool {
        matches!(self.status.as_str(), "DELETED" | "SOFT_DELETED")
    }

    pub fn is_leaving(&self) -> bool {
        self.task_state.as_deref() == Some("deleting")
    }

    /// Returns whether Nova could not build the server. It has no data, so it can be deleted.
    pub fn never_started(&self) -> bool {
        self.status == "ERROR" && self.launched_at.is_none()
    }

    /// Returns whether Nova accepts changes of the server's metadata and ports.
    pub fn accepts_changes(&self) -> bool {
        matches!(self.status.as_str(), "ACTIVE" | "SHUTOFF" | "PAUSED") && self.task_state.is_none()
    }

    /// Returns the value of a metadata key.
    pub fn recorded(&self, key: &str) -> Option<&str> {
        self.metadata.get(key).map(String::as_str)
    }

    /// Returns whether the server is running and usable.
    pub fn is_running(&self) -> bool {
        matches!(
            self.status.as_str(),
            "ACTIVE" | "REBOOT" | "HARD_REBOOT" | "PASSWORD" | "MIGRATING" | "VERIFY_RESIZE"
        ) && !self.is_leaving()
            && !self.is_stopping()
    }

    pub fn is_stopping(&self) -> bool {
        self.task_state.as_deref() == Some("powering-off")
    }

    /// Returns whether no login has worked yet. The first one replaces the host key.
    pub fn was_never_reached(&self) -> bool {
        self.recorded(mark::HOST_KEY).is_some() && self.recorded(mark::NEXT_HOST_KEY).is_none()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct NovaFault {
    pub message: String,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct ServerAddress {
    pub addr: String,
    pub version: u8,
    #[serde(rename = "OS-EXT-IPS:type")]
    pub kind: Option<String>,
}

impl Server {
    /// Returns the first address of this type and IP version.
    fn address(&self, floating: bool, version: u8) -> Option<&str> {
        let all = self.addresses.values().flatten();
        let mut fitting = all
            .filter(|address| address.version == version && (address.kind.as_deref() == Some("floating")) == floating);
        fitting.next().map(|address| address.addr.as_str())
    }

    pub fn floating_address(&self) -> Option<&str> {
        self.address(true, 4)
    }

    /// Returns the server's fixed address. Prefers IP `version`, or else returns the other version.
    pub fn fixed_address(&self, version: u8) -> Option<&str> {
        let other = if version == 6 { 4 } else { 6 };
        self.address(false, version).or_else(|| self.address(false, other))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn server_addresses_are_selected_by_type_and_ip_version() {
        let server: Server = serde_json::from_value(json!({
            "id": "s", "name": "dev-web-1", "status": "ACTIVE", "OS-EXT-STS:task_state": null,
            "OS-SRV-USG:launched_at": "2026-11-21T06:00:00", "metadata": {"hoist-host": "web-1"},
            "addresses": {"app": [
                {"addr": "fd00::5", "version": 6, "OS-EXT-IPS:type": "fixed"},
                {"addr": "10.20.0.5", "version": 4, "OS-EXT-IPS:type": "fixed"},
                {"addr": "198.51.100.7", "version": 4, "OS-EXT-IPS:type": "floating"}]}
        }))
        .unwrap();
        assert_eq!(server.floating_address(), Some("198.51.100.7"));
        assert_eq!(server.fixed_address(4), Some("10.20.0.5"));
        assert_eq!(server.fixed_address(6), Some("fd00::5"));
        let bare = Server::default();
        assert_eq!((bare.floating_address(), bare.fixed_address(4)), (None, None));
    }

    #[test]
    fn migrating_server_runs_and_one_that_powers_off_does_not() {
        let runs = |status: &str, task: &str| {
            Server {
                status: status.into(),
                task_state: Some(task.into()),
                ..Server::default()
            }
            .is_running()
        };
        assert!(runs("MIGRATING", "migrating") && runs("VERIFY_RESIZE", ""));
        assert!(!runs("ACTIVE", "powering-off"));
    }
}
