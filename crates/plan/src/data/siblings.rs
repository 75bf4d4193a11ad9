//! Finds the volumes and paths that two environments of one project would both use.

use super::{binds, bound_folder, contains, is_path, is_system_path, mounted_by};
use crate::Intent;
use crate::resources::project_files;
use hoist_compose::model::{MountKind, Project};
use hoist_engine::data_records::DataRecord;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Observation, labels};

/// The name of a volume, a path on the hosts, or the device of a volume, and whether its user can write to it.
type Mounted = (String, bool);

/// Returns the mounts without `x-shared` whose source may be the same for another environment.
pub fn fixed_mounts(project: &Project, intent: &Intent) -> Vec<Mounted> {
    let mut all = Vec::new();
    if project.environment.name.is_none() && project.environment.known.is_empty() {
        return all;
    }
    for service in project.services.values().filter(|own| intent.involves(project, own)) {
        let paths = binds(project, service)
            .into_iter()
            .filter(|(own, _)| project_files::copy_at(&own.name).is_none());
        all.extend(paths.map(|(own, mount)| (own.name, !mount.read_only)));
        for mount in &service.mounts {
            if let MountKind::Volume { volume: Some(key), .. } = &mount.kind
                && let Some(volume) = project.volumes.get(key).filter(|own| !own.shared)
            {
                let name = Some(volume.name.clone()).filter(|name| *name != format!("{}_{key}", project.name));
                all.extend(
                    name.into_iter()
                        .chain(storage(&volume.driver_opts))
                        .map(|own| (own, !mount.read_only)),
                );
            }
        }
    }
    all
}

/// Returns the folder or the share behind a volume with these driver options.
fn storage<'a>(options: impl IntoIterator<Item = (&'a String, &'a String)> + Copy) -> Option<String> {
    let option = |name: &str| {
        options
            .into_iter()
            .find(|(own, _)| *own == name)
            .map(|(_, value)| value.as_str())
    };
    let share = || {
        let server = option("o").and_then(|all| all.split(',').find_map(|own| own.strip_prefix("addr=")));
        let device = option("device").filter(|own| own.contains(":/") || own.starts_with("//"))?;
        Some(format!("{}{device}", server.unwrap_or_default()))
    };
    bound_folder(options).or_else(share)
}

/// What each project mounts, or has left behind.
pub struct Usage<'a>(Vec<(&'a String, Mounted)>);

impl<'a> Usage<'a> {
    pub fn all(observed: &'a Observation, containers: &'a [ObservedContainer], records: &'a [DataRecord]) -> Self {
        let mut all = Vec::new();
        let mut add = |project: Option<&'a String>, name: &str, writes: bool| {
            all.extend(
                project
                    .filter(|_| !is_system_path(name))
                    .map(|own| (own, (name.to_owned(), writes))),
            );
        };
        for own in observed.services.iter().chain(&observed.other_services) {
            mounted_by(&own.spec).for_each(|(name, writes)| add(own.labels.get(labels::PROJECT), name, writes));
        }
        for own in containers.iter().filter(|own| !own.is_task()) {
            for name in &own.details.mounts {
                add(
                    own.labels.get(labels::PROJECT),
                    name,
                    !is_path(name) || own.details.writable_binds.contains(name),
                );
            }
        }
        for own in &observed.volumes {
            for name in storage(&own.options).iter().chain([&own.name]) {
                add(own.labels.get(labels::PROJECT), name, true);
            }
        }
        for own in records.iter().filter(|own| !own.holders.is_empty()) {
            add(Some(&own.project), &own.name, true);
        }
        Usage(all)
    }

    /// Returns the message and the hint for mounts that another environment has. What the project has already is
    /// no conflict, so that the choice of one environment cannot block the other.
    pub fn conflict(&self, project: &Project, wanted: &[Mounted]) -> Option<(String, String)> {
        let mut found = std::collections::BTreeSet::new();
        for (name, writes) in wanted {
            let has_it =
                |(user, (own, wrote)): &(&String, Mounted)| **user == project.name && own == name && wrote >= writes;
            let clashes = |(user, (other, is_written)): &&(&String, Mounted)| {
                project.is_sibling(user) && (*writes || *is_written) && (contains(name, other) || contains(other, name))
            };
            if let Some((user, _)) = self.0.iter().find(clashes).filter(|_| !self.0.iter().any(has_it)) {
                found.insert(format!("`{name}` with `{user}`"));
            }
        }
        let hint = "give each environment its own `name` or path in its file; to share the data, set `x-shared: true` on the volume or the mount";
        let found = Vec::from_iter(found).join(", ");
        (!found.is_empty()).then(|| {
            (
                format!(
                    "project `{}` would share data with another environment: {found}",
                    project.name
                ),
                hint.to_owned(),
            )
        })
    }
}
