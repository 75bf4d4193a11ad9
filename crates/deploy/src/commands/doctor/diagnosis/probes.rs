//! Decides which packets the hosts send for `hoist doctor`.
//!
//! On each host, the first replica of a network tests all names and addresses of that network,
//! because the replicas of a host share its DNS records and its routes. Each other replica tests
//! only its own name and one address.

use std::collections::BTreeMap;

pub use super::examination::{Answer, Probe, ProbeKind, Request};
use super::examination::{Examination, Replica, has_ipvs};
use super::{Check, Finding, ingress, paths, some_of};

/// About the most addresses that the first replicas of a host ping together. Each takes an entry in
/// the kernel's ARP table, which has 1,024 for all containers of the host.
const PINGS_PER_HOST: usize = 200;

impl Replica {
    /// Returns the DNS name that lists the address of this replica.
    pub fn dns_name(&self) -> String {
        let service = self.swarm_service.as_ref();
        service.map_or_else(|| self.name.clone(), |service| format!("tasks.{service}"))
    }
}

impl ProbeKind {
    fn check(&self) -> Check {
        match self {
            ProbeKind::Connect { .. } | ProbeKind::Datagrams { .. } => Check::Port,
            ProbeKind::Resolve { .. } => Check::Dns,
            ProbeKind::Ping { .. } | ProbeKind::Segments { .. } => Check::Overlay,
            ProbeKind::Backends { .. } => Check::VirtualIp,
            ProbeKind::Published { .. } => Check::Ingress,
        }
    }
}

/// Returns the probes for the hosts that can send them. With `measure`, packets of many sizes find
/// the MTU of each path.
pub fn plan(examined: &Examination, measure: bool) -> Vec<Probe> {
    let mut probes = paths::probes(examined, measure);
    probes.extend(ingress::probes(examined));
    let mut members: BTreeMap<&String, Vec<usize>> = BTreeMap::new();
    for (index, replica) in examined.replicas.iter().enumerate() {
        (replica.addresses.keys()).for_each(|network| members.entry(network).or_default().push(index));
    }
    let most_pings = (PINGS_PER_HOST / members.len().max(1)).max(2);
    for (network, members) in members {
        probes.extend(on_network(examined, network, &members, most_pings));
    }
    let can_probe = |name: &str| {
        let health = examined.host(name).and_then(|host| host.health.as_ref().ok());
        health.is_some_and(|health| health.cannot_probe.is_none())
    };
    probes.retain(|probe| can_probe(&probe.host));
    probes
}

fn on_network(examined: &Examination, network: &str, members: &[usize], most_pings: usize) -> Vec<Probe> {
    let replicas = &examined.replicas;
    let names: BTreeMap<String, usize> = (members.iter().map(|one| (replicas[*one].dns_name(), *one))).collect();
    let open: Vec<usize> = (members.iter().copied().filter(|one| !replicas[*one].filters_packets)).collect();
    let first_of_hosts: BTreeMap<&String, usize> = open.iter().rev().map(|one| (&replicas[*one].host, *one)).collect();
    let mut probes = Vec::new();
    for &source in &open {
        let host = &replicas[source].host;
        let network = || network.to_owned();
        let resolve = |target| ProbeKind::Resolve {
            source,
            network: network(),
            target,
        };
        let ping = |target, full| ProbeKind::Ping {
            source,
            network: network(),
            target,
            full,
        };
        // Each source starts with other targets, which spreads the pings if they are limited.
        let in_turn = |mut targets: Vec<usize>| {
            let start = source % targets.len().max(1);
            targets.rotate_left(start);
            targets
        };
        let remote = first_of_hosts.iter().filter(|(other, _)| **other != host);
        let remote = in_turn(remote.map(|(_, target)| *target).collect());
        let mut kinds = Vec::new();
        if first_of_hosts[host] == source {
            let is_first = |one: &usize| first_of_hosts[&replicas[*one].host] == *one;
            let others = in_turn(open.iter().copied().filter(|one| !is_first(one)).collect());
            kinds.extend(names.values().copied().map(resolve));
            kinds.extend(
                remote
                    .iter()
                    .chain(&others)
                    .take(most_pings)
                    .map(|one| ping(*one, false)),
            );
            kinds.extend(remote.iter().take(most_pings).map(|one| ping(*one, true)));
            kinds.extend(remote.iter().take(most_pings).map(|&target| ProbeKind::Segments {
                source,
                network: network(),
                target,
            }));
            kinds.extend(backends(examined, host, &network()));
        } else {
            kinds.push(resolve(source));
            kinds.push(ping(*remote.first().unwrap_or(&first_of_hosts[host]), false));
        }
        probes.extend(kinds.into_iter().map(|kind| Probe {
            host: host.clone(),
            kind,
        }));
    }
    probes
}

fn backends(examined: &Examination, host: &str, network: &str) -> Option<ProbeKind> {
    let found = examined.state()?.networks.iter().find(|found| found.name == network)?;
    has_ipvs(examined, host).then(|| ProbeKind::Backends {
        network: network.to_owned(),
        network_id: found.id.clone(),
    })
}

/// Reports the probes that could not run.
pub(super) fn not_run(examined: &Examination) -> Vec<Finding> {
    let mut reasons: BTreeMap<(&String, Check), Vec<&String>> = BTreeMap::new();
    for (probe, answer) in examined.results() {
        if let Answer::NotRun(reason) = answer {
            reasons
                .entry((&probe.host, probe.kind.check()))
                .or_default()
                .push(reason);
        }
    }
    let finding = |((host, check), reasons): ((&String, Check), Vec<&String>)| {
        let cause = format!("not checked: {}", some_of(&reasons));
        Finding::unchecked(check, host, cause).with_evidence(reasons)
    };
    reasons.into_iter().map(finding).collect()
}
