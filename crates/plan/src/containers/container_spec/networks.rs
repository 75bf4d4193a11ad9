//! Converts the network settings of a container: addresses, aliases and links.

use std::collections::HashMap;

use crate::engine_types::{self, some_if_any};
use hoist_compose::model::{Link, Project, Service, ServiceNetwork};
use hoist_engine::models;

/// The driver option for the name of a network interface.
pub const INTERFACE_NAME: &str = "com.docker.network.endpoint.ifname";

/// Returns the networks in order of `priority`, highest first, then in file order (Compose
/// Specification: *networks.priority*).
///
/// `more`: additional DNS names of the service.
pub(super) fn attachments(
    project: &Project,
    service: &Service,
    more: &[String],
) -> Vec<(String, models::EndpointSettings)> {
    if let Some(mode) = &service.network_mode {
        // The engine's default bridge supports a MAC address, but none of the other settings.
        let address = service.mac_address.clone().into_iter();
        return address.map(|address| (mode.clone(), only_address(address))).collect();
    }
    let mut networks: Vec<_> = service.networks.iter().collect();
    networks.sort_by_key(|(_, attachment)| std::cmp::Reverse(attachment.priority.unwrap_or(0)));
    let mut attachments: Vec<_> = networks
        .into_iter()
        .map(|(key, attachment)| {
            // `deploy` adds the container's own name, so that all replicas have the same digest.
            let (network, aliases) = engine_types::attachment(project, service, key, attachment, more);
            (network, endpoint(project, service, attachment, aliases))
        })
        .collect();
    if let (Some((_, first)), Some(address)) = (attachments.first_mut(), &service.mac_address) {
        first.mac_address = Some(address.clone());
    }
    attachments
}

fn only_address(address: String) -> models::EndpointSettings {
    models::EndpointSettings {
        mac_address: Some(address),
        ..Default::default()
    }
}

fn endpoint(
    project: &Project,
    service: &Service,
    attachment: &ServiceNetwork,
    aliases: Vec<String>,
) -> models::EndpointSettings {
    let addresses = models::EndpointIpamConfig {
        ipv4_address: attachment.ipv4_address.clone(),
        ipv6_address: attachment.ipv6_address.clone(),
        link_local_ips: some_if_any(attachment.link_local_ips.clone()),
    };
    let mut options: HashMap<String, String> = attachment.driver_opts.clone().into_iter().collect();
    if let Some(name) = &attachment.interface_name {
        options.insert(INTERFACE_NAME.to_owned(), name.clone());
    }
    models::EndpointSettings {
        aliases: Some(aliases),
        links: some_if_any(links(project, service)),
        ipam_config: (addresses != Default::default()).then_some(addresses),
        mac_address: attachment.mac_address.clone(),
        driver_opts: (!options.is_empty()).then_some(options),
        gw_priority: attachment.gateway_priority,
        ..Default::default()
    }
}

/// Returns the links as `NAME:ALIAS`, including the additional aliases that `docker compose` sets.
///
/// `NAME` is the service's name, an alias of all its replicas. So the containers need not exist
/// yet.
fn links(project: &Project, service: &Service) -> Vec<String> {
    let own = service.links.iter().flat_map(|link| {
        let Link { to, alias } = link;
        [
            format!("{to}:{alias}"),
            format!("{to}:{to}-1"),
            format!("{to}:{}-{to}-1", project.name),
        ]
    });
    own.chain(external_links(service)).collect()
}

/// Returns the links for the engine's default bridge, which resolves only container names.
pub(super) fn links_without_network(project: &Project, service: &Service) -> Option<Vec<String>> {
    service.network_mode.as_ref()?;
    let own = service.links.iter().map(|Link { to, alias }| {
        let name = project
            .services
            .get(to)
            .map_or_else(|| to.clone(), |other| super::name(&project.name, other, 1));
        format!("{name}:{alias}")
    });
    some_if_any(own.chain(external_links(service)).collect())
}

fn external_links(service: &Service) -> impl Iterator<Item = String> {
    let links = service.external_links.iter();
    links.map(|Link { to, alias }| format!("{to}:{alias}"))
}
