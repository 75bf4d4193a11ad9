//! Creates, repairs and removes the balancer itself, its network and its floating IP.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use super::pass::{BALANCER, PROVIDER, Pass, Wanted, text};
use crate::ResourceAction::{Change, Create, Remove};
use crate::openstack::cloud_spec::{NetworkSpec, RouterSpec, named};
use crate::openstack::difference::UNUSED;
use crate::openstack::lookup::{external_network, network_name, network_of};
use crate::openstack::observed::{NeutronFloatingIp, NeutronPort, ObservedCloud, Tagged};
use crate::openstack::request::{CloudRequest, CloudService};
use crate::openstack::resource_creator::{FLOATING_IP, NETWORK, NeutronType, SUBNET, fields};
use crate::openstack::{CloudError, mark};
use hoist_compose::model::{CloudName, LoadBalancer, NamedBy, PoolAddress};

/// This provider translates packets. The others are names of the amphora provider, which is a proxy.
pub(super) const OVN: &str = "ovn";
const PROVIDERS: [&str; 4] = ["amphora", "amphorav2", "octavia", OVN];

fn refusal(message: String, hint: &str) -> CloudError {
    CloudError::Configuration {
        message,
        hint: hint.to_owned(),
    }
}

fn interfaces<'a>(cloud: &'a ObservedCloud, network: &str) -> Vec<&'a NeutronPort> {
    cloud
        .ports
        .iter()
        .filter(|port| port.network_id == network && port.is_router_interface())
        .collect()
}

impl Pass<'_> {
    fn own<'c, T: Tagged>(&self, all: &'c [T]) -> Vec<&'c T> {
        all.iter()
            .filter(|one| mark::balancer_of(*one) == Some(&self.cloud_spec.pool))
            .collect()
    }

    fn has_octavia(&self) -> bool {
        self.creator.session.endpoint(CloudService::LoadBalancer).is_ok()
    }

    pub(super) async fn frame(&mut self, wanted: &LoadBalancer, cloud: &ObservedCloud) -> Result<(), CloudError> {
        if !self.has_octavia() {
            let message = "the cloud has no Octavia in this region, which `x-pool.address` needs";
            return Err(refusal(
                message.into(),
                "remove `address`, and give the site's name a DNS record for each host",
            ));
        }
        let all = self.balancers().await?;
        let (external, address) = self.find_address(wanted, cloud, &all)?;
        let (router, subnet_of_hosts) = self.router(cloud, external)?;
        // One that has failed later may still serve.
        let never_worked = |own: &Value| own["provisioning_status"] == "ERROR" && own["listeners"][0].is_null();
        let found = all
            .iter()
            .find(|own| !never_worked(own) && own["provisioning_status"] != "PENDING_DELETE");
        let provider = match found {
            Some(found) => text(found, "provider"),
            None => self.provider().await?,
        };
        for other in &all {
            if Some(other) != found {
                self.remove_balancer(other, "left over from a failed creation").await?;
            }
        }
        let subnet = match provider {
            OVN => subnet_of_hosts.to_owned(),
            _ => self.network(wanted, cloud, router).await?,
        };
        let pool = &self.cloud_spec.pool;
        let balancer = Wanted {
            kind: BALANCER,
            path: BALANCER.many,
            name: &mark::shared_resource(pool, None),
            fixed: json!({"description": mark::of_balancer(pool), "provider": provider, "vip_subnet_id": subnet}),
            settings: json!({}),
        };
        self.balancer = found.cloned().unwrap_or_default();
        // Its port exists at once. The balancer itself boots along with the hosts.
        self.balancer = self.ensure(found, balancer).await?;
        self.attach(wanted, cloud, external, address).await
    }

    async fn provider(&self) -> Result<&'static str, CloudError> {
        let offered = self.list(PROVIDER, PROVIDER.many).await?;
        let offered = Vec::from_iter(offered.iter().map(|own| text(own, "name")));
        PROVIDERS
            .into_iter()
            .find(|known| offered.contains(known))
            .ok_or_else(|| {
                let message = format!(
                    "Hoist knows Octavia's providers amphora and ovn, but the cloud has: {}",
                    offered.join(", ")
                );
                refusal(
                    message,
                    "remove `address`, create a balancer yourself, and list it in `x-pool.ingress.trusted_proxies`",
                )
            })
    }

    /// Returns the id of the external network, and the floating IP if it exists.
    fn find_address<'c>(
        &self,
        wanted: &LoadBalancer,
        cloud: &'c ObservedCloud,
        balancers: &[Value],
    ) -> Result<(&'c str, Option<&'c NeutronFloatingIp>), CloudError> {
        let name = CloudName {
            text: wanted.floating_ip.clone(),
            by: NamedBy::Either,
        };
        let is_attached = |own: &NeutronFloatingIp| {
            balancers
                .iter()
                .any(|one| own.port_id.as_deref() == Some(text(one, "vip_port_id")))
        };
        let (external, address) = if name.text.parse::<Ipv4Addr>().is_ok() {
            let found = named(&cloud.floating_ips, &name, "floating IP", |own| (&own.id, &own.address))?;
            (&found.network_id, Some(found))
        } else {
            let id = &external_network(cloud, Some(&name))?.id;
            let attached = cloud.floating_ips.iter().filter(|own| is_attached(own));
            (
                id,
                attached
                    .chain(self.own(&cloud.floating_ips))
                    .find(|own| own.network_id == *id),
            )
        };
        match address
            .filter(|own| own.port_id.is_some() && !is_attached(own) || self.cloud_spec.names_address(&own.address))
        {
            None => Ok((external, address)),
            Some(NeutronFloatingIp { address, .. }) => Err(refusal(
                format!("floating IP `{address}` of the load balancer is in use for another port"),
                &format!(
                    "name another one; or remove it from `addresses` of the hosts, and run `openstack floating ip unset --port {address}`"
                ),
            )),
        }
    }

    /// Returns the ids of the router between the hosts and the external network, and of the hosts' subnet. They
    /// are empty in a plan that creates the router.
    fn router<'c>(&self, cloud: &'c ObservedCloud, external: &str) -> Result<(&'c str, &'c str), CloudError> {
        let network = network_of(self.cloud_spec, cloud)?.map_or("", |own| &own.id);
        let subnet = match &self.cloud_spec.network {
            NetworkSpec::Existing { subnet: Some(name), .. } => {
                Some(named(&cloud.subnets, name, "subnet", |own| (&own.id, &own.name))?)
            }
            _ => None,
        };
        let found = interfaces(cloud, network).into_iter().find_map(|port| {
            let router = cloud.routers.iter().find(|own| own.id == port.device_id)?;
            let address = port
                .fixed_ips
                .iter()
                .find(|own| own.ip_address.contains('.') && subnet.is_none_or(|named| named.id == own.subnet_id))?;
            (router.gateway.as_ref()?.network_id == external).then_some((&*router.id, &*address.subnet_id))
        });
        let is_planned =
            matches!(&self.cloud_spec.network, NetworkSpec::New { router, .. } if *router != RouterSpec::None);
        found
            .or((is_planned && !self.is_real()).then_some(("", "")))
            .ok_or_else(|| {
                let external = network_name(cloud, external);
                refusal(
                    format!(
                        "the load balancer needs a router of this project between the hosts' network and `{external}`"
                    ),
                    &format!("let Hoist create both: `network: {{name: app, router: {{external: {external}}}}}`"),
                )
            })
    }

    /// Returns the id of the proxy's own subnet. Its addresses change, so the listeners trust the whole subnet. If
    /// that were the hosts', any container could state a client's address.
    async fn network(
        &mut self,
        wanted: &LoadBalancer,
        cloud: &ObservedCloud,
        router: &str,
    ) -> Result<String, CloudError> {
        let name = &format!("{}-balancer", self.cloud_spec.pool);
        let subnet = self.own(&cloud.subnets).pop();
        let network = match subnet
            .map(|own| &own.network_id)
            .or(self.own(&cloud.networks).pop().map(|own| &own.id))
        {
            Some(id) => id.clone(),
            None => self.create(NETWORK, name, json!({"name": name})).await?,
        };
        let body = json!({"name": name, "network_id": network, "ip_version": 4, "cidr": wanted.subnet.to_string()});
        let subnet = match subnet {
            Some(found) => found.id.clone(),
            None => self.create(SUBNET, name, body).await?,
        };
        if interfaces(cloud, &network).is_empty() {
            if self.is_real() {
                let (path, body) = (
                    format!("routers/{router}/add_router_interface"),
                    json!({"subnet_id": subnet}),
                );
                let request = CloudRequest::put(CloudService::Network, path, body, format!("connect network `{name}`"));
                match self.creator.session.call(&request).await {
                    // The answer to an earlier attempt was lost.
                    Err(CloudError::Refused { message, .. }) if message.contains("already") => {}
                    outcome => drop(outcome?),
                }
            }
            self.note(Create, "router interface", name, "missing");
        }
        Ok(subnet)
    }

    async fn attach(
        &mut self,
        wanted: &LoadBalancer,
        cloud: &ObservedCloud,
        external: &str,
        address: Option<&NeutronFloatingIp>,
    ) -> Result<(), CloudError> {
        let port = text(&self.balancer, "vip_port_id").to_owned();
        for other in &cloud.floating_ips {
            if Some(other) != address && other.port_id.as_ref() == Some(&port) {
                self.update(other, json!({"port_id": null}), "leaves the load balancer")
                    .await?;
            }
        }
        if let Some(address) = address {
            let is_marked = mark::balancer_of(address).is_some() || mark::is_of_pool(address, &self.cloud_spec.pool);
            if is_marked && address.address == wanted.floating_ip {
                self.update(
                    address,
                    json!({"description": ""}),
                    "the file names it, so it is never released",
                )
                .await?;
            }
            if address.port_id.as_ref() != Some(&port) {
                self.update(address, json!({"port_id": port}), "not attached to the load balancer")
                    .await?;
            }
        } else {
            let name = mark::shared_resource(&self.cloud_spec.pool, None);
            self.create(
                FLOATING_IP,
                &name,
                json!({"floating_network_id": external, "port_id": port}),
            )
            .await?;
        }
        self.release(cloud, address.map(|own| &own.address), &[port], UNUSED)
            .await
    }

    /// Releases the balancer's floating IPs that are free or on these ports, but `kept`.
    async fn release(
        &mut self,
        cloud: &ObservedCloud,
        kept: Option<&String>,
        ports: &[String],
        why: &str,
    ) -> Result<(), CloudError> {
        for address in self.own(&cloud.floating_ips) {
            if Some(&address.address) != kept && address.port_id.as_ref().is_none_or(|port| ports.contains(port)) {
                self.delete(FLOATING_IP, &address.id, &address.address, why).await?;
            }
        }
        Ok(())
    }

    async fn remove_balancer(&mut self, found: &Value, why: &str) -> Result<(), CloudError> {
        self.balancer = found.clone();
        self.remove(BALANCER, BALANCER.many, found, why).await
    }

    pub(super) async fn remove_frame(&mut self, cloud: &ObservedCloud, why: &str) -> Result<(), CloudError> {
        let mut ports = Vec::new();
        if self.has_octavia() {
            for found in self.balancers().await? {
                ports.push(text(&found, "vip_port_id").to_owned());
                self.remove_balancer(&found, why).await?;
            }
        }
        let named = match &self.cloud_spec.address {
            PoolAddress::Balancer(own) => Some(&own.floating_ip),
            _ => None,
        };
        self.release(cloud, named, &ports, why).await?;
        for network in self.own(&cloud.networks) {
            for port in interfaces(cloud, &network.id) {
                if self.is_real() {
                    self.creator.disconnect_router(&port.device_id, &port.id).await?;
                }
                self.note(Remove, "router interface", &network.name, why);
            }
            self.delete(NETWORK, &network.id, &network.name, why).await?;
        }
        Ok(())
    }

    /// Returns the id of a new resource of Neutron.
    async fn create(&mut self, kind: NeutronType, name: &str, mut body: Value) -> Result<String, CloudError> {
        body["description"] = mark::of_balancer(&self.cloud_spec.pool).into();
        if self.is_real() {
            body = self.creator.create(kind, name, fields(body), &[]).await?;
        }
        self.note(Create, kind.words, name, "missing");
        Ok(text(&body, "id").to_owned())
    }

    async fn update(&mut self, address: &NeutronFloatingIp, fields: Value, why: &str) -> Result<(), CloudError> {
        if self.is_real() {
            self.creator
                .update(FLOATING_IP, &address.id, &address.address, &fields)
                .await?;
        }
        self.note(Change, FLOATING_IP.words, &address.address, why);
        Ok(())
    }

    async fn delete(&mut self, kind: NeutronType, id: &str, name: &str, why: &str) -> Result<(), CloudError> {
        if self.is_real() {
            self.creator.remove(kind, id).await?;
        }
        self.note(Remove, kind.words, name, why);
        Ok(())
    }
}
