//! Overlay networks of the cluster.

use serde_json::{Value, json};

use crate::call::Refusal;
use crate::fields::Fields;
use crate::state::State;
use crate::state::containers::SimulatedContainer;
use crate::state::identity::find;
use crate::state::networks::{SimulatedNetwork, Subnet4, of_configuration};

/// The identifier of the first network's VXLAN.
const FIRST_VXLAN: usize = 4097;

impl State {
    /// Returns the network that publishes ports on all nodes.
    pub(super) fn ingress_network(&mut self) -> SimulatedNetwork {
        let subnet = Subnet4::default_of_cluster(0);
        let id = self.ids.of_cluster();
        let report = json!({
            "Name": "ingress", "Id": id, "Created": self.tick().to_string(), "Scope": "swarm", "Driver": "overlay",
            "IPAM": {"Driver": "default", "Config": [subnet.report()]}, "Ingress": true,
            "Options": {"com.docker.network.driver.overlay.vxlanid_list": "4096"},
        });
        SimulatedNetwork {
            id,
            report,
            subnet: Some(subnet),
            subnet6: None,
        }
    }

    pub(in crate::state) fn create_cluster_network(&mut self, host: usize, request: &Value) -> Result<String, Refusal> {
        let is_29 = self.hosts[host].is_29();
        let networks = match self.managed(host) {
            Ok(cluster) => cluster.networks.len(),
            Err(refusal) if is_29 => return Err(Refusal::forbidden(refusal.message)),
            Err(refusal) => return Err(Refusal::failed(refusal.message)),
        };
        let ipam = request.get("IPAM").cloned().unwrap_or_default();
        let mut ranges = of_configuration(&ipam)?;
        let subnet = ranges.subnet.unwrap_or_else(|| Subnet4::default_of_cluster(networks));
        match ranges.pools.iter_mut().find(|pool| !pool.text("Subnet").contains(':')) {
            Some(pool) if pool.lacks("Gateway") => pool["Gateway"] = json!(subnet.gateway().to_string()),
            Some(_) => {}
            None => ranges.pools.insert(0, subnet.report()),
        }
        let ipam_driver = match ipam.text("Driver") {
            "" => "default",
            driver => driver,
        };
        let id = self.ids.of_cluster();
        let field = |name: &str| request.get(name).cloned().unwrap_or_default();
        let vxlan = (FIRST_VXLAN + networks - 1).to_string();
        let mut options = json!({"com.docker.network.driver.overlay.vxlanid_list": vxlan});
        for (key, value) in request.entries("Options") {
            options[key] = value.clone();
        }
        let report = json!({
            "Name": request["Name"], "Id": id, "Created": self.tick().to_string(), "Scope": "swarm",
            "Driver": "overlay", "EnableIPv4": true, "EnableIPv6": request.flag("EnableIPv6"),
            "IPAM": {"Driver": ipam_driver, "Options": ipam.get("Options"), "Config": ranges.pools},
            "Internal": field("Internal"), "Attachable": field("Attachable"), "Options": options,
            "Labels": field("Labels"),
        });
        let network = SimulatedNetwork {
            id: id.clone(),
            report,
            subnet: Some(subnet),
            subnet6: None,
        };
        self.next_version();
        self.cluster_mut()?.networks.insert(id.clone(), network);
        Ok(id)
    }

    /// Returns a network of the cluster that a host's engine knows.
    pub(in crate::state) fn cluster_network(&self, host: usize, wanted: &str) -> Option<&SimulatedNetwork> {
        let networks = &self.cluster.as_ref()?.networks;
        let found = find(
            wanted,
            networks.iter().map(|(id, network)| (id.as_str(), network.name())),
        );
        let network = networks.get(found.ok()?)?;
        let is_known = self.managed(host).is_ok() || !self.connected(host, &network.id).is_empty();
        (is_known || self.has_task_in(host, &network.id)).then_some(network)
    }

    /// Returns whether a host has a task in a network. Workers learn of networks from their tasks.
    fn has_task_in(&self, host: usize, network: &str) -> bool {
        let cluster = self.formed();
        let is_target = |attachment: &Value| attachment.text("Target") == network;
        cluster.tasks.values().filter(|task| task.may_run()).any(|task| {
            let node = task.node.as_ref().and_then(|node| cluster.nodes.get(node));
            node.is_some_and(|node| node.is_of(host)) && task.template.items("Networks").iter().any(is_target)
        })
    }

    /// Returns the networks of the cluster that a host's engine lists: all of them on a manager, and
    /// those that it uses on a worker.
    pub(in crate::state) fn networks_of_cluster(&self, host: usize) -> impl Iterator<Item = &SimulatedNetwork> {
        let manages = self.managed(host).is_ok();
        let networks = self.cluster.iter().flat_map(|cluster| cluster.networks.values());
        networks.filter(move |network| manages || !self.connected(host, &network.id).is_empty())
    }

    /// Returns the connection of a container to a network of the cluster.
    pub(in crate::state) fn cluster_endpoint<'a>(&self, container: &'a SimulatedContainer) -> Option<&'a Value> {
        let networks = &self.cluster.as_ref()?.networks;
        let mut endpoints = container.endpoints.values();
        endpoints.find(|endpoint| networks.contains_key(endpoint.text("NetworkID")))
    }

    pub(in crate::state) fn remove_cluster_network(&mut self, id: &str) -> Result<(), Refusal> {
        let in_use = |user: String| {
            let message = format!("network {id} is in use by {user}");
            Err(Refusal::of_manager("FailedPrecondition", message))
        };
        let cluster = self.cluster_mut()?;
        let mut services = cluster.services.iter();
        let is_target = |network: &Value| network.text("Target") == id;
        let uses = |spec: &Value| {
            let networks = spec["TaskTemplate"]
                .items("Networks")
                .iter()
                .chain(spec.items("Networks"));
            networks.into_iter().any(is_target)
        };
        if let Some((service, _)) = services.find(|(_, service)| uses(&service.spec)) {
            return in_use(format!("service {service}"));
        }
        let users = self.tasks_where(|task| task.is_active() && task.template.items("Networks").iter().any(is_target));
        if let Some(task) = users.first() {
            return in_use(format!("task {task}"));
        }
        let containers = self.hosts.values().flat_map(|host| host.containers.values());
        let mut guests = containers.filter(|container| container.is_running() && !container.is_task());
        let is_attached = |endpoint: &Value| endpoint.text("NetworkID") == id;
        if let Some(container) = guests.find(|container| container.endpoints.values().any(is_attached)) {
            // The cluster has a task for each such container.
            return in_use(format!("task {}", &container.id[..25]));
        }
        self.cluster_mut()?.networks.shift_remove(id);
        Ok(())
    }
}
