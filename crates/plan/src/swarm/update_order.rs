//! Decides whether a replica and its successor can run at the same time.
//!
//! If they cannot, an update with `order: start-first` stops the replica first. Otherwise the
//! successor would wait forever for a port, volume or slot that the old replica uses.

use crate::data;
use hoist_compose::model::{DeployMode, Project, Service, UpdateConfig};

/// Conditions under which the replicas of a Swarm service run.
#[derive(Debug, Clone, Default)]
pub(crate) struct Capacity {
    /// Key of a volume that pins the service to one host.
    pub volume: Option<String>,
    /// A host port that each replica publishes.
    pub host_port: Option<u16>,
    pub replicas: u64,
    /// Number of hosts that the service fits.
    pub hosts: u64,
}

/// Returns whether the file asks for start-first, in updates or in rollbacks.
pub(crate) fn starts_first(service: &Service) -> bool {
    is_start_first(service.deploy.update.as_ref()) || is_start_first(service.deploy.rollback.as_ref())
}

pub(crate) fn is_start_first(config: Option<&UpdateConfig>) -> bool {
    config.and_then(|config| config.order.as_deref()) == Some(START_FIRST)
}

/// Returns why a replica of a Swarm service and its successor cannot run at the same time. `None`
/// if they can.
pub(crate) fn blocker(service: &Service, capacity: &Capacity) -> Option<String> {
    if let Some(volume) = &capacity.volume {
        return Some(one_at_a_time(volume));
    }
    let global = matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob);
    if let Some(port) = capacity
        .host_port
        .filter(|_| global || capacity.replicas >= capacity.hosts)
    {
        return Some(format!(
            "each replica publishes host port {port}, and no host has it free"
        ));
    }
    let most = service.deploy.max_replicas_per_node.filter(|_| !global)?;
    let full = capacity.replicas >= most.saturating_mul(capacity.hosts);
    full.then(|| format!("no capacity for another replica (`max_replicas_per_node: {most}`)"))
}

/// Returns why a container and its successor cannot run at the same time. `None` if they can.
/// `same_host`: both run on one host. `cluster`: their engine belongs to a cluster.
pub(crate) fn blocker_of_container(
    project: &Project,
    service: &Service,
    same_host: bool,
    cluster: bool,
) -> Option<String> {
    let mut sources = data::exclusive(project, service).into_iter();
    if let Some(source) = sources.find(|source| !source.is_path() || cluster && same_host) {
        return Some(one_at_a_time(&source.key));
    }
    let mut attachments = service.networks.values();
    if let Some(address) =
        attachments.find_map(|network| network.ipv4_address.as_ref().or(network.ipv6_address.as_ref()))
    {
        return Some(format!("only one container can have the address {address}"));
    }
    if !same_host {
        return None;
    }
    if cluster && service.network_mode.is_none() {
        return Some(
            "the engine cannot rename a running container that is connected to a network of the cluster".to_owned(),
        );
    }
    if service.network_mode.as_deref() == Some("host") {
        return Some(
            "with `network_mode: host`, the old and the new container would listen on the same ports".to_owned(),
        );
    }
    let port = service.ports.iter().find_map(|port| port.published)?;
    Some(format!("each container publishes host port {port}"))
}

/// Returns the note for a service whose replicas cannot start first, and the attribute path that it
/// is about.
pub(crate) fn note(service: &str, blocker: &str) -> (String, Option<String>) {
    let message =
        format!("service `{service}` is updated with `stop-first`, although the file sets `start-first`: {blocker}");
    (message, Some(format!("services.{service}.deploy.update_config.order")))
}

/// Returns the reason why two replicas with the same volume cannot run at the same time. `volume`:
/// its key in the file, or its path.
pub(crate) fn one_at_a_time(volume: &str) -> String {
    format!("only one replica can use volume `{volume}` at a time")
}

pub(crate) const START_FIRST: &str = "start-first";

#[cfg(test)]
mod tests {
    use super::*;

    fn service(most: Option<u64>, mode: DeployMode) -> Service {
        let mut service = Service::default();
        service.deploy.max_replicas_per_node = most;
        service.deploy.mode = mode;
        service
    }

    #[test]
    fn start_first_requires_free_port_volume_and_host_capacity() {
        let capacity = |host_port, replicas, hosts| Capacity {
            volume: None,
            host_port,
            replicas,
            hosts,
        };
        let plain = || service(None, DeployMode::Replicated);
        for (service, capacity, start_first) in [
            (plain(), capacity(None, 5, 1), true),
            (plain(), capacity(Some(80), 2, 3), true),
            (plain(), capacity(Some(80), 3, 3), false),
            (service(None, DeployMode::Global), capacity(None, 1, 3), true),
            (service(None, DeployMode::Global), capacity(Some(80), 1, 3), false),
            (service(Some(2), DeployMode::Replicated), capacity(None, 5, 3), true),
            (service(Some(2), DeployMode::Replicated), capacity(None, 6, 3), false),
            (
                plain(),
                Capacity {
                    volume: Some("data".to_owned()),
                    ..capacity(None, 1, 3)
                },
                false,
            ),
        ] {
            assert_eq!(blocker(&service, &capacity).is_none(), start_first, "{capacity:?}");
        }
    }
}
