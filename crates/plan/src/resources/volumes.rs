//! Determines the hosts of volumes, and so the hosts of the services that mount them.
//!
//! The data of a local volume is on one host. The first placement decides which one; only
//! `volume_move` changes it.

use std::collections::BTreeMap;

use crate::error::PlanError;
use crate::placement;
use crate::preflight::placeholders;
use hoist_compose::model::{DeployMode, MountKind, Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedVolume};
use hoist_engine::{Observation, labels};

/// Returns the keys of the named volumes that a service mounts.
pub fn mounted(service: &Service) -> Vec<&str> {
    let keys = service.mounts.iter().filter_map(|mount| match &mount.kind {
        MountKind::Volume { volume: Some(key), .. } => Some(key.as_str()),
        _ => None,
    });
    keys.collect()
}

/// Returns the keys of the service's volumes whose data is on one host.
pub fn local_volumes<'a>(project: &'a Project, service: &'a Service) -> Vec<&'a str> {
    let local = |key: &&str| project.volumes.get(*key).is_some_and(|volume| volume.is_local());
    mounted(service).into_iter().filter(local).collect()
}

/// Returns whether a volume of an engine is the one with this key in the file. A name with a
/// placeholder such as `{{.Task.Slot}}` stands for several volumes.
pub fn is_instance(project: &Project, key: &str, found: &ObservedVolume) -> bool {
    let has = |label: &str, value: &str| found.labels.get(label).is_some_and(|own| own == value);
    project.volumes.get(key).is_some_and(|volume| {
        // Other volumes may have similar names.
        let may_be = volume.external || has(labels::PROJECT, &project.name) && has(labels::VOLUME, key);
        volume.name == found.name || may_be && placeholders::expands_to(&volume.name, &found.name)
    })
}

/// Returns the volumes of the engines that have this key in the file.
pub(crate) fn instances<'a>(project: &Project, key: &str, observed: &'a Observation) -> Vec<&'a ObservedVolume> {
    let all = observed.volumes.iter();
    all.filter(|found| is_instance(project, key, found)).collect()
}

/// Returns the host that the service is pinned to. `None` for a service without local volumes, and
/// for a global service, which has a volume on every host.
///
/// The first known host applies:
///
/// 1. the host in `pins`, for example from another service that shares the volume
/// 2. the host that has the volume
/// 3. the host that the running service is pinned to
/// 4. the fitting host with the fewest pinned services
///
/// # Errors
///
/// [`PlanError::VolumesApart`], [`PlanError::VolumeElsewhere`],
/// [`PlanError::VolumeMoveInterrupted`], and those of [`placement::fitting`].
pub fn pinned_host(
    project: &Project,
    service: &Service,
    observed: &Observation,
    running: Option<&ObservedService>,
    nodes: &[ObservedNode],
    pins: &mut Pins,
) -> Result<Option<String>, PlanError> {
    let keys = local_volumes(project, service);
    if keys.is_empty() || matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob) {
        return Ok(None);
    }
    let mut found: Vec<(String, String)> = Vec::new();
    for key in &keys {
        if let Some(host) = pins.of_volume.get(*key) {
            found.push(((*key).to_owned(), host.clone()));
            continue;
        }
        let holders = instances(project, key, observed);
        let remembered = running.and_then(|running| running.labels.get(labels::PINNED_TO));
        if let Some((from, to)) = interrupted_move(&holders, observed, remembered) {
            return Err(PlanError::VolumeMoveInterrupted {
                service: service.name.clone(),
                volume: (*key).to_owned(),
                from,
                to,
            });
        }
        // If several hosts have a volume of that name, the one that the service used has the data.
        let holder = holders
            .iter()
            .find(|volume| Some(&volume.host) == remembered)
            .or(holders.first());
        match (holder, remembered) {
            (Some(volume), _) => found.push(((*key).to_owned(), volume.host.clone())),
            (None, Some(host)) => found.push(((*key).to_owned(), host.clone())),
            (None, None) => {}
        }
        // Swarm cannot pin single replicas, so one whose volume is elsewhere would get an empty
        // one.
        if let (Some(holder), None) = (holder, remembered) {
            let is_there = |name: &str| {
                holders
                    .iter()
                    .any(|other| other.name == name && other.host == holder.host)
            };
            let elsewhere = holders.iter().filter(|other| !is_there(&other.name));
            found.extend(elsewhere.map(|other| (other.name.clone(), other.host.clone())));
        }
    }
    let host = match found.split_first() {
        Some(((volume, host), rest)) => {
            if rest.iter().any(|(_, other)| other != host) {
                return Err(PlanError::VolumesApart {
                    service: service.name.clone(),
                    volumes: found,
                });
            }
            let fitness = placement::fitness(service, nodes)?;
            let excluded = fitness
                .iter()
                .find(|(node, fits)| node.host_name() == host && fits.is_err());
            // A host that is down or drained keeps its data, and the service waits for it. Only a
            // placement rule of the file is an error.
            if let Some((node, Err(rule))) = excluded
                && node.ready
                && node.active
            {
                return Err(PlanError::VolumeElsewhere {
                    service: service.name.clone(),
                    volume: volume.clone(),
                    host: host.clone(),
                    rule: rule.clone(),
                });
            }
            host.clone()
        }
        None => {
            let fitting = placement::fitting(service, nodes)?;
            // `fitting` is never empty: no fitting host is an error.
            pins.least(&fitting).unwrap_or_default()
        }
    };
    pins.pin_to(&host);
    for key in keys {
        pins.of_volume.insert(key.to_owned(), host.clone());
    }
    Ok(Some(host))
}

/// Returns source and target of an interrupted move that left the volume on both hosts.
///
/// An unreachable source may still have the original, unless the service is already pinned to the
/// host of the copy.
fn interrupted_move(
    holders: &[&ObservedVolume],
    observed: &Observation,
    bound_to: Option<&String>,
) -> Option<(String, String)> {
    let copies = holders
        .iter()
        .filter_map(|copy| Some((copy.labels.get(labels::COPIED_FROM)?, &copy.host, copy)));
    let mut interrupted_move = copies.filter(|(from, to, copy)| {
        let has_it = holders.iter().any(|original| is_copy(copy, original));
        let silent = observed.unreachable.iter().any(|(host, _)| host == *from);
        from != to && (has_it || (silent && bound_to != Some(to)))
    });
    interrupted_move.next().map(|(from, to, _)| (from.clone(), to.clone()))
}

/// Returns whether a volume is a copy of this one, and not of an earlier volume with the same name.
///
/// A copy keeps the labels with its origin forever, and a user may have created a new volume on
/// the source host since.
pub(crate) fn is_copy(one: &ObservedVolume, of: &ObservedVolume) -> bool {
    let label = |name| one.labels.get(name);
    one.name == of.name
        && label(labels::COPIED_FROM) == Some(&of.host)
        && label(labels::COPIED_FROM_CREATED) == Some(&of.created)
}

/// The hosts chosen so far while the plan is built.
#[derive(Debug, Clone, Default)]
pub struct Pins {
    of_volume: BTreeMap<String, String>,
    /// Number of pinned services, by host name.
    load: BTreeMap<String, u64>,
}

impl Pins {
    /// Starts with volumes, by key, whose hosts are known.
    pub fn with(volumes: &BTreeMap<String, String>) -> Pins {
        Pins {
            of_volume: volumes.clone(),
            ..Pins::default()
        }
    }

    /// Returns the host that local volumes pin a planned service to.
    pub(crate) fn of_service(&self, project: &Project, service: &Service) -> Option<&String> {
        let volumes = local_volumes(project, service);
        volumes.into_iter().find_map(|key| self.of_volume.get(key))
    }

    fn pin_to(&mut self, host: &str) {
        *self.load.entry(host.to_owned()).or_default() += 1;
    }

    /// Returns the host with the fewest pinned services, the first by name if there are several.
    /// The order of the nodes would differ between `plan` and `up` on a new pool.
    fn least(&self, candidates: &[&ObservedNode]) -> Option<String> {
        let names = candidates.iter().map(|node| node.host_name());
        let least = names.min_by_key(|host| (self.load.get(*host).copied().unwrap_or(0), *host));
        least.map(str::to_owned)
    }
}
