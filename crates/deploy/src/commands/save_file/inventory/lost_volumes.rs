//! Plans `restore --volume`: which saved copies take the place of lost ones, and on which hosts.

use std::collections::BTreeSet;

use super::{Inventory, SavedVolume, placement};
use crate::error::BackupError;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::data_records::{DataHolder, DataRecord};
use hoist_engine::observation::ObservedNode;
use hoist_plan::data::location::Location;
use hoist_plan::data::{self, DataSource, Pins};
use hoist_plan::{Intent, PlanError, UpOptions};

/// The steps of a restore into a running project.
#[derive(Debug, Default)]
pub struct VolumeRestore {
    /// The saved volumes and paths to write, each with its new host, in the order of the file.
    pub copies: Vec<(SavedVolume, String)>,
    /// The new records. The holders of [`Self::copies`] are incomplete.
    pub records: Vec<DataRecord>,
    pub lost_hosts: BTreeSet<String>,
    /// The services that use the data.
    pub services: Vec<String>,
}

#[derive(Debug)]
pub enum RestoreFailure {
    Backup(BackupError),
    Placement(PlanError),
}

fn saved_copies(project: &Project, inventory: &Inventory, source: &DataSource) -> Vec<SavedVolume> {
    let own = inventory.projects.iter().filter(|saved| saved.name == project.name);
    let paths = own
        .flat_map(|saved| &saved.files)
        .map(|saved| saved.as_volume(&project.name));
    let all = inventory.volumes.iter().cloned().chain(paths);
    all.filter(|saved| saved.is_of(project, source)).collect()
}

/// Returns the sources that an operator has named. Reduces the inventory to them and to the images
/// of their services.
///
/// # Errors
///
/// [`BackupError::NotSaved`].
pub fn select(
    project: &Project,
    inventory: &mut Inventory,
    words: &[String],
) -> Result<BTreeSet<DataSource>, BackupError> {
    let mut sources = data::of_project(project);
    sources.retain(|source| !saved_copies(project, inventory, source).is_empty());
    if let Some(word) = words
        .iter()
        .find(|word| !sources.iter().any(|source| source.is_called(word)))
    {
        return Err(BackupError::NotSaved {
            volume: word.clone(),
            known: sources.into_iter().map(|source| source.key).collect(),
        });
    }
    sources.retain(|source| words.iter().any(|word| source.is_called(word)));
    let is_named = |saved: &SavedVolume| sources.iter().any(|source| saved.is_of(project, source));
    let copies: Vec<_> = sources
        .iter()
        .flat_map(|source| saved_copies(project, inventory, source))
        .collect();
    let mut images = BTreeSet::new();
    inventory.not_saved.clear();
    inventory.volumes.retain(is_named);
    inventory.projects.retain(|saved| saved.name == project.name);
    for saved in &mut inventory.projects {
        saved.files.retain(|file| is_named(&file.as_volume(&project.name)));
        let services = project.services.values();
        let users = services.filter(|service| copies.iter().any(|copy| placement::mounts(project, service, copy)));
        images.extend(users.filter_map(|user| saved.current.applied.services.get(&user.name)?.image.clone()));
    }
    inventory.images.retain(|image| !image.references.is_disjoint(&images));
    Ok(sources)
}

/// Chooses the hosts as `up --start-empty` would. The paths among `sources` must be examined.
///
/// # Errors
///
/// A source is not lost, its new host has other data in its place, or no host fits.
pub fn plan(
    project: &Project,
    observed: &Observation,
    inventory: &Inventory,
    sources: &BTreeSet<DataSource>,
) -> Result<VolumeRestore, RestoreFailure> {
    plan_on(project, observed, inventory, sources, observed.nodes())
}

/// Does the same as [`plan`], and chooses new hosts among `nodes`.
pub(crate) fn plan_on(
    project: &Project,
    observed: &Observation,
    inventory: &Inventory,
    sources: &BTreeSet<DataSource>,
    nodes: &[ObservedNode],
) -> Result<VolumeRestore, RestoreFailure> {
    // An interrupted restore keeps its host, also if it has not created the volume yet.
    let mut assumed = observed.clone();
    for record in &mut assumed.data_records {
        for (host, holder) in &mut record.holders {
            if std::mem::take(&mut holder.incomplete) && !data::is_path(&record.name) {
                assumed.volumes.push(data::as_volume(&project.name, &record.name, host));
            }
        }
    }
    // Other lost data of the same services must not prevent a choice. Its records stay as they are.
    let intent = Intent::Apply(UpOptions {
        start_empty: data::of_project(project).into_iter().map(|source| source.key).collect(),
        ..UpOptions::default()
    });
    let (mut pins, mut planned) = (Pins::new(project, &assumed, &intent), VolumeRestore::default());
    for service in project.services.values() {
        if pins.ties.sources(&service.name).iter().any(|own| sources.contains(own)) {
            (pins.choose(project, service, &assumed, nodes)).map_err(RestoreFailure::Placement)?;
            planned.services.push(service.name.clone());
        }
    }
    for source in sources {
        let (location, record) = (Location::of(project, source, observed), pins.record_of(source));
        let record = record.ok_or_else(|| RestoreFailure::Backup(not_lost(&source.key, "each host")))?;
        let saved = saved_copies(project, inventory, source);
        (planned.add(&inventory.id, location, record.clone(), saved)).map_err(RestoreFailure::Backup)?;
    }
    planned.copies.sort_by_key(|(saved, _)| saved.archive.stream);
    Ok(planned)
}

fn not_lost(volume: &str, host: &str) -> BackupError {
    BackupError::NotLost {
        volume: volume.to_owned(),
        host: host.to_owned(),
    }
}

impl VolumeRestore {
    /// Gives each new holder of a record the saved copies of one former host.
    fn add(
        &mut self,
        backup: &str,
        location: Location<'_>,
        mut record: DataRecord,
        mut saved: Vec<SavedVolume>,
    ) -> Result<(), BackupError> {
        let former = location.used_holders();
        let is_intact = |host: &str| {
            former
                .get(host)
                .is_some_and(|holder| location.absence(host, holder).is_none())
        };
        let is_from =
            |holder: &DataHolder, copy: &SavedVolume| holder.restored_from == Some(placement::origin(backup, copy));
        self.lost_hosts
            .extend(former.keys().filter(|host| !is_intact(host)).cloned());
        let mut is_restored = former
            .values()
            .any(|holder| saved.iter().any(|copy| is_from(holder, copy)));
        saved.retain(|copy| {
            !former
                .iter()
                .any(|(host, holder)| is_intact(host) && is_from(holder, copy))
        });
        for (host, holder) in &mut record.holders {
            if holder.services.is_empty() || is_intact(host) {
                continue;
            }
            let has_begun = former.get(host).is_some_and(|holder| holder.incomplete);
            if !has_begun && location.hosts_with_files().contains(&host.as_str()) {
                return Err(not_lost(&record.key, host));
            }
            let usable = saved.iter().filter(|copy| !is_intact(&copy.host));
            let first = usable.min_by_key(|copy| {
                (
                    !is_from(holder, copy),
                    !former.contains_key(&copy.host),
                    copy.host != *host,
                )
            });
            let first = first.cloned().ok_or_else(|| BackupError::NotSaved {
                volume: record.key.clone(),
                known: saved.iter().map(|copy| format!("that of {}", copy.host)).collect(),
            })?;
            (holder.restored_from, holder.incomplete) = (Some(placement::origin(backup, &first)), true);
            (self.copies).extend(
                saved
                    .extract_if(.., |copy| copy.host == first.host)
                    .map(|copy| (copy, host.clone())),
            );
            is_restored = true;
        }
        if !is_restored {
            return Err(not_lost(&record.key, &Vec::from_iter(former.into_keys()).join(", ")));
        }
        self.records.push(record);
        Ok(())
    }
}
