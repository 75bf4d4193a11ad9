//! Compares the pool's network, subnet and router with the file.

use serde_json::json;

use super::{ChangedFields, CloudComparison, sorted};
use crate::openstack::change::CloudAction;
use crate::openstack::cloud_spec::{NetworkSpec, RouterSpec, floating_from};
use crate::openstack::error::CloudError;
use crate::openstack::lookup::{external_network, network_name, network_of, own_subnet, router_of};
use crate::openstack::mark;
use crate::openstack::observed::{NeutronPort, NeutronRouter, NeutronSubnet};
use crate::openstack::resource_creator::{NETWORK, ROUTER, SUBNET};

impl<'a> CloudComparison<'a> {
    /// Returns whether the network leaves its router.
    pub(super) fn network(&mut self) -> Result<bool, CloudError> {
        let network = network_of(self.cloud_spec, self.observed)?;
        let NetworkSpec::New {
            name,
            cidr,
            dns,
            router,
        } = &self.cloud_spec.network
        else {
            // The file may name the network that another project of the pool has created.
            let id = network.map_or("", |network| &network.id);
            let interfaces = self
                .observed
                .ports
                .iter()
                .filter(|port| port.network_id == id && port.is_router_interface());
            self.needed
                .extend(interfaces.map(|port| port.device_id.as_str()).chain([id]));
            return Ok(false);
        };
        match network {
            None => self.add_shared(name, CloudAction::CreateNetwork, "missing"),
            Some(network) => {
                let mut changed = ChangedFields::of_name("network.name", &network.name, name);
                changed.enable("admin_state_up", network.admin_state_up);
                self.keep(NETWORK, &network.id, &network.name, changed);
            }
        }
        let subnet = network.and_then(|network| own_subnet(self.cloud_spec, self.observed, network));
        match subnet {
            None => {
                let action = CloudAction::CreateSubnet {
                    cidr: cidr.to_string(),
                    dns: dns.clone(),
                };
                self.add_shared(name, action, format!("missing ({cidr})"));
            }
            Some(subnet) if subnet.cidr != cidr.to_string() => {
                return Err(CloudError::fixed("network.cidr", &subnet.cidr, &cidr.to_string()));
            }
            Some(subnet) => {
                let mut changed = ChangedFields::of_name("network.name", &subnet.name, name);
                changed.compare(
                    "network.dns",
                    (&sorted(&subnet.dns_nameservers), &sorted(dns)),
                    "dns_nameservers",
                    dns.clone(),
                );
                changed.enable("enable_dhcp", subnet.enable_dhcp);
                self.keep(SUBNET, &subnet.id, &subnet.name, changed);
            }
        }
        let found = router_of(self.cloud_spec, self.observed)?;
        let name = self.router(router, found)?;
        Ok(self.interfaces(name, found, subnet))
    }

    /// Returns the name that the router has after the changes; `None` if there is no router.
    fn router(
        &mut self,
        wanted: &'a RouterSpec,
        found: Option<&'a NeutronRouter>,
    ) -> Result<Option<&'a str>, CloudError> {
        let gateway = found
            .and_then(|router| router.gateway.as_ref())
            .map_or("", |gateway| &gateway.network_id);
        let RouterSpec::New { name, external } = wanted else {
            self.check_floating_ips(gateway)?;
            self.needed.extend(found.map(|router| router.id.as_str()));
            return Ok(found.map(|router| router.name.as_str()));
        };
        // If the file leaves the choice to Hoist, a further external network changes nothing.
        let external = match external {
            None if !gateway.is_empty() => gateway,
            named => &external_network(self.observed, named.as_ref())?.id,
        };
        self.check_floating_ips(external)?;
        let names = (
            network_name(self.observed, gateway),
            network_name(self.observed, external),
        );
        match found {
            None => {
                let action = CloudAction::CreateRouter {
                    external: external.to_owned(),
                };
                self.add_shared(name, action, format!("missing (external network `{}`)", names.1));
            }
            Some(router) => {
                let mut changed = ChangedFields::of_name("network.router.name", &router.name, name);
                changed.compare(
                    "network.router.external",
                    names,
                    "external_gateway_info",
                    json!({"network_id": external}),
                );
                changed.enable("admin_state_up", router.admin_state_up);
                self.keep(ROUTER, &router.id, &router.name, changed);
            }
        }
        Ok(Some(name))
    }

    /// Fails if floating IPs come from another network than that of the router's gateway.
    fn check_floating_ips(&self, gateway: &str) -> Result<(), CloudError> {
        for (group, settings) in &self.cloud_spec.groups {
            if let Some(from) = floating_from(settings)
                && external_network(self.observed, Some(from))?.id != gateway
            {
                return Err(CloudError::Settings {
                    group: group.clone(),
                    message: format!("`floating_ip` needs a router whose external network is `{from}`"),
                    hint: format!("set `router: {{external: {from}}}` under `network`, or change `floating_ip`"),
                });
            }
        }
        Ok(())
    }

    /// Connects the subnet to its router. Returns whether it has to leave another one first.
    fn interfaces(
        &mut self,
        name: Option<&str>,
        router: Option<&NeutronRouter>,
        subnet: Option<&NeutronSubnet>,
    ) -> bool {
        let (pool, observed) = (&self.cloud_spec.pool, self.observed);
        let on_subnet = |port: &&NeutronPort| {
            port.fixed_ips
                .iter()
                .any(|address| subnet.is_some_and(|subnet| subnet.id == address.subnet_id))
        };
        let (mut connected, mut leaves) = (false, false);
        for port in observed.ports.iter().filter(on_subnet) {
            let Some(other) = observed.routers.iter().find(|other| other.id == port.device_id) else {
                continue;
            };
            if Some(other) == router {
                connected = true;
            } else if port.is_router_interface() && (mark::is_of_pool(port, pool) || mark::is_of_pool(other, pool)) {
                let action = CloudAction::DisconnectRouter {
                    router: other.id.clone(),
                    port: port.id.clone(),
                };
                self.add_shared(
                    &other.name,
                    action,
                    format!("network.router: {} → {}", other.name, name.unwrap_or("false")),
                );
                leaves = true;
            }
        }
        if let (Some(name), false) = (name, connected) {
            self.add_shared(name, CloudAction::ConnectRouter, "missing");
        }
        leaves
    }
}
