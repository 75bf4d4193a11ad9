//! Saves the anonymous volume of a single replica as a named one, which the saved definition then mounts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::omissions::Omission;
use super::{Saving, not_read};
use crate::error::DeployError;
use hoist_compose::{Project, normal_path, plain_yaml, print};
use hoist_engine::{Observation, labels};
use hoist_plan::data::disposable::is_disposable;
use hoist_plan::swarm::service_changes::is_global;

/// The name and the labels with which an anonymous volume is restored.
pub(super) struct NamedAs {
    pub name: String,
    pub labels: BTreeMap<String, String>,
}

impl Saving<'_> {
    /// Chooses the anonymous volumes of a project, and adds them to `text`, its Compose file.
    pub(super) fn name_anonymous_volumes(
        &mut self,
        project: &Project,
        observed: &Observation,
        text: &mut String,
    ) -> Result<(), DeployError> {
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
            if service.is_some_and(|service| service.shared_mounts.iter().any(|path| normal_path(path) == target)) {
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
                let key = key_of(name, &target);
                let named = NamedAs {
                    name: format!("{}_{key}", project.name),
                    labels: [(labels::PROJECT, &project.name), (labels::VOLUME, &key)]
                        .map(|(label, value)| (label.to_owned(), value.clone()))
                        .into(),
                };
                *text =
                    with_volume(text, name, &target, &key, &named.name).map_err(|reason| not_read(&what, &reason))?;
                self.anonymous.insert((*volume).to_owned(), named);
            }
        }
        Ok(())
    }
}

fn key_of(service: &str, target: &str) -> String {
    let words = target.split(|character: char| !character.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    format!("{service}_{}", words.join("_"))
}

/// Returns a Compose file in the long syntax, in which a service mounts a new volume at `target`.
fn with_volume(text: &str, service: &str, target: &str, key: &str, name: &str) -> Result<String, String> {
    let mut document = plain_yaml("revision", text)?;
    if !document["volumes"][key].is_null() {
        return Err(format!(
            "it would be restored as volume `{key}`, which the project has already"
        ));
    }
    document["volumes"][key] = json!({"name": name});
    let mounts = &mut document["services"][service]["volumes"];
    let mut all = mounts.as_array().cloned().unwrap_or_default();
    let is_at_target = |mount: &&mut Value| mount["target"].as_str().is_some_and(|path| normal_path(path) == target);
    match all.iter_mut().find(is_at_target) {
        Some(mount) => mount["source"] = key.into(),
        None => all.push(json!({"type": "volume", "source": key, "target": target})),
    }
    *mounts = all.into();
    Ok(print::as_loadable_yaml(&document))
}
