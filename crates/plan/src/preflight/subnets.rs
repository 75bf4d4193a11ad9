//! Checks that new subnets overlap no existing network, and that the cluster has the address range
//! of the file.
//!
//! Only the hosts know their routes, so `hosts` checks those. `addresses` checks the sizes.

use std::collections::BTreeSet;

use super::PreflightError;
use super::replicas::Workload;
use super::requirements::RequiredSubnet;
use crate::Action;
use crate::plan_builder::PlanBuilder;
use hoist_compose::model::Cidr;
use hoist_engine::models::{IpamConfig, NetworkCreateRequest};
use hoist_engine::observation::{ObservedNetwork, ObservedNode};

const RANGE_PATH: &str = "x-pool.networks";

pub(super) fn check(builder: &mut PlanBuilder<'_>, workloads: &[Workload<'_>]) -> Vec<PreflightError> {
    let mut errors: Vec<PreflightError> = changed_range(builder).into_iter().collect();
    let is_removed = |found: &ObservedNetwork| {
        let mut steps = builder.steps();
        steps.any(|step| matches!(&step.action, Action::RemoveNetwork { id, .. } if *id == found.id))
    };
    let existing = builder.observed().networks.iter();
    let mut networks: Vec<ObservedNetwork> = existing.filter(|found| !is_removed(found)).cloned().collect();
    let created = builder.steps_with_ids().filter_map(|(id, step)| {
        let Action::CreateNetwork { network } = &step.action else {
            return None;
        };
        let new = ObservedNetwork {
            name: network.name.clone(),
            host: network.host.clone(),
            definition: Box::new(network.request.clone()),
            ..ObservedNetwork::default()
        };
        Some((id, new))
    });
    for (id, new) in created.collect::<Vec<_>>() {
        let mut keys = builder.project().networks.keys();
        if let Some(key) = keys.find(|key| builder.network_step(key) == Some(id)) {
            let users = workloads.iter().filter(|user| user.service.networks.contains_key(key));
            errors.extend(overlaps(builder, key, &new, &networks, &users.collect::<Vec<_>>()));
        }
        networks.push(new);
    }
    errors.extend(super::addresses::check(builder, workloads, &networks));
    errors
}

/// Returns an error if `x-pool.networks` differs from what the cluster was created with.
fn changed_range(builder: &PlanBuilder<'_>) -> Option<PreflightError> {
    builder.intent().up()?;
    let (wanted, observed) = (builder.project().pool.networks, builder.observed());
    let ranges = &observed.address_ranges;
    let range = wanted.range.map(|range| range.to_string());
    if let Some(wanted) = range.filter(|range| !ranges.is_empty() && !ranges.contains(range)) {
        let has = ranges.join(", ");
        return Some(PreflightError::RangeChanged { has, wanted });
    }
    let (has, wanted) = (observed.subnet_size?, wanted.size?);
    (has != wanted).then_some(PreflightError::SubnetSizeChanged { has, wanted })
}

/// Returns the address pools of a network. `None` if its drivers have other rules than the usual
/// ones.
pub(super) fn pools(network: &NetworkCreateRequest) -> Option<&[IpamConfig]> {
    let ipam = network.ipam.as_ref();
    let usual = matches!(network.driver.as_deref(), Some("bridge" | "overlay"))
        && matches!(
            ipam.and_then(|ipam| ipam.driver.as_deref()),
            None | Some("" | "default")
        );
    usual.then(|| ipam.and_then(|ipam| ipam.config.as_deref()).unwrap_or_default())
}

pub(super) fn subnet(pool: &IpamConfig) -> Option<Cidr> {
    Cidr::parse(pool.subnet.as_deref()?)
}

pub(super) fn ip_range(pool: &IpamConfig) -> Option<Cidr> {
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
    let (nodes, range) = (builder.observed().nodes(), builder.project().pool.networks.range);
    let required = &mut builder.details_mut().requirements.subnets;
    let mut require = |path: &str, subnet| {
        if !nodes.is_empty() && !required.iter().any(|known| known.path == path) {
            required.push(RequiredSubnet {
                key: (path != RANGE_PATH).then(|| key.to_owned()),
                path: path.to_owned(),
                subnet,
                hosts: hosts.iter().cloned().collect(),
            });
        }
    };
    if let Some(range) = range.filter(|_| own.is_empty()) {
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
