//! Decides which volumes and paths pin each service.
//!
//! Local volumes and writable paths pin all services but global ones. A service that only reads such a path follows
//! the writers if it can. Replicas that already write to a path on several hosts stay there, because each of these
//! hosts may have data.

use std::collections::{BTreeMap, BTreeSet};

use super::DataSource;
use super::location::{Location, hosts_of};
use crate::containers::shared_host;
use crate::running_service::RunningService;
use crate::swarm::runtime::{self, Runtime};
use crate::swarm::service_changes::is_global;
use crate::swarm::service_spec;
use crate::{Intent, placement};
use hoist_compose::model::{Mount, MountKind, Project, Service};
use hoist_engine::{Observation, labels};

/// The numbers of replicas after a command, by service name.
#[derive(Debug, Clone, Default)]
pub struct ReplicaCounts {
    counts: BTreeMap<String, u64>,
    /// The services whose replicas keep a copy of their writable paths on each host.
    spread: BTreeSet<String>,
}

impl ReplicaCounts {
    /// Without an intent, deployed services keep their numbers.
    pub fn of(project: &Project, observed: &Observation, intent: Option<&Intent>) -> Self {
        let count = |service: &Service| {
            let current = RunningService::of(observed, &service.name).replicas_wanted();
            match intent {
                // The batches of an upgrade are only steps towards this number.
                Some(Intent::Replace { replacement, .. }) if replacement.new == service.name => replacement.last,
                Some(Intent::Replace { replacement, .. }) if replacement.old == service.name => replacement.first,
                Some(intent) if intent.selects(project, service) => intent.replicas_after(service, current, observed),
                _ => (current.filter(|count| *count > 0).or(service.deploy.replicas)).unwrap_or(1),
            }
        };
        // `restore` has written the copy of each host before it deploys the service.
        let is_restored = |service: &Service| {
            let mut sources = super::of_service(project, service).into_iter();
            matches!(intent, Some(Intent::Restore { .. }))
                && !RunningService::of(observed, &service.name).exists()
                && sources.any(|source| {
                    Location::of(project, &source, observed)
                        .record
                        .is_some_and(|record| record.spread)
                })
        };
        let mut found = ReplicaCounts::default();
        for service in project.services.values().filter(|service| !service.mounts.is_empty()) {
            let replicas = count(service);
            found.counts.insert(service.name.clone(), replicas);
            if replicas > 1 && (is_spread(project, service, observed) || is_restored(service)) {
                found.spread.insert(service.name.clone());
            }
        }
        found
    }

    pub(super) fn get(&self, service: &Service) -> u64 {
        self.counts.get(&service.name).copied().unwrap_or(1)
    }

    pub(super) fn stays_spread(&self, service: &Service) -> bool {
        self.spread.contains(&service.name)
    }

    /// Returns whether the data to which a service writes pins it.
    fn is_pinned_by(&self, service: &Service, written: &[DataSource]) -> bool {
        written
            .iter()
            .any(|source| !source.is_path() || !self.stays_spread(service))
    }

    /// Returns the sources that pin regardless of what the hosts have.
    fn always_pinning(&self, project: &Project) -> BTreeSet<DataSource> {
        let services = project.services.values().filter(|service| !is_global(service));
        let sources = services.map(|service| (service, super::of_service(project, service)));
        let pinned = sources.filter(|(service, written)| self.is_pinned_by(service, written));
        pinned.flat_map(|(_, written)| written).collect()
    }

    /// Returns the paths whose content on the hosts decides about a pin. There are none once each
    /// path has a record that agrees with the file and the cluster.
    pub fn paths_to_examine(&self, project: &Project, observed: &Observation) -> BTreeSet<DataSource> {
        let pinning = self.always_pinning(project);
        let mut wanted = BTreeSet::new();
        for service in project.services.values() {
            for (source, _) in super::binds(project, service) {
                let is_uncertain = match Location::of(project, &source, observed).record {
                    Some(record) if !record.holders.is_empty() => {
                        let has_changed = record.holders.values().any(|holder| {
                            let node = observed
                                .nodes()
                                .iter()
                                .find(|node| node.id == holder.node && node.ready);
                            let is_excluded = |node| placement::broken(&service.deploy.constraints, node).is_some();
                            node.is_none_or(|node| holder.services.contains(&service.name) && is_excluded(node))
                        });
                        has_changed || !record.written && !pinning.contains(&source)
                    }
                    _ => pinning.contains(&source),
                };
                wanted.extend(is_uncertain.then_some(source));
            }
        }
        wanted
    }
}

/// Returns whether the replicas of a deployed service write to a path without being pinned to its host.
pub(crate) fn is_spread(project: &Project, service: &Service, observed: &Observation) -> bool {
    let running = RunningService::of(observed, &service.name);
    let are_apart = match running.service {
        Some(found) => running.replicas_wanted() > Some(1) && !found.labels.contains_key(labels::PINNED_TO),
        None => hosts_of(&running, observed).len() > 1,
    };
    let has_copies = |source: &DataSource| {
        let record = Location::of(project, source, observed).record;
        source.is_path() && running.writes_to(source) && record.is_none_or(|record| record.spread && !record.shared)
    };
    are_apart && !is_global(service) && super::of_service(project, service).iter().any(has_copies)
}

/// Returns the paths to which services have written, and that no service of the file mounts. Their content decides
/// whether a service would start without its data.
pub fn former_paths(project: &Project, observed: &Observation, intent: &Intent) -> BTreeSet<DataSource> {
    let mounts = project.services.values().flat_map(|service| &service.mounts);
    let mounted: Vec<DataSource> = mounts.filter_map(|mount| DataSource::of_bind(project, mount)).collect();
    let mut names: Vec<&str> = Vec::new();
    for service in project.services.values() {
        if service.mounts.is_empty() || !intent.redefines(project, service, observed) {
            continue;
        }
        let running = RunningService::of(observed, &service.name);
        names.extend(running.written().iter().map(|written| written.name));
        if !running.exists() {
            let records = observed.data_records.iter().filter(|record| {
                let mut holders = record.holders.values();
                holders.any(|holder| holder.services.contains(&service.name))
            });
            names.extend(records.map(|record| record.name.as_str()));
        }
    }
    for service in &observed.departed {
        names.extend(
            RunningService::of(observed, service)
                .written()
                .iter()
                .map(|written| written.name),
        );
    }
    names.retain(|name| super::is_path(name) && !mounted.iter().any(|source| source.has_name(name)));
    let sources = names.into_iter().map(|name| DataSource::named(project, observed, name));
    sources.collect()
}

/// The sources that pin each service, by service name.
#[derive(Debug, Clone, Default)]
pub struct Ties(BTreeMap<String, Vec<DataSource>>);

impl Ties {
    pub fn of(project: &Project, observed: &Observation, counts: &ReplicaCounts) -> Ties {
        let services = project.services.values().filter(|service| !is_global(service));
        let services: Vec<_> = services
            .map(|service| (service, super::binds(project, service)))
            .collect();
        let location = |source| Location::of(project, source, observed);
        let mut paths = counts.always_pinning(project);
        paths.retain(DataSource::is_path);
        let mounted = services.iter().flat_map(|(_, binds)| binds).map(|(source, _)| source);
        paths.extend(mounted.filter(|source| may_be_written(location(source))).cloned());
        loop {
            let (mut ties, known_paths) = (BTreeMap::new(), paths.len());
            for (service, binds) in &services {
                let mut own = super::of_service(project, service);
                let mut pinning = binds.iter().filter(|(source, _)| paths.contains(source));
                if counts.get(service) <= 1
                    || counts.is_pinned_by(service, &own)
                    || pinning.any(|(source, _)| follows(project, service, location(source), observed))
                {
                    paths.extend(own.extract_if(.., |source| source.is_path()));
                    let is_mounted = |path: &&DataSource| binds.iter().any(|(source, _)| path.overlaps(&source.name));
                    own.extend(paths.iter().filter(is_mounted).cloned());
                    ties.insert(service.name.clone(), own);
                }
            }
            if paths.len() == known_paths {
                return Ties(ties);
            }
        }
    }

    /// Returns the ties of the services as they are deployed.
    pub fn current(project: &Project, observed: &Observation) -> Ties {
        Ties::of(project, observed, &ReplicaCounts::of(project, observed, None))
    }

    pub fn sources(&self, service: &str) -> &[DataSource] {
        self.0.get(service).map_or(&[], Vec::as_slice)
    }

    /// Says what it costs that data pins a routed service of several replicas. The service is the subject.
    #[doc(hidden)]
    pub fn cost(&self, service: &hoist_compose::Service) -> Option<String> {
        let (source, replicas) = (self.sources(&service.name).first()?, service.replicas());
        let others = self.services(source).filter(|other| **other != service.name);
        let others = Vec::from_iter(others.map(|name| format!("`{name}`"))).join(", ");
        let others = if others.is_empty() {
            others
        } else {
            format!(", with {others}")
        };
        (replicas > 1 && !service.ingress.is_empty()).then(|| format!(
            "has all {replicas} replicas on the host of `{}`{others}, so the site is down whenever that host is; keep \
             uploads in S3, or put the volume on NFS (`driver_opts: {{type: nfs}}`, `x-shared: true`): see the guide \
             \"Survive the loss of a host\"",
            source.key
        ))
    }

    pub fn all_sources(&self) -> BTreeSet<&DataSource> {
        self.0.values().flatten().collect()
    }

    /// Returns the names of the services that a source pins.
    pub fn services<'a>(&'a self, source: &'a DataSource) -> impl Iterator<Item = &'a String> {
        let users = self.0.iter().filter(|(_, sources)| sources.contains(source));
        users.map(|(service, _)| service)
    }

    /// Returns the service, followed by all that need the same host, also through a chain of
    /// others. Inactive services link a chain too, such as a backup that runs only on demand.
    pub(super) fn group<'a>(&self, project: &'a Project, service: &'a Service) -> Vec<&'a Service> {
        let active: BTreeMap<&String, Vec<String>> = (self.0.iter())
            .map(|(name, sources)| (name, sources.iter().flat_map(|one| names_of(project, one)).collect()))
            .collect();
        let mut inactive: Vec<Vec<String>> = (project.disabled_mounts.iter())
            .map(|mounts| mounts.iter().flat_map(|one| names_of_mount(project, one)).collect())
            .collect();
        let (mut group, mut next) = (vec![service], 0);
        while let Some(member) = group.get(next).copied() {
            let mut reached = active.get(&member.name).cloned().unwrap_or_default();
            while let Some(link) = inactive.iter().position(|names| overlap(names, &reached)) {
                reached.extend(inactive.swap_remove(link));
            }
            let sharing = active.iter().filter(|(_, names)| overlap(names, &reached));
            let sharing = sharing.filter_map(|(name, _)| project.services.get(*name));
            for other in sharing.chain(shared_host::group(project, member)) {
                if !group.iter().any(|known| known.name == other.name) {
                    group.push(other);
                }
            }
            next += 1;
        }
        group
    }
}

/// Returns the volume name and the host path through which the files of a source can be mounted.
fn names_of(project: &Project, source: &DataSource) -> Vec<String> {
    let volume = project.volumes.get(&source.key);
    let folder = volume.and_then(|volume| super::bound_folder(&volume.driver_opts));
    std::iter::once(source.name.clone()).chain(folder).collect()
}

/// Does the same as [`names_of`] for a mount. The key stands for a volume that the project lacks.
fn names_of_mount(project: &Project, mount: &Mount) -> Vec<String> {
    let source = match &mount.kind {
        MountKind::Volume { volume: Some(key), .. } if !project.volumes.contains_key(key) => return vec![key.clone()],
        MountKind::Volume { volume: Some(key), .. } => Some(super::of_volume(project, key)),
        _ => DataSource::of_bind(project, mount),
    };
    source.map(|source| names_of(project, &source)).unwrap_or_default()
}

fn overlap(names: &[String], others: &[String]) -> bool {
    let mut pairs = names
        .iter()
        .flat_map(|name| others.iter().map(move |other| (name, other)));
    pairs.any(|(name, other)| super::contains(name, other) || super::contains(other, name))
}

/// Returns whether a path has pinned its services, and is not known to be unwritten.
fn may_be_written(location: Location<'_>) -> bool {
    let Some(record) = location.record.filter(|record| !record.spread) else {
        return false;
    };
    let mut holders = record.holders.iter();
    holders.any(|(host, holder)| !location.is_unwritten(host) || location.absence(host, holder).is_some())
}

/// Returns whether a service with several replicas goes to the host of a path that pins others.
fn follows(project: &Project, service: &Service, location: Location<'_>, observed: &Observation) -> bool {
    if location.record.is_some_and(|record| record.spread) {
        return false;
    }
    let mut holders = location.record.iter().flat_map(|record| record.holders.values());
    if holders.any(|holder| holder.services.contains(&service.name)) {
        return true;
    }
    let has_mesh = placement::every_kernel_has(observed.nodes(), labels::IPVS)
        && matches!(runtime::of(project, service), Ok(Runtime::Service));
    let running = RunningService::of(observed, &service.name);
    service.deploy.max_replicas_per_node.is_none()
        && service_spec::host_port(service, has_mesh).is_none()
        && !(location.is_mounted_by(&running) && hosts_of(&running, observed).len() > 1)
}
