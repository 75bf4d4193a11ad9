//! Records facts that hold only for a moment, so that tests can check them afterwards.

use std::collections::{BTreeMap, BTreeSet};

use super::{SimulatedContainer, State};
use crate::fields::Fields;

#[derive(Debug, Default, Clone)]
pub(super) struct Measurements {
    /// By the name of the service.
    lowest_ready: BTreeMap<String, u64>,
    volumes_on_two_hosts: BTreeSet<String>,
    second_writers: BTreeSet<String>,
    shared_writes: BTreeSet<SharedWrite>,
    pub adopted_restarts: u64,
    pub marker_reads: Vec<super::MarkerRead>,
}

/// Two containers that have run at the same moment, and could both write to a volume or path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharedWrite {
    /// The folder on their host.
    pub source: String,
    /// The service of the container that has started first, as [`State::ready`] names it.
    pub first: String,
    /// The service of the other one.
    pub second: String,
}

impl State {
    /// Returns each [`SharedWrite`] so far.
    pub fn shared_writes(&self) -> &BTreeSet<SharedWrite> {
        &self.measurements.shared_writes
    }

    /// Returns the number of ready replicas of a service: containers that run, are healthy if they
    /// have a healthcheck, and have not received their stop signal.
    ///
    /// The name is that of a Swarm service, or `PROJECT_SERVICE` for containers with the labels of
    /// Compose.
    pub fn ready(&self, service: &str) -> u64 {
        let containers = self.hosts.values().flat_map(|host| host.containers.values());
        let ready = containers.filter(|container| container.is_ready() && container.service == service);
        ready.count() as u64
    }

    /// Returns the lowest value of [`State::ready`] since [`State::reset_lowest_ready`].
    pub fn lowest_ready(&self, service: &str) -> u64 {
        let lowest = self.measurements.lowest_ready.get(service);
        lowest.copied().unwrap_or_default()
    }

    /// Begins to measure [`State::lowest_ready`] with the replicas that are ready now.
    pub fn reset_lowest_ready(&mut self) {
        self.measurements.adopted_restarts = 0;
        let lowest = &mut self.measurements.lowest_ready;
        lowest.clear();
        let containers = self.hosts.values().flat_map(|host| host.containers.values());
        for container in containers.filter(|container| container.is_ready()) {
            *lowest.entry(container.service.clone()).or_default() += 1;
        }
    }

    /// Returns how often, since [`State::reset_lowest_ready`], an update has kept a task that still
    /// waited for its restart delay. It then stops the old task at once, also with `start-first`
    /// (SwarmKit: `useExistingTask`).
    pub fn adopted_restarts(&self) -> u64 {
        self.measurements.adopted_restarts
    }

    /// Returns the local volumes that running containers have ever used on two hosts at the same
    /// moment. This includes those of global services.
    pub fn volumes_used_on_two_hosts(&self) -> Vec<String> {
        self.measurements.volumes_on_two_hosts.iter().cloned().collect()
    }

    /// Returns the volumes and paths on which a replica has ever started while one of the same service was stopping.
    /// Both could write.
    pub fn second_writers(&self) -> Vec<String> {
        self.measurements.second_writers.iter().cloned().collect()
    }

    /// Counts the replicas of a container's service after the container has ceased to be ready.
    pub(super) fn measure_ready(&mut self, host: usize, id: &str) {
        let service = &self.hosts[host].containers[id].service;
        if self.lowest_ready(service) > 0 {
            let lowest = self.lowest_ready(service).min(self.ready(service));
            self.measurements.lowest_ready.insert(service.clone(), lowest);
        }
    }

    /// Checks who else uses the volumes of a container that has started.
    pub(super) fn measure_volumes(&mut self, host: usize, id: &str) {
        let (own, new) = (&self.hosts[host], &self.hosts[host].containers[id]);
        for old in own.containers.values().filter(|old| old.id != id && old.is_running()) {
            for source in writable(old).filter(|source| writable(new).any(|other| other == *source)) {
                if old.is_stopping && old.service == new.service {
                    self.measurements.second_writers.insert(source.to_owned());
                }
                self.measurements.shared_writes.insert(SharedWrite {
                    source: source.to_owned(),
                    first: old.service.clone(),
                    second: new.service.clone(),
                });
            }
        }
        for name in own.containers[id].mounts.iter().map(|mount| mount.text("Name")) {
            if !own.volumes.get(name).is_some_and(|volume| volume.is_local()) {
                continue;
            }
            let others = self.hosts.values().enumerate().filter(|(other, _)| *other != host);
            let running = others.flat_map(|(_, other)| other.containers.values().filter(|found| found.is_running()));
            let mut mounts = running.flat_map(|container| &container.mounts);
            if mounts.any(|mount| mount.text("Name") == name) {
                self.measurements.volumes_on_two_hosts.insert(name.to_owned());
            }
        }
    }
}

/// Returns the folders of its host to which a container can write.
fn writable(container: &SimulatedContainer) -> impl Iterator<Item = &str> {
    let mounts = container.mounts.iter();
    let writable = mounts.filter(|mount| mount.flag("RW") && mount.text("Type") != "tmpfs");
    writable.map(|mount| mount.text("Source"))
}
