//! Counts the addresses that networks need after a plan, and the subnets that a cluster needs.
//!
//! Swarm accepts a replica or a network for which it has no addresses. The replica then stays in the
//! state `new` without an error.

mod users;

use std::collections::{BTreeMap, BTreeSet};

use self::users::AddressUser;
use super::PreflightError;
use super::replicas::Workload;
use super::subnets::{ip_range, pools, subnet};
use crate::ingress;
use crate::plan_builder::PlanBuilder;
use crate::resources::mtu;
use hoist_compose::model::Cidr;
use hoist_engine::observation::ObservedNetwork;

/// The addresses of the network itself, of its gateway and for broadcasts.
const RESERVED: usize = 3;

/// The addresses of a cluster's network after a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressUse {
    /// The name in the cluster.
    pub network: String,
    /// Empty until Swarm has assigned a subnet.
    pub subnets: Vec<Cidr>,
    pub used: usize,
    /// Number of additional addresses that start-first updates take while they run.
    pub during_updates: usize,
    pub left: usize,
}

/// The subnets of a cluster's address range after a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeUse {
    pub ranges: Vec<Cidr>,
    /// The prefix length of each subnet.
    pub size: u8,
    pub used: usize,
    pub left: usize,
}

/// The users of one network's addresses.
#[derive(Default)]
struct Demand {
    replicas: usize,
    virtual_ips: usize,
    /// An overlay network has a load balancer on each host that uses it.
    balancers: usize,
    other_projects: usize,
    routers: usize,
    surplus: usize,
    /// Whether the plan changes one of the users.
    changes: bool,
    /// The largest surplus among the services that the plan replaces. Services can take turns.
    starts_first: usize,
}

impl Demand {
    fn parts(&self) -> [(usize, &'static str); 5] {
        [
            (self.replicas, "replicas"),
            (self.virtual_ips, "virtual IPs"),
            (self.balancers, "the load balancers of hosts"),
            (self.routers, "ingress routers"),
            (self.other_projects, "other projects"),
        ]
    }

    fn used(&self) -> usize {
        self.parts().iter().fold(0, |sum, (part, _)| sum.saturating_add(*part))
    }
}

/// Records the use of addresses in the plan, and returns an error for each network that has too few.
/// `networks`: all networks after the plan.
pub(super) fn check(
    builder: &mut PlanBuilder<'_>,
    workloads: &[Workload<'_>],
    networks: &[ObservedNetwork],
) -> Vec<PreflightError> {
    let (project, hosts) = (builder.project(), builder.observed().nodes().len());
    let users = users::all(builder, workloads, hosts);
    let uses_mesh = users.iter().any(|user| user.uses_mesh && !user.of_other_project);
    let routes = ingress::network_of(&project.name);
    // In a cluster, each host has its own addresses for a local network.
    let counted = networks.iter().filter(|found| found.host.is_none() || hosts == 0);
    let counted = counted.filter_map(|found| {
        let key = project.networks.iter().find(|(_, network)| network.name == found.name);
        let key = key.map(|(key, _)| key);
        let is_concerned = key.is_some() || found.name == routes || (found.is_ingress() && uses_mesh);
        let available = capacity(found, subnet_size(builder)).filter(|_| is_concerned)?;
        Some((
            found,
            key,
            available,
            demand(found, &users, hosts, found.name == routes),
        ))
    });
    let mut counted: Vec<_> = counted.collect();
    counted.sort_by_key(|(found, ..)| &found.name);
    let mut errors = Vec::new();
    for (found, key, available, demand) in counted {
        let used = demand.used();
        let left = available.saturating_sub(used);
        let needed = used.saturating_add(demand.starts_first);
        if demand.changes && needed > available {
            let update = (demand.starts_first, "a start-first update");
            let parts = demand.parts().into_iter().chain([update]);
            let parts = parts.filter(|(number, _)| *number > 0);
            let uses = parts.map(|(number, what)| format!("{number} for {what}")).collect();
            errors.push(match key {
                Some(key) => PreflightError::SubnetTooSmall {
                    key: key.clone(),
                    available,
                    needed,
                    uses,
                },
                None => PreflightError::IngressNetworkFull {
                    name: found.name.clone(),
                    available,
                    needed,
                    uses,
                },
            });
        } else if demand.surplus > left {
            let message = format!(
                "network `{}` has {left} of {available} addresses left, but start-first updates take up to {}",
                found.name, demand.surplus
            );
            builder.note(message, key.map(|key| format!("networks.{key}")));
        }
        if hosts > 0 {
            builder.details_mut().addresses.push(AddressUse {
                network: found.name.clone(),
                subnets: found.subnets().filter(|subnet| subnet.address.is_ipv4()).collect(),
                used,
                during_updates: demand.surplus,
                left,
            });
        }
    }
    errors.extend(check_range(builder, networks, &routes));
    mtu::note_oversized(builder, networks, uses_mesh);
    errors
}

/// Returns the prefix length of the subnets that the cluster assigns. The cluster may not exist yet.
fn subnet_size(builder: &PlanBuilder<'_>) -> u8 {
    let observed = builder.observed().subnet_size;
    observed.unwrap_or_else(|| builder.project().pool.networks.subnet_size())
}

/// Returns 2 to the power of the bits between two prefix lengths.
fn count(outer: u8, inner: u8) -> usize {
    2_usize.saturating_pow(inner.saturating_sub(outer).into())
}

/// Returns the largest possible number of IPv4 addresses that a network assigns. `None` if unknown.
pub(crate) fn capacity(network: &ObservedNetwork, subnet_size: u8) -> Option<usize> {
    let usable = |prefix: u8| count(prefix, 32).saturating_sub(RESERVED);
    let sizes = pools(&network.definition)?.iter().filter_map(|pool| {
        let whole = subnet(pool).filter(|subnet| subnet.address.is_ipv4())?;
        Some(usable(whole.prefix).min(count(ip_range(pool).unwrap_or(whole).prefix, 32)))
    });
    let of_cluster = network.host.is_none().then(|| usable(subnet_size));
    sizes.reduce(usize::saturating_add).or(of_cluster)
}

/// Adds up the users of a network. `has_routers`: whether the routers of the ingress join it.
fn demand(network: &ObservedNetwork, users: &[AddressUser<'_>], hosts: usize, has_routers: bool) -> Demand {
    let has_range = pools(&network.definition).is_some_and(|pools| pools.iter().any(|pool| ip_range(pool).is_some()));
    let joins = |user: &&AddressUser<'_>| match network.is_ingress() {
        true => user.uses_mesh,
        false => (user.networks.iter()).any(|used| *used == network.name || *used == network.id),
    };
    let mut demand = Demand::default();
    // Swarm spreads replicas, so each of them may bring the network to another host.
    let (mut eligible, mut anywhere, mut spread) = (BTreeSet::new(), false, 0_usize);
    for user in users.iter().filter(joins) {
        // A fixed address may be outside the range.
        let is_outside = has_range && user.fixed.contains(&network.name.as_str());
        let replicas = if is_outside { 0 } else { user.replicas };
        let virtual_ip = usize::from(user.has_virtual_ip);
        if user.of_other_project {
            demand.other_projects = demand
                .other_projects
                .saturating_add(replicas.saturating_add(virtual_ip));
        } else {
            demand.replicas = demand.replicas.saturating_add(replicas);
            demand.virtual_ips += virtual_ip;
            demand.surplus = demand.surplus.saturating_add(user.surplus);
        }
        demand.changes |= user.changes;
        if user.is_replaced {
            demand.starts_first = demand.starts_first.max(user.surplus);
        }
        if replicas > 0 {
            spread += replicas.min(user.hosts.map_or(hosts, <[String]>::len));
            anywhere |= user.hosts.is_none();
            if eligible.len() < hosts {
                eligible.extend(user.hosts.into_iter().flatten());
            }
        }
    }
    demand.balancers = match has_routers || network.is_ingress() {
        true => hosts,
        false => spread.min(if anywhere { hosts } else { eligible.len() }),
    };
    if has_routers {
        // Routers start first too, and are replaced whenever a route of any project changes.
        demand.routers = hosts;
        demand.surplus = demand.surplus.saturating_add(hosts);
    }
    demand
}

/// Records the use of the cluster's address range. Returns an error if a new network would get no
/// subnet. `routes`: the name of the project's network of the ingress.
fn check_range(builder: &mut PlanBuilder<'_>, networks: &[ObservedNetwork], routes: &str) -> Option<PreflightError> {
    let observed = builder.observed();
    observed.cluster.as_ref()?;
    let size = subnet_size(builder);
    let mut ranges: Vec<Cidr> = observed
        .address_ranges
        .iter()
        .filter_map(|range| Cidr::parse(range))
        .collect();
    // A cluster that does not exist yet gets the range of the file, and Swarm's own network.
    let is_planned = ranges.is_empty();
    if is_planned {
        ranges.push(builder.project().pool.networks.range?);
    }
    let overlays = || (networks.iter()).filter(|found| found.host.is_none() && pools(&found.definition).is_some());
    // Several small subnets can block the same one of the range.
    let mut blocked = BTreeMap::new();
    for own in overlays().flat_map(ObservedNetwork::subnets) {
        for range in ranges.iter().filter(|range| range.overlaps(own)) {
            let prefix = own.prefix.clamp(range.prefix.min(size), size);
            let first = if own.prefix < range.prefix { *range } else { own };
            blocked.insert(Cidr { prefix, ..first }.network(), count(prefix, size));
        }
    }
    let has = |name: &str| overlays().any(|found| found.name == name);
    let is_new = |found: &&ObservedNetwork| found.id.is_empty() && !found.subnets().any(|own| own.address.is_ipv4());
    let of_listeners = usize::from(has(routes) && !has(ingress::NAME));
    let needed = overlays().filter(is_new).count() + of_listeners;
    let total: usize = ranges.iter().map(|range| count(range.prefix, size)).sum();
    let free = total.saturating_sub(blocked.values().sum::<usize>() + usize::from(is_planned));
    let left = free.saturating_sub(needed);
    let error = (needed > free).then(|| PreflightError::RangeFull {
        range: ranges.iter().map(Cidr::to_string).collect::<Vec<_>>().join(", "),
        size,
        free,
        needed,
    });
    builder.details_mut().range = Some(RangeUse {
        ranges,
        size,
        used: total - left,
        left,
    });
    error
}
