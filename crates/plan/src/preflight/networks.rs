//! Checks the networks of a cluster: whether it can create them, and whether existing ones reach
//! the hosts of a service.

use super::PreflightError;
use crate::plan_builder::PlanBuilder;
use hoist_compose::model::{Network, Service};
use hoist_engine::observation::ObservedNetwork;

/// Networks that every engine has. Swarm services can use the first two.
const PREDEFINED: [&str; 3] = ["bridge", "host", "none"];
/// Drivers whose networks exist on one host only. Hoist replaces `bridge` by `overlay`.
const LOCAL_DRIVERS: [&str; 5] = ["macvlan", "ipvlan", "host", "none", "null"];

pub(super) fn check(builder: &mut PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    let observed = builder.observed();
    let Some(cluster) = &observed.cluster else {
        return Vec::new();
    };
    let mut errors = Vec::new();
    for (key, attachment) in &service.networks {
        let Some(network) = builder.project().networks.get(key) else {
            continue;
        };
        let is_overlay = !network.external && matches!(network.driver.as_deref(), None | Some("overlay" | "bridge"));
        if is_overlay && network.ipam.iter().any(|pool| !pool.aux_addresses.is_empty()) {
            let ignored = PreflightError::AuxiliaryAddresses { key: key.clone() };
            errors.extend(super::warn(builder, service, ignored));
        }
        if is_overlay && !attachment.link_local_ips.is_empty() {
            errors.push(PreflightError::LinkLocalAddresses {
                service: service.name.clone(),
                key: key.clone(),
            });
        }
        let same_name = observed.networks.iter().filter(|found| found.name == network.name);
        let existing: Vec<&ObservedNetwork> = same_name.collect();
        if existing.is_empty() {
            // The planner reports missing external networks.
            if !network.external {
                // On the only host, containers can use any network.
                let on_one_host = as_containers && cluster.nodes.len() == 1;
                errors.extend(why_not_created(key, network, on_one_host));
            }
            continue;
        }
        let used_on = builder.container_hosts(&service.name).filter(|_| as_containers);
        if !reaches(&network.name, &existing, used_on) {
            let hosts = existing.iter().filter_map(|found| found.host.clone());
            errors.push(PreflightError::LocalNetwork {
                service: service.name.clone(),
                key: key.clone(),
                name: network.name.clone(),
                hosts: hosts.collect(),
            });
        }
    }
    errors
}

/// Returns whether a service can use an existing network. `containers`: the hosts of its
/// containers; `None` for a Swarm service.
fn reaches(name: &str, existing: &[&ObservedNetwork], containers: Option<&Vec<String>>) -> bool {
    let of_cluster = existing.iter().any(|found| found.host.is_none());
    let is_on = |host: &String| existing.iter().any(|found| found.host.as_ref() == Some(host));
    of_cluster
        || match containers {
            Some(hosts) => PREDEFINED.contains(&name) || hosts.iter().all(is_on),
            None => PREDEFINED[..2].contains(&name),
        }
}

/// Returns why the cluster cannot create a network.
fn why_not_created(key: &str, network: &Network, on_one_host: bool) -> Option<PreflightError> {
    let driver = network.driver.as_deref().unwrap_or_default();
    if LOCAL_DRIVERS.contains(&driver) {
        return (!on_one_host).then(|| PreflightError::NetworkDriver {
            key: key.to_owned(),
            driver: driver.to_owned(),
        });
    }
    if network.enable_ipv4 == Some(false) {
        return Some(PreflightError::ClusterNeedsIpv4 { key: key.to_owned() });
    }
    // The loader derives a name only for overlay networks.
    (hoist_compose::name_in_cluster(&network.name) != network.name).then(|| PreflightError::NetworkName {
        key: key.to_owned(),
        name: network.name.clone(),
        reason: "it may have at most 63 letters and digits, with `-` or `_` between them",
    })
}
