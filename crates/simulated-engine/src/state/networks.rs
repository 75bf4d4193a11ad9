//! Networks of one engine, and the connections of containers to networks.

pub(super) mod endpoints;
mod subnet;

use indexmap::IndexMap;
use serde_json::{Value, json};

use super::State;
use super::identity::find;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;
use crate::version::ApiVersion;
pub(super) use subnet::{Subnet4, Subnet6, of_configuration};

/// A network of an engine or of the cluster.
#[derive(Debug, Clone)]
pub(super) struct SimulatedNetwork {
    pub id: String,
    /// As the API reports it, without containers.
    pub report: Value,
    /// The IPv4 address range. The networks `host` and `none` have none.
    pub subnet: Option<Subnet4>,
    pub subnet6: Option<Subnet6>,
}

impl SimulatedNetwork {
    pub(super) fn name(&self) -> &str {
        self.report.text("Name")
    }

    fn is_predefined(&self) -> bool {
        ["bridge", "host", "none"].contains(&self.name())
    }
}

impl State {
    /// Returns the networks that every engine has.
    pub(super) fn predefined_networks(&mut self) -> IndexMap<String, SimulatedNetwork> {
        let bridge = json!({
            "com.docker.network.bridge.default_bridge": "true",
            "com.docker.network.bridge.enable_icc": "true",
            "com.docker.network.bridge.enable_ip_masquerade": "true",
            "com.docker.network.bridge.host_binding_ipv4": "0.0.0.0",
            "com.docker.network.bridge.name": "docker0",
            "com.docker.network.driver.mtu": "1500",
        });
        let all = [
            ("bridge", "bridge", Some(Subnet4::default_of_engine(0)), bridge),
            ("host", "host", None, json!({})),
            ("none", "null", None, json!({})),
        ];
        let networks = all.map(|(name, driver, subnet, options)| {
            let id = self.ids.of_engine();
            let report = json!({
                "Name": name, "Id": id, "Created": self.tick().to_string(), "Scope": "local", "Driver": driver,
                "IPAM": {"Driver": "default", "Config": subnet.iter().map(Subnet4::report).collect::<Value>()},
                "Options": options, "Labels": {}, "Containers": {},
            });
            let network = SimulatedNetwork {
                id: id.clone(),
                report,
                subnet,
                subnet6: None,
            };
            (id, network)
        });
        networks.into_iter().collect()
    }

    pub(super) fn create_network(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        let version = self.hosts[host].api;
        let request = form("NetworkCreate", call.json()?, version)?;
        let name = request.text("Name");
        let exists = || Refusal::conflict(format!("network with name {name} already exists"));
        if self
            .cluster_network(host, name)
            .is_some_and(|found| found.name() == name)
        {
            return Err(exists());
        }
        if ["bridge", "host", "none", "default"].contains(&name) {
            let message = format!("operation is not permitted on predefined {name} network ");
            return Err(Refusal::forbidden(message));
        }
        let same = self.hosts[host]
            .networks
            .values()
            .find(|network| network.name() == name);
        let mut warning = String::new();
        if let Some(same) = same {
            if request.flag("CheckDuplicate") || version >= ApiVersion::V1_44 {
                return Err(exists());
            }
            warning = format!("Network with name {name} (id : {}) already exists", same.id);
        }
        let id = match request.text("Driver") {
            "overlay" => self.create_cluster_network(host, &request)?,
            "" | "bridge" | "macvlan" | "ipvlan" => self.create_local_network(host, &request)?,
            other => return Err(Refusal::not_found(format!("plugin \"{other}\" not found"))),
        };
        Ok(SimulatedResponse::Json(201, json!({"Id": id, "Warning": warning})))
    }

    fn create_local_network(&mut self, host: usize, request: &Value) -> Result<String, Refusal> {
        let name = request.text("Name");
        if name.trim().is_empty() {
            return Err(Refusal::failed(format!("invalid name: {name}")));
        }
        let ipam = request.get("IPAM").cloned().unwrap_or_default();
        let mut ranges = of_configuration(&ipam)?;
        if request.flag("EnableIPv6") && ranges.subnet6.is_none() {
            if self.hosts[host].api < ApiVersion::V1_47 {
                return Err(Refusal::not_found(
                    "could not find an available, non-overlapping IPv6 address pool among the defaults to assign to the network",
                ));
            }
            let subnet = Subnet6::default_of_engine(self.hosts[host].networks.len());
            ranges.pools.push(subnet.report());
            ranges.subnet6 = Some(subnet);
        }
        let used: Vec<Subnet4> = self.hosts[host]
            .networks
            .values()
            .filter_map(|network| network.subnet)
            .collect();
        let subnet = match ranges.subnet {
            Some(subnet) if used.iter().any(|other| other.overlaps(&subnet)) => {
                return Err(Refusal::forbidden("Pool overlaps with other one on this address space"));
            }
            Some(subnet) => subnet,
            None => {
                let free = (0..31).map(Subnet4::default_of_engine);
                let mut free = free.filter(|subnet| !used.iter().any(|other| other.overlaps(subnet)));
                let subnet = free.next().ok_or_else(|| {
                    Refusal::not_found(
                        "could not find an available, non-overlapping IPv4 address pool among the defaults to assign to the network",
                    )
                })?;
                ranges.pools.insert(0, subnet.report());
                subnet
            }
        };
        let driver = match request.text("Driver") {
            "" => "bridge",
            driver => driver,
        };
        let id = self.ids.of_engine();
        let field = |name: &str| request.get(name).cloned().unwrap_or_default();
        let map = |name: &str| Some(field(name)).filter(Value::is_object).unwrap_or_else(|| json!({}));
        let ipam_driver = match ipam.text("Driver") {
            "" => "default",
            driver => driver,
        };
        let report = json!({
            "Name": name, "Id": id, "Created": self.tick().to_string(), "Scope": "local", "Driver": driver,
            "EnableIPv4": request.field("EnableIPv4") != Some(&json!(false)),
            "EnableIPv6": request.flag("EnableIPv6"),
            "IPAM": {"Driver": ipam_driver, "Options": ipam.get("Options"), "Config": ranges.pools},
            "Internal": field("Internal"), "Attachable": field("Attachable"),
            "Options": map("Options"), "Labels": map("Labels"), "Containers": {},
        });
        let network = SimulatedNetwork {
            id: id.clone(),
            report,
            subnet: Some(subnet),
            subnet6: ranges.subnet6.filter(|_| request.flag("EnableIPv6")),
        };
        self.hosts[host].networks.insert(id.clone(), network);
        Ok(id)
    }

    /// Returns a network that this engine knows, by id, name or the beginning of an id.
    pub(super) fn network(&self, host: usize, wanted: &str) -> Result<&SimulatedNetwork, Refusal> {
        let networks = &self.hosts[host].networks;
        let local = find(
            wanted,
            networks.iter().map(|(id, network)| (id.as_str(), network.name())),
        );
        let missing = || Refusal::not_found(format!("network {wanted} not found"));
        match local {
            Ok(id) => networks.get(id).ok_or_else(missing),
            Err(0) => self.cluster_network(host, wanted).ok_or_else(missing),
            Err(several) => Err(Refusal::invalid(format!(
                "network {wanted} is ambiguous ({several} matches found based on name)"
            ))),
        }
    }

    pub(super) fn inspect_network(&self, host: usize, wanted: &str) -> ApiResult {
        let network = self.network(host, wanted)?;
        let mut report = network.report.clone();
        let mut connected = self.connected(host, &network.id);
        if report.text("Scope") == "swarm" && !connected.is_empty() {
            // Each node balances the load of services itself.
            let name = network.name();
            let balancer = json!({
                "Name": format!("{name}-endpoint"), "EndpointID": network.id, "MacAddress": "02:42:0a:00:00:04",
                "IPv4Address": "10.0.0.4/24", "IPv6Address": "",
            });
            connected.insert(format!("lb-{name}"), balancer);
        }
        if report.text("Scope") == "local" || !connected.is_empty() || self.hosts[host].is_29() {
            report["Containers"] = Value::Object(connected);
        }
        SimulatedResponse::ok(form("Network", report, self.hosts[host].api)?)
    }

    pub(super) fn list_networks(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        if let Some(other) = filters.keys().find(|name| *name != "label") {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for networks")));
        }
        let all = self.networks_of_cluster(host).chain(self.hosts[host].networks.values());
        let wanted = all.filter(|network| has_labels(network.report.get("Labels"), filters.get("label")));
        let reports = wanted.map(|network| {
            let mut report = form("Network", network.report.clone(), self.hosts[host].api)?;
            if let (true, Some(fields)) = (self.hosts[host].is_29(), report.as_object_mut()) {
                fields.remove("Containers");
            }
            Ok(report)
        });
        SimulatedResponse::ok(reports.collect::<Result<Value, Refusal>>()?)
    }

    pub(super) fn remove_network(&mut self, host: usize, wanted: &str) -> ApiResult {
        let network = self.network(host, wanted)?;
        let (id, name) = (network.id.clone(), network.name().to_owned());
        if network.report.text("Scope") == "swarm" {
            self.remove_cluster_network(&id)?;
            return SimulatedResponse::done();
        }
        if network.is_predefined() {
            return Err(Refusal::forbidden(format!(
                "{name} is a pre-defined network and cannot be removed"
            )));
        }
        let connected = self.connected(host, &id);
        if !connected.is_empty() || self.hosts[host].held_networks.contains(&name) {
            let endpoint = |own: &Value| format!("name:\"{}\" id:\"{:.12}\"", own.text("Name"), own.text("EndpointID"));
            let reason = if self.hosts[host].is_29() {
                format!(
                    "has active endpoints ({})",
                    Vec::from_iter(connected.values().map(endpoint)).join(", ")
                )
            } else {
                format!("id {id} has active endpoints")
            };
            return Err(Refusal::forbidden(format!(
                "error while removing network: network {name} {reason}"
            )));
        }
        self.hosts[host].networks.shift_remove(&id);
        SimulatedResponse::done()
    }
}
