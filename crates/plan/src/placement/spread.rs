//! Orders the hosts that take a service's replicas.
//!
//! The replicas are spread evenly over the values of each spread attribute, the first attribute
//! first, then over hosts. Swarm's scheduler has the same order (Compose Specification:
//! *deploy.placement.preferences*).
//!
//! The hosts form a tree of groups with one level per attribute. Taking a host costs the depth
//! times the logarithm of the width, so 100,000 replicas take about a second.

use std::collections::{BTreeMap, BTreeSet};

use super::constraint;
use hoist_engine::observation::ObservedNode;

/// Sort key of a host. The host with the lowest rank comes first.
///
/// The fields are compared in their order. `broken` counts broken preferences, `own` replicas of
/// the service, and `all` replicas of all services. `host` is the position in the pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub broken: u64,
    pub own: u64,
    /// The next replica would be new on this host. `false` if an existing replica could stay there.
    pub comes: bool,
    pub all: u64,
    pub host: usize,
}

/// Hosts that have the same values for the attributes of all levels above.
#[derive(Debug)]
pub(super) enum SpreadGroup {
    Hosts(BTreeSet<Rank>),
    /// Subgroups. `order` sorts them by their turn.
    Groups {
        groups: Vec<SpreadGroup>,
        order: BTreeSet<Turn>,
    },
}

/// Sort key of a group. Its elements:
///
/// - broken preferences of the first host
/// - replicas of the service in the group
/// - whether the next replica would be new on its host
/// - the first host
/// - index of the group
type Turn = (u64, u64, bool, Rank, usize);

fn turn(first: Rank, taken: u64, index: usize) -> Turn {
    (first.broken, taken, first.comes, first, index)
}

impl SpreadGroup {
    /// Groups hosts by the attributes. Hosts without an attribute form a group of their own.
    pub(super) fn new<'a>(hosts: &[(Rank, &'a ObservedNode)], attributes: &[String]) -> SpreadGroup {
        let Some((attribute, rest)) = attributes.split_first() else {
            return SpreadGroup::Hosts(hosts.iter().map(|(rank, _)| *rank).collect());
        };
        let mut by_value: BTreeMap<&'a str, Vec<(Rank, &'a ObservedNode)>> = BTreeMap::new();
        for (rank, node) in hosts {
            let value = constraint::attribute(node, attribute).unwrap_or_default();
            by_value.entry(value).or_default().push((*rank, node));
        }
        let mut order = BTreeSet::new();
        let mut groups = Vec::new();
        for members in by_value.values() {
            let group = SpreadGroup::new(members, rest);
            let taken = members.iter().map(|(rank, _)| rank.own).sum();
            order.extend(group.first().map(|first| turn(first, taken, groups.len())));
            groups.push(group);
        }
        SpreadGroup::Groups { groups, order }
    }

    /// Returns the next host.
    fn first(&self) -> Option<Rank> {
        match self {
            SpreadGroup::Hosts(hosts) => hosts.first().copied(),
            SpreadGroup::Groups { order, .. } => order.first().map(|(.., first, _)| *first),
        }
    }

    /// Assigns a replica to the next host and returns that host. `again` returns the host's new
    /// rank, or `None` if the host takes no more replicas.
    pub(super) fn take(&mut self, again: &mut dyn FnMut(usize) -> Option<Rank>) -> Option<usize> {
        match self {
            SpreadGroup::Hosts(hosts) => {
                let rank = hosts.pop_first()?;
                hosts.extend(again(rank.host));
                Some(rank.host)
            }
            SpreadGroup::Groups { groups, order } => {
                let (_, taken, .., index) = order.pop_first()?;
                let host = groups[index].take(again);
                order.extend(groups[index].first().map(|first| turn(first, taken + 1, index)));
                host
            }
        }
    }
}
