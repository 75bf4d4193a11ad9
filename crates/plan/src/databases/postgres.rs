//! Finds out whether an image of PostgreSQL can open the data of its service. Each major version has its own format,
//! and writes its number to the file `PG_VERSION`.

use std::path::{Path, PathBuf};

use super::{POSTGRESQL, split_tag, variable};
use crate::data::DataSource;
use crate::data::implicit::is_at;
use crate::data::location::Location;
use crate::resources::anonymous_volumes;
use crate::running_service::RunningService;
use hoist_compose::model::{Mount, MountKind, Project, Service};
use hoist_engine::Observation;

/// From this version, the official image has a folder for each version.
const WITH_FOLDERS: u32 = 18;

/// The places in one volume or path at which the data of a service may have its `PG_VERSION`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionFiles {
    pub host: String,
    /// The name of the volume, or the path on the host.
    pub source: String,
    /// Relative to that, the most likely one first.
    pub files: Vec<PathBuf>,
}

/// Returns the major version of a service's image. `None` if it is unknown, or the image upgrades the data itself.
pub(crate) fn major(project: &Project, service: &Service, observed: &Observation) -> Option<u32> {
    super::of(project, service, observed).filter(|database| database.name == POSTGRESQL)?;
    let (repository, tag) = split_tag(service.image.as_deref().unwrap_or_default());
    if repository.ends_with("pgautoupgrade") || variable(service, observed, "PGTARGET").is_some() {
        return None;
    }
    let of_image = observed.image_settings.get(&service.name);
    let stated = of_image.and_then(|image| image.variables.get("PG_MAJOR"));
    // Extensions have their own versions in the tag: `0.8.0-pg17`.
    let of_tag = || match tag.split_once("pg") {
        Some((_, version)) => number(version),
        None if repository.ends_with("pgvector") || repository.contains("timescaledb") => None,
        None => number(tag),
    };
    stated.and_then(|text| number(text)).or_else(of_tag)
}

/// Returns the number at the start of a text, such as that of `PG_VERSION`.
pub fn number(text: &str) -> Option<u32> {
    text.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

/// Returns whether the running replicas of a service have the volumes and paths of the file.
pub fn keeps_its_files(project: &Project, service: &Service, observed: &Observation) -> bool {
    let running = RunningService::of(observed, &service.name);
    let sources = crate::data::exclusive(project, service);
    sources.iter().all(|source| running.writes_to(source))
}

/// Returns the files that may have the version of a service's data. Empty unless it runs PostgreSQL.
pub fn version_files(project: &Project, service: &Service, observed: &Observation) -> Vec<VersionFiles> {
    let (Some(major), Some(database)) = (major(project, service, observed), super::of(project, service, observed))
    else {
        return Vec::new();
    };
    let mut folders: Vec<String> = variable(service, observed, "PGDATA")
        .map(str::to_owned)
        .into_iter()
        .collect();
    folders.push(format!("{}/data", database.folder));
    let versions = (WITH_FOLDERS..=major + 2).rev();
    folders.extend(versions.map(|version| format!("{}/{version}/docker", database.folder)));
    let mut found = Vec::new();
    for (source, mount) in database.mounts(project, service, observed) {
        let root = match &mount.kind {
            MountKind::Volume {
                subpath: Some(subpath), ..
            } => Path::new(subpath),
            _ => Path::new(""),
        };
        let inside = folders
            .iter()
            .filter_map(|folder| Path::new(folder).strip_prefix(&mount.target).ok());
        let mut files: Vec<PathBuf> = (inside.chain(["", "data"].map(Path::new)))
            .map(|folder| root.join(folder).join("PG_VERSION"))
            .collect();
        files.dedup();
        let place = place(project, service, observed, &source, mount);
        found.extend(place.map(|(host, source)| VersionFiles { host, source, files }));
    }
    found
}

/// Returns a host that has the files of a mount, and their volume or path there.
fn place(
    project: &Project,
    service: &Service,
    observed: &Observation,
    source: &DataSource,
    mount: &Mount,
) -> Option<(String, String)> {
    let mut containers = observed.replicas.iter().chain(&observed.containers);
    let in_use = containers.find(|found| found.is_running() && found.details.mounts.contains(&source.name));
    if let Some(container) = in_use {
        return Some((container.host.clone(), source.name.clone()));
    }
    let location = Location::of(project, source, observed);
    // A host that does not use a volume of the cloud may be unable to mount it.
    let is_local = project.volumes.get(&source.key).is_none_or(|volume| volume.is_local());
    let holders = location.used_holders();
    let mut hosts = location.hosts_with_files();
    if source.is_path() {
        hosts.extend(holders.keys().map(String::as_str));
    }
    hosts.retain(|host| is_local && observed.images.contains_key(*host));
    if let Some(host) = hosts.iter().min_by_key(|host| !holders.contains_key(**host)) {
        return Some(((*host).to_owned(), source.name.clone()));
    }
    let mut anonymous = anonymous_volumes::with_data(observed, &service.name).into_iter();
    let carried = anonymous.find(|found| is_at(mount, &found.target))?;
    Some((carried.volume.host, carried.volume.name))
}
