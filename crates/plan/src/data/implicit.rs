//! Gives a name to the anonymous volumes that hold data on a pool.
//!
//! Swarm deletes an anonymous volume with its replica. So before anything is planned, [`complete`] mounts an *implicit
//! volume* wherever the file or the image asks for a volume without a name. From then on it is a named volume of the
//! project like any other, and only the label [`labels::IMPLICIT`] tells it apart.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::disposable::is_disposable;
use crate::plan_builder::readiness;
use crate::resources::anonymous_volumes;
use crate::running_service::RunningService;
use crate::swarm::service_changes::is_global;
use crate::swarm::spec_parts;
use crate::{Intent, Readiness, databases};
pub use hoist_compose::implicit_volume_key as key;
use hoist_compose::model::{Mount, MountKind, Project, Service, Volume};
use hoist_compose::normal_path;
use hoist_engine::observation::ObservedVolume;
use hoist_engine::{Observation, labels};

/// Returns the path if a key is one of [`key`] for this service.
fn path_in(key: &str, service: &str) -> Option<String> {
    let mut rest = key.strip_prefix(service)?.as_bytes();
    let mut path = Vec::new();
    loop {
        let (byte, length) = match rest {
            [] => break,
            [b'.', b'.', high, low, ..] if *high != b'.' => {
                (u8::from_str_radix(str::from_utf8(&[*high, *low]).ok()?, 16).ok()?, 4)
            }
            [b'.', ..] => (b'/', 1),
            [other, ..] => (*other, 1),
        };
        path.push(byte);
        rest = &rest[length..];
    }
    String::from_utf8(path).ok().filter(|path| path.starts_with('/'))
}

/// Returns whether Hoist has added a volume to the project.
pub fn is_implicit(volume: &Volume) -> bool {
    volume.labels.contains_key(labels::IMPLICIT)
}

/// Returns the service for which Hoist has made a volume of a host.
pub fn owner(volume: &ObservedVolume) -> Option<&str> {
    volume.labels.get(labels::IMPLICIT).map(String::as_str)
}

/// Returns the implicit volumes at a path whose services are no longer in the file, whether these still run or not.
pub(crate) fn abandoned<'a>(project: &Project, observed: &'a Observation, path: &str) -> Vec<&'a str> {
    let is_abandoned = |volume: &&ObservedVolume| {
        let (Some(service), Some(key)) = (owner(volume), volume.labels.get(labels::VOLUME)) else {
            return false;
        };
        volume.labels.get(labels::PROJECT) == Some(&project.name)
            && !project.services.contains_key(service)
            && !project.disabled.contains(&service.to_owned())
            && path_in(key, service) == Some(normal_path(path))
    };
    let volumes = observed.volumes.iter().filter(is_abandoned);
    volumes.map(|volume| volume.name.as_str()).collect()
}

/// Returns the project with its implicit volumes; `None` if it lacks none.
///
/// A service that the command does not give the file's definition keeps those that it has.
pub fn complete(project: &Project, observed: &Observation, intent: Option<&Intent>) -> Option<Project> {
    if !observed.target().is_cluster() {
        return None;
    }
    let paths = |service: &Service| {
        let running = RunningService::of(observed, &service.name);
        match intent {
            // As with Docker Compose, the container of `run` does not get the data of the replicas.
            Some(intent) if intent.one_off().is_some_and(|run| run.service == service.name) => BTreeSet::new(),
            Some(intent) if intent.redefines(project, service, observed) => {
                let replicas = intent.replicas_after(service, running.replicas_wanted(), observed);
                if replicas > 1 && !is_global(service) {
                    return BTreeSet::new();
                }
                let mut paths = unnamed_data(project, service, observed);
                // No step copies the data of several hosts, so a global service keeps its anonymous volumes.
                if is_global(service) && !intent.renews_volumes_of(&service.name) {
                    for found in anonymous_volumes::with_data(observed, &service.name) {
                        if !intent.start_empty().contains(&key(&service.name, &found.target)) {
                            paths.remove(&found.target);
                        }
                    }
                }
                paths
            }
            _ if running.exists() => deployed(project, &service.name, observed),
            _ if service.replicas() > 1 => BTreeSet::new(),
            _ => unnamed_data(project, service, observed),
        }
    };
    with_paths(project, paths)
}

/// Returns whether a key stands for an implicit volume of one of the project's services.
pub fn is_key(project: &Project, key: &str) -> bool {
    let is_declared = project.volumes.get(key).is_some_and(|volume| !is_implicit(volume));
    !is_declared && project.services.keys().any(|service| path_in(key, service).is_some())
}

/// Returns the project with the implicit volumes that are among these keys. This needs neither the images nor a
/// deployment, as on a new pool.
pub fn with_keys(project: &Arc<Project>, keys: &[String]) -> Arc<Project> {
    let paths = |service: &Service| {
        let may_have_any = service.replicas() <= 1 || is_global(service);
        let unknown = keys
            .iter()
            .filter(|key| may_have_any && !project.volumes.contains_key(*key));
        unknown.filter_map(|key| path_in(key, &service.name)).collect()
    };
    with_paths(project, paths).map_or_else(|| Arc::clone(project), Arc::new)
}

fn with_paths(project: &Project, paths: impl Fn(&Service) -> BTreeSet<String>) -> Option<Project> {
    let mut completed = None;
    for service in project.services.values() {
        for path in paths(service).iter().filter(|path| is_unnamed(service, path)) {
            add(completed.get_or_insert_with(|| project.clone()), &service.name, path);
        }
    }
    completed
}

/// Returns the name that the implicit volume with this key has on its host.
pub(crate) fn volume_name(project: &Project, key: &str) -> String {
    format!("{}_{key}", project.name)
}

fn add(project: &mut Project, service: &str, path: &str) {
    let key = key(service, path);
    let name = volume_name(project, &key);
    // The file may declare it, to mount it in another service too.
    project.volumes.entry(key.clone()).or_insert_with(|| Volume {
        name,
        labels: [(labels::IMPLICIT.to_owned(), service.to_owned())].into(),
        ..Volume::default()
    });
    let mounts = &mut project.services[service].mounts;
    match mounts.iter_mut().find(|mount| is_at(mount, path)) {
        Some(mount) => {
            if let MountKind::Volume { volume, .. } = &mut mount.kind {
                *volume = Some(key);
            }
        }
        None => mounts.push(Mount {
            kind: MountKind::Volume {
                volume: Some(key),
                no_copy: false,
                subpath: None,
            },
            target: path.to_owned(),
            read_only: false,
        }),
    }
}

/// Returns whether a mount is at this path, which is in its normal form.
pub(crate) fn is_at(mount: &Mount, path: &str) -> bool {
    normal_path(&mount.target) == path
}

fn is_anonymous(mount: &Mount) -> bool {
    matches!(mount.kind, MountKind::Volume { volume: None, .. })
}

/// Returns whether the file says nothing about what a volume at this path is.
fn is_unnamed(service: &Service, path: &str) -> bool {
    match service.mounts.iter().find(|mount| is_at(mount, path)) {
        Some(mount) => is_anonymous(mount) && !mount.read_only && !service.shared_mounts.contains(&mount.target),
        // A mount would hide the volume that another container has at the path of the image.
        None => service.volumes_from.is_empty(),
    }
}

/// Returns the paths at which the replicas of the file's service would have data in anonymous volumes.
pub(crate) fn unnamed_data(project: &Project, service: &Service, observed: &Observation) -> BTreeSet<String> {
    let in_file = service.mounts.iter().filter(|mount| is_anonymous(mount));
    let mut paths: BTreeSet<String> = in_file.map(|mount| normal_path(&mount.target)).collect();
    // What ends only borrows its image, as a migration does with that of a database.
    if !ends(project, service) {
        match observed.image_settings.get(&service.name) {
            Some(settings) => paths.extend(settings.volumes.iter().map(|path| normal_path(path))),
            None => {
                paths.extend(deployed(project, &service.name, observed));
                let running = anonymous_volumes::of_service(observed, &service.name);
                paths.extend(running.into_iter().map(normal_path));
            }
        }
        paths.extend(databases::folder_without_volume(service, observed));
    }
    paths.retain(|path| !is_disposable(path) && is_unnamed(service, path));
    paths
}

/// Returns whether the replicas of a service run to their end.
pub fn ends(project: &Project, service: &Service) -> bool {
    service.job.is_some() || readiness(project, service) == Readiness::Completed
}

/// Returns the paths at which a service has implicit volumes. After `down`, the volumes themselves say so.
pub(crate) fn deployed(project: &Project, service: &str, observed: &Observation) -> BTreeSet<String> {
    let running = RunningService::of(observed, service);
    let container = running.service.and_then(|found| spec_parts::container(&found.spec));
    if let Some(container) = container {
        let mounts = container.mounts.iter().flatten().filter(|mount| {
            let labels = mount
                .volume_options
                .as_ref()
                .and_then(|options| options.labels.as_ref());
            labels.is_some_and(|labels| labels.contains_key(labels::IMPLICIT))
        });
        return mounts
            .filter_map(|mount| mount.target.as_deref().map(normal_path))
            .collect();
    }
    let is_in_use = |volume: &ObservedVolume| match running.first_container() {
        Some(container) => container.volumes.iter().any(|mounted| mounted.name == volume.name),
        None => true,
    };
    let volumes = observed.volumes.iter().filter(|volume| {
        owner(volume) == Some(service)
            && volume.labels.get(labels::PROJECT) == Some(&project.name)
            && is_in_use(volume)
            && (project.volumes.values()).all(|named| named.name != volume.name || is_implicit(named))
    });
    volumes
        .filter_map(|volume| path_in(volume.labels.get(labels::VOLUME)?, service))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{key, path_in};

    #[test]
    fn path_can_be_read_from_the_key() {
        for (path, expected) in [
            ("/var/lib/mysql", "db.var.lib.mysql"),
            ("/home/me/.ssh", "db.home.me...2essh"),
            ("/a.b/c d", "db.a..2eb.c..20d"),
            ("/ü", "db...c3..bc"),
        ] {
            assert_eq!(key("db", path), expected);
            assert_eq!(path_in(expected, "db").as_deref(), Some(path));
        }
        assert_eq!(key("db", "/data/"), "db.data");
        assert_eq!(path_in("db-data", "db"), None);
        assert_eq!(path_in("db", "db"), None);
    }
}
