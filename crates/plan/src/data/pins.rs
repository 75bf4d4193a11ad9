//! Chooses the hosts of the services that data pins, and the records that say so.
//!
//! The first placement decides where data is, until an operator moves, restores or gives it up.

use std::collections::{BTreeMap, BTreeSet};

use super::location::{DELETED_NODE, Location, hosts_of};
use super::{Absence, DataSource, LostData, ReplicaCounts, Ties};
use crate::resources::volumes;
use crate::running_service::RunningService;
use crate::swarm::pin;
use crate::{Intent, PlanError, placement};
use hoist_compose::model::{Project, Service};
use hoist_engine::Observation;
use hoist_engine::data_records::DataRecord;
use hoist_engine::observation::ObservedNode;

/// The hosts chosen so far while the plan is built.
#[derive(Debug, Clone, Default)]
pub struct Pins {
    /// The hosts that a move has chosen, by [`DataSource::key`].
    moved: BTreeMap<String, String>,
    counts: ReplicaCounts,
    pub ties: Ties,
    /// The records as they are after the choices so far.
    pub(super) records: BTreeMap<DataSource, DataRecord>,
    /// Why the observed holders cannot be used, by [`DataSource::name`] and host.
    absent: BTreeMap<(String, String), Absence>,
    /// The sources whose lost data is given up, with the services that used it.
    pub(super) given_up: BTreeMap<DataSource, BTreeSet<String>>,
    /// By service name.
    chosen: BTreeMap<String, Vec<String>>,
    /// The services whose host is down or drained.
    pub(crate) waiting: Vec<LostData>,
}

/// The sources of a service that have a place, each with the hosts that the service may use.
type Located = Vec<(DataSource, Vec<String>)>;

/// A service that needs hosts.
#[derive(Clone, Copy)]
struct PinRequest<'a> {
    project: &'a Project,
    service: &'a Service,
    observed: &'a Observation,
}

impl PinRequest<'_> {
    fn fits(&self, service: &Service, host: &str) -> bool {
        let node = ObservedNode::of_host(self.observed.nodes(), host);
        node.is_none_or(|node| placement::broken(&service.deploy.constraints, node).is_none())
    }

    /// Returns a sort key by which the present hosts of a service come first.
    fn distance(&self, service: &Service, host: &str) -> usize {
        let running = RunningService::of(self.observed, &service.name);
        let pinned = running
            .service
            .map(|found| pin::hosts(&found.labels))
            .unwrap_or_default();
        let mut hosts = (pinned.into_iter().map(|(host, _)| host)).chain(hosts_of(&running, self.observed));
        hosts.position(|own| own == host).unwrap_or(usize::MAX)
    }
}

impl Pins {
    /// Starts with volumes, by key, whose hosts are known.
    pub fn with(volumes: &BTreeMap<String, String>) -> Pins {
        Pins {
            moved: volumes.clone(),
            ..Pins::default()
        }
    }

    /// Starts with the places that the data of a project has now.
    pub fn new(project: &Project, observed: &Observation, intent: &Intent) -> Pins {
        let mut pins = match intent {
            Intent::Move { volumes, .. } => Pins::with(volumes),
            _ => Pins::default(),
        };
        if observed.target().is_cluster() {
            pins.read(project, observed, Some(intent));
        }
        pins
    }

    /// Finds the places of the data, unless that was done before.
    pub(crate) fn read(&mut self, project: &Project, observed: &Observation, intent: Option<&Intent>) {
        if !self.records.is_empty() {
            return;
        }
        self.counts = ReplicaCounts::of(project, observed, intent);
        self.ties = Ties::of(project, observed, &self.counts);
        for source in self.ties.all_sources() {
            let location = Location::of(project, source, observed);
            let mut record = location.current_record();
            let gives_up = is_in_memory(project, source) || intent.is_some_and(|intent| intent.gives_up(source));
            if gives_up && record.holders.is_empty() && location.hosts_with_files().is_empty() {
                self.given_up.entry(source.clone()).or_default();
            }
            for (host, mut holder) in std::mem::take(&mut record.holders) {
                match location.absence(&host, &holder) {
                    None => holder.node = location.new_holder(&host).node,
                    Some(_) if gives_up || holder.node == DELETED_NODE => {
                        self.given_up.entry(source.clone()).or_default().extend(holder.services);
                        continue;
                    }
                    Some(absence) => drop(self.absent.insert((source.name.clone(), host.clone()), absence)),
                }
                record.written |= source.is_path() && location.hosts_with_files().contains(&host.as_str());
                record.holders.insert(host, holder);
            }
            // A move ends with the loss of its original, even if that host gets new data.
            let hosts = BTreeSet::from_iter(record.holders.keys().cloned());
            for holder in record.holders.values_mut() {
                holder.copied_from.take_if(|original| !hosts.contains(original));
            }
            self.records.insert(source.clone(), record);
        }
    }

    /// Returns the hosts of a planned service; `None` if it is not pinned.
    pub(crate) fn of_service(&self, service: &Service) -> Option<&[String]> {
        self.chosen.get(&service.name).map(Vec::as_slice)
    }

    /// Returns the hosts that have or get data of a service.
    pub(crate) fn hosts_with_data(&self, project: &Project, service: &Service, observed: &Observation) -> Vec<String> {
        if let Some(chosen) = self.of_service(service) {
            return chosen.to_vec();
        }
        let request = PinRequest {
            project,
            service,
            observed,
        };
        let sources = self.ties.sources(&service.name).iter();
        sources.flat_map(|source| self.locate(request, source)).collect()
    }

    /// Returns the hosts that a service is pinned to: none, one, or as many as its
    /// `max_replicas_per_node` requires. New data goes to one of `nodes`.
    ///
    /// # Errors
    ///
    /// The data is lost, apart, excluded by the file or partly moved; or too few hosts fit.
    pub fn choose(
        &mut self,
        project: &Project,
        service: &Service,
        observed: &Observation,
        nodes: &[ObservedNode],
    ) -> Result<Vec<String>, PlanError> {
        let sources = self.ties.sources(&service.name).to_vec();
        if let Some(host) = sources.iter().find_map(|source| self.moved.get(&source.key)) {
            self.chosen.insert(service.name.clone(), vec![host.clone()]);
        }
        if sources.is_empty() || self.chosen.contains_key(&service.name) {
            return Ok(self.of_service(service).unwrap_or_default().to_vec());
        }
        let request = PinRequest {
            project,
            service,
            observed,
        };
        let mut located = Located::new();
        for source in &sources {
            let hosts = self.locate(request, source);
            self.check_source(request, source, &hosts)?;
            located.extend((!hosts.is_empty()).then(|| (source.clone(), hosts)));
        }
        let mut hosts = self.common_hosts(request, &located)?;
        let needed = self.hosts_needed(service, hosts.len())?;
        hosts.truncate(needed);
        for host in &hosts {
            self.check_host(request, &located, host)?;
        }
        if hosts.len() < needed {
            self.add_hosts(request, nodes, needed, &mut hosts)?;
        }
        hosts.sort();
        for source in &sources {
            self.record(request, source, &hosts);
        }
        self.chosen.insert(service.name.clone(), hosts.clone());
        Ok(hosts)
    }

    /// Returns the hosts whose copy of a source the service may use. Empty: it gets a new one.
    fn locate(&self, request: PinRequest<'_>, source: &DataSource) -> Vec<String> {
        let (project, service) = (request.project, request.service);
        let location = Location::of(project, source, request.observed);
        let mut holders: Vec<_> = self.records[source].holders.iter().collect();
        holders.retain(|(_, holder)| !holder.services.is_empty());
        if holders
            .iter()
            .any(|(_, holder)| holder.services.contains(&service.name))
        {
            holders.retain(|(_, holder)| holder.services.contains(&service.name));
        }
        // Constraints can give each service its own copy of a path, as the members of a cluster
        // need.
        holders.retain(|(host, holder)| {
            let is_of_others = !holder.services.contains(&service.name)
                && holder.services.iter().any(|other| project.services.contains_key(other));
            let is_empty = location.is_unwritten(host) && self.absence(source, host).is_none();
            request.fits(service, host) || !source.is_path() || !(is_of_others || is_empty)
        });
        let is_external = project.volumes.get(&source.key).is_some_and(|volume| volume.external);
        if !holders.is_empty() || self.given_up.contains_key(source) && !is_external {
            return holders.into_iter().map(|(host, _)| host.clone()).collect();
        }
        let mut hosts = location.hosts_with_files();
        if source.is_path() {
            hosts.retain(|host| request.fits(service, host));
        }
        hosts.into_iter().map(str::to_owned).collect()
    }

    fn absence(&self, source: &DataSource, host: &str) -> Option<Absence> {
        self.absent.get(&(source.name.clone(), host.to_owned())).copied()
    }

    /// Fails if it is not certain which copy of a source has the data.
    fn check_source(&self, request: PinRequest<'_>, source: &DataSource, hosts: &[String]) -> Result<(), PlanError> {
        if self.given_up.contains_key(source) {
            return Ok(());
        }
        let (service, volume, observed) = (request.service.name.clone(), source.key.clone(), request.observed);
        let (record, copies) = (
            &self.records[source],
            Location::of(request.project, source, observed).copies(),
        );
        let is_placed = !record.holders.is_empty();
        if let Some((from, to)) = volumes::interrupted_move(&copies, observed, if is_placed { hosts } else { &[] }) {
            return Err(PlanError::VolumeMoveInterrupted {
                service,
                volume,
                from,
                to,
            });
        }
        if is_placed {
            return Ok(());
        }
        // A project with records has one for all its data, so this source is new.
        if let ([], [(host, _), ..], []) = (hosts, &observed.unreachable[..], &observed.data_records[..]) {
            return Err(PlanError::DataLost(LostData {
                service,
                volumes: vec![volume],
                host: host.clone(),
                absence: Absence::Unknown,
                backup: None,
            }));
        }
        let runs_there = hosts
            .iter()
            .any(|host| request.distance(request.service, host) < usize::MAX);
        if hosts.len() > 1 && source.former_path.is_some() && !runs_there {
            let hosts = hosts.to_vec();
            return Err(PlanError::DataAmbiguous { service, volume, hosts });
        }
        // Swarm cannot pin single replicas, so one whose volume is elsewhere would get an empty
        // one.
        let is_on_first = |name: &str| {
            copies
                .iter()
                .any(|copy| copy.name == name && copy.host == copies[0].host)
        };
        let elsewhere = copies.iter().filter(|copy| !is_on_first(&copy.name));
        let mut volumes: Vec<_> = elsewhere.map(|copy| (copy.name.clone(), copy.host.clone())).collect();
        if volumes.is_empty() {
            return Ok(());
        }
        volumes.insert(0, (volume, copies[0].host.clone()));
        Err(PlanError::VolumesApart { service, volumes })
    }

    /// Returns the hosts that have all located sources, the best one first.
    fn common_hosts(&self, request: PinRequest<'_>, located: &Located) -> Result<Vec<String>, PlanError> {
        let service = request.service;
        let mut hosts = located.first().map(|(_, hosts)| hosts.clone()).unwrap_or_default();
        hosts.retain(|host| located.iter().all(|(_, others)| others.contains(host)));
        if hosts.is_empty() && !located.is_empty() {
            let mut all = located.iter().flat_map(|(_, hosts)| hosts);
            if let Some(lost) = all.find_map(|host| self.lost_on(request, located, host)) {
                return Err(PlanError::DataLost(lost));
            }
            let places = located
                .iter()
                .map(|(source, hosts)| (source.key.clone(), hosts[0].clone()));
            return Err(PlanError::VolumesApart {
                service: service.name.clone(),
                volumes: places.collect(),
            });
        }
        hosts.sort_by_cached_key(|host| {
            let is_lost = self.lost_on(request, located, host).is_some();
            (is_lost, !request.fits(service, host), request.distance(service, host))
        });
        Ok(hosts)
    }

    fn lost_on(&self, request: PinRequest<'_>, located: &Located, host: &str) -> Option<LostData> {
        let absent = located
            .iter()
            .filter_map(|(source, _)| Some((source.key.clone(), self.absence(source, host)?)));
        let (volumes, absences): (Vec<String>, Vec<Absence>) = absent.unzip();
        Some(LostData {
            absence: absences.into_iter().min_by_key(|absence| absence.may_pass())?,
            service: request.service.name.clone(),
            backup: super::lost::backup(request.project, request.observed, &volumes),
            volumes,
            host: host.to_owned(),
        })
    }

    /// `current`: the number of hosts with data, which a service without replicas keeps.
    fn hosts_needed(&self, service: &Service, current: usize) -> Result<usize, PlanError> {
        let needed = match (service.deploy.max_replicas_per_node, self.counts.get(service)) {
            (None | Some(0), _) => 1,
            (Some(_), 0) => current.max(1),
            (Some(most), replicas) => usize::try_from(replicas.div_ceil(most)).unwrap_or(usize::MAX),
        };
        let mut sources = self.ties.sources(&service.name).iter();
        match sources.find(|source| needed > 1 && source.name.contains(".Task.")) {
            Some(source) => Err(PlanError::SlotVolumesApart {
                service: service.name.clone(),
                volume: source.key.clone(),
            }),
            None => Ok(needed),
        }
    }

    /// A host that is down or drained keeps its data, and the service waits for it.
    fn check_host(&mut self, request: PinRequest<'_>, located: &Located, host: &str) -> Result<(), PlanError> {
        let service = request.service;
        let fitness = placement::fitness(service, request.observed.nodes())?;
        let own = fitness
            .into_iter()
            .find(|(node, _)| node.host_name() == host && node.ready);
        let volumes: Vec<String> = located.iter().map(|(source, _)| source.key.clone()).collect();
        match (self.lost_on(request, located, host), own) {
            (Some(lost), _) if lost.absence.may_pass() => self.waiting.push(lost),
            (Some(lost), _) => return Err(PlanError::DataLost(lost)),
            (None, Some((node, _))) if !node.active => self.waiting.push(LostData {
                service: service.name.clone(),
                volumes,
                host: host.to_owned(),
                absence: Absence::Drained,
                backup: None,
            }),
            (None, Some((_, Err(rule)))) => {
                return Err(PlanError::VolumeElsewhere {
                    service: service.name.clone(),
                    volume: volumes[0].clone(),
                    host: host.to_owned(),
                    rule,
                });
            }
            (None, _) => {}
        }
        Ok(())
    }

    /// Chooses hosts for new data. The order of the nodes must not matter: it differs between
    /// `plan` and `up` on a new pool.
    fn add_hosts(
        &self,
        request: PinRequest<'_>,
        nodes: &[ObservedNode],
        needed: usize,
        hosts: &mut Vec<String>,
    ) -> Result<(), PlanError> {
        let (project, service, observed) = (request.project, request.service, request.observed);
        let group = self.ties.group(project, service);
        let of_group = group
            .iter()
            .flat_map(|member| self.hosts_with_data(project, member, observed));
        let of_group: BTreeSet<String> = of_group.collect();
        let (mut with_data, mut with_old_files) = (Vec::new(), Vec::new());
        for source in self.ties.sources(&service.name) {
            let found = if self.given_up.contains_key(source) {
                &mut with_old_files
            } else {
                &mut with_data
            };
            found.extend(Location::of(project, source, observed).hosts_with_files());
        }
        let fitting = placement::fitting(service, nodes)?
            .into_iter()
            .map(ObservedNode::host_name);
        let mut free: Vec<&str> = fitting.filter(|host| !hosts.iter().any(|own| own == host)).collect();
        free.sort_by_cached_key(|host| {
            (
                !with_data.contains(host),
                !of_group.contains(*host),
                group.iter().filter(|member| !request.fits(member, host)).count(),
                with_old_files.contains(host),
                group
                    .iter()
                    .map(|member| request.distance(member, host))
                    .collect::<Vec<_>>(),
                self.chosen.values().flatten().filter(|pinned| pinned == host).count(),
                *host,
            )
        });
        hosts.extend(free.into_iter().take(needed - hosts.len()).map(str::to_owned));
        if hosts.len() == needed {
            return Ok(());
        }
        let most = service.deploy.max_replicas_per_node.unwrap_or(1);
        let reasons = placement::fitness(service, nodes)?.into_iter().map(|(node, fits)| {
            let is_full = || format!("`max_replicas_per_node: {most}` is reached");
            (node.host_name().to_owned(), fits.err().unwrap_or_else(is_full))
        });
        Err(PlanError::HostsFull {
            service: service.name.clone(),
            placed: most.saturating_mul(hosts.len() as u64),
            replicas: Some(self.counts.get(service)),
            reasons: reasons.collect(),
        })
    }

    fn record(&mut self, request: PinRequest<'_>, source: &DataSource, hosts: &[String]) {
        let (service, location) = (
            &request.service.name,
            Location::of(request.project, source, request.observed),
        );
        let holders = &mut self.records.entry(source.clone()).or_default().holders;
        holders.retain(|host, holder| {
            hosts.contains(host) || !(holder.services.remove(service) && holder.services.is_empty())
        });
        for host in hosts {
            let holder = holders.entry(host.clone()).or_insert_with(|| location.new_holder(host));
            if holder.services.is_empty() {
                holder.services = self.given_up.get(source).cloned().unwrap_or_default();
            }
            holder.services.insert(service.clone());
        }
    }

    /// Returns whether the replicas of a service keep a copy of their paths on each host.
    pub(crate) fn stays_spread(&self, service: &Service) -> bool {
        self.counts.stays_spread(service)
    }

    /// Returns whether the lost data of a source is given up.
    pub(crate) fn gives_up(&self, source: &DataSource) -> bool {
        self.given_up.contains_key(source)
    }

    /// Returns the record of a source after the choices so far.
    pub fn record_of(&self, source: &DataSource) -> Option<&DataRecord> {
        self.records.get(source)
    }
}

/// Returns whether a source is a `tmpfs`, whose data would not outlive a reboot either.
pub(crate) fn is_in_memory(project: &Project, source: &DataSource) -> bool {
    let options = project.volumes.get(&source.key).map(|volume| &volume.driver_opts);
    options.is_some_and(|options| options.get("type").is_some_and(|kind| kind == "tmpfs"))
}
