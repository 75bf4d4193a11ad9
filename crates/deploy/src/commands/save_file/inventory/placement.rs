//! Chooses the new host of each saved volume. The volumes then pin their services, as always.

use std::collections::{BTreeMap, BTreeSet};

use super::SavedVolume;
use crate::error::BackupError;
use hoist_compose::{Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedVolume};
use hoist_plan::containers::shared_host;
use hoist_plan::data;
use hoist_plan::placement;
use hoist_plan::swarm::service_changes::is_global;

/// Volumes that must be on one host, by their index, and the hosts that fit all their users.
struct VolumeGroup<'a> {
    volumes: BTreeSet<usize>,
    hosts: BTreeSet<&'a str>,
}

/// Returns the new host of each volume. `None` for a volume of a global service if the new pool has
/// too few hosts. `restored` has the volumes that an earlier run has created.
///
/// A volume goes to the host where an earlier run put it, else to the host with the same name as its
/// former one, else to the host with the least data.
///
/// # Errors
///
/// [`BackupError::NoHost`].
pub fn hosts(
    projects: &[&Project],
    saved: &[SavedVolume],
    nodes: &[ObservedNode],
    restored: &[ObservedVolume],
) -> Result<Vec<Option<String>>, BackupError> {
    let usable = nodes.iter().filter(|node| node.ready && node.active);
    let usable: BTreeSet<&str> = usable.map(ObservedNode::host_name).collect();
    let alone = |index| VolumeGroup {
        volumes: [index].into(),
        hosts: usable.clone(),
    };
    let mut groups: Vec<VolumeGroup<'_>> = (0..saved.len()).map(alone).collect();
    for (project, service) in projects
        .iter()
        .flat_map(|project| project.services.values().map(move |service| (*project, service)))
    {
        let partners = shared_host::partners(service).filter_map(|name| project.services.get(name));
        let together: Vec<&Service> = partners.chain([service]).collect();
        let mut by_former_host: BTreeMap<&str, BTreeSet<usize>> = BTreeMap::new();
        for (index, volume) in saved.iter().enumerate() {
            if together.iter().any(|service| mounts(project, service, volume)) {
                by_former_host.entry(&volume.host).or_default().insert(index);
            }
        }
        let mut names = BTreeSet::new();
        let has_one_copy = (by_former_host.values().flatten()).all(|index| names.insert(&saved[*index].name));
        if has_one_copy && !names.is_empty() && !is_global(service) {
            by_former_host = [("", by_former_host.into_values().flatten().collect())].into();
        }
        let fitting = placement::fitting(service, nodes).unwrap_or_default();
        for volumes in by_former_host.into_values() {
            let hosts = fitting.iter().map(|node| node.host_name()).collect();
            let mut joined = VolumeGroup { volumes, hosts };
            let used = joined.volumes.clone();
            for group in groups.extract_if(.., |group| !group.volumes.is_disjoint(&used)) {
                joined.volumes.extend(group.volumes);
                // Of several copies, this one may be that of a service with other constraints.
                if has_one_copy || !joined.hosts.is_disjoint(&group.hosts) {
                    joined.hosts.retain(|host| group.hosts.contains(host));
                } else {
                    joined.hosts.extend(group.hosts);
                }
            }
            groups.push(joined);
        }
    }
    // The groups with the least choice come first, and of those the largest.
    let size = |group: &VolumeGroup<'_>| {
        let sizes = group.volumes.iter().map(|index| saved[*index].archive.bytes);
        sizes.fold(1, u64::saturating_add)
    };
    let is_former = |group: &VolumeGroup<'_>, host: &str| group.volumes.iter().any(|index| saved[*index].host == host);
    let has_begun = |group: &VolumeGroup<'_>, host: &str| {
        let mut own = group.volumes.iter().map(|index| &saved[*index]);
        own.any(|volume| (restored.iter()).any(|found| found.host == host && is_restored(volume, found)))
    };
    groups.sort_by_key(|group| {
        let any = |holds: &dyn Fn(&VolumeGroup<'_>, &str) -> bool| usable.iter().any(|host| holds(group, host));
        let largest_first = std::cmp::Reverse(size(group));
        (!any(&has_begun), !any(&is_former), group.hosts.len(), largest_first)
    });
    let mut chosen: Vec<Option<String>> = vec![None; saved.len()];
    let mut load: BTreeMap<&str, u64> = BTreeMap::new();
    let mut taken: BTreeSet<(&str, &str)> = BTreeSet::new();
    for group in &groups {
        let names = || group.volumes.iter().map(|index| saved[*index].name.as_str());
        if group.hosts.is_empty() {
            let volume = names().next().unwrap_or_default().to_owned();
            return Err(BackupError::NoHost { volume });
        }
        let begun = nodes.iter().map(ObservedNode::host_name);
        let begun = begun.into_iter().find(|host| has_begun(group, host));
        let free = group.hosts.iter().copied();
        let free = free.filter(|host| names().all(|name| !taken.contains(&(name, *host))));
        let best = free.min_by_key(|host| (!is_former(group, host), load.get(host).copied().unwrap_or(0)));
        let Some(host) = begun.or(best) else { continue };
        let used = load.entry(host).or_default();
        *used = used.saturating_add(size(group));
        for index in &group.volumes {
            if taken.insert((&saved[*index].name, host)) {
                chosen[*index] = Some(host.to_owned());
            }
        }
    }
    Ok(chosen)
}

/// Returns the value of the label that marks the copy of a saved volume.
pub fn origin(backup: &str, volume: &SavedVolume) -> String {
    format!("{backup}/{}", volume.archive.stream)
}

/// Returns whether a volume that this backup has created is the copy of `volume`.
fn is_restored(volume: &SavedVolume, found: &ObservedVolume) -> bool {
    let label = found.labels.get(hoist_engine::labels::RESTORED_FROM);
    label.is_some_and(|label| label.ends_with(&origin("", volume)))
}

pub(super) fn mounts(project: &Project, service: &Service, volume: &SavedVolume) -> bool {
    let mut binds = data::binds(project, service).into_iter();
    binds.any(|(source, _)| source.overlaps(&volume.name))
        || (data::of_service(project, service).iter()).any(|source| volume.is_of(project, source))
}
