//! Connects containers to networks and publishes their ports.
//!
//! A container that does not run only remembers its networks. It joins them when it starts, and
//! leaves them when it stops (moby: `daemon/container_operations.go`).

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde_json::{Map, Value, json};

use super::SimulatedNetwork;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::schema::form;
use crate::state::State;
use crate::state::containers::SimulatedContainer;
use crate::version::ApiVersion;

/// The first port that an engine publishes if the request names none.
const FIRST_FREE_PORT: u64 = 49153;

/// The fields of an endpoint that exist only while the container runs.
const OPERATIONAL: [&str; 7] = [
    "EndpointID",
    "Gateway",
    "IPAddress",
    "IPPrefixLen",
    "IPv6Gateway",
    "GlobalIPv6Address",
    "GlobalIPv6PrefixLen",
];

impl State {
    pub(in crate::state) fn connect(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let request = form("NetworkConnect", call.json()?, self.hosts[host].api)?;
        let id = self.container_id(host, request.text("Container"))?;
        let endpoint = match request.get("EndpointConfig") {
            Some(endpoint) => endpoint.clone(),
            None => form("EndpointSettings", Value::Null, self.hosts[host].api)?,
        };
        if self.hosts[host].containers[&id].is_running() {
            let network = self.network(host, wanted)?;
            let (name, network) = (network.name().to_owned(), network.id.clone());
            let container = &self.hosts[host].containers[&id];
            if container.endpoints.contains_key(&name) {
                let container = &container.name;
                let message = format!("endpoint with name {container} already exists in network {name}");
                return Err(Refusal::forbidden(message));
            }
            let joined = self.join(host, &id, &network, endpoint)?;
            self.hosts[host].containers[&id].endpoints.insert(name, joined);
            return Ok(SimulatedResponse::Empty(200));
        }
        // An engine knows a network of the cluster only while one of its containers uses it.
        let known = match self.network(host, wanted) {
            Ok(network) if self.is_known_locally(host, network) => Some(network.name().to_owned()),
            _ => None,
        };
        let version = self.hosts[host].api;
        let container = &mut self.hosts[host].containers[&id];
        match known {
            Some(name) if container.endpoints.contains_key(&name) => {}
            Some(name) => {
                let endpoint = with_aliases(container, endpoint, version);
                container.endpoints.insert(name, endpoint);
            }
            None => {
                container.endpoints.insert(wanted.to_owned(), endpoint);
            }
        }
        Ok(SimulatedResponse::Empty(200))
    }

    pub(in crate::state) fn disconnect(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let request = form("NetworkDisconnect", call.json()?, self.hosts[host].api)?;
        let name = self.network(host, wanted)?.name().to_owned();
        let id = self.container_id(host, request.text("Container"))?;
        let container = &mut self.hosts[host].containers[&id];
        match container.endpoints.shift_remove(&name) {
            Some(_) => Ok(SimulatedResponse::Empty(200)),
            None => Err(Refusal::failed(format!(
                "container {id} is not connected to network {name}"
            ))),
        }
    }

    fn is_known_locally(&self, host: usize, network: &SimulatedNetwork) -> bool {
        network.report.text("Scope") == "local" || !self.connected(host, &network.id).is_empty()
    }

    /// Returns the running containers of a host that are connected to a network, as
    /// `Network.Containers` lists them.
    pub(in crate::state) fn connected(&self, host: usize, network: &str) -> Map<String, Value> {
        let mut connected = Map::new();
        for container in self.hosts[host].containers.values().filter(|found| found.is_running()) {
            let endpoints = container.endpoints.values();
            let mut own = endpoints.filter(|endpoint| endpoint.text("NetworkID") == network);
            if let Some(endpoint) = own.next() {
                let address = |address: &str, prefix: &str| match endpoint.text(address) {
                    "" => String::new(),
                    address => format!("{address}/{}", endpoint.number(prefix)),
                };
                let report = json!({
                    "Name": container.name, "EndpointID": endpoint.text("EndpointID"),
                    "MacAddress": endpoint.text("MacAddress"), "IPv4Address": address("IPAddress", "IPPrefixLen"),
                    "IPv6Address": address("GlobalIPv6Address", "GlobalIPv6PrefixLen"),
                });
                connected.insert(container.id.clone(), report);
            }
        }
        connected
    }

    /// Connects a starting container to all its networks.
    pub(in crate::state) fn join_all(&mut self, host: usize, id: &str) -> Result<(), Refusal> {
        let container = &self.hosts[host].containers[id];
        let endpoints: Vec<(String, Value)> = container.endpoints.clone().into_iter().collect();
        let mut joined = Vec::new();
        for (name, endpoint) in endpoints {
            let network = self.network(host, &name)?;
            let (name, network) = (network.name().to_owned(), network.id.clone());
            joined.push((name, self.join(host, id, &network, endpoint)?));
        }
        self.hosts[host].containers[id].endpoints = joined.into_iter().collect();
        Ok(())
    }

    /// Returns the endpoint of a running container on a network, with its addresses.
    fn join(&mut self, host: usize, id: &str, network: &str, endpoint: Value) -> Result<Value, Refusal> {
        let endpoint_id = self.ids.of_engine();
        let version = self.hosts[host].api;
        let is_task = self.hosts[host].containers[id].is_task();
        let found = self.network_mut(host, network);
        let found = found.ok_or_else(|| Refusal::not_found(format!("network {network} not found")))?;
        let name = found.name().to_owned();
        // The cluster itself connects the containers of its tasks.
        let is_guest = found.report.text("Scope") == "swarm" && !is_task;
        if is_guest && !found.report.flag("Attachable") {
            let denied = format!("network {name} not manually attachable");
            let denied = Refusal::of_manager("PermissionDenied", denied).message;
            return Err(Refusal::failed(format!("Could not attach to network {name}: {denied}")));
        }
        let requested: Option<Ipv4Addr> = endpoint
            .get("IPAMConfig")
            .and_then(|addresses| addresses.text("IPv4Address").parse().ok());
        let address = found.subnet.as_mut().map(|subnet| {
            let address = requested.unwrap_or_else(|| subnet.assign());
            (address, subnet.gateway(), subnet.prefix)
        });
        let requested6 = endpoint
            .get("IPAMConfig")
            .map_or("", |addresses| addresses.text("IPv6Address"));
        let address6 = found.subnet6.as_mut().map(|subnet| {
            let address = match requested6 {
                "" => subnet.assign().to_string(),
                requested => requested.to_owned(),
            };
            (address, subnet.gateway(), subnet.prefix)
        });
        let gateway = match found.report.text("Scope") {
            // Containers leave a cluster network through the network `docker_gwbridge`.
            "swarm" => None,
            _ if version >= ApiVersion::V1_52 && found.report.flag("Internal") => None,
            _ => address.map(|(_, gateway, _)| gateway),
        };
        let container = &self.hosts[host].containers[id];
        let mut endpoint = match name.as_str() {
            "bridge" | "host" | "none" => endpoint,
            _ => with_aliases(container, endpoint, version),
        };
        endpoint["NetworkID"] = json!(network);
        endpoint["EndpointID"] = json!(endpoint_id);
        if let Some((address, _, prefix)) = address {
            let own = match container.config.text("MacAddress") {
                "" => endpoint.text("MacAddress").to_owned(),
                own => own.to_owned(),
            };
            let [a, b, c, d] = address.octets();
            let derived = format!("02:42:{a:02x}:{b:02x}:{c:02x}:{d:02x}");
            endpoint["IPAddress"] = json!(address.to_string());
            endpoint["IPPrefixLen"] = json!(prefix);
            if is_guest {
                endpoint["IPAMConfig"] = json!({"IPv4Address": address.to_string()});
            }
            endpoint["Gateway"] = json!(gateway.map_or_else(String::new, |gateway| gateway.to_string()));
            endpoint["MacAddress"] = json!(if own.is_empty() { derived } else { own });
        }
        if let Some((address, gateway, prefix)) = address6 {
            endpoint["GlobalIPv6Address"] = json!(address);
            endpoint["GlobalIPv6PrefixLen"] = json!(prefix);
            endpoint["IPv6Gateway"] = json!(gateway.to_string());
        }
        Ok(endpoint)
    }

    fn network_mut(&mut self, host: usize, id: &str) -> Option<&mut SimulatedNetwork> {
        match self.hosts[host].networks.get_mut(id) {
            Some(network) => Some(network),
            None => self.cluster.as_mut()?.networks.get_mut(id),
        }
    }

    /// Publishes the ports of a starting container. Only exposed ports are published.
    pub(in crate::state) fn publish(&mut self, host: usize, id: &str) -> Result<Value, Refusal> {
        let container = &self.hosts[host].containers[id];
        let mut taken = self.taken_ports(host);
        let mut published = Map::new();
        let mode = container.host_config.text("NetworkMode");
        if mode == "host" || mode == "none" || mode.starts_with("container:") {
            return Ok(Value::Object(published));
        }
        let bindings = container.host_config.get("PortBindings");
        for (port, _) in container.config.entries("ExposedPorts") {
            let wanted = bindings
                .and_then(|bindings| bindings.get(port))
                .and_then(Value::as_array);
            let protocol = port.split('/').nth(1).unwrap_or("tcp").to_owned();
            let mut own = Vec::new();
            for binding in wanted.into_iter().flatten() {
                let address = match binding.text("HostIp") {
                    "" => "0.0.0.0",
                    address => address,
                };
                let requested = binding.text("HostPort").parse::<u64>().ok().filter(|port| *port > 0);
                let is_taken = |number: u64| {
                    let same = |(other, its_protocol, its_number): &(String, String, u64)| {
                        let overlap = other == address || other == "0.0.0.0" || address == "0.0.0.0";
                        overlap && *its_protocol == protocol && *its_number == number
                    };
                    taken.iter().any(same)
                };
                let number = match requested {
                    Some(number) if is_taken(number) => {
                        let (name, endpoint) = (&container.name, self.ids.of_engine());
                        return Err(Refusal::failed(format!(
                            "driver failed programming external connectivity on endpoint {name} ({endpoint}): \
                             Bind for {address}:{number} failed: port is already allocated"
                        )));
                    }
                    Some(number) => number,
                    None => (FIRST_FREE_PORT..)
                        .find(|number| !is_taken(*number))
                        .unwrap_or_default(),
                };
                taken.insert((address.to_owned(), protocol.clone(), number));
                own.push(json!({"HostIp": address, "HostPort": number.to_string()}));
                if binding.lacks("HostIp") {
                    own.push(json!({"HostIp": "::", "HostPort": number.to_string()}));
                }
            }
            let own = if own.is_empty() { Value::Null } else { Value::Array(own) };
            published.insert(port.clone(), own);
        }
        Ok(Value::Object(published))
    }

    /// Returns whether a running container of the host publishes this TCP port.
    pub fn publishes(&self, host: &str, port: u16) -> bool {
        let taken = self.hosts.get_index_of(host).map(|host| self.taken_ports(host));
        (taken.iter().flatten()).any(|(_, protocol, number)| protocol == "tcp" && *number == u64::from(port))
    }

    /// Returns the published ports of a host: address, protocol and number.
    pub(in crate::state) fn taken_ports(&self, host: usize) -> BTreeSet<(String, String, u64)> {
        let containers = self.hosts[host].containers.values().filter(|found| found.is_running());
        let ports = containers.flat_map(|container| container.ports.as_object().into_iter().flatten());
        let bindings = ports.flat_map(|(port, bindings)| {
            let protocol = port.split('/').nth(1).unwrap_or("tcp");
            let bindings = bindings.as_array().into_iter().flatten();
            bindings.map(move |binding| {
                let number = binding.text("HostPort").parse().unwrap_or_default();
                (binding.text("HostIp").to_owned(), protocol.to_owned(), number)
            })
        });
        bindings.collect()
    }
}

/// Disconnects a stopping container. It remembers its networks for the next start.
pub(in crate::state) fn leave_all(container: &mut SimulatedContainer) {
    for endpoint in container.endpoints.values_mut() {
        for field in OPERATIONAL {
            endpoint[field] = match endpoint[field].is_number() {
                true => json!(0),
                false => json!(""),
            };
        }
        endpoint["MacAddress"] = json!("");
    }
    container.ports = json!({});
}

/// Adds the names that the engine itself gives to a container on a network.
fn with_aliases(container: &SimulatedContainer, mut endpoint: Value, version: ApiVersion) -> Value {
    let short = &container.id[..12];
    let hostname = container.config.text("Hostname");
    let mut aliases: Vec<String> = endpoint.texts("Aliases").map(str::to_owned).collect();
    let requested = aliases.clone();
    let mut add = |name: &str| {
        if !name.is_empty() && !aliases.iter().any(|alias| alias == name) {
            aliases.push(name.to_owned());
        }
    };
    add(short);
    add(hostname);
    if version >= ApiVersion::V1_44 {
        let mut names = vec![container.name.clone()];
        names.extend(aliases.iter().filter(|alias| **alias != container.name).cloned());
        endpoint["DNSNames"] = json!(names);
    }
    if version < ApiVersion::V1_45 {
        endpoint["Aliases"] = json!(aliases);
    } else if !requested.is_empty() {
        endpoint["Aliases"] = json!(requested);
    }
    endpoint
}
