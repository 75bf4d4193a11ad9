//! Defines the model of a pool on which failures are predicted and cures are tried.

use std::collections::{BTreeMap, BTreeSet};

use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_plan::placement::{self, ClaimedPort, HostAffinity, PlacementFailure, PlacementRequest, Placer};
use hoist_plan::placement::{ReplicaCount, Reservation};

/// The hosts of a pool, with the replicas and local volumes of all projects.
#[derive(Debug, Clone)]
pub struct PoolModel {
    /// Other fields refer to a host by its index here.
    pub nodes: Vec<ObservedNode>,
    pub workloads: Vec<Workload>,
    pub volumes: Vec<LocalVolume>,
    pub rules: PoolRules,
    /// How old the backups of the volumes are, one sentence each.
    pub backups: Vec<String>,
    /// What becomes of the visitors of a lost host.
    pub visitors: Option<String>,
    /// Hosts whose containers and volumes are unknown.
    pub(super) unasked: Vec<String>,
    /// Hosts that stand for future managers. Hoist may promote other workers instead.
    pub(super) promoted: BTreeSet<usize>,
}

/// What the Compose file says about the hosts.
#[derive(Debug, Clone)]
pub struct PoolRules {
    pub groups: Vec<GroupModel>,
    /// `x-pool.managers`.
    pub managers: Option<usize>,
    /// Returns the number of managers for [`Self::managers`] and a number of hosts.
    pub manager_count: fn(Option<usize>, usize) -> usize,
}

/// A group of `x-hosts`.
#[derive(Debug, Clone, Default)]
pub struct GroupModel {
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// `availability_zone` of an OpenStack group.
    pub zone: Option<String>,
    /// Whether the file lists its machines, instead of a `count`.
    pub is_listed: bool,
    /// Whether its hosts have a flavor that the file can change.
    pub has_flavor: bool,
}

/// A Swarm service, or the containers of a service.
#[derive(Debug, Clone, Default)]
pub struct Workload {
    /// `PROJECT_SERVICE`.
    pub name: String,
    pub recovery: Recovery,
    /// Whether Hoist runs it for the pool. It takes capacity, but has no findings.
    pub is_system: bool,
    /// Whether it runs as containers, and more replicas could run on other hosts.
    pub can_scale: bool,
    pub constraints: Vec<String>,
    pub spread: Vec<String>,
    pub most_per_host: Option<u64>,
    pub reserved: Reservation,
    pub ports: Vec<ClaimedPort>,
    /// The host of each replica.
    pub hosts: Vec<usize>,
    /// Number of replicas without a host.
    pub pending: u64,
    /// The named volumes and the paths that it mounts. They may contain placeholders.
    pub volumes: Vec<String>,
    /// URLs of its ingress routes.
    pub routes: Vec<String>,
}

/// What happens to a replica whose host fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Recovery {
    /// Swarm starts it on another host.
    #[default]
    Rescheduled,
    /// Nothing: all other eligible hosts have a replica already.
    Global,
    /// Nothing: the restart policy is `none`.
    NotRestarted,
    /// Nothing: it is a container that Hoist placed.
    Container,
}

/// A named volume whose data is on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalVolume {
    pub name: String,
    pub host: usize,
}

impl Workload {
    /// Returns whether the workload mounts the volume with this name.
    pub(super) fn mounts(&self, volume: &str) -> bool {
        let is_it = |own: &String| own == volume || hoist_plan::preflight::placeholders::expands_to(own, volume);
        self.volumes.iter().any(is_it)
    }

    /// Returns whether a constraint keeps the workload on the host of its volumes.
    pub(super) fn is_pinned(&self) -> bool {
        !self.volumes.is_empty() && self.constraints.iter().any(|constraint| is_pin(constraint))
    }

    /// Returns whether Swarm may start a replica on the node, regardless of its load.
    pub(super) fn is_eligible(&self, node: &ObservedNode) -> bool {
        node.ready && node.active && placement::broken(&self.constraints, node).is_none()
    }
}

/// Returns whether a constraint has the form that Hoist uses to pin a service.
pub(super) fn is_pin(constraint: &str) -> bool {
    constraint.starts_with(&format!("node.labels.{} == ", labels::HOST))
}

/// Returns whether a node has reported its processors and memory. A planned host has not.
pub(super) fn has_size(node: &ObservedNode) -> bool {
    node.nano_cpus > 0 && node.memory_bytes > 0
}

/// Returns the group of a node; empty if Hoist has not prepared the host.
pub(super) fn group_of(node: &ObservedNode) -> &str {
    node.labels.get(labels::GROUP).map_or("", String::as_str)
}

impl PoolModel {
    /// Returns a pool with these hosts, on which nothing runs.
    pub fn new(nodes: Vec<ObservedNode>, rules: PoolRules) -> PoolModel {
        PoolModel {
            backups: Vec::new(),
            visitors: None,
            nodes,
            workloads: Vec::new(),
            volumes: Vec::new(),
            rules,
            unasked: Vec::new(),
            promoted: BTreeSet::new(),
        }
    }

    /// Returns the index of a host. Of two nodes with one name, the ready one counts.
    pub(super) fn index(&self, host: &str) -> Option<usize> {
        let node = ObservedNode::of_host(&self.nodes, host)?;
        self.nodes.iter().position(|other| std::ptr::eq(other, node))
    }

    /// Adds a worker with the labels of its group and the size of the group's smallest host.
    pub(super) fn add_host(&mut self, name: String, group: &str) {
        let members = self
            .nodes
            .iter()
            .filter(|node| group_of(node) == group && has_size(node));
        let smallest = members.min_by_key(|node| (node.memory_bytes, node.nano_cpus));
        let like = smallest.cloned().unwrap_or_else(|| ObservedNode {
            operating_system: "linux".to_owned(),
            ..ObservedNode::default()
        });
        let rules = self.rules.groups.iter().find(|rules| rules.name == group);
        let mut own = rules.map(|rules| rules.labels.clone()).unwrap_or_default();
        own.insert(labels::HOST.to_owned(), name.clone());
        own.insert(labels::GROUP.to_owned(), group.to_owned());
        self.nodes.push(ObservedNode {
            id: name.clone(),
            name,
            labels: own,
            manager: false,
            reachable: None,
            leader: false,
            ready: true,
            active: true,
            address: String::new(),
            ..like
        });
    }

    /// Gives the pool as many managers as `up` would.
    pub(super) fn settle_managers(&mut self) {
        let ready = |node: &ObservedNode| node.ready;
        let hosts = self.nodes.iter().filter(|node| ready(node)).count();
        let wanted = (self.rules.manager_count)(self.rules.managers, hosts);
        let mut managers = self.nodes.iter().filter(|node| ready(node) && node.manager).count();
        for (index, node) in self.nodes.iter_mut().enumerate().filter(|(_, node)| ready(node)) {
            if managers < wanted && !node.manager {
                (node.manager, node.reachable) = (true, Some(true));
                self.promoted.insert(index);
                managers += 1;
            }
        }
        for node in self.nodes.iter_mut().rev().filter(|node| ready(node)) {
            if managers > wanted && node.manager && !node.leader {
                (node.manager, node.reachable) = (false, None);
                managers -= 1;
            }
        }
    }

    /// Applies Swarm's rules after a change: replicas leave hosts that break their constraints,
    /// global services start on eligible hosts, and replicas without a host get one if they fit.
    pub fn settle(&mut self) {
        let nodes = &self.nodes;
        // The placer knows hosts by name, and a recreated host has two nodes with one name.
        let mut placer = Placer::new(nodes.iter().filter(|node| node.ready));
        let ready = nodes.iter().enumerate().filter(|(_, node)| node.ready);
        let by_name: BTreeMap<&str, usize> = ready.map(|(index, node)| (node.host_name(), index)).collect();
        // Swarm does not know the reservations of containers.
        let counted = |workload: &Workload| match workload.recovery {
            Recovery::Container => Reservation::default(),
            _ => workload.reserved.clone(),
        };
        for workload in &mut self.workloads {
            let (before, constraints) = (workload.hosts.len(), &workload.constraints);
            let is_container = workload.recovery == Recovery::Container;
            let stays = |node: &ObservedNode| is_container || placement::broken(constraints, node).is_none();
            workload.hosts.retain(|host| nodes[*host].ready && stays(&nodes[*host]));
            if workload.recovery != Recovery::Global {
                workload.pending += (before - workload.hosts.len()) as u64;
            }
            for host in &workload.hosts {
                placer.occupy(nodes[*host].host_name(), &counted(workload), &workload.ports);
            }
        }
        for workload in &mut self.workloads {
            let reserved = counted(workload);
            let new = match workload.recovery {
                Recovery::Global => on_further_hosts(workload, nodes, &mut placer),
                _ if workload.pending > 0 => for_pending(workload, reserved, nodes, &mut placer),
                _ => continue,
            };
            workload.pending = workload.pending.saturating_sub(new.len() as u64);
            let new = new.iter().filter_map(|host| by_name.get(host.as_str()));
            workload.hosts.extend(new);
        }
    }

    /// Returns facts that limit a prediction.
    pub(super) fn notes(&self) -> Vec<String> {
        let names = |is_meant: &dyn Fn(&ObservedNode) -> bool| {
            let meant = self.nodes.iter().filter(|node| is_meant(node));
            meant.map(ObservedNode::host_name).collect::<Vec<_>>().join(", ")
        };
        let mut notes = self.backups.clone();
        notes.extend(self.visitors.clone());
        let down = names(&|node| !node.ready && node.active);
        if !down.is_empty() {
            notes.push(format!("down already, and counted as failed in every case: {down}"));
        }
        let unsized_hosts = names(&|node| node.ready && !has_size(node));
        let reserves = |workload: &Workload| workload.reserved != Reservation::default();
        if !unsized_hosts.is_empty() && self.workloads.iter().any(reserves) {
            notes.push(format!(
                "the size of these hosts is unknown until they exist, so replicas with reservations may not fit there: {unsized_hosts}"
            ));
        }
        let pending = self.workloads.iter().filter(|workload| workload.pending > 0);
        notes.extend(pending.map(|workload| {
            let wanted = workload.hosts.len() as u64 + workload.pending;
            format!(
                "`{}` has a host for only {} of {wanted} replicas before any failure",
                workload.name,
                workload.hosts.len()
            )
        }));
        notes
    }
}

fn request<'a>(workload: &'a Workload, present: &'a BTreeMap<u64, String>) -> PlacementRequest<'a> {
    PlacementRequest {
        service: &workload.name,
        count: ReplicaCount::Replicas(1),
        constraints: &workload.constraints,
        spread: &workload.spread,
        most_per_host: workload.most_per_host,
        reserved: workload.reserved.clone(),
        ports: &workload.ports,
        only: None,
        present,
        affinity: HostAffinity::default(),
    }
}

/// Returns the hosts on which a global service has no replica yet, and fits.
fn on_further_hosts(workload: &Workload, nodes: &[ObservedNode], placer: &mut Placer<'_>) -> Vec<String> {
    let none = BTreeMap::new();
    let lacking = (nodes.iter().enumerate())
        .filter(|(index, node)| !workload.hosts.contains(index) && workload.is_eligible(node));
    let placed = lacking.filter_map(|(_, node)| {
        let demand = PlacementRequest {
            only: Some(node.host_name()),
            ..request(workload, &none)
        };
        placer.place(&demand).ok()
    });
    placed.flatten().collect()
}

/// Returns hosts for as many pending replicas as fit.
fn for_pending(
    workload: &Workload,
    reserved: Reservation,
    nodes: &[ObservedNode],
    placer: &mut Placer<'_>,
) -> Vec<String> {
    // The placer moves replicas off hosts that accept no new ones. Swarm leaves them there.
    let current = workload.hosts.iter().map(|host| &nodes[*host]);
    let current = current.filter(|node| workload.is_eligible(node));
    let present: BTreeMap<u64, String> = (1..).zip(current.map(|node| node.host_name().to_owned())).collect();
    for host in present.values() {
        placer.vacate(host, &reserved, &workload.ports);
    }
    let mut demand = PlacementRequest {
        count: ReplicaCount::Replicas(present.len() as u64 + workload.pending),
        reserved,
        ..request(workload, &present)
    };
    let mut placed = placer.place(&demand);
    if let Err(PlacementFailure::Full { placed: fitting, .. }) = placed {
        demand.count = ReplicaCount::Replicas(fitting.max(present.len() as u64));
        placed = placer.place(&demand);
    }
    match placed {
        Ok(hosts) => hosts.into_iter().skip(present.len()).collect(),
        Err(_) => {
            for host in present.values() {
                placer.occupy(host, &demand.reserved, &workload.ports);
            }
            Vec::new()
        }
    }
}
