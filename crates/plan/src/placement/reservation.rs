//! Checks reservations (`deploy.resources.reservations`) against the free resources of a host.

use std::collections::BTreeMap;

use super::fitness::Fitness;
use hoist_compose::model::Service;
use hoist_engine::models;
use hoist_engine::nodes::generic_resources;
use hoist_engine::observation::ObservedNode;

/// Resources that are reserved for a replica, or in total on a host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reservation {
    /// Billionths of a processor, the unit of the Engine API.
    pub nano_cpus: i64,
    /// Bytes.
    pub memory: i64,
    /// Amounts of generic resources, which engines offer with `node-generic-resources`, by kind.
    pub generic: BTreeMap<String, i64>,
}

impl Reservation {
    /// Returns the reservation for each replica of a service, as in the file.
    pub fn of_service(service: &Service) -> Reservation {
        let mut generic = BTreeMap::new();
        for resource in &service.deploy.generic_resources {
            *generic.entry(resource.kind.clone()).or_default() += resource.value;
        }
        Reservation {
            nano_cpus: service.deploy.reservations.nano_cpus.unwrap_or(0),
            memory: service.deploy.reservations.memory.unwrap_or(0),
            generic,
        }
    }

    /// Returns the reservation of a Swarm task.
    pub fn of_task(template: &models::TaskSpec) -> Reservation {
        let resources = template.resources.as_ref();
        let Some(reserved) = resources.and_then(|resources| resources.reservations.as_ref()) else {
            return Reservation::default();
        };
        Reservation {
            nano_cpus: reserved.nano_cpus.unwrap_or(0),
            memory: reserved.memory_bytes.unwrap_or(0),
            generic: generic_resources(reserved.generic_resources.as_deref().unwrap_or_default()),
        }
    }

    pub(crate) fn add(&mut self, other: &Reservation) {
        self.nano_cpus += other.nano_cpus;
        self.memory += other.memory;
        for (kind, number) in &other.generic {
            *self.generic.entry(kind.clone()).or_default() += number;
        }
    }

    pub(super) fn remove(&mut self, other: &Reservation) {
        self.nano_cpus -= other.nano_cpus;
        self.memory -= other.memory;
        for (kind, number) in &other.generic {
            *self.generic.entry(kind.clone()).or_default() -= number;
        }
    }

    /// Returns whether a host with the reservations `self` can also reserve `wanted`. Does not
    /// check resources whose total the node does not report.
    pub(crate) fn check_capacity(&self, node: &ObservedNode, wanted: &Reservation) -> Fitness {
        let lacks = |wanted: i64, taken: i64, has: i64| wanted > 0 && has > 0 && taken.saturating_add(wanted) > has;
        if lacks(wanted.nano_cpus, self.nano_cpus, node.nano_cpus) {
            let free = (node.nano_cpus - self.nano_cpus).max(0) as f64 / 1e9;
            return Err(format!("has {free} CPUs left to reserve"));
        }
        if lacks(wanted.memory, self.memory, node.memory_bytes) {
            let free = (node.memory_bytes - self.memory).max(0) / (1 << 20);
            return Err(format!("has {free} MiB of memory left to reserve"));
        }
        let Some(has) = &node.generic_resources else {
            return Ok(());
        };
        for (kind, wanted) in &wanted.generic {
            let of = |all: &BTreeMap<String, i64>| all.get(kind).copied().unwrap_or(0);
            let free = of(has) - of(&self.generic);
            if *wanted > free {
                return Err(format!("has {} `{kind}` left to reserve", free.max(0)));
            }
        }
        Ok(())
    }
}
