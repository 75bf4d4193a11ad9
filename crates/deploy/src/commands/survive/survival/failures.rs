//! Lists the failures to predict: single hosts, zones or label values, and their combinations.

use std::fmt;

use indexmap::IndexMap;

use super::model::{PoolModel, group_of};
use hoist_engine::observation::ObservedNode;

/// What hosts have in common if they fail together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FailureDomain {
    Host,
    /// The `availability_zone` of their group.
    Zone,
    Group,
    /// The value of this node label.
    Label(String),
}

/// The failures that a pool should survive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// How many hosts, zones or label values fail at the same time.
    pub at_once: usize,
    pub domains: Vec<FailureDomain>,
}

/// Hosts that fail at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// `lab-1`, `zone=a`, or `rack=1 + rack=2`.
    pub name: String,
    /// Indices of [`PoolModel::nodes`].
    pub hosts: Vec<usize>,
}

impl fmt::Display for FailureDomain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FailureDomain::Host => "host",
            FailureDomain::Zone => "zone",
            FailureDomain::Group => "group",
            FailureDomain::Label(key) => key,
        })
    }
}

impl FailureDomain {
    pub(super) fn value<'a>(&self, pool: &'a PoolModel, node: &'a ObservedNode) -> Option<&'a str> {
        match self {
            FailureDomain::Host => Some(node.host_name()),
            FailureDomain::Group => Some(group_of(node)).filter(|group| !group.is_empty()),
            FailureDomain::Label(key) => node.labels.get(key).map(String::as_str),
            FailureDomain::Zone => {
                let group = pool.rules.groups.iter().find(|group| group.name == group_of(node));
                let own = node
                    .labels
                    .get(hoist_compose::model::ZONE_LABEL)
                    .filter(|_| group.is_some_and(|group| group.has_flavor));
                group?.zone.as_ref().or(own).map(String::as_str)
            }
        }
    }

    /// Returns the ready hosts by their value. Hosts without one fail together, because nothing
    /// says that they are independent.
    fn members<'a>(&self, pool: &'a PoolModel) -> IndexMap<Option<&'a str>, Vec<usize>> {
        let mut members: IndexMap<_, Vec<usize>> = IndexMap::new();
        for (index, node) in pool.nodes.iter().enumerate().filter(|(_, node)| node.ready) {
            members.entry(self.value(pool, node)).or_default().push(index);
        }
        members
    }

    /// Returns the number of different values among the ready hosts.
    pub fn values(&self, pool: &PoolModel) -> usize {
        self.members(pool).keys().flatten().count()
    }
}

impl Question {
    /// Returns all combinations of [`Self::at_once`] members of each domain.
    pub(super) fn failures(&self, pool: &PoolModel) -> Vec<Failure> {
        let mut failures = Vec::new();
        for domain in &self.domains {
            let members = domain.members(pool).into_iter().map(|(value, hosts)| Failure {
                name: match (domain, value) {
                    (FailureDomain::Host, Some(host)) => host.to_owned(),
                    (_, Some(value)) => format!("{domain}={value}"),
                    (_, None) => format!("no {domain}"),
                },
                hosts,
            });
            let members: Vec<Failure> = members.collect();
            failures.extend(combinations(&members, self.at_once.min(members.len())));
        }
        failures
    }
}

fn combinations(members: &[Failure], size: usize) -> Vec<Failure> {
    if size <= 1 {
        return members.to_vec();
    }
    let with_later = |(index, first): (usize, &Failure)| {
        let rest = combinations(&members[index + 1..], size - 1).into_iter();
        let combined = rest.map(|rest| Failure {
            name: format!("{} + {}", first.name, rest.name),
            hosts: [&first.hosts[..], &rest.hosts].concat(),
        });
        combined.collect::<Vec<_>>()
    };
    members.iter().enumerate().flat_map(with_later).collect()
}
