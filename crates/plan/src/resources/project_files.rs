//! Decides which sources of bind mounts are copied to the hosts of a pool, and their paths on the
//! hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use crate::digest;
use hoist_compose::model::{Mount, MountKind, Project, Service};
use hoist_engine::Observation;
use hoist_engine::local_files::below;

/// The copy of the project folder, relative to [`host_folder`].
pub const TREE: &str = "files/tree";

/// Returns the folder of a project on each host. It is the same for all operators.
pub fn host_folder(project: &str) -> String {
    format!("/var/lib/hoist-projects/{project}")
}

/// Returns the path of a source on each host.
pub fn on_host(project: &str, source: &Path) -> String {
    below(below(host_folder(project), TREE), source).display().to_string()
}

/// Returns a source as a Compose file would name it.
pub fn shown(source: &Path) -> String {
    below(".", source).display().to_string()
}

/// Returns a path relative to the project folder; `None` if it is a path of the hosts.
pub fn inside<'a>(folder: &Path, path: &'a str) -> Option<&'a Path> {
    // Every path would be inside a project in `/`.
    folder.parent()?;
    let inner = Path::new(path).strip_prefix(folder).ok()?;
    // Only the host of a replica knows the path that Swarm makes of a placeholder.
    (inner.components().all(|part| matches!(part, Component::Normal(_))) && !path.contains("{{")).then_some(inner)
}

/// Returns the source of a mount relative to the project folder, if the hosts get a copy of it.
pub fn source<'a>(project: &Project, mount: &'a Mount) -> Option<&'a Path> {
    match &mount.kind {
        MountKind::Bind { source, .. } if !project.hosts.is_empty() => inside(&project.directory, source),
        _ => None,
    }
}

/// Returns the sources of all services, and whether a container can write to each.
pub fn sources(project: &Project) -> BTreeMap<PathBuf, bool> {
    let mut all = BTreeMap::new();
    for mount in project.services.values().flat_map(|service| &service.mounts) {
        if let Some(source) = source(project, mount) {
            *all.entry(source.to_owned()).or_insert(false) |= !mount.read_only;
        }
    }
    all
}

/// Returns a digest of the single files that a service mounts. A running container keeps the
/// former version of such a file, so it must be replaced.
pub(crate) fn single_files(project: &Project, service: &Service, observed: &Observation) -> Option<String> {
    let sources = service
        .mounts
        .iter()
        .filter_map(|mount| observed.bind_sources.get(source(project, mount)?));
    let digests: BTreeSet<_> = sources
        .filter(|found| found.is_file)
        .map(|found| &found.digest)
        .collect();
    (!digests.is_empty()).then(|| digest::of(&digests))
}
