//! Lists, creates, connects and removes the networks of one engine. Managers list all networks of
//! their cluster too.

use std::time::Duration;

use bollard::query_parameters::ListNetworksOptions;
use hoist_compose::model::Cidr;

use crate::error::EngineError;
use crate::models;
use crate::state::observation::{ObservedNetwork, ObservedService};
use crate::transport::connection::Engine;
use crate::transport::request::filters;
use crate::transport::retry::{RetryPolicy, retry};

/// The driver option with the MTU of a network. For an overlay network, it is the MTU of the hosts'
/// network: the engine subtracts the headers.
pub const MTU_OPTION: &str = "com.docker.network.driver.mtu";
/// The value that engines assume without [`MTU_OPTION`], in bytes.
pub const DEFAULT_MTU: u32 = 1500;
/// The bridge through which containers of overlay networks reach the outside.
pub const GATEWAY_BRIDGE: &str = "docker_gwbridge";

/// How long to repeat an incomplete list. After an election, managers know the new leader within a
/// second.
const INCOMPLETE: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(500),
    longest: Duration::from_millis(500),
    attempts: 6,
    limit: Duration::from_secs(5),
};

/// Why the networks of a cluster cannot be returned.
enum ListFailure {
    /// Networks of services are missing.
    Incomplete(Vec<ObservedNetwork>),
    Engine(EngineError),
}

impl ObservedNetwork {
    /// Returns the value of [`MTU_OPTION`].
    pub fn mtu(&self) -> Option<u32> {
        let mtu = self.definition.options.as_ref()?.get(MTU_OPTION)?.parse().ok();
        // Engines read 0 as their default.
        mtu.filter(|mtu| *mtu > 0)
    }

    /// Returns whether this is the network of Swarm's routing mesh.
    pub fn is_ingress(&self) -> bool {
        self.definition.ingress == Some(true)
    }

    /// Returns the IPv4 and IPv6 subnets.
    pub fn subnets(&self) -> impl Iterator<Item = Cidr> + '_ {
        let pools = (self.definition.ipam.iter()).flat_map(|ipam| ipam.config.iter().flatten());
        pools.filter_map(|pool| Cidr::parse(pool.subnet.as_deref()?))
    }
}

impl Engine {
    /// Lists the networks of the cluster. The engine must be a manager. `services` are services that
    /// exist in the cluster.
    ///
    /// A manager that cannot ask the leader lists only the networks that its engine uses, without an
    /// error (*moby, `network_routes.go`*). So a list without the networks of the services is
    /// repeated for some seconds.
    pub(crate) async fn cluster_networks(
        &self,
        services: &[ObservedService],
    ) -> Result<Vec<ObservedNetwork>, EngineError> {
        let list = || async {
            let mut networks = self.networks(&[]).await.map_err(ListFailure::Engine)?;
            networks.retain(|network| network.host.is_none());
            let is_listed = |used: &str| {
                let mut networks = networks.iter();
                networks.any(|network| network.id == used || network.name == used)
            };
            match services.iter().flat_map(ObservedService::networks).all(is_listed) {
                true => Ok(networks),
                false => Err(ListFailure::Incomplete(networks)),
            }
        };
        let is_incomplete = |failure: &ListFailure| matches!(failure, ListFailure::Incomplete(_));
        match retry(INCOMPLETE, is_incomplete, list).await {
            Ok(networks) | Err(ListFailure::Incomplete(networks)) => Ok(networks),
            Err(ListFailure::Engine(error)) => Err(error),
        }
    }

    /// Lists networks that have all these labels, each `key` or `key=value`. Only a manager lists
    /// all cluster networks (`host` is `None`). A worker lists those that it uses.
    pub async fn networks(&self, labels: &[&str]) -> Result<Vec<ObservedNetwork>, EngineError> {
        let options = ListNetworksOptions {
            filters: Some(filters(&[("label", labels)])),
        };
        let listed = self
            .docker
            .list_networks(Some(options))
            .await
            .map_err(self.failed("list networks"))?;
        Ok(listed
            .into_iter()
            .map(|network| ObservedNetwork {
                id: network.id.unwrap_or_default(),
                name: network.name.clone().unwrap_or_default(),
                host: (network.scope.as_deref() != Some("swarm")).then(|| self.name.clone()),
                driver: network.driver.clone().unwrap_or_default(),
                labels: network.labels.clone().unwrap_or_default().into_iter().collect(),
                definition: Box::new(models::NetworkCreateRequest {
                    name: network.name.unwrap_or_default(),
                    driver: network.driver,
                    scope: network.scope,
                    internal: network.internal,
                    attachable: network.attachable,
                    ingress: network.ingress,
                    config_only: network.config_only,
                    config_from: network.config_from,
                    ipam: network.ipam,
                    enable_ipv4: network.enable_ipv4,
                    enable_ipv6: network.enable_ipv6,
                    options: network.options,
                    labels: network.labels,
                }),
            })
            .collect())
    }

    /// Creates a network and returns its id. The engine accepts several networks with the same
    /// name; the caller must avoid duplicates.
    pub async fn create_network(&self, network: models::NetworkCreateRequest) -> Result<String, EngineError> {
        let action = format!("create network `{}`", network.name);
        let created = self.docker.create_network(network).await.map_err(self.failed(action))?;
        Ok(created.id)
    }

    /// Removes a network, by id or name. Fails while containers are connected to it.
    pub async fn remove_network(&self, network: &str) -> Result<(), EngineError> {
        self.docker
            .remove_network(network)
            .await
            .map_err(self.failed(format!("remove network `{network}`")))
    }

    /// Returns the engine's details of a network: its driver, address ranges and containers.
    pub async fn inspect_network(&self, network: &str) -> Result<models::NetworkInspect, EngineError> {
        self.docker
            .inspect_network(network, None)
            .await
            .map_err(self.failed(format!("inspect network `{network}`")))
    }

    /// Connects a container to a network. `endpoint` contains its aliases and addresses there.
    pub async fn connect_network(
        &self,
        network: &str,
        container: &str,
        endpoint: models::EndpointSettings,
    ) -> Result<(), EngineError> {
        let request = models::NetworkConnectRequest {
            container: container.to_owned(),
            endpoint_config: Some(endpoint),
        };
        self.docker
            .connect_network(network, request)
            .await
            .map_err(self.failed(format!("connect container `{container}` to network `{network}`")))
    }

    /// Disconnects a container from a network. `force` includes containers that no longer exist.
    pub async fn disconnect_network(&self, network: &str, container: &str, force: bool) -> Result<(), EngineError> {
        let request = models::NetworkDisconnectRequest {
            container: container.to_owned(),
            force: Some(force),
        };
        self.docker
            .disconnect_network(network, request)
            .await
            .map_err(self.failed(format!("disconnect container `{container}` from network `{network}`")))
    }
}
