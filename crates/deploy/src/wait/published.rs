//! Determines the published ports of a project and their addresses. `address_probe` checks whether
//! they answer.

use std::net::IpAddr;

use super::condition::keeps_running;
use hoist_compose::Project;
use hoist_engine::observation::{ObservedContainer, ObservedService, PublishedPort};
use hoist_engine::{Observation, models};
use hoist_hosts::Host;
use hoist_plan::ingress;

/// Returns the part of an engine's message that names the port in use. `None` if the message is
/// about something else.
pub(crate) fn port_conflict(words: &str) -> Option<&str> {
    let taken = [
        "port is already allocated",
        "address already in use",
        "ports are not available",
    ]
    .iter()
    .any(|sign| words.to_lowercase().contains(sign));
    // Skip the preceding text, which contains only ids of containers and endpoints.
    let telling = ["listen tcp", "listen udp", "Bind for ", "failed to bind host port"]
        .iter()
        .find_map(|start| words.find(start));
    taken.then(|| &words[telling.unwrap_or(0)..])
}

/// One address of a published service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PublishedAddress {
    /// For example `10.0.0.1:8080` or `10.0.0.1:53/udp`. Only a route has a scheme: `http://shop.example.org/cart`.
    pub url: String,
    /// The host's own address if the URL contains a name instead.
    pub at: Option<String>,
    pub probe: Option<Probe>,
}

/// How to check whether an address answers. UDP ports cannot be checked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Probe {
    pub host: String,
    pub port: u16,
    /// The request for an HTTP route. A connection alone is not enough, because the ingress also
    /// accepts connections for routes without a replica.
    pub request: Option<ProbeRequest>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProbeRequest {
    pub host: String,
    pub path: String,
    pub tls: bool,
}

/// Returns the addresses of all running services that publish ports, in the order of the Compose
/// file.
///
/// `hosts` are those of the pool, or empty without a pool. Clients reach them at their login
/// address.
pub(crate) fn addresses(
    project: &Project,
    observed: &Observation,
    hosts: &[Host],
) -> Vec<(String, Vec<PublishedAddress>)> {
    let mut all = Vec::new();
    // Drained hosts run no ingress router.
    let nodes = observed.nodes();
    let is_drained = |host: &Host| nodes.iter().any(|node| node.host_name() == host.name && !node.active);
    let entrances = match ingress::address::of(nodes) {
        Some(address) => vec![address],
        None => hosts
            .iter()
            .filter(|host| !is_drained(host))
            .map(|host| &host.login.address)
            .collect(),
    };
    for service in project.services.values() {
        let mut found = of_containers(observed, &service.name, hosts);
        let runs = of_tasks(observed, &service.name, hosts, &mut found);
        if let Some(running) = observed.service(&service.name).filter(|_| runs) {
            found.extend(routes(running, &entrances));
        }
        found.sort();
        found.dedup();
        if !found.is_empty() {
            all.push((service.name.clone(), found));
        }
    }
    all
}

/// Returns the address at which clients reach a host of the pool. `otherwise` is the address to use
/// for an unknown host.
pub(crate) fn reached_at<'a>(hosts: &'a [Host], name: &str, otherwise: &'a str) -> &'a str {
    let host = hosts.iter().find(|host| host.name == name);
    host.map_or(otherwise, |host| &host.login.address)
}

fn of_containers(observed: &Observation, service: &str, hosts: &[Host]) -> Vec<PublishedAddress> {
    let containers = observed
        .replica_containers()
        .filter(|found| found.service() == service && found.state == "running");
    let ports = containers.flat_map(|container| container.ports.iter().map(move |port| (container, port)));
    let address = |(container, port): (&ObservedContainer, &PublishedPort)| {
        let ip = port.host_ip.as_deref().and_then(|ip| ip.parse::<IpAddr>().ok());
        let host = match ip.filter(|ip| !ip.is_unspecified()) {
            // On a host of the pool, only the host itself can reach a loopback address.
            Some(ip) if ip.is_loopback() && !hosts.is_empty() => return None,
            Some(ip) => ip.to_string(),
            None => reached_at(hosts, &container.host, "localhost").to_owned(),
        };
        Some(of_port(&host, port.published, &port.protocol))
    };
    ports.filter_map(address).collect()
}

/// Adds the ports of a Swarm service. Returns whether one of its replicas runs.
fn of_tasks(observed: &Observation, service: &str, hosts: &[Host], found: &mut Vec<PublishedAddress>) -> bool {
    let (Some(cluster), Some(running)) = (&observed.cluster, observed.service(service)) else {
        return false;
    };
    let mut tasks = observed
        .tasks
        .iter()
        .filter(|task| task.service_id == running.id && keeps_running(task))
        .peekable();
    if tasks.peek().is_none() {
        return false;
    }
    for task in tasks {
        let node = cluster
            .nodes
            .iter()
            .find(|node| Some(&node.id) == task.node_id.as_ref());
        let Some(node) = node else { continue };
        let host = reached_at(hosts, node.host_name(), &node.address);
        found.extend(
            task.ports
                .iter()
                .map(|port| of_port(host, port.published, &port.protocol)),
        );
    }
    // Ports of the routing mesh answer on every host.
    let endpoint = running.spec.endpoint_spec.as_ref();
    let ports = endpoint
        .and_then(|endpoint| endpoint.ports.as_ref())
        .into_iter()
        .flatten();
    let of_host = Some(models::EndpointPortConfigPublishModeEnum::HOST);
    for port in ports.filter(|port| port.publish_mode != of_host) {
        let Some(published) = port.published_port.and_then(|port| u16::try_from(port).ok()) else {
            continue;
        };
        let protocol = port
            .protocol
            .map_or_else(|| "tcp".to_owned(), |protocol| protocol.to_string());
        found.extend(
            hosts
                .iter()
                .map(|host| of_port(&host.login.address, published, &protocol)),
        );
    }
    true
}

/// Returns the addresses of a service's ingress routes at each of these IP addresses or names.
fn routes(service: &ObservedService, entrances: &[&String]) -> Vec<PublishedAddress> {
    let mut all = Vec::new();
    for route in ingress::ClaimedRoute::of_spec(&service.spec) {
        for &host in entrances {
            let probe = |name: &str| Probe {
                host: host.clone(),
                port: route.listen,
                request: (route.protocol == ingress::RouteProtocol::Http).then(|| ProbeRequest {
                    // A wildcard stands for one DNS label.
                    host: name.replace('*', "www"),
                    path: route.path.clone().unwrap_or_else(|| "/".to_owned()),
                    tls: route.has_tls(),
                }),
            };
            if route.hosts.is_empty() {
                all.push(PublishedAddress {
                    url: route.url(host),
                    at: None,
                    probe: Some(probe(host)),
                });
            }
            all.extend(route.hosts.iter().map(|name| PublishedAddress {
                url: route.url(name),
                at: Some(host.clone()),
                probe: Some(probe(name)),
            }));
        }
    }
    all
}

fn of_port(host: &str, port: u16, protocol: &str) -> PublishedAddress {
    let shown = match host.contains(':') && !host.starts_with('[') {
        true => format!("[{host}]"),
        false => host.to_owned(),
    };
    let tcp = protocol == "tcp";
    PublishedAddress {
        url: if tcp {
            format!("{shown}:{port}")
        } else {
            format!("{shown}:{port}/{protocol}")
        },
        at: None,
        probe: tcp.then(|| Probe {
            host: host.to_owned(),
            port,
            request: None,
        }),
    }
}

/// Formats addresses for output. A URL with a name appears once, with the addresses of its hosts.
pub(crate) fn shown(addresses: &[&PublishedAddress]) -> Vec<String> {
    let mut urls: Vec<&str> = addresses.iter().map(|address| address.url.as_str()).collect();
    urls.dedup();
    let line = |url: &str| {
        let same = addresses.iter().filter(|address| address.url == url);
        let at: Vec<&str> = same.filter_map(|address| address.at.as_deref()).collect();
        match at.is_empty() {
            true => url.to_owned(),
            false => format!("{url} (at {})", at.join(", ")),
        }
    };
    urls.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_engine::labels;
    use hoist_engine::observation::{ObservedNode, ObservedTask, TaskState};
    use hoist_hosts::{HostKey, Login, ProviderKind};
    use hoist_test_support::compose_text::loaded;

    const ROUTES: &str = r#"[{"port":80,"listen":80,"protocol":"http","hosts":["shop.example.org"]}]"#;

    /// Returns a service with a published port. Clients cannot reach the node address of its host.
    fn observed(state: TaskState) -> Observation {
        let node = ObservedNode {
            id: "node".to_owned(),
            name: "lab-1".to_owned(),
            address: "10.20.0.5".to_owned(),
            active: true,
            ..ObservedNode::default()
        };
        let service = ObservedService {
            id: "s".to_owned(),
            name: "shop_web".to_owned(),
            labels: [(labels::SERVICE.to_owned(), "web".to_owned())].into(),
            version: 1,
            replicas: Some(1),
            update_state: None,
            update_message: None,
            spec: models::ServiceSpec {
                name: Some("shop_web".to_owned()),
                labels: Some(
                    [
                        (labels::INGRESS, ROUTES),
                        (labels::PROJECT, "shop"),
                        (labels::SERVICE, "web"),
                    ]
                    .map(|(label, value)| (label.to_owned(), value.to_owned()))
                    .into(),
                ),
                ..Default::default()
            },
        };
        let port = |published, protocol: &str| PublishedPort {
            target: 80,
            published,
            protocol: protocol.to_owned(),
            host_ip: None,
        };
        let task = ObservedTask {
            id: "t".to_owned(),
            service_id: "s".to_owned(),
            node_id: Some("node".to_owned()),
            slot: Some(1),
            state,
            desired_state: TaskState::Running,
            ports: vec![port(8080, "tcp"), port(53, "udp")],
            ..ObservedTask::default()
        };
        let mut observed = Observation {
            services: vec![service],
            tasks: vec![task],
            ..Observation::default()
        };
        observed.cluster.get_or_insert_default().nodes = vec![node];
        observed
    }

    #[test]
    fn running_services_are_listed_with_public_addresses() {
        let project = loaded(
            "name: shop\nservices: {web: {image: web, x-ingress: {port: 80, host: shop.example.org}}, old: {image: old, x-ingress: {port: 81}}}",
        )
        .project;
        let host = Host {
            name: "lab-1".to_owned(),
            group: "lab".to_owned(),
            pool: "shop".to_owned(),
            provider: ProviderKind::Openstack,
            id: "server".to_owned(),
            login: Login {
                jump: None,
                address: "198.51.100.7".to_owned(),
                port: None,
                user: None,
                identity_file: None,
                host_key: HostKey::KnownHosts,
            },
            private_address: Some("10.20.0.5".to_owned()),
            labels: [].into(),
            creation_settings: [].into(),
            running: true,
        };
        let hosts = [host];
        let found = addresses(&project, &observed(TaskState::Running), &hosts);
        let [(service, addresses_of_web)] = &found[..] else {
            panic!("{found:?}")
        };
        let lines = shown(&addresses_of_web.iter().collect::<Vec<_>>());
        let expected = [
            "198.51.100.7:53/udp",
            "198.51.100.7:8080",
            "http://shop.example.org (at 198.51.100.7)",
        ];
        assert_eq!(
            (service.as_str(), &lines[..]),
            ("web", &expected.map(str::to_owned)[..])
        );
        assert_eq!(addresses(&project, &observed(TaskState::Starting), &hosts), []);
        let mut drained = observed(TaskState::Running);
        drained.cluster.get_or_insert_default().nodes[0].active = false;
        let [(_, without_routes)] = &addresses(&project, &drained, &hosts)[..] else {
            panic!("the service runs")
        };
        assert!(!without_routes.iter().any(|address| address.url.contains("example.org")));
    }

    #[test]
    fn port_conflict_is_extracted_from_engine_error() {
        let text = "driver failed programming external connectivity on endpoint web-1 (a1f0): Error starting userland proxy: \
                     listen tcp4 0.0.0.0:8080: bind: address already in use";
        assert_eq!(
            port_conflict(text),
            Some("listen tcp4 0.0.0.0:8080: bind: address already in use")
        );
        let text = "driver failed: Bind for 0.0.0.0:8080 failed: port is already allocated";
        assert_eq!(
            port_conflict(text),
            Some("Bind for 0.0.0.0:8080 failed: port is already allocated")
        );
        assert_eq!(port_conflict("exec: \"nosuch\": executable file not found"), None);
    }
}
