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

/// The folders for sources outside the project folder, relative to [`host_folder`]. That for `..`
/// is named `1`, that for `../..` is named `2`, and each has the layout of [`host_folder`].
pub const PARENTS: &str = "parents";
const ROOT: &str = "/var/lib/hoist-projects/";

/// Returns the folder of a project on each host. It is the same for all operators.
pub fn host_folder(project: &str) -> String {
    format!("{ROOT}{project}")
}

/// Splits a source after its last `..`.
pub fn split(source: &Path) -> (PathBuf, PathBuf) {
    source.components().partition(|part| *part == Component::ParentDir)
}

/// Returns the folder with the copy of a source on each host, and the source's name in its
/// [`TREE`].
pub fn place(project: &str, source: &Path) -> (String, PathBuf) {
    let (parent, name) = split(source);
    match parent.components().count() {
        0 => (host_folder(project), name),
        level => (format!("{}/{PARENTS}/{level}", host_folder(project)), name),
    }
}

/// Returns the path of a source on each host. An absolute source is its own path.
pub fn on_host(project: &str, source: &Path) -> String {
    let (folder, name) = place(project, source);
    below(below(folder, TREE), name).display().to_string()
}

/// Returns the project and the source whose copy has this path: the reverse of [`on_host`].
pub fn copy_at(path: &str) -> Option<(&str, PathBuf)> {
    let (project, rest) = path.strip_prefix(ROOT)?.split_once('/')?;
    let in_parent = rest
        .strip_prefix(PARENTS)
        .and_then(|rest| rest.strip_prefix('/')?.split_once('/'));
    let (level, rest) = in_parent.unwrap_or(("0", rest));
    let parent = "../".repeat(level.parse::<u8>().ok()?.into());
    Some((project, below(parent, Path::new(rest).strip_prefix(TREE).ok()?)))
}

/// Returns a source as a Compose file would name it.
pub fn shown(source: &Path) -> String {
    let start = if source.starts_with("..") { "" } else { "." };
    below(start, source).display().to_string()
}

/// Returns a path relative to the project folder; `None` if it is a path of the hosts.
pub fn inside<'a>(folder: &Path, path: &'a str) -> Option<&'a Path> {
    // Every path would be inside a project in `/`.
    folder.parent()?;
    let inner = Path::new(path).strip_prefix(folder).ok()?;
    // Only the host of a replica knows the path that Swarm makes of a placeholder.
    (inner.components().all(|part| matches!(part, Component::Normal(_))) && !path.contains("{{")).then_some(inner)
}

/// Returns the source of a mount relative to the project folder, if it is inside it on a pool.
pub fn source<'a>(project: &Project, mount: &'a Mount) -> Option<&'a Path> {
    match &mount.kind {
        MountKind::Bind { source, .. } if !project.hosts.is_empty() => inside(&project.directory, source),
        _ => None,
    }
}

/// Returns the source of a mount relative to the project folder, if the hosts get a copy of it.
///
/// It does not matter whether this machine has the source: all operators must mount the same path.
pub fn copied(project: &Project, mount: &Mount) -> Option<PathBuf> {
    let MountKind::Bind { source: path, .. } = &mount.kind else {
        return None;
    };
    // A project in `/run/ci/shop` has its own files in `/run/ci`.
    let folder = project.directory.parent().unwrap_or(Path::new("/"));
    let is_of_hosts = || {
        let is_nearby = folder.parent().is_some() && Path::new(path).starts_with(folder);
        path.contains("{{") || crate::data::is_system_path(path) && !is_nearby
    };
    match project.canonical.outer_sources.get(path) {
        Some(relative) if !is_of_hosts() => Some(relative.clone()),
        _ => source(project, mount).map(Path::to_owned),
    }
}

/// Returns the sources of all services, and whether a container can write to each.
pub fn sources(project: &Project) -> BTreeMap<PathBuf, bool> {
    let mut all = BTreeMap::new();
    for mount in project.services.values().flat_map(|service| &service.mounts) {
        if let Some(source) = copied(project, mount) {
            *all.entry(source).or_insert(false) |= !mount.read_only;
        }
    }
    all
}

/// Returns whether a service mounts a source, a part of it, or a folder around it.
pub(crate) fn mounts(project: &Project, service: &Service, source: &Path) -> bool {
    let path = |source: &Path| PathBuf::from(on_host(&project.name, source));
    let mut mounted = service.mounts.iter().filter_map(|mount| copied(project, mount));
    mounted.any(|other| path(&other).starts_with(path(source)) || path(source).starts_with(path(&other)))
}

/// Returns a digest of the single files that a service mounts. A running container keeps the
/// former version of such a file, so it must be replaced.
pub(crate) fn single_files(project: &Project, service: &Service, observed: &Observation) -> Option<String> {
    let sources = service
        .mounts
        .iter()
        .filter_map(|mount| observed.bind_sources.get(&copied(project, mount)?));
    let digests: BTreeSet<_> = sources
        .filter(|found| found.is_file)
        .map(|found| &found.digest)
        .collect();
    (!digests.is_empty()).then(|| digest::of(&digests))
}
