//! Keeps the firewalls of a pool's hosts consistent with the file and with the members of the
//! cluster.
//!
//! A label of each node has the kind of its rules and their digest.

pub mod health;
pub(crate) mod joining;

use std::collections::BTreeSet;
use std::net::IpAddr;

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::settings::settings;
use crate::state::format;
use hoist_bootstrap::firewall::{self, Loaded, Rules, Sources};
use hoist_bootstrap::{BootstrapError, BootstrapSettings};
use hoist_compose::Project;
use hoist_compose::model::{Cidr, PoolAddress};
use hoist_engine::labels::{FIREWALL, VRRP};
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, Engines};
use hoist_hosts::{Host, ProviderKind};

/// The prefix of the firewall label on hosts that filter incoming traffic.
const FILTER: &str = "filter:";
/// The prefix on hosts that filter only the ports of the cluster.
const CLUSTER: &str = "cluster:";
/// The label of a host that should filter those, but cannot load rules.
const OPEN: &str = "open";
const OPEN_PORTS: &str = "2377/tcp, 7946/tcp, 7946/udp and 4789/udp are open to other machines";

/// The desired rules of all hosts.
pub(crate) struct DesiredRules<'a> {
    project: &'a Project,
    settings: BootstrapSettings,
    sources: Option<Sources>,
    /// The addresses of all nodes, also of those that the file does not list.
    members: BTreeSet<IpAddr>,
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
    fn closes(&self, provider: ProviderKind) -> bool {
        provider == ProviderKind::Ssh && self.project.pool.firewall.enabled.is_none()
    }

    /// Returns the rules of a host and their label; `None` if it needs no rules.
    fn of(&self, provider: ProviderKind) -> Option<(Rules, String)> {
        let may_have_metadata = provider == ProviderKind::Openstack || self.sources.is_some();
        let rules = Rules {
            sources: self.sources.clone(),
            cluster: self.closes(provider).then(|| self.members.clone()),
            blocks_metadata: may_have_metadata && !self.project.pool.firewall.metadata_access,
        };
        let kind = match rules.sources {
            Some(_) => FILTER,
            None if rules.cluster.is_some() => CLUSTER,
            None if rules.blocks_metadata => "metadata:",
            None => return None,
        };
        let label = format!("{kind}{}", rules.digest(&self.settings));
        Some((rules, label))
    }

    /// Returns whether the rules of a node's host must change.
    fn differs(&self, provider: ProviderKind, node: &ObservedNode) -> bool {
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

    fn begins_to_close(&self, provider: ProviderKind, node: &ObservedNode) -> bool {
        self.closes(provider) && !node.labels.contains_key(FIREWALL)
    }
}

fn has_kind(node: &ObservedNode, kind: &str) -> bool {
    node.labels.get(FIREWALL).is_some_and(|label| label.starts_with(kind))
}

fn filters(node: &ObservedNode) -> bool {
    has_kind(node, FILTER)
}

/// Returns whether a node drops the cluster's traffic from unknown addresses.
fn is_closed(node: &ObservedNode) -> bool {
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

/// Gives `hosts` the rules for the current members of the cluster. Returns how many have changed.
/// `known` are the nodes as last listed.
///
/// # Errors
///
/// The failure of the first host. No service may be deployed then.
pub(crate) async fn update(
    project: &Project,
    operator: &Operator,
    hosts: &[Host],
    known: &[ObservedNode],
    engines: &Engines,
) -> Result<usize, DeployError> {
    let Some(manager) = &engines.manager else { return Ok(0) };
    let before = DesiredRules::new(project, operator, hosts, known);
    let has_rules = known.iter().any(|node| node.labels.contains_key(FIREWALL));
    if !has_rules && hosts.iter().all(|host| before.of(host.provider).is_none()) {
        return Ok(0);
    }
    let nodes = manager.nodes().await?;
    check_mentioned(project, &nodes)?;
    let desired = DesiredRules::new(project, operator, hosts, &nodes);
    let mut updates = Vec::new();
    for node in nodes
        .iter()
        .filter(|node| ObservedNode::of_host(&nodes, node.host_name()) == Some(node))
    {
        let name = node.host_name();
        // The removal of one dead host must not fail at another one.
        let is_reachable = |host: &&Host| host.running && (node.ready || !desired.closes(host.provider));
        match hosts.iter().find(|host| host.name == name).filter(is_reachable) {
            Some(host) => updates.push(update_host(&desired, operator, manager, host, node)),
            None if (is_closed(node) || desired.sources.is_some()) && desired.differs(ProviderKind::Ssh, node) => {
                operator.events.warnings().show(format!(
                    "the firewall of host `{name}` is outdated: run `hoist hosts up` with its file when it is reachable"
                ));
            }
            None => {}
        }
    }
    join_all(updates)
        .await
        .into_iter()
        .map(|changed| changed.map(usize::from))
        .sum()
}

async fn update_host(
    desired: &DesiredRules<'_>,
    operator: &Operator,
    manager: &Engine,
    host: &Host,
    node: &ObservedNode,
) -> Result<bool, DeployError> {
    let differs = desired.differs(host.provider, node);
    let closes = desired.closes(host.provider);
    // Reload filter rules even if they are unchanged. This restores lost ones, and revokes the access
    // of hosts that failed to join.
    if !differs && !closes && !filters(node) {
        return Ok(false);
    }
    if differs {
        if closes {
            format::raise(manager, format::WITH_CLOSED_PORTS).await?;
        }
        // After an interruption, the host may have the former rules or the new ones.
        let kind = [FILTER, CLUSTER].into_iter().find(|kind| has_kind(node, kind));
        let kind = kind.unwrap_or(if closes { CLUSTER } else { "" });
        set_label(manager, node, Some(format!("{kind}pending"))).await?;
    }
    let (rules, mut label) = desired.of(host.provider).unzip();
    let loaded = match rules {
        Some(rules) => firewall::load(host, &rules, &desired.settings, &operator.runtime).await,
        None => (firewall::remove(host, &operator.runtime).await).map(|()| Loaded::Changed),
    };
    let loaded = loaded.map_err(DeployError::Cluster)?;
    if let Loaded::Impossible(reason) = &loaded {
        if !closes {
            return Err(DeployError::Cluster(firewall::cannot_load(host, reason)));
        }
        warn_of_open(operator, &host.name, reason);
        label = Some(OPEN.to_owned());
    }
    if differs || label.as_ref() != node.labels.get(FIREWALL) {
        set_label(manager, node, label).await?;
    }
    Ok(differs || loaded == Loaded::Changed)
}

fn warn_of_open(operator: &Operator, host: &str, reason: &str) {
    operator.events.warn_with(
        format!("host `{host}`: {OPEN_PORTS}, because it cannot load firewall rules: {reason}"),
        format!(
            "{}, and run `hoist up`; if another firewall closes these ports, set `x-pool.firewall: false`",
            firewall::REQUIREMENTS
        ),
    );
}

async fn set_label(manager: &Engine, node: &ObservedNode, label: Option<String>) -> Result<(), DeployError> {
    let mut change = NodeChange::default();
    match label {
        Some(label) => change.set_labels = [(FIREWALL.to_owned(), label)].into(),
        None => change.remove_labels.push(FIREWALL.to_owned()),
    }
    manager.change_node(&node.id, &change).await?;
    Ok(())
}

/// Lets a machine lose its rules when it leaves the pool, or warns that it keeps them.
pub(crate) async fn release(host: &Host, operator: &Operator) {
    if let Err(error) = firewall::remove_on_leaving(host, &operator.runtime).await {
        warn_of_kept(operator, format!("a machine keeps its firewall rules: {error}"));
    }
}

/// Warns if the machine of a node has rules, and leaves the pool without an answer.
pub(crate) fn warn_if_kept(node: &ObservedNode, operator: &Operator) {
    if is_closed(node) {
        warn_of_kept(
            operator,
            format!("the machine of host `{}` keeps its firewall rules", node.host_name()),
        );
    }
}

fn warn_of_kept(operator: &Operator, message: String) {
    let hint = "run `systemctl disable hoist-firewall && nft delete table inet hoist` there as root";
    operator.events.warn_with(message, hint);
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
