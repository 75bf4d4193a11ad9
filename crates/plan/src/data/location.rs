//! Finds the hosts whose copy of a volume or path the services use, and whether it is still there.
//!
//! The record in the cluster decides. Services that it does not list count where they run, because
//! former versions of Hoist have written no records.

use std::collections::BTreeMap;

use super::{Absence, DataSource};
use crate::resources::volumes;
use crate::running_service::{RunningService, node_of};
use crate::swarm::pin;
use crate::swarm::service_changes::{is_global, replicas_wanted};
use hoist_compose::model::{Project, Service};
use hoist_engine::data_records::{DataHolder, DataRecord};
use hoist_engine::observation::{ObservedNode, ObservedVolume, PathContent, TaskState};
use hoist_engine::{Observation, labels};

/// Replaces [`DataHolder::node`] after an operator has deleted the machine, knowing that it had the
/// data. The services may then start empty.
pub const DELETED_NODE: &str = "deleted";

/// By host name.
pub type Holders = BTreeMap<String, DataHolder>;

/// What an observation says about one source.
#[derive(Clone, Copy)]
pub struct Location<'a> {
    project: &'a Project,
    source: &'a DataSource,
    observed: &'a Observation,
    pub record: Option<&'a DataRecord>,
}

impl<'a> Location<'a> {
    pub fn of(project: &'a Project, source: &'a DataSource, observed: &'a Observation) -> Self {
        let record = observed.data_records.iter().find(|record| record.name == source.name);
        Location {
            project,
            source,
            observed,
            record,
        }
    }

    /// Returns the record as it should be stored now.
    pub fn current_record(self) -> DataRecord {
        let cluster = self.observed.cluster.as_ref();
        DataRecord {
            project: self.project.name.clone(),
            key: self.source.key.clone(),
            name: self.source.name.clone(),
            cluster: cluster.map(|cluster| cluster.id.clone()).unwrap_or_default(),
            holders: self.holders(),
            shared: false,
            ..self.record.cloned().unwrap_or_default()
        }
    }

    /// Returns the hosts that should have the data, including those that are gone.
    pub fn holders(self) -> Holders {
        let mut holders = self.record.map(|record| record.holders.clone()).unwrap_or_default();
        let has_answered = |host: &String| self.observed.images.contains_key(host);
        holders.retain(|host, holder| !(has_answered(host) && self.is_deleted(host, holder)));
        let is_listed = |name: &String| holders.values().any(|holder| holder.services.contains(name));
        let services = self.project.services.values();
        let services = services.filter(|service| !is_global(service) && !is_listed(&service.name));
        let users = services.map(|service| (service, self.hosts_in_use(service)));
        let mut users: Vec<_> = users.filter(|(_, hosts)| !hosts.is_empty()).collect();
        let only_reads = |service: &Service| !super::of_service(self.project, service).contains(self.source);
        users.sort_by_key(|(service, _)| only_reads(service));
        for (service, hosts) in users {
            // A reader must not draw the writers away from what they have written.
            if only_reads(service) && holders.is_empty() && !self.hosts_with_files().is_empty() {
                continue;
            }
            for (host, is_gone) in hosts {
                let holder = if is_gone {
                    DataHolder::default()
                } else {
                    self.new_holder(host)
                };
                if !self.is_deleted(host, &holder) {
                    let holder = holders.entry(host.to_owned()).or_insert(holder);
                    holder.services.insert(service.name.clone());
                }
            }
        }
        holders
    }

    /// Returns the holders whose copy services use.
    pub fn used_holders(self) -> Holders {
        let mut holders = self.holders();
        holders.retain(|_, holder| !holder.services.is_empty());
        holders
    }

    /// Returns a holder without services for the present machine of a host.
    pub fn new_holder(self, host: &str) -> DataHolder {
        DataHolder {
            node: self.node(host).map(|node| node.id.clone()).unwrap_or_default(),
            ..DataHolder::default()
        }
    }

    /// Returns the hosts where a deployed service mounts the source, and whether each is known to
    /// be gone. Replicas that are spread have no such hosts.
    fn hosts_in_use(self, service: &Service) -> Vec<(&'a str, bool)> {
        let running = RunningService::of(self.observed, &service.name);
        if !self.is_mounted_by(&running) {
            return Vec::new();
        }
        let pinned = running
            .service
            .map(|found| pin::hosts(&found.labels))
            .unwrap_or_default();
        let replicas = running.service.map_or(Some(running.replicas()), replicas_wanted);
        let hosts = hosts_of(&running, self.observed);
        let stays = replicas.is_some_and(|count| count <= 1) || running.service.is_none() && !self.source.is_path();
        if pinned.is_empty() && stays {
            return hosts.into_iter().take(1).map(|host| (host, false)).collect();
        }
        pinned
    }

    pub(crate) fn is_mounted_by(self, running: &RunningService<'_>) -> bool {
        let of_service = running
            .service
            .into_iter()
            .flat_map(|found| super::mounted_by(&found.spec));
        let replicas = running.containers.iter().filter(|found| !found.is_one_off());
        let of_containers = replicas.flat_map(|found| &found.details.mounts);
        let mut names = of_service
            .map(|(name, _)| name)
            .chain(of_containers.map(String::as_str));
        names.any(|name| self.source.overlaps(name))
    }

    fn node(self, host: &str) -> Option<&'a ObservedNode> {
        ObservedNode::of_host(self.observed.nodes(), host)
    }

    /// Returns whether the same machine no longer has the volume: someone has removed it there, or
    /// no replica has created it yet.
    fn is_deleted(self, host: &str, holder: &DataHolder) -> bool {
        !self.source.is_path() && !self.hosts_with_files().contains(&host) && self.absence(host, holder).is_none()
    }

    /// Returns the host on which someone has removed the volume, if that was its only copy.
    pub(crate) fn deleted_on(self) -> Option<&'a str> {
        let record = self
            .record
            .filter(|record| !record.awaited && record.carried_from.is_none())?;
        let mut used = record.holders.iter().filter(|(_, holder)| !holder.services.is_empty());
        let has_lost_it = |(host, holder): &(&String, &DataHolder)| {
            self.observed.images.contains_key(*host) && self.is_deleted(host, holder)
        };
        let (host, _) = used.find(has_lost_it)?;
        self.hosts_with_files().is_empty().then_some(host)
    }

    /// Returns the hosts that have a volume of this name, or written files if the path was
    /// examined.
    pub fn hosts_with_files(self) -> Vec<&'a str> {
        let examined = self.observed.paths.get(&self.source.name).into_iter().flatten();
        let written = examined.filter(|(_, content)| **content == PathContent::Written);
        let volumes = self.volumes().map(|found| found.host.as_str());
        let mut hosts: Vec<&str> = volumes.chain(written.map(|(host, _)| host.as_str())).collect();
        hosts.dedup();
        hosts
    }

    fn volumes(self) -> impl Iterator<Item = &'a ObservedVolume> {
        let DataSource { key, name, .. } = self.source;
        let all = self.observed.volumes.iter();
        all.filter(move |found| found.name == *name || volumes::is_instance(self.project, key, found))
    }

    /// Returns what a host has at the path; `None` if it was not examined.
    pub fn content(self, host: &str) -> Option<PathContent> {
        self.observed.paths.get(&self.source.name)?.get(host).copied()
    }

    /// Returns whether the path is known to have no written files on a host.
    pub fn is_unwritten(self, host: &str) -> bool {
        self.content(host)
            .is_some_and(|content| content != PathContent::Written)
    }

    /// Returns why the data of a holder cannot be used.
    pub fn absence(self, host: &str, holder: &DataHolder) -> Option<Absence> {
        if holder.incomplete {
            return Some(Absence::Restoring);
        }
        // A host that is only planned has no id.
        let Some(node) = self.node(host).filter(|node| !node.id.is_empty()) else {
            return (!self.hosts_with_files().contains(&host)).then_some(Absence::Gone);
        };
        let is_down = !node.ready || self.observed.unreachable.iter().any(|(silent, _)| silent == host);
        match (node.id == holder.node, is_down) {
            (true, false) => None,
            (true, true) if self.observed.running_machines.contains(host) => Some(Absence::Hung),
            (true, true) => Some(Absence::Down),
            (false, false) if self.has_come_back(host) => None,
            (false, _) => Some(Absence::Replaced),
        }
    }

    /// Returns whether a host with another node has the data, for example on the former disk.
    fn has_come_back(self, host: &str) -> bool {
        let has_files = self.hosts_with_files().contains(&host);
        let cluster = self.observed.cluster.as_ref().map(|cluster| &cluster.id);
        if self.record.is_some_and(|record| Some(&record.cluster) != cluster) {
            return has_files || self.content(host) == Some(PathContent::Copied);
        }
        // Replicas that are not pinned create the volume or write to the path on any new host.
        let mut global = self.project.services.values().filter(|service| is_global(service));
        has_files && !global.any(|service| super::of_service(self.project, service).contains(self.source))
    }

    /// Returns the copies on hosts that answer. Those of a path have the labels that a move gives
    /// to volumes.
    pub fn copies(self) -> Vec<ObservedVolume> {
        if !self.source.is_path() {
            return self.volumes().cloned().collect();
        }
        let mut holders = self.holders();
        holders.retain(|host, holder| self.absence(host, holder).is_none());
        for host in self.hosts_with_files() {
            holders.entry(host.to_owned()).or_default();
        }
        let copies = holders.into_iter().map(|(host, holder)| {
            let mut copy = super::as_volume(&self.project.name, &self.source.name, &host);
            if let Some(original) = holder.copied_from {
                copy.labels.insert(labels::COPIED_FROM.to_owned(), original);
                copy.labels
                    .insert(labels::COPIED_FROM_CREATED.to_owned(), String::new());
            }
            copy
        });
        copies.collect()
    }
}

/// Returns the hosts of a service's replicas, or else the host where one ran last.
pub(crate) fn hosts_of<'a>(running: &RunningService<'a>, observed: &'a Observation) -> Vec<&'a str> {
    let id = running.service.map(|found| &found.id);
    let own = || observed.tasks.iter().filter(|task| Some(&task.service_id) == id);
    let mut tasks: Vec<_> = own().filter(|task| task.state == TaskState::Running).collect();
    tasks.sort_by_key(|task| (task.desired_state, task.slot));
    if tasks.is_empty() {
        tasks.extend(own().find(|task| task.container_id.is_some()));
    }
    let nodes = tasks.into_iter().filter_map(|task| node_of(observed.nodes(), task));
    let mut containers = running.containers.clone();
    containers.retain(|found| !found.is_one_off());
    containers.sort_by_key(|found| found.index());
    let of_containers = containers.into_iter().map(|found| found.host.as_str());
    let mut hosts: Vec<&str> = nodes.map(ObservedNode::host_name).chain(of_containers).collect();
    hosts.dedup();
    hosts
}
