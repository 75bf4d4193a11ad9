//! Defines data on a host: local volumes, and the sources of writable bind mounts.
//!
//! [`location`] finds the hosts that have such data, `ties` the services that must stay with it,
//! and [`Pins`] chooses their hosts.

pub mod carry_over;
pub mod disposable;
pub mod implicit;
pub mod location;
mod lost;
pub(crate) mod notes;
mod pins;
#[doc(hidden)]
pub mod siblings;
mod ties;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub use lost::{Absence, LostData, lost};
pub use pins::Pins;
pub(crate) use pins::is_in_memory;
pub(crate) use ties::is_spread;
pub use ties::{ReplicaCounts, Ties, former_paths};

use crate::plan_builder::PlanBuilder;
use crate::resources::{project_files, volumes};
use hoist_compose::model::{Mount, MountKind, Project, Service};
use hoist_engine::data_records::DataRecord;
use hoist_engine::observation::ObservedVolume;
use hoist_engine::{Observation, labels, models};

/// These belong to the operating system or the engine, with everything in them.
const SYSTEM_TREES: &str = "/bin /boot /dev /lib /lib64 /proc /run /sbin /sys /tmp/.X11-unix \
    /usr/bin /usr/lib /usr/lib64 /usr/libexec /usr/local/bin /usr/sbin /usr/share/ca-certificates \
    /usr/share/fonts /usr/share/zoneinfo /etc/ca-certificates /etc/docker/certs.d /etc/docker/plugins \
    /etc/pki /etc/ssl/certs /var/lib/containerd /var/lib/dbus /var/lib/docker/containers /var/lock \
    /var/log/journal /var/run";
/// udisks mounts disks here, so it is an exception to [`SYSTEM_TREES`].
const MOUNTED_DISKS: &str = "/run/media";
/// These belong to the system too, but a folder in them may have data, as `/etc/letsencrypt` does.
const SYSTEM_PATHS: &str = "/ /etc /tmp /usr /usr/src /var /var/lib /var/lib/docker /var/lib/docker/volumes \
    /var/log /var/tmp /etc/docker /etc/docker/daemon.json /etc/group /etc/hostname /etc/hosts /etc/localtime \
    /etc/machine-id /etc/os-release /etc/passwd /etc/resolv.conf /etc/shadow /etc/timezone /etc/TZ";

/// A local volume, or the source of a bind mount.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataSource {
    /// The key of the volume in the Compose file, or a source such as `./data`.
    pub key: String,
    /// The name of the volume on the engines, or the absolute path on the hosts.
    pub name: String,
    /// For a copied source: its path on this machine, which former versions mounted on the hosts.
    pub former_path: Option<String>,
}

impl DataSource {
    /// Returns the source of a bind mount; `None` for other mounts, and for paths of the system.
    pub fn of_bind(project: &Project, mount: &Mount) -> Option<DataSource> {
        let MountKind::Bind { source, .. } = &mount.kind else {
            return None;
        };
        let copied = project_files::copied(project, mount);
        let former_path = copied.as_ref().map(|_| source.clone());
        let source = copied.unwrap_or_else(|| hoist_compose::normal_path(source).into());
        let name = project_files::on_host(&project.name, &source);
        (!is_system_path(&name)).then(|| DataSource {
            key: project_files::shown(&source),
            name,
            former_path,
        })
    }

    pub fn of_record(record: &DataRecord) -> DataSource {
        DataSource {
            key: record.key.clone(),
            name: record.name.clone(),
            former_path: None,
        }
    }

    /// Returns the source with this name on the hosts, which the file may no longer have.
    pub(crate) fn named(project: &Project, observed: &Observation, name: &str) -> DataSource {
        let of_copy = project_files::copy_at(name).map(|(_, source)| project_files::shown(&source));
        let of_volume = || {
            let volume = observed.volumes.iter().find(|volume| volume.name == name)?;
            let is_of_project = volume.labels.get(labels::PROJECT) == Some(&project.name);
            is_of_project.then(|| volume.labels.get(labels::VOLUME).cloned())?
        };
        DataSource {
            key: of_copy.or_else(of_volume).unwrap_or_else(|| name.to_owned()),
            name: name.to_owned(),
            former_path: None,
        }
    }

    /// Returns whether a mount of this volume or host path is one of this source.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        let mut names = std::iter::once(&self.name).chain(&self.former_path);
        names.any(|known| Path::new(known) == Path::new(name))
    }

    pub fn is_path(&self) -> bool {
        is_path(&self.name)
    }

    /// Returns whether a mount of this volume or host path gives access to a part of the data.
    pub fn overlaps(&self, other: &str) -> bool {
        let mut names = std::iter::once(&self.name).chain(&self.former_path);
        names.any(|name| contains(name, other) || contains(other, name) && !is_system_path(other))
    }

    /// Returns whether an operator means this source by a word. Shells add a slash to a folder.
    pub fn is_called(&self, word: &str) -> bool {
        [&self.key, &self.name]
            .iter()
            .any(|own| *own == word.trim_end_matches('/'))
    }
}

/// Returns whether a volume or path has no data when the replicas of a plan start.
pub(crate) fn starts_new(builder: &PlanBuilder<'_>, source: &DataSource) -> bool {
    let observed = builder.observed();
    let location = location::Location::of(builder.project(), source, observed);
    let is_known = !source.is_path() || location.record.is_none() && observed.paths.contains_key(&source.name);
    let is_missing = is_known && location.holders().is_empty() && location.hosts_with_files().is_empty();
    is_missing && carry_over::into(builder, source).is_none()
        || builder.pins().gives_up(source)
        || builder.deletes(source)
}

/// Returns whether a name is that of a path, and not of a volume.
pub fn is_path(name: &str) -> bool {
    name.starts_with('/')
}

/// Returns whether a name is that of a volume, or has placeholders that can give it.
pub fn names_volume(name: &str, volume: &ObservedVolume) -> bool {
    name == volume.name || crate::preflight::placeholders::expands_to(name, &volume.name)
}

/// Returns whether two names are equal, or the second is a path inside the first.
pub fn contains(outer: &str, inner: &str) -> bool {
    !outer.is_empty() && Path::new(inner).starts_with(outer)
}

/// Returns whether a path is a socket, a device or a part of the host's system.
pub fn is_system_path(path: &str) -> bool {
    let path = Path::new(path);
    path.extension().is_some_and(|end| end == "sock" || end == "socket")
        || SYSTEM_TREES.split(' ').any(|tree| path.starts_with(tree)) && !path.starts_with(MOUNTED_DISKS)
        || SYSTEM_PATHS.split(' ').any(|other| path == Path::new(other))
}

/// Returns the paths for which any mount has `x-shared`.
pub fn shared_paths(project: &Project) -> Vec<DataSource> {
    let mounts = project.services.values().flat_map(|service| {
        let all = service.mounts.iter();
        all.filter(|mount| service.shared_mounts.contains(&mount.target))
    });
    mounts.filter_map(|mount| DataSource::of_bind(project, mount)).collect()
}

/// Returns the mounts of a service whose sources are data if any service writes to them.
pub fn binds<'a>(project: &Project, service: &'a Service) -> Vec<(DataSource, &'a Mount)> {
    let with_source = |mount| Some((DataSource::of_bind(project, mount)?, mount));
    let mut all: Vec<_> = service.mounts.iter().filter_map(with_source).collect();
    if !all.is_empty() {
        let shared = shared_paths(project);
        all.retain(|(source, _)| !shared.contains(source));
    }
    all
}

/// Returns the local volumes of a service, followed by the paths to which it can write.
pub fn of_service(project: &Project, service: &Service) -> Vec<DataSource> {
    let volumes = volumes::local_volumes(project, service).into_iter();
    let writable = binds(project, service)
        .into_iter()
        .filter(|(_, mount)| !mount.read_only);
    (volumes.map(|key| of_volume(project, key)))
        .chain(writable.map(|(source, _)| source))
        .collect()
}

/// Returns what only one replica at a time may use: the Cinder volumes of a service, and its data on
/// the host.
pub(crate) fn exclusive(project: &Project, service: &Service) -> Vec<DataSource> {
    let in_cloud = |key: &&str| project.volumes.get(*key).is_some_and(|volume| volume.cinder.is_some());
    let keys = volumes::mounted(service).into_iter().filter(in_cloud);
    keys.map(|key| of_volume(project, key))
        .chain(of_service(project, service))
        .collect()
}

/// Returns whether a service has a writable mount of a volume or path.
pub(crate) fn can_write(project: &Project, service: &Service, source: &DataSource) -> bool {
    let mut writable = service.mounts.iter().filter(|mount| !mount.read_only);
    writable.any(|mount| crate::backups::source_of(project, mount).as_ref() == Some(source))
}

/// Returns whether a source is a volume with `x-shared`.
pub(crate) fn has_several_writers(project: &Project, source: &DataSource) -> bool {
    project.volumes.get(&source.key).is_some_and(|own| own.shared)
}

/// Does the same as [`of_service`] for all services.
pub fn of_project(project: &Project) -> BTreeSet<DataSource> {
    let services = project.services.values();
    services.flat_map(|service| of_service(project, service)).collect()
}

/// Several keys with the same `name` are one source, which has the first of them.
pub(crate) fn of_volume(project: &Project, key: &str) -> DataSource {
    let name = &project.volumes[key].name;
    let first = project.volumes.iter().find(|(_, volume)| volume.name == *name);
    DataSource {
        key: first.map_or(key, |(first, _)| first).to_owned(),
        name: name.clone(),
        former_path: None,
    }
}

/// Returns the folder in which a volume with these driver options keeps its data, if they bind one.
pub fn bound_folder<'a>(options: impl IntoIterator<Item = (&'a String, &'a String)>) -> Option<String> {
    let options = BTreeMap::from_iter(options.into_iter().map(|(name, value)| (name.as_str(), value)));
    let binds = options
        .get("o")?
        .split(',')
        .any(|flag| flag == "bind" || flag == "rbind");
    let folder = hoist_compose::normal_path(options.get("device")?);
    (binds && !is_system_path(&folder)).then_some(folder)
}

/// Returns the volume names and host paths that a Swarm service mounts, and whether it can write to
/// each.
pub fn mounted_by(spec: &models::ServiceSpec) -> impl Iterator<Item = (&str, bool)> {
    mounted_in(spec.task_template.as_ref())
}

pub(crate) fn mounted_in(template: Option<&models::TaskSpec>) -> impl Iterator<Item = (&str, bool)> {
    let container = template.into_iter().flat_map(|task| &task.container_spec);
    let mounts = container.flat_map(|container| container.mounts.iter().flatten());
    let sources = mounts.filter_map(|mount| Some((mount.source.as_deref()?, mount.read_only != Some(true))));
    sources.filter(|(source, _)| !source.is_empty())
}

/// Describes a path on a host as a local volume, for the code that treats both alike.
pub fn as_volume(project: &str, path: &str, host: &str) -> ObservedVolume {
    ObservedVolume {
        name: path.to_owned(),
        host: host.to_owned(),
        driver: "local".to_owned(),
        labels: [(labels::PROJECT.to_owned(), project.to_owned())].into(),
        ..ObservedVolume::default()
    }
}

/// Returns a volume name or host path for messages about a whole pool, in backticks.
pub fn shown(name: &str) -> String {
    match project_files::copy_at(name) {
        Some((project, source)) => format!("`{}` of project `{project}`", project_files::shown(&source)),
        None => format!("`{name}`"),
    }
}

/// Returns ``volume `a` `` or ``volumes `a`, `b` ``.
pub(crate) fn listed<'a>(keys: impl IntoIterator<Item = &'a String>) -> String {
    let keys: Vec<String> = keys.into_iter().map(|key| shown(key)).collect();
    let noun = if keys.len() == 1 { "volume" } else { "volumes" };
    format!("{noun} {}", keys.join(", "))
}
