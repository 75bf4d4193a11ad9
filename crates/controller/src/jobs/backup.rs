//! Divides a backup into steps on the hosts that have the data now.

use std::collections::{BTreeMap, BTreeSet};

use super::steps::refused;
use super::{Job, backup_steps, mount_of};
use hoist_engine::data_records::DataRecord;
use hoist_engine::jobs::{self, BackupDefinition, DataCopy, Step};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::{EngineError, labels};

/// What the cluster knows about the places of a project's data.
struct Places {
    nodes: Vec<ObservedNode>,
    records: Vec<DataRecord>,
    services: Vec<ObservedService>,
    tasks: Vec<ObservedTask>,
}

/// A host with data.
struct Place<'a> {
    host: &'a str,
    node: &'a str,
    /// Those that use this copy. `None`: all that mount the data.
    services: Option<&'a BTreeSet<String>>,
    is_incomplete: bool,
}

/// Data that is saved as it is at one moment, because the same services use it on one host.
struct Group {
    copies: Vec<DataCopy>,
    services: BTreeSet<String>,
}

/// The work of a backup.
#[derive(Default)]
struct Work {
    refused: Vec<Step>,
    /// Data that needs no moment, or must not be paused for one.
    live: Vec<DataCopy>,
    groups: Vec<Group>,
}

impl Work {
    fn add_to_group(&mut self, copy: DataCopy, services: BTreeSet<String>) {
        let is_tied = |group: &mut Group| group.copies[0].node == copy.node && !group.services.is_disjoint(&services);
        let tied: Vec<Group> = self.groups.extract_if(.., is_tied).collect();
        let mut joined = Group {
            copies: Vec::new(),
            services,
        };
        for group in tied {
            joined.copies.extend(group.copies);
            joined.services.extend(group.services);
        }
        joined.copies.push(copy);
        self.groups.push(joined);
    }

    fn into_steps(self) -> Vec<Step> {
        let mut steps = self.refused;
        // A dump that hangs must not delay the volumes that need none.
        for with_dump in [false, true] {
            for group in &self.groups {
                if group.copies.iter().any(|copy| copy.dump.is_some()) == with_dump {
                    backup_steps::add_moment(&mut steps, group.copies.clone(), 1);
                }
            }
            let live = self.live.iter().filter(|copy| copy.dump.is_some() == with_dump);
            steps.extend(live.cloned().flat_map(backup_steps::live));
        }
        steps
    }
}

impl Places {
    /// Returns the services that can write to the data of a place.
    fn writers(&self, name: &str, place: &Place<'_>) -> BTreeSet<String> {
        let mut writers = place.services.cloned().unwrap_or_default();
        for service in &self.services {
            if let (Some(mount), Some(writer)) = (mount_of(service, name), service.labels.get(labels::SERVICE)) {
                if mount.read_only == Some(true) {
                    writers.remove(writer);
                } else {
                    writers.insert(writer.clone());
                }
            }
        }
        writers
    }

    fn of(&self, name: &str, is_local: bool) -> Vec<Place<'_>> {
        let holders = self
            .records
            .iter()
            .filter(|record| record.name == name)
            .flat_map(|record| &record.holders);
        let used = holders
            .filter(|(_, holder)| !holder.services.is_empty())
            .map(|(host, holder)| Place {
                host,
                node: &holder.node,
                services: Some(&holder.services),
                is_incomplete: holder.incomplete,
            });
        let mut places = Vec::from_iter(used);
        // Data that pins no service has no holders.
        let users = Vec::from_iter(self.services.iter().filter(|service| {
            mount_of(service, name).is_some_and(|mount| places.is_empty() || mount.read_only != Some(true))
        }));
        for node in self.nodes.iter().filter(|node| node.ready) {
            let mut tasks = self.tasks.iter().filter(|task| {
                [task.state, task.desired_state] == [TaskState::Running; 2] && task.node_id.as_ref() == Some(&node.id)
            });
            let has_it = node.labels.contains_key(&jobs::cinder_label(name))
                || tasks.any(|task| users.iter().any(|user| user.id == task.service_id));
            if has_it && places.iter().all(|known| is_local && known.host != node.host_name()) {
                places.push(Place {
                    host: node.host_name(),
                    node: &node.id,
                    services: None,
                    is_incomplete: false,
                });
            }
        }
        places
    }

    fn add_work(&self, backup: &BackupDefinition, name: &str, key: &str, work: &mut Work) {
        let mut places = self.of(name, !backup.remote.contains(name));
        let node = |place: &Place<'_>| self.nodes.iter().find(|node| node.id == place.node);
        let data = DataCopy {
            key: key.to_owned(),
            name: name.to_owned(),
            ..DataCopy::default()
        };
        if !backup.sources.contains_key(name) {
            places.retain(|place| node(place).is_some());
        } else if places.is_empty() {
            let reason = "its host is unknown, because no Swarm replica runs with it";
            return work.refused.push(refused(Some(data), reason));
        }
        for place in &places {
            let mut dumps = backup.dumps.iter().filter(|dump| dump.volume == name);
            let dump = dumps.find(|dump| place.services.is_none_or(|own| own.contains(&dump.service)));
            let copy = DataCopy {
                host: place.host.to_owned(),
                node: place.node.to_owned(),
                is_one_of_several: places.len() > 1 || (place.services.is_none() && !backup.remote.contains(name)),
                dump: dump.cloned(),
                ..data.clone()
            };
            if place.is_incomplete {
                work.refused.push(refused(Some(copy), "its restore has not finished"));
            } else if !node(place).is_some_and(|node| node.active && (node.ready || node.unknown)) {
                let reason = format!("host `{}` is gone, down or drained", place.host);
                work.refused.push(refused(Some(copy), &reason));
            } else if backup.pause && !dump.is_some_and(|dump| dump.is_loaded) {
                work.add_to_group(copy, self.writers(name, place));
            } else {
                work.live.push(copy);
            }
        }
    }
}

impl Job<'_> {
    pub(super) fn project_filter(&self) -> String {
        format!("{}={}", labels::PROJECT, self.label(labels::PROJECT))
    }

    pub(super) async fn backup_steps(&self, backup: &BackupDefinition) -> Result<Vec<Step>, EngineError> {
        let places = Places {
            nodes: self.engine.nodes().await?,
            records: self.engine.data_records(Some(self.label(labels::PROJECT))).await?,
            services: self.engine.services(&[&self.project_filter()]).await?,
            tasks: self.engine.tasks(&[&self.project_filter()]).await?,
        };
        // Other files and profiles of the project have data too.
        let recorded = places
            .records
            .iter()
            .filter(|record| !record.holders.is_empty() && !record.name.contains("{{"));
        let mut sources = BTreeMap::from_iter(recorded.map(|record| (&record.name, &record.key)));
        // A volume that got another `name` has left its former data under the same key.
        sources.retain(|name, key| !backup.skipped.contains(*name) && backup.sources.values().all(|own| own != *key));
        sources.extend(&backup.sources);
        let mut work = Work::default();
        for (name, key) in sources {
            places.add_work(backup, name, key, &mut work);
        }
        let mut steps = work.into_steps();
        if steps.is_empty() {
            steps.push(refused(None, "the project has no volume to back up"));
        }
        Ok(steps)
    }
}
