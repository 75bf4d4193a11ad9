//! Finds the firewall rules that the file and the members of the cluster demand. `hosts/firewall.rs` loads them.
//!
//! A label of each node has the kind of its rules and their digest.

pub mod health;

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::settings::settings;
use hoist_bootstrap::firewall::{self, Rules, Sources};
use hoist_bootstrap::{BootstrapError, BootstrapSettings};
use hoist_compose::Project;
use hoist_compose::model::{Cidr, PoolAddress};
use hoist_engine::labels::{FIREWALL, VRRP};
use hoist_engine::observation::ObservedNode;
use hoist_hosts::{Host, ProviderKind};

/// The prefix of the firewall label on hosts that filter incoming traffic.
pub(crate) const FILTER: &str = "filter:";
/// The prefix on hosts that filter only the ports of the cluster.
pub(crate) const CLUSTER: &str = "cluster:";
/// The label of a host that should filter those, but cannot load rules.
pub(crate) const OPEN: &str = "open";
pub(crate) const OPEN_PORTS: &str = "2377/tcp, 7946/tcp, 7946/udp and 4789/udp are open to other machines";

/// The desired rules of all hosts.
pub(crate) struct DesiredRules<'a> {
    project: &'a Project,
    pub settings: BootstrapSettings,
    pub sources: Option<Sources>,
    /// The addresses of all nodes, also of those that the file does not list.
    pub members: BTreeSet<IpAddr>,
}

impl<'a> DesiredRules<'a> {
    pub fn new(project: &'a Project, operator: &Operator, hosts: &[Host], nodes: &[ObservedNode]) -> DesiredRules<'a> {
        let file = &project.pool.firewall;
        let networks = |cidrs: &[Cidr]| cidrs.iter().map(|cidr| (cidr.network(), cidr.prefix)).collect();
        let private = hosts.iter().filter_map(|host| host.private_address.as_ref());
        let addresses = nodes.iter().map(|node| &node.address).chain(private);
        let members = BTreeSet::from_iter(addresses.filter_map(|address| address.parse().ok()));
        let bastion = hoist_hosts::groups::bastion(&project.hosts);
        let bastion = hosts.iter().find(|host| Some(&host.name) == bastion.as_ref());
        let mut allow = file.allow.clone();
        allow.extend(bastion.and_then(|host| Cidr::parse(host.private_address.as_ref()?)));
        let sources = (file.enabled == Some(true)).then(|| Sources {
            allow: networks(&allow),
            publish_to: networks(&file.publish_to.clone().unwrap_or_else(Cidr::any)),
            // Not by default: another program may have these ports.
            web_over_ipv6: file
                .publish_to
                .iter()
                .flatten()
                .any(|network| network.address.is_ipv6()),
            vrrp: matches!(project.pool.ingress.address, PoolAddress::Virtual(_))
                || nodes.iter().any(|node| node.labels.contains_key(VRRP)),
            hosts: members.clone(),
            open_ports: file.open_ports.clone(),
        });
        DesiredRules {
            project,
            settings: settings(project, operator),
            sources,
            members,
        }
    }

    /// Returns whether hosts of a provider filter only the ports of the cluster.
    pub fn closes(&self, provider: ProviderKind) -> bool {
        provider == ProviderKind::Ssh && self.project.pool.firewall.enabled.is_none()
    }

    /// Returns the rules of a host and their label; `None` if it needs no rules.
    pub fn of(&self, provider: ProviderKind) -> Option<(Rules, String)> {
        let file = &self.project.pool.firewall;
        let may_have_metadata = provider == ProviderKind::Openstack || self.sources.is_some() || self.closes(provider);
        let rules = Rules {
            sources: self.sources.clone(),
            cluster: self.closes(provider).then(|| self.members.clone()),
            blocks_metadata: may_have_metadata && !file.metadata_access,
            confines_containers: file.confines_containers,
        };
        let kind = match rules.sources {
            Some(_) => FILTER,
            None if rules.cluster.is_some() => CLUSTER,
            None if rules.blocks_metadata => "metadata:",
            None if rules.confines_containers => "confined:",
            None => return None,
        };
        let label = format!("{kind}{}", rules.digest(&self.settings));
        Some((rules, label))
    }

    /// Returns whether the rules of a node's host must change.
    pub fn differs(&self, provider: ProviderKind, node: &ObservedNode) -> bool {
        let stays_open = self.closes(provider) && has_kind(node, OPEN);
        !stays_open && self.of(provider).as_ref().map(|(_, label)| label) != node.labels.get(FIREWALL)
    }

    /// Describes the change of a host's rules for the plan; `None` if there is none.
    pub fn change(&self, provider: ProviderKind, node: &ObservedNode) -> Option<&'static str> {
        self.differs(provider, node).then(|| {
            if self.begins_to_close(provider, node) {
                "its firewall closes 2377, 7946, 4789 and ESP to machines outside the cluster"
            } else {
                "its firewall rules change"
            }
        })
    }

    pub fn begins_to_close(&self, provider: ProviderKind, node: &ObservedNode) -> bool {
        self.closes(provider) && !node.labels.contains_key(FIREWALL)
    }
}

pub(crate) fn has_kind(node: &ObservedNode, kind: &str) -> bool {
    node.labels.get(FIREWALL).is_some_and(|label| label.starts_with(kind))
}

pub(crate) fn filters(node: &ObservedNode) -> bool {
    has_kind(node, FILTER)
}

/// Returns whether a node drops the cluster's traffic from unknown addresses.
pub(crate) fn is_closed(node: &ObservedNode) -> bool {
    filters(node) || has_kind(node, CLUSTER)
}

/// Fails if the pool has a firewall that the file does not mention. Otherwise, the file of another
/// project on the same pool would remove it.
pub(crate) fn check_mentioned(project: &Project, nodes: &[ObservedNode]) -> Result<(), DeployError> {
    match nodes.iter().find(|node| filters(node)) {
        Some(node) if project.pool.firewall.enabled.is_none() => {
            Err(DeployError::Cluster(BootstrapError::Unprotected {
                host: node.host_name().to_owned(),
                reason: "it has a firewall, but the file does not set `x-pool.firewall`".into(),
                hint: "copy the pool's firewall settings to this file, or set `firewall: false` to remove it".into(),
            }))
        }
        _ => Ok(()),
    }
}

pub(crate) fn warn_of_open(operator: &Operator, host: &str, reason: &str) {
    operator.events.warn_with(
        format!("host `{host}`: {OPEN_PORTS}, because it cannot load firewall rules: {reason}"),
        format!(
            "{}, and run `hoist up`; if another firewall closes these ports, set `x-pool.firewall: false`",
            firewall::REQUIREMENTS
        ),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_labels_say_which_hosts_are_closed() {
        let recorded: Vec<_> = serde_json::from_str(include_str!("firewall/format-10.json")).unwrap();
        let kinds = recorded.into_iter().map(|labels| {
            let node = ObservedNode {
                labels,
                ..Default::default()
            };
            (is_closed(&node), filters(&node), has_kind(&node, OPEN))
        });
        assert_eq!(Vec::from_iter(kinds), [(true, false, false), (false, false, true)]);
    }
}
