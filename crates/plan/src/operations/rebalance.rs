//! Plans the moves that spread replicas evenly again after hosts came back or joined, with as few
//! moves as possible.
//!
//! First, each service is spread over its placement preferences and hosts. Then the load of the
//! hosts is balanced. If one host has at least two more replicas than another, a replica moves,
//! provided that its own service stays evenly spread.
//!
//! Replicas that cannot move are not considered: those with local data, those of global services,
//! and jobs.

mod off_host;
mod running;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use off_host::{ExcludedNode, excludes_node, off, without_exclusion};
pub use running::{MovableService, RunsAs, everything, running};

use crate::placement::{HostAffinity, PlacementRequest, Placer, ReplicaCount};

/// The move of one replica to another host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaMove {
    /// Name of the service in the Compose file.
    pub service: String,
    /// The replica's number, from 1.
    pub number: u64,
    pub from: String,
    pub to: String,
}

/// Returns the moves of these services, in their order, then by replica number. `placer` must have
/// counted everything on the hosts, including the replicas of these services.
pub fn moves(placer: &mut Placer<'_>, services: &[MovableService]) -> Vec<ReplicaMove> {
    let mut assignments: Vec<BTreeMap<u64, String>> = services.iter().map(|service| service.at.clone()).collect();
    for (service, assignments) in services.iter().zip(&mut assignments) {
        if let Some(even) = even_spread(placer, service, assignments) {
            *assignments = even;
        }
    }
    let hosts = placer.hosts();
    while let Some((index, number, to)) = next_balancing_move(placer, services, &assignments, &hosts) {
        let from = assignments[index].insert(number, to.clone());
        placer.vacate(
            &from.unwrap_or_default(),
            &services[index].reserved,
            &services[index].ports,
        );
        placer.occupy(&to, &services[index].reserved, &services[index].ports);
    }
    let of_service = services.iter().zip(&assignments).flat_map(|(service, assignments)| {
        let changed = service
            .at
            .iter()
            .filter_map(|(number, from)| Some((number, from, assignments.get(number)?)));
        changed
            .filter(|(_, from, to)| from != to)
            .map(|(number, from, to)| ReplicaMove {
                service: service.service.clone(),
                number: *number,
                from: from.clone(),
                to: to.clone(),
            })
    });
    of_service.collect()
}

/// Returns the hosts of a service's replicas after an even spread. `None` if the placement rules do
/// not allow all replicas, not even on their current hosts.
///
/// Afterwards `placer` counts the replicas on the returned hosts. For `None`, it counts them on
/// their current hosts.
fn even_spread(
    placer: &mut Placer<'_>,
    service: &MovableService,
    assignments: &BTreeMap<u64, String>,
) -> Option<BTreeMap<u64, String>> {
    // The numbers may have gaps, because Swarm can give up a slot. Placement needs numbers from 1.
    let numbers: Vec<u64> = assignments.keys().copied().collect();
    let present: BTreeMap<u64, String> = (1..).zip(assignments.values().cloned()).collect();
    let demand = PlacementRequest {
        service: &service.service,
        count: ReplicaCount::Replicas(numbers.len() as u64),
        constraints: &service.constraints,
        spread: &service.spread,
        most_per_host: service.most_per_host,
        reserved: service.reserved.clone(),
        ports: &service.ports,
        only: None,
        present: &present,
        affinity: HostAffinity::default(),
    };
    for host in assignments.values() {
        placer.vacate(host, &service.reserved, &service.ports);
    }
    match placer.level(&demand) {
        Ok(hosts) => Some(numbers.into_iter().zip(hosts).collect()),
        Err(_) => {
            for host in assignments.values() {
                placer.occupy(host, &service.reserved, &service.ports);
            }
            None
        }
    }
}

/// Returns a replica that can move to a host with at least two replicas less while its service
/// stays evenly spread. Checks the fullest hosts first, and the emptiest targets first.
///
/// The result is the service's index, the replica's number, and the new host.
fn next_balancing_move(
    placer: &mut Placer<'_>,
    services: &[MovableService],
    assignments: &[BTreeMap<u64, String>],
    hosts: &[String],
) -> Option<(usize, u64, String)> {
    let mut by_load: Vec<(u64, &String)> = hosts.iter().map(|host| (placer.load(host), host)).collect();
    by_load.sort_by_key(|(load, _)| *load);
    for (full, from) in by_load.iter().rev() {
        for (empty, to) in by_load.iter().take_while(|(empty, _)| *empty + 2 <= *full) {
            debug_assert!(empty < full);
            for (index, service) in services.iter().enumerate() {
                let here = assignments[index].iter().filter(|(_, host)| host == from);
                let Some(number) = here.map(|(number, _)| *number).next_back() else {
                    continue;
                };
                let mut moved = assignments[index].clone();
                moved.insert(number, (*to).clone());
                if stays_even(placer, service, &assignments[index], &moved) {
                    return Some((index, number, (*to).clone()));
                }
            }
        }
    }
    None
}

/// Returns whether the service's replicas are evenly spread on the hosts `then`. The counts of
/// `placer` are unchanged afterwards.
fn stays_even(
    placer: &mut Placer<'_>,
    service: &MovableService,
    now: &BTreeMap<u64, String>,
    then: &BTreeMap<u64, String>,
) -> bool {
    let count = |placer: &mut Placer<'_>, from: &BTreeMap<u64, String>, to: &BTreeMap<u64, String>| {
        from.values()
            .for_each(|host| placer.vacate(host, &service.reserved, &service.ports));
        to.values()
            .for_each(|host| placer.occupy(host, &service.reserved, &service.ports));
    };
    count(placer, now, then);
    let even = even_spread(placer, service, then);
    let same = even.as_ref() == Some(then);
    count(placer, even.as_ref().unwrap_or(then), now);
    same
}
