//! Saves the anonymous volume of a single replica as the implicit volume that a restore gives its service.

use std::collections::{BTreeMap, BTreeSet};

use super::Saving;
use super::omissions::Omission;
use hoist_compose::{Project, normal_path};
use hoist_engine::{Observation, labels};
use hoist_plan::data::disposable::is_disposable;
use hoist_plan::data::implicit;
use hoist_plan::swarm::service_changes::is_global;

/// The name and the labels with which an anonymous volume is restored.
pub(super) struct NamedAs {
    pub name: String,
    pub labels: BTreeMap<String, String>,
}

impl Saving<'_> {
    /// Chooses the anonymous volumes of a project.
    pub(super) fn name_anonymous_volumes(&mut self, project: &Project, observed: &Observation) {
        let mut mounted: BTreeMap<(&str, String), BTreeSet<&str>> = BTreeMap::new();
        let tasks = observed.replicas.iter().filter(|task| task.is_running());
        for replica in tasks.chain(observed.replica_containers()) {
            for volume in replica.volumes.iter().filter(|volume| volume.is_anonymous()) {
                let is_in_file = project.volumes.values().any(|named| named.name == volume.name);
                if !is_in_file && !is_disposable(&volume.target) {
                    let mount = (replica.service(), normal_path(&volume.target));
                    mounted.entry(mount).or_default().insert(&volume.name);
                }
            }
        }
        for ((name, target), volumes) in mounted {
            let what = format!("`{target}` of service `{name}` of project `{}`", project.name);
            let value = format!("{}/{name}:{target}", project.name);
            let service = project.services.get(name);
            if service.is_some_and(|service| implicit::ends(project, service)) {
                self.leave_out(format!("{what}: the service runs to its end"));
            } else if service
                .is_some_and(|service| service.shared_mounts.iter().any(|path| normal_path(path) == target))
            {
                self.leave_out(format!("{what}: it has `x-shared`"));
            } else if volumes.len() > 1 || service.is_none_or(is_global) {
                self.cannot_save(Omission {
                    project: project.name.clone(),
                    path: format!("services.{name}.volumes"),
                    name: value,
                    what_and_why: format!("{what}: each replica has its own anonymous volume there"),
                    remedy: format!(
                        "copy what you need with `hoist -p {} cp {name}:{target} .`",
                        project.name
                    ),
                });
            } else if !self.is_left_out(&value)
                && let Some(volume) = volumes.first()
            {
                let key = implicit::key(name, &target);
                let labels = [
                    (labels::PROJECT, project.name.as_str()),
                    (labels::VOLUME, &key),
                    (labels::IMPLICIT, name),
                ];
                let named = NamedAs {
                    name: format!("{}_{key}", project.name),
                    labels: labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into(),
                };
                self.anonymous.insert((*volume).to_owned(), named);
            }
        }
    }
}
