//! The networks over which the hosts of a relay reach each other.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use crate::error::{EngineError, cause_chain};
use crate::models;
use crate::state::labels;
use crate::state::observation::ObservedNode;
use crate::transport::connection::Engine;

/// How long the hosts' own network is not tried again after a failure.
const AVOIDED: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::copy::transfer) enum RelayNetwork {
    /// The hosts' own network. A relay starts quickly, but a firewall may block its port.
    OfHosts,
    /// An overlay network for this relay. It needs only the ports of Swarm, and some seconds.
    Overlay,
}

impl RelayNetwork {
    /// Returns the time limit for the connections between the hosts.
    pub(super) fn connect_limit(self) -> Duration {
        Duration::from_secs(match self {
            RelayNetwork::OfHosts => 3,
            RelayNetwork::Overlay => 20,
        })
    }
}

/// A file whose time tells when a relay last failed to start on the hosts' own network. Without it,
/// each transfer to a pool with a firewall would wait for that failure.
#[derive(Debug, Clone)]
pub struct BlockedRecord(pub PathBuf);

impl BlockedRecord {
    pub(in crate::copy::transfer) fn is_recent(&self) -> bool {
        let changed = self.0.metadata().and_then(|file| file.modified());
        changed.is_ok_and(|changed| changed.elapsed().is_ok_and(|age| age < AVOIDED))
    }

    pub(in crate::copy::transfer) fn write(&self, reason: &str) {
        if let Err(error) = std::fs::write(&self.0, format!("{reason}\n")) {
            tracing::debug!(%error, "the next transfer tries the hosts' network again");
        }
    }
}

/// Returns the addresses that the hosts use in their cluster.
pub(super) async fn host_addresses(manager: &Engine, hosts: &[&Engine]) -> Result<Vec<String>, String> {
    let nodes = manager.nodes().await.map_err(|error| cause_chain(&error))?;
    let address = |host: &&Engine| {
        let address = ObservedNode::of_host(&nodes, &host.name).and_then(|node| node.address.parse().ok());
        let address = address.filter(|address: &Ipv4Addr| !address.is_unspecified());
        let missing = || format!("the cluster knows no IPv4 address of {}", host.name);
        address.map(|address| address.to_string()).ok_or_else(missing)
    };
    hosts.iter().map(address).collect()
}

pub(super) async fn create_overlay(manager: &Engine, name: &str) -> Result<(), EngineError> {
    let network = models::NetworkCreateRequest {
        name: name.to_owned(),
        driver: Some("overlay".into()),
        attachable: Some(true),
        internal: Some(true),
        // With the header of VXLAN, packets still fit into the networks of clouds and VPNs.
        options: Some([("com.docker.network.driver.mtu".into(), "1350".into())].into()),
        labels: Some([(labels::RELAY.into(), "true".into())].into()),
        ..Default::default()
    };
    manager.create_network(network).await.map(drop)
}

/// Returns the address of a running container in its only network.
pub(super) async fn container_address(host: &Engine, container: &str) -> Result<String, EngineError> {
    let settings = host.inspect_container(container).await?.network_settings;
    let networks = settings.and_then(|settings| settings.networks).unwrap_or_default();
    let address = networks.into_values().find_map(|network| network.ip_address);
    Ok(address.unwrap_or_default())
}
