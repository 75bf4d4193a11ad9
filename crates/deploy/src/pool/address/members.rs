//! Examines the hosts that share a virtual address.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use futures_util::future::join_all;

use super::error;
use crate::error::DeployError;
use crate::operator::Operator;
use hoist_bootstrap::BootstrapError;
use hoist_bootstrap::vrrp::{self, Member, State};
use hoist_engine::labels::{ADDRESS, VRRP};
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;

/// Returns the virtual address of a node, and its own one on that network.
pub(crate) fn addresses(node: &ObservedNode) -> Option<(Ipv4Addr, Ipv4Addr)> {
    let (own, _) = node.labels.get(VRRP)?.split_once(' ')?;
    Some((node.labels.get(ADDRESS)?.parse().ok()?, own.parse().ok()?))
}

pub(crate) fn own_address(address: Ipv4Addr, node: &ObservedNode) -> Option<Ipv4Addr> {
    addresses(node)
        .filter(|(shared, _)| *shared == address)
        .map(|(_, own)| own)
}

pub(crate) fn all(address: Ipv4Addr, nodes: &[ObservedNode]) -> BTreeSet<Ipv4Addr> {
    nodes.iter().filter_map(|node| own_address(address, node)).collect()
}

pub(crate) fn has_digest(node: &ObservedNode, digest: &str) -> bool {
    node.labels.get(VRRP).is_some_and(|label| label.ends_with(digest))
}

pub(super) fn is_outdated(address: Ipv4Addr, nodes: &[ObservedNode], node: &ObservedNode) -> bool {
    !has_digest(node, &vrrp::digest(address, &all(address, nodes)))
}

/// Returns the host of a node that is not down.
pub(crate) fn host_of<'a>(hosts: &'a [Host], node: &ObservedNode) -> Option<&'a Host> {
    hosts
        .iter()
        .find(|host| host.name == node.host_name() && host.running && (node.ready || node.unknown))
}

/// Checks the hosts that are no members yet. Returns their own addresses, or why they gave no answer.
pub(crate) async fn examine<'a>(
    address: Ipv4Addr,
    operator: &Operator,
    hosts: &'a [Host],
    nodes: &[ObservedNode],
) -> Result<Vec<(&'a str, Result<Ipv4Addr, BootstrapError>)>, DeployError> {
    let mut new = Vec::from_iter(hosts);
    new.retain(|host| {
        host.running
            && ObservedNode::of_host(nodes, &host.name)
                .and_then(|node| own_address(address, node))
                .is_none()
    });
    let asked = join_all(
        new.iter()
            .map(|host| async { Member::new(host, address, &operator.runtime).examine().await }),
    );
    let links = operator.unless_interrupted("the hosts", asked).await?;
    let is_ours = !all(address, nodes).is_empty() || links.iter().flatten().any(|link| link.is_configured);
    let mut found = Vec::new();
    for (Host { name, .. }, link) in new.into_iter().zip(links) {
        let refused = |reason| {
            Err(error(
                address,
                reason,
                "choose a free address of a network that all hosts are on",
            ))
        };
        let own = match link {
            Ok(link) => match (link.own, link.taken.filter(|_| !is_ours)) {
                (None, _) => {
                    return refused(format!(
                        "host `{name}` is not on its network, only on {}",
                        link.networks
                    ));
                }
                (_, Some(taken)) => return refused(format!("host `{name}` finds it in use: {taken}")),
                (Some(own), None) => Ok(own),
            },
            Err(error) => Err(error),
        };
        found.push((name.as_str(), own));
    }
    Ok(found)
}

/// Asks the members that are not down. Returns them by the names of their hosts.
pub(crate) async fn states<'a>(
    operator: &'a Operator,
    hosts: &'a [Host],
    nodes: &[ObservedNode],
) -> Vec<(&'a str, Result<(Member<'a>, State), BootstrapError>)> {
    let mut asked = Vec::new();
    for (host, (address, _)) in nodes
        .iter()
        .filter_map(|node| host_of(hosts, node).zip(addresses(node)))
    {
        let member = Member::new(host, address, &operator.runtime);
        asked.push(async move { (host.name.as_str(), member.state().await.map(|state| (member, state))) });
    }
    join_all(asked).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_labels_name_the_members() {
        let recorded: Vec<_> = serde_json::from_str(include_str!("format-6.json")).unwrap();
        let nodes = Vec::from_iter(recorded.into_iter().map(|labels| ObservedNode {
            labels,
            ready: true,
            ..Default::default()
        }));
        let address = super::super::of(&nodes).unwrap().parse().unwrap();
        assert_eq!(
            all(address, &nodes),
            [2, 3, 4].map(|last| Ipv4Addr::new(10, 213, 120, last)).into()
        );
    }
}
