//! Checks that subnets have enough addresses, and that new ones overlap no existing network.
//!
//! Only the hosts know their routes, so `hosts` checks those.

use std::collections::BTreeSet;

use super::PreflightError;
use super::replicas::Workload;
use super::requirements::RequiredSubnet;
use crate::plan::plan_builder::{PlanBuilder, readiness};
use crate::plan::{Action, Intent, Readiness, placement};
use hoist_compose::model::{Cidr, EndpointMode, Service};
use hoist_engine::cluster::SUBNET_SIZE;
use hoist_engine::labels;
use hoist_engine::models::{IpamConfig, NetworkCreateRequest};
use hoist_engine::observation::{ObservedNetwork, ObservedNode, TaskState};

/// The addresses of the network itself, of its gateway and for broadcasts.
const RESERVED: usize = 3;
const RANGE_PATH: &str = "x-pool.networks";

pub(super) fn check(builder: &mut PlanBuilder<'_>, workloads: &[Workload<'_>]) -> Vec<PreflightError> {
    let mut errors: Vec<PreflightError> = changed_range(builder).into_iter().collect();
    let is_removed = |found: &ObservedNetwork| {
        let mut steps = builder.plan.steps.iter();
        steps.any(|step| matches!(&step.action, Action::RemoveNetwork { id, .. } if *id == found.id))
    };
    let existing = builder.situation.observed.networks.iter();
    let mut networks: Vec<ObservedNetwork> = existing.filter(|found| !is_removed(found)).cloned().collect();
    for (key, network) in &builder.project.networks {
        let users = workloads.iter().filter(|user| user.service.networks.contains_key(key));
        let users: Vec<&Workload<'_>> = users.collect();
        let step = builder
            .networks
            .get(key)
            .map(|index| &builder.plan.steps[*index].action);
        if let Some(Action::CreateNetwork { network: new }) = step {
            let new = ObservedNetwork {
                name: new.name.clone(),
                host: new.host.clone(),
                definition: Box::new(new.request.clone()),
                ..ObservedNetwork::default()
            };
            errors.extend(overlaps(builder, key, &new, &networks, &users));
            networks.push(new);
        }
        let mut same = networks.iter().filter(|found| found.name == network.name);
        // In a cluster, each host has its own addresses for a local network.
        let found = same.find(|found| found.host.is_none() || nodes(builder).is_empty());
        if let Some(found) = found.filter(|_| users.iter().any(|user| user.changes)) {
            errors.extend(too_small(builder, key, found, &users));
        }
    }
    errors
}

fn nodes<'a>(builder: &PlanBuilder<'a>) -> &'a [ObservedNode] {
    let cluster = builder.situation.observed.cluster.as_ref();
    cluster.map_or(&[], |cluster| &cluster.nodes)
}

/// Returns an error if `x-pool.networks` is not the range that the cluster was created with.
fn changed_range(builder: &PlanBuilder<'_>) -> Option<PreflightError> {
    builder.intent.up()?;
    let wanted = builder.project.pool.networks?.to_string();
    let ranges = &builder.situation.observed.address_ranges;
    (!ranges.is_empty() && !ranges.contains(&wanted)).then(|| PreflightError::RangeChanged {
        has: ranges.join(", "),
        wanted,
    })
}

/// Returns the address pools of a network. `None` if its drivers have other rules than the usual
/// ones.
fn pools(network: &NetworkCreateRequest) -> Option<&[IpamConfig]> {
    let ipam = network.ipam.as_ref();
    let usual = matches!(network.driver.as_deref(), Some("bridge" | "overlay"))
        && matches!(
            ipam.and_then(|ipam| ipam.driver.as_deref()),
            None | Some("" | "default")
        );
    usual.then(|| ipam.and_then(|ipam| ipam.config.as_deref()).unwrap_or_default())
}

fn subnet(pool: &IpamConfig) -> Option<Cidr> {
    Cidr::parse(pool.subnet.as_deref()?)
}

fn ip_range(pool: &IpamConfig) -> Option<Cidr> {
    Cidr::parse(pool.ip_range.as_deref()?)
}

/// Checks the subnets of a new network, and adds them to the plan's requirements.
fn overlaps(
    builder: &mut PlanBuilder<'_>,
    key: &str,
    new: &ObservedNetwork,
    others: &[ObservedNetwork],
    users: &[&Workload<'_>],
) -> Option<PreflightError> {
    let own = pools(&new.definition)?;
    let hosts: BTreeSet<String> = users.iter().flat_map(|user| user.hosts.clone()).collect();
    let nodes = nodes(builder);
    let required = &mut builder.plan.requirements.subnets;
    let mut require = |path: &str, subnet| {
        if !nodes.is_empty() && !required.iter().any(|known| known.path == path) {
            required.push(RequiredSubnet {
                path: path.to_owned(),
                subnet,
                hosts: hosts.iter().cloned().collect(),
            });
        }
    };
    if let Some(range) = builder.project.pool.networks.filter(|_| own.is_empty()) {
        require(RANGE_PATH, range);
    }
    own.iter().enumerate().find_map(|(index, pool)| {
        let wanted = subnet(pool)?;
        let path = format!("networks.{key}.ipam.config.{index}.subnet");
        require(&path, wanted);
        // Overlay networks can share a subnet if each has an `ip_range`.
        let divides = |other: &IpamConfig| ip_range(pool).is_some() && ip_range(other).is_some();
        let mut concerned = others
            .iter()
            .filter(|other| other.host.as_ref().is_none_or(|host| hosts.contains(host)));
        let network = concerned.find_map(|other| {
            let pools = pools(&other.definition)?.iter().filter(|other| !divides(other));
            let taken = pools.filter_map(subnet).find(|taken| taken.overlaps(wanted))?;
            let on = other.host.as_ref().filter(|_| !nodes.is_empty());
            let on = on.map(|host| format!(" on {host}")).unwrap_or_default();
            Some(format!("network `{}`{on} ({taken})", other.name))
        });
        let is_inside = |node: &&ObservedNode| Cidr::parse(&node.address).is_some_and(|own| own.overlaps(wanted));
        let host = nodes.iter().find(is_inside);
        let host = host.map(|node| format!("the address of {} ({})", node.host_name(), node.address));
        Some(PreflightError::SubnetOverlaps {
            key: key.to_owned(),
            path,
            subnet: wanted.to_string(),
            other: network.or(host)?,
        })
    })
}

/// Returns the largest possible number of IPv4 addresses that a network assigns. `None` if unknown.
fn capacity(network: &ObservedNetwork) -> Option<usize> {
    let size = |prefix: u32| 2_usize.saturating_pow(32_u32.saturating_sub(prefix));
    let sizes = pools(&network.definition)?.iter().filter_map(|pool| {
        let whole = subnet(pool).filter(|subnet| subnet.address.is_ipv4())?;
        let range = ip_range(pool).unwrap_or(whole);
        Some(
            size(whole.prefix.into())
                .saturating_sub(RESERVED)
                .min(size(range.prefix.into())),
        )
    });
    let of_cluster = network.host.is_none().then(|| size(SUBNET_SIZE) - RESERVED);
    sizes.reduce(usize::saturating_add).or(of_cluster)
}

/// Compares the capacity of a network with the smallest number of addresses that its users need.
fn too_small(
    builder: &PlanBuilder<'_>,
    key: &str,
    network: &ObservedNetwork,
    users: &[&Workload<'_>],
) -> Option<PreflightError> {
    let available = capacity(network)?;
    let has_range = pools(&network.definition)?.iter().any(|pool| ip_range(pool).is_some());
    let ipvs = placement::every_kernel_has(nodes(builder), labels::IPVS);
    let has_virtual_ip = |service: &Service| {
        service
            .deploy
            .endpoint_mode
            .map_or(ipvs, |mode| mode == EndpointMode::VirtualIp)
    };
    let (mut replicas, mut virtual_ips, mut hosts) = (other_replicas(builder, network), 0, 0);
    for user in users {
        virtual_ips += usize::from(!user.as_containers && has_virtual_ip(user.service));
        // A fixed address may be outside the range, and completed replicas release theirs.
        let outside = has_range && user.as_containers && user.service.networks[key].ipv4_address.is_some();
        if !outside && readiness(builder.project, user.service) == Readiness::Running {
            replicas = replicas.saturating_add(user.replicas);
            hosts = hosts.max(user.hosts.len().min(user.replicas));
        }
    }
    // An overlay network has a load balancer on each host that uses it.
    let balancers = if network.host.is_none() { hosts } else { 0 };
    let needed = replicas.saturating_add(virtual_ips + balancers);
    let parts = [
        (replicas, "replicas"),
        (virtual_ips, "virtual IPs"),
        (balancers, "the load balancers of hosts"),
    ];
    let parts = parts.iter().filter(|(number, _)| *number > 0);
    (needed > available).then(|| PreflightError::SubnetTooSmall {
        key: key.to_owned(),
        available,
        needed,
        uses: parts.map(|(number, what)| format!("{number} for {what}")).collect(),
    })
}

/// Counts the running replicas on a network whose services the command does not select.
fn other_replicas(builder: &PlanBuilder<'_>, network: &ObservedNetwork) -> usize {
    let (project, observed) = (builder.project, builder.situation.observed);
    // During an upgrade, the old service releases its addresses.
    if matches!(builder.intent, Intent::Replace { .. }) {
        return 0;
    }
    let stays = |name: Option<&String>| {
        let service = name.and_then(|name| project.services.get(name));
        service.is_some_and(|service| !builder.intent.selects(project, service))
    };
    let services = observed.services.iter().filter(|found| {
        found.networks().any(|used| used == network.id || used == network.name)
            && stays(found.labels.get(labels::SERVICE))
    });
    let tasks = services.flat_map(|found| observed.tasks.iter().filter(|task| task.service_id == found.id));
    let containers = observed.containers.iter().filter(|found| {
        let service = found.labels.get(labels::SERVICE);
        let definition = service.and_then(|name| project.services.get(name));
        let fixed = definition.is_some_and(|own| own.networks.values().any(|own| own.ipv4_address.is_some()));
        found.state == "running" && found.networks.contains_key(&network.name) && !fixed && stays(service)
    });
    tasks.filter(|task| task.desired_state == TaskState::Running).count() + containers.count()
}
