//! Lists the paths in which a host has data of any project.
//!
//! The records name the paths to examine. Projects that a former version of Hoist has deployed have
//! none, so the mounts of services and containers and the manifests of the hosts count too.

use std::collections::{BTreeMap, BTreeSet};

use super::paths;
use crate::operator::Operator;
use crate::state::known_projects;
use crate::steps::bind_copies::copied_files;
use hoist_compose::Project;
use hoist_engine::data_records::DataRecord;
use hoist_engine::observation::{ObservedService, ObservedVolume, PathContent};
use hoist_engine::{Engine, EngineError, labels};
use hoist_plan::data;
use hoist_plan::swarm::pin;

/// What is known about the paths of a pool before a host is asked.
#[derive(Default)]
pub struct KnownPaths {
    records: Vec<DataRecord>,
    services: Vec<ObservedService>,
    /// Projects that may have copies although nothing of them runs.
    projects: BTreeSet<String>,
    /// The project of each path of the Compose file.
    in_file: BTreeMap<String, String>,
    /// The paths with `x-shared`, each after its project.
    shared: BTreeSet<(String, String)>,
}

impl KnownPaths {
    pub async fn of_cluster(manager: Option<&Engine>) -> Result<KnownPaths, EngineError> {
        let mut known = KnownPaths::default();
        if let Some(manager) = manager {
            (known.records, known.services) =
                tokio::try_join!(manager.data_records(None), manager.services(&[labels::PROJECT]))?;
        }
        let shared = known.records.iter().filter(|record| record.shared);
        known.shared = shared
            .map(|record| (record.project.clone(), record.name.clone()))
            .collect();
        Ok(known)
    }

    /// Adds what the Compose file and the operator's machine know.
    pub fn with_file(mut self, project: &Project, operator: &Operator) -> KnownPaths {
        let others = known_projects::all(&operator.state).into_iter().map(|(name, _)| name);
        self.projects = others.chain([project.name.clone()]).collect();
        for source in data::of_project(project) {
            self.shared.remove(&(project.name.clone(), source.name.clone()));
            self.in_file.insert(source.name, project.name.clone());
        }
        let shared = data::shared_paths(project).into_iter();
        self.shared
            .extend(shared.map(|source| (project.name.clone(), source.name)));
        self
    }

    /// Returns the paths that pin a service to the host or were written to there, as volumes, and the anonymous
    /// volumes that it holds for a copy.
    pub async fn with_data(&self, engine: &Engine) -> Result<Vec<ObservedVolume>, EngineError> {
        let containers = engine.containers(&[labels::PROJECT]).await?;
        // The value says whether something that cannot move by itself uses the path on this host.
        let mut candidates: BTreeMap<(String, String), bool> = BTreeMap::new();
        let mut add = |project: Option<&String>, path: &str, is_in_use: bool| {
            let key = (project.cloned().unwrap_or_default(), path.to_owned());
            if data::is_path(path) && !data::is_system_path(path) && !self.shared.contains(&key) {
                *candidates.entry(key).or_default() |= is_in_use;
            }
        };
        for (path, project) in &self.in_file {
            add(Some(project), path, false);
        }
        for record in &self.records {
            add(Some(&record.project), &record.name, false);
        }
        for service in &self.services {
            let is_pinned_here = pin::hosts(&service.labels).contains(&(&engine.name, false));
            for (path, _) in data::mounted_by(&service.spec).filter(|(_, writes)| *writes) {
                add(
                    service.labels.get(labels::PROJECT),
                    &hoist_compose::normal_path(path),
                    is_pinned_here,
                );
            }
        }
        for container in containers.iter().filter(|found| !found.is_one_off()) {
            for path in &container.details.writable_binds {
                add(container.labels.get(labels::PROJECT), path, !container.is_task());
            }
        }
        for project in &self.projects {
            for path in copied_files::writable(engine, project).await? {
                add(Some(project), &path, false);
            }
        }
        let mut found = held_originals(&self.records, &engine.name);
        for ((project, path), is_in_use) in candidates {
            let is_held = |record: &DataRecord| record.name == path && record.holders.contains_key(&engine.name);
            if is_in_use && self.records.iter().any(is_held)
                || paths::content(engine, &path).await? == PathContent::Written
            {
                found.push(data::as_volume(&project, &path, &engine.name));
            }
        }
        Ok(found)
    }
}

/// Returns the anonymous volumes of a host whose copy is still to be made, under the names of the copies.
pub(crate) fn held_originals(records: &[DataRecord], host: &str) -> Vec<ObservedVolume> {
    let is_held = |record: &&DataRecord| record.carried_from.as_ref().is_some_and(|from| from.host == host);
    let held = records.iter().filter(is_held);
    held.map(|record| data::as_volume(&record.project, &record.name, host))
        .collect()
}
