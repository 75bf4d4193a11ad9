//! Plans the creation, repair and removal of the balancer itself, its network and its floating IP.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use super::plan_builder::{BALANCER, BalancerPlanBuilder, OVN, Service, Wanted, has_failed, text};
use crate::ResourceAction::{Change, Create, Remove};
use crate::openstack::cloud_spec::{NetworkSpec, RouterSpec, named};
use crate::openstack::difference::UNUSED;
use crate::openstack::lookup::{external_network, network_name, network_of};
use crate::openstack::observed::{NeutronFloatingIp, NeutronPort, ObservedCloud, Tagged};
use crate::openstack::resource_creator::{FLOATING_IP, NETWORK, NeutronType, SUBNET};
use crate::openstack::{CloudError, mark};
use hoist_compose::model::{CloudName, LoadBalancer, NamedBy, PoolAddress};

const PROVIDERS: [&str; 4] = ["amphora", "amphorav2", "octavia", OVN];

/// What Octavia has for the pool.
#[derive(Default)]
pub(super) struct ObservedFrame {
    /// The one in use comes first.
    pub balancers: Vec<Value>,
    pub providers: Vec<Value>,
    pub flavors: Vec<Value>,
}

pub(super) fn refusal(message: String, hint: &str) -> CloudError {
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

/// Returns `None` if it is left to the cloud.
fn new_provider<'a>(wanted: Option<&'a str>, offered: &'a [Value]) -> Result<Option<&'a str>, CloudError> {
    let offered = Vec::from_iter(offered.iter().map(|own| text(own, "name")));
    match (wanted, &offered[..]) {
        (Some(name), _) if !offered.contains(&name) => Err(CloudError::Missing {
            kind: "balancer provider",
            name: name.to_owned(),
            known: offered.into_iter().map(str::to_owned).collect(),
        }),
        (None, [only]) => Ok(Some(only)),
        _ => Ok(wanted),
    }
}

impl BalancerPlanBuilder<'_> {
    fn own<'c, T: Tagged>(&self, all: &'c [T]) -> Vec<&'c T> {
        all.iter()
            .filter(|one| mark::balancer_of(*one) == Some(&self.cloud_spec.pool))
            .collect()
    }

    /// `foresees`: the hosts' network and router may be yet to come.
    pub(super) fn frame(
        &mut self,
        wanted: &LoadBalancer,
        observed: &ObservedFrame,
        cloud: &ObservedCloud,
        foresees: bool,
    ) -> Result<(), CloudError> {
        let all = &observed.balancers;
        let (external, address) = self.find_address(wanted, cloud, all)?;
        let (router, subnet_of_hosts) = self.router(cloud, external, foresees)?;
        let flavor = wanted.flavor.clone().map(|text| CloudName {
            text,
            by: NamedBy::Either,
        });
        let flavors = Vec::from_iter(
            observed
                .flavors
                .iter()
                .map(|own| [text(own, "id"), text(own, "name")].map(str::to_owned)),
        );
        let flavor = flavor.map(|name| named(&flavors, &name, "balancer flavor", |[id, name]| (id, name)));
        let flavor = flavor.transpose()?.map(|[id, _]| id);
        let differs = |own: &Value| {
            let fields = [("provider", wanted.provider.as_ref()), ("flavor_id", flavor)];
            fields
                .into_iter()
                .any(|(key, value)| value.is_some_and(|value| own[key] != *value))
        };
        // No call tells the cloud's default provider, so a new balancer first gets the network that a proxy needs.
        let is_on_own_subnet = |own: &Value| {
            self.own(&cloud.subnets)
                .iter()
                .any(|one| own["vip_subnet_id"] == one.id)
        };
        let misplaced = all.iter().find(|own| own["provider"] == OVN && is_on_own_subnet(own));
        let why_removed = |own: &Value| match text(own, "provisioning_status") {
            "PENDING_DELETE" => Some("its removal was interrupted"),
            // One that has failed later may still serve.
            _ if !own["listeners"][0].is_null() => None,
            _ if has_failed(own) => Some("left over from a failed creation"),
            _ if Some(own) == misplaced => Some("OVN needs the network of the hosts"),
            _ => differs(own).then_some("it has another provider or flavor"),
        };
        let found = all.iter().find(|own| why_removed(own).is_none());
        if found.is_some_and(differs) {
            return Err(refusal(
                "`provider` and `flavor` of the load balancer cannot change".into(),
                "keep them; or name the balancer's address as its `floating_ip`, so that it stays, and apply \
                 `address: false` first",
            ));
        }
        let provider = match found {
            Some(found) => Some(text(found, "provider")),
            None => new_provider(
                wanted.provider.as_deref().or(misplaced.map(|_| OVN)),
                &observed.providers,
            )?,
        };
        if let Some(unknown) = provider.filter(|name| !PROVIDERS.contains(name)) {
            return Err(refusal(
                format!("Hoist knows Octavia's providers amphora and ovn, but the load balancer has `{unknown}`"),
                "set `provider` to one of them; or remove `address`, create a balancer yourself, and list it in \
                 `x-pool.ingress.trusted_proxies`",
            ));
        }
        let second =
            |own: &Value| (Some(own) != found).then(|| why_removed(own).unwrap_or("left over from a lost answer"));
        self.prune(BALANCER, BALANCER.many, all, second);
        let subnet = if provider == Some(OVN) {
            self.remove_network(cloud, UNUSED);
            subnet_of_hosts.to_owned()
        } else {
            self.network(wanted, cloud, router)
        };
        let pool = &self.cloud_spec.pool;
        let balancer = Wanted {
            kind: BALANCER,
            path: BALANCER.many,
            name: &mark::shared_resource(pool, None),
            fixed: json!({
                "description": mark::of_balancer(pool), "provider": provider, "flavor_id": flavor, "vip_subnet_id": subnet,
            }),
            settings: json!({}),
        };
        self.balancer = found.cloned().unwrap_or_default();
        self.balancer = self.ensure(found, balancer);
        self.attach(wanted, cloud, external, address);
        Ok(())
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
    fn router<'c>(
        &self,
        cloud: &'c ObservedCloud,
        external: &str,
        foresees: bool,
    ) -> Result<(&'c str, &'c str), CloudError> {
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
        found.or((is_planned && foresees).then_some(("", ""))).ok_or_else(|| {
            let external = network_name(cloud, external);
            refusal(
                format!("the load balancer needs a router of this project between the hosts' network and `{external}`"),
                &format!("let Hoist create both: `network: {{name: app, router: {{external: {external}}}}}`"),
            )
        })
    }

    /// Returns the id of the proxy's own subnet. Its addresses change, so the listeners trust the whole subnet. If
    /// that were the hosts', any container could state a client's address.
    fn network(&mut self, wanted: &LoadBalancer, cloud: &ObservedCloud, router: &str) -> String {
        let name = &format!("{}-balancer", self.cloud_spec.pool);
        let subnet = self.own(&cloud.subnets).pop();
        let network = subnet.map(|own| &own.network_id);
        let network = match network.or(self.own(&cloud.networks).pop().map(|own| &own.id)) {
            Some(id) => id.clone(),
            None => self.create(NETWORK, name, json!({"name": name})),
        };
        let body = json!({"name": name, "network_id": network, "ip_version": 4, "cidr": wanted.subnet.to_string()});
        let subnet = match subnet {
            Some(found) => found.id.clone(),
            None => self.create(SUBNET, name, body),
        };
        if interfaces(cloud, &network).is_empty() {
            self.add(
                Create,
                Service::RouterInterface,
                [name, router, "missing"],
                json!({"subnet_id": subnet}),
            );
        }
        subnet
    }

    fn attach(
        &mut self,
        wanted: &LoadBalancer,
        cloud: &ObservedCloud,
        external: &str,
        address: Option<&NeutronFloatingIp>,
    ) {
        let port = text(&self.balancer, "vip_port_id").to_owned();
        for other in &cloud.floating_ips {
            if Some(other) != address && other.port_id.as_ref() == Some(&port) {
                self.update(other, json!({"port_id": null}), "leaves the load balancer");
            }
        }
        if let Some(address) = address {
            let is_marked = mark::balancer_of(address).is_some() || mark::is_of_pool(address, &self.cloud_spec.pool);
            if is_marked && address.address == wanted.floating_ip {
                self.update(
                    address,
                    json!({"description": ""}),
                    "the file names it, so it is never released",
                );
            }
            if address.port_id.as_ref() != Some(&port) {
                self.update(address, json!({"port_id": port}), "not attached to the load balancer");
            }
        } else {
            let name = mark::shared_resource(&self.cloud_spec.pool, None);
            self.create(
                FLOATING_IP,
                &name,
                json!({"floating_network_id": external, "port_id": port}),
            );
        }
        self.release(cloud, address.map(|own| &own.address), &[&port], UNUSED);
    }

    /// Releases the balancer's floating IPs that are free or on these ports, but `kept`.
    fn release(&mut self, cloud: &ObservedCloud, kept: Option<&String>, ports: &[&str], why: &str) {
        for own in self.own(&cloud.floating_ips) {
            if Some(&own.address) != kept && own.port_id.as_deref().is_none_or(|port| ports.contains(&port)) {
                self.add(
                    Remove,
                    Service::Neutron(FLOATING_IP),
                    [&own.address, &own.id, why],
                    Value::Null,
                );
            }
        }
    }

    pub(super) fn remove_frame(&mut self, balancers: &[Value], cloud: &ObservedCloud, why: &'static str) {
        self.prune(BALANCER, BALANCER.many, balancers, |_| Some(why));
        let named = match &self.cloud_spec.address {
            PoolAddress::Balancer(own) => Some(&own.floating_ip),
            _ => None,
        };
        let ports = Vec::from_iter(balancers.iter().map(|own| text(own, "vip_port_id")));
        self.release(cloud, named, &ports, why);
        self.remove_network(cloud, why);
    }

    fn remove_network(&mut self, cloud: &ObservedCloud, why: &str) {
        for own in self.own(&cloud.networks) {
            for port in interfaces(cloud, &own.id) {
                self.add(
                    Remove,
                    Service::RouterInterface,
                    [&own.name, &port.device_id, why],
                    json!({"port_id": port.id}),
                );
            }
            self.add(
                Remove,
                Service::Neutron(NETWORK),
                [&own.name, &own.id, why],
                Value::Null,
            );
        }
    }

    /// Returns what stands for the id of a new resource of Neutron.
    fn create(&mut self, kind: NeutronType, name: &str, mut body: Value) -> String {
        body["description"] = mark::of_balancer(&self.cloud_spec.pool).into();
        text(
            &self.add(Create, Service::Neutron(kind), [name, "", "missing"], body),
            "id",
        )
        .to_owned()
    }

    fn update(&mut self, own: &NeutronFloatingIp, fields: Value, why: &str) {
        self.add(
            Change,
            Service::Neutron(FLOATING_IP),
            [&own.address, &own.id, why],
            fields,
        );
    }
}
