//! Gives the replicas of a Swarm service what a container of Docker Compose has without settings: a name that
//! it can listen on, and connections that survive a long pause.
//!
//! These defaults are no part of the definition. A label of the replicas lists the attributes that have one.

use hoist_compose::model::{Project, Service};
use hoist_engine::labels::{self, NETWORK_DEFAULTS};
use hoist_engine::models::{ServiceSpec, TaskSpecContainerSpec};

use crate::swarm::spec_parts;
use crate::{data, databases};

/// IPVS forgets a connection after 900 idle seconds, and Linux would send the first keepalive after 7,200.
const KEEPALIVE: (&str, &str) = ("net.ipv4.tcp_keepalive_time", "600");
const LONGEST_HOSTNAME: usize = 63;

/// One of the defaults.
///
/// Swarm resolves the name of a service only once a replica is healthy, and perhaps to a virtual IP. So a
/// replica finds its own name in `/etc/hosts`, in one of two ways.
#[derive(Debug, Clone, Copy)]
enum Setting {
    /// The name stands for the replica's address, which a store may pass on to its peers.
    Hostname,
    /// The name stands for all addresses of the replica. Its host name stays the id of its container.
    AllAddresses,
    Keepalive,
}

impl Setting {
    const ALL: [Setting; 3] = [Setting::Hostname, Setting::AllAddresses, Setting::Keepalive];

    fn attribute(self) -> &'static str {
        match self {
            Setting::Hostname => "hostname",
            Setting::AllAddresses => "extra_hosts",
            Setting::Keepalive => "sysctls",
        }
    }
}

/// Sets the defaults of new replicas. `replicas` is `None` for a global service.
pub(crate) fn add(spec: &mut ServiceSpec, project: &Project, service: &Service, replicas: Option<u64>, ipvs: bool) {
    let container = spec_parts::container_mut(spec);
    remove(container);
    // The engine refuses settings for the network of the host.
    let is_of_host = |key: &String| project.networks.get(key).is_some_and(|network| network.name == "host");
    if service.networks.keys().any(is_of_host) {
        return;
    }
    let mut defaults = Vec::new();
    // Several replicas use the name to reach each other, and a job has nothing to listen for.
    if replicas.is_some_and(|count| count <= 1) && !data::implicit::ends(project, service) {
        if !databases::is_store(service) {
            defaults.push(Setting::AllAddresses);
        } else if service.name.len() <= LONGEST_HOSTNAME {
            defaults.push(Setting::Hostname);
        }
    }
    defaults.extend(ipvs.then_some(Setting::Keepalive));
    set(container, defaults);
}

/// Takes over the defaults of the running replicas, so that they are no reason to replace them.
pub(crate) fn keep(spec: &mut ServiceSpec, running: &ServiceSpec) {
    let container = spec_parts::container_mut(spec);
    remove(container);
    set(
        container,
        spec_parts::container(running).map(listed).unwrap_or_default(),
    );
}

/// Leaves only what the Compose file has set.
pub(crate) fn remove(container: &mut TaskSpecContainerSpec) {
    let entry = hosts_entry(&service_name(container));
    for default in listed(container) {
        match default {
            Setting::Hostname => container.hostname = None,
            Setting::AllAddresses => {
                container.hosts.get_or_insert_default().retain(|line| *line != entry);
                container.hosts.take_if(|lines| lines.is_empty());
            }
            Setting::Keepalive => {
                container.sysctls.get_or_insert_default().remove(KEEPALIVE.0);
                container.sysctls.take_if(|sysctls| sysctls.is_empty());
            }
        }
    }
    if let Some(labels) = &mut container.labels {
        labels.remove(NETWORK_DEFAULTS);
    }
}

/// Sets those of the defaults that the Compose file leaves open.
fn set(container: &mut TaskSpecContainerSpec, mut defaults: Vec<Setting>) {
    let name = service_name(container);
    let is_for_name = |line: &String| line.split(' ').skip(1).any(|host| host == name);
    let has_own_entry = container.hosts.iter().flatten().any(is_for_name);
    defaults.retain(|default| match default {
        Setting::Hostname => !has_own_entry && container.hostname.is_none(),
        Setting::AllAddresses => !has_own_entry && container.hostname.as_ref() != Some(&name),
        Setting::Keepalive => !container
            .sysctls
            .iter()
            .any(|sysctls| sysctls.contains_key(KEEPALIVE.0)),
    });
    for default in &defaults {
        match default {
            Setting::Hostname => container.hostname = Some(name.clone()),
            Setting::AllAddresses => container.hosts.get_or_insert_default().push(hosts_entry(&name)),
            Setting::Keepalive => {
                let sysctls = container.sysctls.get_or_insert_default();
                sysctls.insert(KEEPALIVE.0.to_owned(), KEEPALIVE.1.to_owned());
            }
        }
    }
    if !defaults.is_empty() {
        let attributes: Vec<&str> = defaults.into_iter().map(Setting::attribute).collect();
        let labels = container.labels.get_or_insert_default();
        labels.insert(NETWORK_DEFAULTS.to_owned(), attributes.join(","));
    }
}

fn listed(container: &TaskSpecContainerSpec) -> Vec<Setting> {
    let attributes = label(container, NETWORK_DEFAULTS);
    let is_listed = |default: &Setting| attributes.split(',').any(|attribute| attribute == default.attribute());
    Setting::ALL.into_iter().filter(is_listed).collect()
}

fn service_name(container: &TaskSpecContainerSpec) -> String {
    label(container, labels::SERVICE).to_owned()
}

fn label<'a>(container: &'a TaskSpecContainerSpec, name: &str) -> &'a str {
    let value = container.labels.as_ref().and_then(|labels| labels.get(name));
    value.map_or("", String::as_str)
}

fn hosts_entry(name: &str) -> String {
    format!("0.0.0.0 {name}")
}
