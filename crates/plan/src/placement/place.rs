//! Assigns replicas to hosts, one service after another, and keeps track of the capacity that is
//! left.
//!
//! A replica stays on its host as long as no rule excludes it. [`Placer::level`] is the exception:
//! it spreads replicas evenly again.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use super::fitness::{Fitness, node_fits, parsed};
use super::reservation::Reservation;
use super::spread::{Rank, SpreadGroup};
use crate::error::PlanError;
use hoist_engine::observation::ObservedNode;

/// A host port that a replica publishes: number and protocol.
pub type ClaimedPort = (u16, String);

/// The number of replicas of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaCount {
    Replicas(u64),
    /// One on every host that fits.
    EveryHost,
}

/// The placement requirements of one service.
#[derive(Debug, Clone)]
pub struct PlacementRequest<'a> {
    pub service: &'a str,
    pub count: ReplicaCount,
    /// Placement constraints as in the file.
    pub constraints: &'a [String],
    /// Node attributes to spread over, the most important first.
    pub spread: &'a [String],
    pub most_per_host: Option<u64>,
    pub reserved: Reservation,
    pub ports: &'a [ClaimedPort],
    /// The only possible host, because the service's data is there, or containers that it shares
    /// something with.
    pub only: Option<&'a str>,
    /// Current hosts of replicas, by replica number from 1.
    pub present: &'a BTreeMap<u64, String>,
    pub affinity: HostAffinity,
}

/// Affinity and anti-affinity of a service, evaluated for each host.
///
/// It matters only when a replica is assigned to a host. Later changes around the replica do not
/// move it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostAffinity {
    /// Excluded hosts, by name, with the reason.
    pub never: BTreeMap<String, String>,
    /// Number of preferences that a host breaks, by host name. Hosts with fewer come first.
    pub broken: BTreeMap<String, u64>,
}

impl HostAffinity {
    /// Excludes all but these hosts, unless there are none.
    pub(crate) fn only_on(mut self, hosts: &[String], nodes: &[ObservedNode]) -> Self {
        for other in nodes.iter().map(|node| node.host_name().to_owned()) {
            if !hosts.is_empty() && !hosts.contains(&other) {
                self.never
                    .insert(other, format!("the service must run on {}", hosts.join(", ")));
            }
        }
        self
    }
}

/// Why not all replicas of a service got a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlacementFailure {
    /// A placement constraint has invalid syntax.
    Unreadable(PlanError),
    /// `placed`: number of replicas that have a host. `reasons`: why each host takes no more
    /// replicas, by host name.
    Full {
        placed: u64,
        reasons: Vec<(String, String)>,
    },
}

/// Which existing replicas stay on their hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Retention {
    WhereAllowed,
    /// As many as an even spread allows.
    WhereEven,
}

/// A host and its current load.
struct HostLoad<'a> {
    node: &'a ObservedNode,
    replicas: u64,
    reserved: Reservation,
    ports: BTreeSet<ClaimedPort>,
}

/// Assigns replicas to hosts and tracks the load of each host.
pub struct Placer<'a> {
    hosts: Vec<HostLoad<'a>>,
    by_name: HashMap<&'a str, usize>,
    /// Fitness of every host by constraints. Cached, because services of one file often have the
    /// same constraints.
    fitness: HashMap<Vec<String>, Rc<Vec<Fitness>>>,
}

impl<'a> Placer<'a> {
    /// Starts with empty hosts, in the pool's order.
    pub fn new(nodes: impl IntoIterator<Item = &'a ObservedNode>) -> Self {
        let host = |node| HostLoad {
            node,
            replicas: 0,
            reserved: Reservation::default(),
            ports: BTreeSet::new(),
        };
        let hosts: Vec<HostLoad<'a>> = nodes.into_iter().map(host).collect();
        let names = hosts.iter().enumerate();
        Placer {
            by_name: names.map(|(index, host)| (host.node.host_name(), index)).collect(),
            hosts,
            fitness: HashMap::new(),
        }
    }

    /// Counts a replica that is already on a host. Ignores unknown hosts.
    pub fn occupy(&mut self, host: &str, reserved: &Reservation, ports: &[ClaimedPort]) {
        if let Some(index) = self.index(host) {
            self.add(index, reserved, ports);
        }
    }

    /// Removes a replica that was counted on a host.
    pub fn vacate(&mut self, host: &str, reserved: &Reservation, ports: &[ClaimedPort]) {
        if let Some(index) = self.index(host) {
            self.remove(index, reserved, ports);
        }
    }

    /// Returns the hosts' names, in the pool's order.
    pub fn hosts(&self) -> Vec<String> {
        (0..self.hosts.len()).map(|index| self.name(index)).collect()
    }

    /// Returns the number of replicas on a host, of all services. Returns 0 for an unknown host.
    pub fn load(&self, host: &str) -> u64 {
        self.index(host).map_or(0, |index| self.hosts[index].replicas)
    }

    /// Returns a host for each replica, so that the replicas are evenly spread after the fewest
    /// possible moves.
    ///
    /// The spread is the one that [`Placer::place`] chooses when no replica has a host yet.
    /// Existing replicas of the service must not be counted.
    ///
    /// # Errors
    ///
    /// As [`Placer::place`].
    pub fn level(&mut self, demand: &PlacementRequest<'_>) -> Result<Vec<String>, PlacementFailure> {
        match demand.count {
            ReplicaCount::EveryHost => self.place(demand),
            ReplicaCount::Replicas(count) => {
                let (open, against) = self.open(demand)?;
                self.replicas(demand, count, &open, against, Retention::WhereEven)
            }
        }
    }

    /// Returns a host for each replica, by number from 1. For [`ReplicaCount::EveryHost`], returns
    /// the names of the hosts in the pool's order.
    ///
    /// # Errors
    ///
    /// [`PlacementFailure`] with the reasons of the hosts. In this case nothing is counted.
    pub fn place(&mut self, demand: &PlacementRequest<'_>) -> Result<Vec<String>, PlacementFailure> {
        let (open, against) = self.open(demand)?;
        match demand.count {
            ReplicaCount::EveryHost => self.on_every_host(demand, &open, against),
            ReplicaCount::Replicas(count) => self.replicas(demand, count, &open, against, Retention::WhereAllowed),
        }
    }

    /// Returns the hosts that the service's rules allow, regardless of their load, and the reasons
    /// against the others.
    fn open(
        &mut self,
        demand: &PlacementRequest<'_>,
    ) -> Result<(Vec<usize>, BTreeMap<usize, String>), PlacementFailure> {
        let fitness = self.fitness_of(demand)?;
        let mut against: BTreeMap<usize, String> = BTreeMap::new();
        let mut open: Vec<usize> = Vec::new();
        for (index, fits) in fitness.iter().enumerate() {
            let elsewhere = demand.only.filter(|only| self.hosts[index].node.host_name() != *only);
            let affinity_conflict = self.affinity_conflict(demand, index);
            match (fits, elsewhere) {
                (Err(rule), _) => drop(against.insert(index, rule.clone())),
                (Ok(()), None) if affinity_conflict.is_some() => {
                    drop(against.insert(index, affinity_conflict.unwrap_or_default()))
                }
                (_, Some(only)) => drop(against.insert(index, format!("the service must run on {only}"))),
                _ => open.push(index),
            }
        }
        Ok((open, against))
    }

    /// Returns the affinity rule that excludes a host. `None` if the host already has a replica of
    /// the service.
    fn affinity_conflict(&self, demand: &PlacementRequest<'_>, index: usize) -> Option<String> {
        if demand.affinity.never.is_empty() {
            return None;
        }
        let name = self.hosts[index].node.host_name();
        let reason = demand.affinity.never.get(name)?;
        let stays = demand.present.values().any(|host| host == name);
        (!stays).then(|| reason.clone())
    }

    fn on_every_host(
        &mut self,
        demand: &PlacementRequest<'_>,
        open: &[usize],
        mut against: BTreeMap<usize, String>,
    ) -> Result<Vec<String>, PlacementFailure> {
        let mut chosen = Vec::new();
        for index in open {
            match self.check_capacity(*index, 0, demand) {
                Ok(()) => chosen.push(*index),
                Err(rule) => drop(against.insert(*index, rule)),
            }
        }
        // The file asks for a replica on every allowed host. If one of them is full, that is an
        // error.
        if chosen.is_empty() || chosen.len() < open.len() {
            return Err(self.full(chosen.len() as u64, &against));
        }
        for index in &chosen {
            self.add(*index, &demand.reserved, demand.ports);
        }
        Ok(chosen.into_iter().map(|index| self.name(index)).collect())
    }

    fn replicas(
        &mut self,
        demand: &PlacementRequest<'_>,
        count: u64,
        open: &[usize],
        mut against: BTreeMap<usize, String>,
        stay: Retention,
    ) -> Result<Vec<String>, PlacementFailure> {
        let mut own: HashMap<usize, u64> = HashMap::new();
        let mut placed: BTreeMap<u64, usize> = BTreeMap::new();
        // Number of existing replicas on each host. They stay only where the spread remains even.
        let mut current_counts: HashMap<usize, u64> = HashMap::new();
        for (number, host) in demand.present.range(..=count) {
            if stay == Retention::WhereEven {
                if let Some(index) = self.index(host) {
                    *current_counts.entry(index).or_default() += 1;
                }
                continue;
            }
            let Some(index) = self.index(host).filter(|index| open.binary_search(index).is_ok()) else {
                continue;
            };
            let taken = own.entry(index).or_default();
            if self.check_capacity(index, *taken, demand).is_ok() {
                *taken += 1;
                placed.insert(*number, index);
                self.add(index, &demand.reserved, demand.ports);
            }
        }
        let mut candidates = Vec::new();
        for index in open {
            let taken = own.get(index).copied().unwrap_or(0);
            match self.check_capacity(*index, taken, demand) {
                Ok(()) => candidates.push((
                    self.rank(demand, *index, taken, &current_counts),
                    self.hosts[*index].node,
                )),
                Err(rule) => drop(against.insert(*index, rule)),
            }
        }
        let mut groups = SpreadGroup::new(&candidates, demand.spread);
        let mut chosen: Vec<usize> = Vec::new();
        for _ in placed.len() as u64..count {
            let taken = groups.take(&mut |index| {
                self.add(index, &demand.reserved, demand.ports);
                let taken = own.entry(index).or_default();
                *taken += 1;
                match self.check_capacity(index, *taken, demand) {
                    Ok(()) => Some(self.rank(demand, index, *taken, &current_counts)),
                    Err(rule) => {
                        against.insert(index, rule);
                        None
                    }
                }
            });
            let Some(index) = taken else {
                for index in placed.values().chain(&chosen) {
                    self.remove(*index, &demand.reserved, demand.ports);
                }
                return Err(self.full((placed.len() + chosen.len()) as u64, &against));
            };
            chosen.push(index);
        }
        if stay == Retention::WhereEven {
            self.leave(demand, count, &mut chosen, &mut placed);
        }
        let mut chosen = chosen.into_iter();
        for number in 1..=count {
            if let std::collections::btree_map::Entry::Vacant(vacant) = placed.entry(number)
                && let Some(index) = chosen.next()
            {
                vacant.insert(index);
            }
        }
        Ok(placed.into_values().map(|index| self.name(index)).collect())
    }

    /// Keeps each replica on its current host if that host is among the chosen ones.
    fn leave(
        &self,
        demand: &PlacementRequest<'_>,
        count: u64,
        chosen: &mut Vec<usize>,
        placed: &mut BTreeMap<u64, usize>,
    ) {
        for (number, host) in demand.present.range(..=count) {
            let at = self
                .index(host)
                .and_then(|index| chosen.iter().position(|found| *found == index));
            if let Some(at) = at {
                placed.insert(*number, chosen.remove(at));
            }
        }
    }

    fn rank(
        &self,
        demand: &PlacementRequest<'_>,
        index: usize,
        own: u64,
        current_counts: &HashMap<usize, u64>,
    ) -> Rank {
        let broken = &demand.affinity.broken;
        Rank {
            broken: match broken.is_empty() {
                true => 0,
                false => broken.get(self.hosts[index].node.host_name()).copied().unwrap_or(0),
            },
            own,
            comes: current_counts
                .get(&index)
                .is_none_or(|current_counts| *current_counts <= own),
            all: self.hosts[index].replicas,
            host: index,
        }
    }

    /// Returns whether the host can take one more replica. `own`: how many replicas of the service
    /// it has.
    fn check_capacity(&self, index: usize, own: u64, demand: &PlacementRequest<'_>) -> Fitness {
        let host = &self.hosts[index];
        if let Some(most) = demand.most_per_host.filter(|most| own >= *most) {
            return Err(format!("`max_replicas_per_node: {most}` is reached"));
        }
        host.reserved.check_capacity(host.node, &demand.reserved)?;
        match demand.ports.iter().find(|port| host.ports.contains(*port)) {
            Some((port, protocol)) => Err(format!("port {port}/{protocol} is taken")),
            None => Ok(()),
        }
    }

    fn add(&mut self, index: usize, reserved: &Reservation, ports: &[ClaimedPort]) {
        let host = &mut self.hosts[index];
        host.replicas += 1;
        host.reserved.add(reserved);
        host.ports.extend(ports.iter().cloned());
    }

    fn remove(&mut self, index: usize, reserved: &Reservation, ports: &[ClaimedPort]) {
        let host = &mut self.hosts[index];
        host.replicas = host.replicas.saturating_sub(1);
        host.reserved.remove(reserved);
        for port in ports {
            host.ports.remove(port);
        }
    }

    fn fitness_of(&mut self, demand: &PlacementRequest<'_>) -> Result<Rc<Vec<Fitness>>, PlacementFailure> {
        if let Some(known) = self.fitness.get(demand.constraints) {
            return Ok(Rc::clone(known));
        }
        let constraints = parsed(demand.service, demand.constraints).map_err(PlacementFailure::Unreadable)?;
        let fits = self.hosts.iter().map(|host| node_fits(host.node, &constraints));
        let fitness = Rc::new(fits.collect::<Vec<_>>());
        self.fitness.insert(demand.constraints.to_vec(), Rc::clone(&fitness));
        Ok(fitness)
    }

    fn full(&self, placed: u64, against: &BTreeMap<usize, String>) -> PlacementFailure {
        let reasons = against.iter().map(|(index, rule)| (self.name(*index), rule.clone()));
        PlacementFailure::Full {
            placed,
            reasons: reasons.collect(),
        }
    }

    fn index(&self, host: &str) -> Option<usize> {
        self.by_name.get(host).copied()
    }

    fn name(&self, index: usize) -> String {
        self.hosts[index].node.host_name().to_owned()
    }
}
