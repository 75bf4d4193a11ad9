//! Decides what a restore of a whole pool still has to write to each host, and which records say
//! so.

use std::collections::{BTreeMap, BTreeSet};

use super::Restoring;
use super::data::MissingCopy;
use super::projects::RestoredProject;
use crate::commands::save_file::inventory::{SavedSource, SavedVolume, placement};
use crate::data::paths;
use crate::error::DeployError;
use crate::step_context::engine_of;
use crate::steps::bind_copies::saved_copy::{self, CopyState};
use hoist_compose::Project;
use hoist_engine::data_records::{DataHolder, DataRecord};
use hoist_engine::observation::{Cluster, ObservedNode, ObservedVolume, PathContent};
use hoist_engine::{Engine, Observation, labels};
use hoist_plan::data::{self, DataSource, ReplicaCounts, Ties};
use hoist_plan::resources::project_files;

/// What the pool has before the restore, and where the saved data goes.
pub(super) struct Places {
    /// Has only the cluster.
    observed: Observation,
    pub records: Vec<DataRecord>,
    /// The volumes that an earlier run has created.
    restored: Vec<ObservedVolume>,
    /// The new host of each saved volume, and of each path with data, by its stream.
    hosts: BTreeMap<usize, String>,
}

impl Places {
    pub fn nodes(&self) -> &[ObservedNode] {
        self.observed.nodes()
    }

    fn ties(&self, restored: &RestoredProject<'_>) -> Ties {
        let (project, observed) = (&restored.project, &self.observed);
        Ties::of(
            project,
            observed,
            &ReplicaCounts::of(project, observed, Some(&restored.intent())),
        )
    }

    /// Returns the holder that an earlier run has recorded for a saved path.
    fn begun(&self, origin: &str) -> Option<(&String, &DataHolder)> {
        let mut holders = self.records.iter().flat_map(|record| &record.holders);
        let is_present = |holder: &DataHolder| self.nodes().iter().any(|node| node.id == holder.node);
        holders.find(|(_, holder)| holder.restored_from.as_deref() == Some(origin) && is_present(holder))
    }

    /// Returns the hosts that need a saved source. Replicas that are not pinned need it on all
    /// their hosts, and get the first copy where no other one goes.
    fn hosts_of(&self, restored: &RestoredProject<'_>, saved: &SavedSource) -> BTreeSet<&str> {
        let (project, ties) = (&restored.project, self.ties(restored));
        let host_of = |copy: &SavedSource| self.hosts.get(&copy.archive.stream).map(String::as_str);
        let copies: Vec<_> = restored
            .saved
            .files
            .iter()
            .filter(|copy| copy.path == saved.path)
            .collect();
        let mut hosts = BTreeSet::new();
        for service in project.services.values() {
            let mut sources = service
                .mounts
                .iter()
                .filter_map(|mount| project_files::copied(project, mount));
            let is_pinned = host_of(saved).is_some() && !ties.sources(&service.name).is_empty();
            if copies[0].archive == saved.archive && !is_pinned && sources.any(|source| source == saved.path) {
                let fitting = hoist_plan::placement::fitting(service, self.nodes()).unwrap_or_default();
                hosts.extend(fitting.into_iter().map(ObservedNode::host_name));
            }
        }
        hosts.retain(|host| !copies.iter().any(|copy| host_of(copy) == Some(host)));
        hosts.extend(host_of(saved));
        hosts
    }
}

/// Returns the saved paths of a project that are data.
fn data_paths(restored: &RestoredProject<'_>) -> Vec<(DataSource, SavedVolume)> {
    let sources = data::of_project(&restored.project);
    let all = restored
        .saved
        .files
        .iter()
        .map(|saved| saved.as_volume(&restored.saved.name));
    all.filter_map(|saved| Some((sources.iter().find(|source| source.name == saved.name)?.clone(), saved)))
        .collect()
}

impl<'a> Restoring<'a> {
    /// Chooses the hosts. Adds other volumes with the names of saved ones to `existing`.
    pub(super) async fn places(
        &self,
        projects: &[RestoredProject<'_>],
        existing: &mut Vec<String>,
    ) -> Result<Places, DeployError> {
        let (mut saved, backup) = (self.inventory.volumes.clone(), &self.inventory.id);
        let ((id, ..), nodes, records) = tokio::try_join!(
            self.manager.cluster_id_and_ranges(),
            self.manager.nodes(),
            self.manager.data_records(None)
        )?;
        let mut places = Places {
            observed: Observation {
                cluster: Some(Cluster { id, nodes }),
                ..Observation::default()
            },
            records,
            restored: Vec::new(),
            hosts: BTreeMap::new(),
        };
        for engine in self.pool.engines.hosts.values() {
            for found in engine.volumes(&[]).await? {
                if (found.labels.get(labels::RESTORED_FROM)).is_some_and(|origin| origin.starts_with(backup)) {
                    places.restored.push(found);
                } else if saved.iter().any(|volume| volume.name == found.name) {
                    existing.push(format!("volume `{}` on {}", found.name, found.host));
                }
            }
        }
        for (_, path) in projects.iter().flat_map(data_paths) {
            let origin = placement::origin(backup, &path);
            if let Some((host, _)) = places.begun(&origin) {
                let mut found = data::as_volume("", &path.name, host);
                found.labels.insert(labels::RESTORED_FROM.to_owned(), origin);
                places.restored.push(found);
            }
            saved.push(path);
        }
        let projects: Vec<&Project> = projects.iter().map(|restored| &restored.project).collect();
        for (volume, host) in saved
            .iter()
            .zip(placement::hosts(&projects, &saved, places.nodes(), &places.restored)?)
        {
            match host {
                Some(host) => drop(places.hosts.insert(volume.archive.stream, host)),
                None => self.warn(format!(
                    "volume `{}` of {} is not restored: each host that fits gets another volume of that name",
                    volume.name, volume.host
                )),
            }
        }
        Ok(places)
    }

    /// Returns the volumes to write, with their hosts.
    pub(super) async fn missing_volumes(
        &self,
        places: &Places,
    ) -> Result<Vec<(&'a SavedVolume, &'a Engine)>, DeployError> {
        let mut missing = Vec::new();
        for volume in &self.inventory.volumes {
            let Some(host) = places.hosts.get(&volume.archive.stream) else {
                continue;
            };
            let exists = (places.restored.iter()).any(|found| found.name == volume.name && found.host == *host);
            if !exists || self.manager.config_content(&self.marker(volume)).await?.is_some() {
                missing.push((volume, engine_of(&self.pool.engines, host)?));
            }
        }
        Ok(missing)
    }

    /// Returns the sources of bind mounts to write. Adds other files at their paths to `existing`.
    pub(super) async fn missing_copies<'b>(
        &'b self,
        restored: &'b RestoredProject<'_>,
        places: &Places,
        existing: &mut Vec<String>,
    ) -> Result<Vec<MissingCopy<'b>>, DeployError> {
        let (project, mut missing) = (&restored.project.name, Vec::new());
        for saved in &restored.saved.files {
            let (volume, source) = (saved.as_volume(project), restored.contents.sources.get(&saved.path));
            let (hosts, mut engines) = (places.hosts_of(restored, saved), Vec::new());
            let begun = places.begun(&placement::origin(&self.inventory.id, &volume));
            for engine in self
                .pool
                .engines
                .hosts
                .values()
                .filter(|engine| hosts.contains(&*engine.name))
            {
                let state = match (begun.filter(|(host, _)| **host == engine.name), source) {
                    (Some((_, holder)), _) if holder.incomplete => CopyState::Missing,
                    (Some(_), _) => CopyState::Complete,
                    (None, Some(source)) if places.hosts.get(&saved.archive.stream) != Some(&engine.name) => {
                        saved_copy::state(engine, project, &saved.path, source).await?
                    }
                    _ if paths::content(engine, &volume.name).await? == PathContent::Written => CopyState::Other,
                    _ => CopyState::Missing,
                };
                match state {
                    CopyState::Missing => engines.push(engine),
                    CopyState::Complete => {}
                    CopyState::Other => existing.push(format!("`{}` on {}", volume.name, engine.name)),
                }
            }
            missing.extend((!engines.is_empty()).then_some(MissingCopy {
                saved,
                project,
                source,
                engines,
            }));
        }
        Ok(missing)
    }

    /// Returns the records of a project's saved paths. A holder is incomplete unless an earlier run
    /// has written its copy.
    pub(super) fn path_records(&self, restored: &RestoredProject<'_>, places: &Places) -> Vec<DataRecord> {
        let (ties, mut records) = (places.ties(restored), BTreeMap::new());
        for (source, saved) in data_paths(restored) {
            let Some(host) = places.hosts.get(&saved.archive.stream) else {
                continue;
            };
            let location = data::location::Location::of(&restored.project, &source, &places.observed);
            let origin = placement::origin(&self.inventory.id, &saved);
            let holder = DataHolder {
                services: ties.services(&source).cloned().collect(),
                incomplete: places.begun(&origin).is_none_or(|(_, holder)| holder.incomplete),
                restored_from: Some(origin),
                ..location.new_holder(host)
            };
            let record = records.entry(saved.name).or_insert_with(|| location.current_record());
            record.spread = holder.services.is_empty();
            record.holders.insert(host.clone(), holder);
        }
        records.into_values().collect()
    }
}
