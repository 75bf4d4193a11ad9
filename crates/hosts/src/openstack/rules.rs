//! Compares the rules of a pool's security group with the desired ones. Pure.
//!
//! The desired rules come from the file (`allow`, `publish_to` and published ports) and from the
//! cluster's own traffic between hosts. The cluster uses 2377/tcp, 7946/tcp and udp, 4789/udp
//! (Docker, "Getting started with swarm mode"), and ESP for encrypted overlay networks.

use std::fmt;

use super::change::{CloudAction, CloudChange};
use super::cloud_spec::{CloudSpec, PublishedHostPort};
use super::difference::UNUSED;
use super::mark;
use super::observed::{SecurityGroup, SecurityGroupRule};
use super::resource_creator::RULE;
use crate::PortUse;
use hoist_compose::model::Cidr;

/// A rule that allows incoming traffic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficRule {
    pub ether_type: &'static str,
    pub protocol: &'static str,
    /// `None` if the protocol has no ports.
    pub port: Option<u16>,
    pub from: TrafficSource,
    /// The project that publishes the port; `None` for the pool's own rules.
    pub project: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrafficSource {
    /// An address range without host bits, as Neutron stores it.
    Prefix(Cidr),
    /// The hosts of the pool.
    Pool,
}

impl fmt::Display for TrafficRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "{port}/{}", self.protocol)?,
            None => write!(f, "{}", self.protocol)?,
        }
        match &self.from {
            TrafficSource::Prefix(prefix) => write!(f, " from {prefix}"),
            TrafficSource::Pool if self.ether_type == "IPv6" => write!(f, " between hosts (IPv6)"),
            TrafficSource::Pool => write!(f, " between hosts"),
        }
    }
}

/// Returns the rules that a file requires. `ssh_ports` are those of the existing servers.
pub fn wanted(cloud_spec: &CloudSpec, ssh_ports: &[u16]) -> Vec<TrafficRule> {
    let mut rules: Vec<TrafficRule> = Vec::new();
    // Neutron refuses two rules for the same traffic. If the pool's own rules already open a port,
    // the project gets no second rule.
    let mut add = |rule: TrafficRule| {
        if !rules.iter().any(|other| same_traffic(&rule, other)) {
            rules.push(rule);
        }
    };
    let settings = cloud_spec.first();
    let mut management: Vec<u16> = cloud_spec.groups.values().map(|group| group.port).collect();
    management.extend(ssh_ports);
    management.extend(cloud_spec.docker_port);
    for cidr in &settings.allow {
        for port in &management {
            add(from_prefix(*cidr, "tcp", *port, None));
        }
    }
    let versions: &[&'static str] = if cloud_spec.ip_version() == 6 {
        &["IPv4", "IPv6"]
    } else {
        &["IPv4"]
    };
    for ether_type in versions {
        let among = |protocol, port| TrafficRule {
            ether_type,
            protocol,
            port,
            from: TrafficSource::Pool,
            project: None,
        };
        for (protocol, port) in [("tcp", 2377), ("tcp", 7946), ("udp", 7946), ("udp", 4789)] {
            add(among(protocol, Some(port)));
        }
        if cloud_spec.bastion.is_some() {
            management.iter().for_each(|port| add(among("tcp", Some(*port))));
        }
        if cloud_spec.encrypt {
            add(among("esp", None));
        }
    }
    for published in &cloud_spec.published {
        for cidr in &settings.publish_to {
            add(from_prefix(
                *cidr,
                published.protocol,
                published.port,
                Some(&cloud_spec.project),
            ));
        }
    }
    rules
}

fn from_prefix(cidr: Cidr, protocol: &'static str, port: u16, project: Option<&str>) -> TrafficRule {
    TrafficRule {
        ether_type: if cidr.address.is_ipv4() { "IPv4" } else { "IPv6" },
        protocol,
        port: Some(port),
        from: TrafficSource::Prefix(Cidr {
            address: cidr.network(),
            ..cidr
        }),
        project: project.map(str::to_owned),
    }
}

fn same_traffic(a: &TrafficRule, b: &TrafficRule) -> bool {
    (a.ether_type, a.protocol, a.port, &a.from) == (b.ether_type, b.protocol, b.port, &b.from)
}

/// The rules to add to the pool's security group, and those to remove.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RuleDifference {
    pub open: Vec<TrafficRule>,
    /// Id and description of each rule.
    pub close: Vec<(String, String)>,
}

/// Compares the desired with the existing rules. Keeps rules of the pool's other projects, rules that
/// Hoist did not create, and those that [`of_ports`] closes.
pub fn difference(cloud_spec: &CloudSpec, ssh_ports: &[u16], observed: &SecurityGroup) -> RuleDifference {
    let wanted = wanted(cloud_spec, ssh_ports);
    let open = wanted
        .iter()
        .filter(|rule| !observed.rules.iter().any(|found| is_same(rule, found, &observed.id)))
        .cloned()
        .collect();
    let close = observed
        .rules
        .iter()
        .filter(|found| mark::is_of_pool(*found, &cloud_spec.pool))
        .filter(|found| match mark::project_of(*found, &cloud_spec.pool) {
            // A version that publishes another port may still run.
            Some(project) => project == cloud_spec.project && is_for_any(found, &cloud_spec.published),
            None => true,
        })
        .filter(|found| !wanted.iter().any(|rule| is_same(rule, found, &observed.id)))
        .map(|found| (found.id.clone(), words(found)))
        .collect();
    RuleDifference { open, close }
}

/// Compares the ports that services use with the existing rules of projects.
pub fn of_ports(cloud_spec: &CloudSpec, ports: &PortUse, observed: &SecurityGroup) -> RuleDifference {
    let needing = CloudSpec {
        published: ports.needed.iter().cloned().collect(),
        ..cloud_spec.clone()
    };
    let mut open = difference(&needing, &[], observed).open;
    open.retain(|rule| rule.project.is_some());
    let is_unused = |found: &&SecurityGroupRule| {
        let (Some(owner), Some(kept)) = (mark::project_of(*found, &cloud_spec.pool), &ports.kept) else {
            return false;
        };
        (owner == cloud_spec.project || is_for_any(found, &ports.shared))
            && !is_for_any(found, ports.needed.union(kept))
    };
    let close = observed.rules.iter().filter(is_unused);
    let close = close.map(|found| (found.id.clone(), words(found))).collect();
    RuleDifference { open, close }
}

fn is_for_any<'a>(found: &SecurityGroupRule, ports: impl IntoIterator<Item = &'a PublishedHostPort>) -> bool {
    let protocol = found.protocol.as_deref().map(protocol_name);
    (ports.into_iter()).any(|one| (Some(one.protocol), Some(one.port)) == (protocol, found.port_range_min))
}

impl RuleDifference {
    /// Returns the changes, openings first.
    pub fn changes(self) -> Vec<CloudChange> {
        let open = self.open.into_iter().map(|rule| {
            let why =
                (rule.project.as_ref()).map_or("missing".to_owned(), |project| format!("published by `{project}`"));
            CloudChange::new(&rule.to_string(), CloudAction::OpenPort(rule), why)
        });
        let close = (self.close.iter()).map(|(id, rule)| CloudChange::remove(RULE, id, rule, UNUSED));
        open.chain(close).collect()
    }
}

/// Returns the id and description of each rule that belongs to one project.
pub fn of_project(observed: &SecurityGroup, pool: &str, project: &str) -> Vec<(String, String)> {
    let own = observed
        .rules
        .iter()
        .filter(|rule| mark::project_of(*rule, pool) == Some(project));
    own.map(|rule| (rule.id.clone(), words(rule))).collect()
}

fn is_same(rule: &TrafficRule, found: &SecurityGroupRule, group: &str) -> bool {
    let source = match (&rule.from, &found.remote_ip_prefix, &found.remote_group_id) {
        (TrafficSource::Pool, _, Some(remote)) => remote == group,
        (TrafficSource::Prefix(prefix), Some(text), None) => Cidr::parse(text) == Some(*prefix),
        // A rule without a prefix applies to all addresses.
        (TrafficSource::Prefix(prefix), None, None) => prefix.is_any(),
        _ => false,
    };
    source
        && found.direction == "ingress"
        && found.ethertype == rule.ether_type
        && found.protocol.as_deref().map(protocol_name) == Some(rule.protocol)
        && (found.port_range_min, found.port_range_max) == (rule.port, rule.port)
}

/// Returns the protocol's name. Neutron reports some protocols as numbers.
fn protocol_name(protocol: &str) -> &str {
    match protocol {
        "6" => "tcp",
        "17" => "udp",
        "50" => "esp",
        "132" => "sctp",
        other => other,
    }
}

fn words(found: &SecurityGroupRule) -> String {
    let protocol = found.protocol.as_deref().unwrap_or("any protocol");
    let what = match (found.port_range_min, found.port_range_max) {
        (Some(from), Some(to)) if from == to => format!("{from}/{protocol}"),
        (Some(from), Some(to)) => format!("{from}-{to}/{protocol}"),
        _ => protocol.to_owned(),
    };
    match (&found.remote_ip_prefix, &found.remote_group_id) {
        (Some(prefix), _) => format!("{what} from {prefix}"),
        (None, Some(_)) => format!("{what} between hosts"),
        (None, None) => format!("{what} from anywhere"),
    }
}

#[cfg(test)]
mod tests;
