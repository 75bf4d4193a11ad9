//! Defines the inventory of a backup: everything that `hoist save` stores except the large streams.
//!
//! `hoist restore` treats an inventory as untrusted input, and uses it only after
//! [`Inventory::check`].

pub mod lost_volumes;
pub mod placement;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

pub use crate::error::BackupError;

use hoist_compose::{Project, plain_yaml, print};
use hoist_engine::observation::ObservedVolume;
use hoist_engine::volume_copy::ArchiveDigest;
use hoist_engine::{acme, labels};
use hoist_plan::data::{self, DataSource};
use hoist_plan::operations::revision::{Applied, FailedChange, Revision};
use hoist_plan::resources::{project_files, volumes};
use hoist_plan::{ObjectKind, digest};

/// The format of a backup whose sources are inside their project folders, with one copy each.
pub const FORMAT: u32 = 1;
/// The format of a backup with other sources, which former versions must not restore in part.
pub const FORMAT_WITH_PATHS: u32 = 2;
/// The format of a backup that also has the account and the certificates of `tls: auto`.
pub const FORMAT_WITH_CERTIFICATES: u32 = 3;
/// The format of a backup that has implicit volumes, or volumes with `driver_opts`.
pub const FORMAT_WITH_OPTIONS: u32 = 4;
/// The top-level keys of a Compose file that define its hosts.
const HOST_KEYS: [&str; 3] = ["x-hosts", "x-openstack", "x-pool"];

/// The description of a saved pool. It has no `Debug`, because it contains secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Inventory {
    pub format: u32,
    /// Random hexadecimal digits. A repeated restore recognizes its own work by them.
    pub id: String,
    pub pool: String,
    /// RFC 3339, by the clock of the operator's machine.
    pub at: String,
    pub user: String,
    pub machine: String,
    /// Whether containers could write to volumes while they were read.
    pub live: bool,
    pub projects: Vec<SavedProject>,
    pub volumes: Vec<SavedVolume>,
    pub images: Vec<SavedImage>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acme: Vec<SavedAcmeSecret>,
    /// What the pool has and the backup lacks, each with its reason.
    pub not_saved: Vec<String>,
    /// The streams in the order of the file.
    pub streams: Vec<SavedStream>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct SavedProject {
    pub name: String,
    /// The oldest first.
    pub revisions: Vec<Revision>,
    pub failed: Vec<FailedChange>,
    /// The services that existed, from all Compose files of the project.
    pub current: Revision,
    /// Names of the secrets with the certificates of its routes, by their key.
    pub certificates: BTreeMap<String, String>,
    pub configs: Vec<SavedObject>,
    pub secrets: Vec<SavedObject>,
    pub files: Vec<SavedSource>,
}

/// A config or secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct SavedObject {
    pub name: String,
    /// Without the labels of Hoist and Docker.
    pub labels: BTreeMap<String, String>,
    pub external: bool,
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub content: Vec<u8>,
}

/// The account key or a certificate of `tls: auto`.
#[derive(Clone, Serialize, Deserialize)]
pub struct SavedAcmeSecret {
    pub name: String,
    /// The value of [`labels::ACME`].
    pub description: String,
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub content: Vec<u8>,
}

/// The source of a bind mount on one host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedSource {
    /// Relative to the project folder, or an absolute path of the host.
    pub path: PathBuf,
    pub host: String,
    /// The files as Hoist had copied them, in the format of the host's manifest.
    pub entries: Value,
    pub archive: SavedArchive,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SavedVolume {
    pub name: String,
    pub host: String,
    pub labels: BTreeMap<String, String>,
    /// Its `driver_opts`. They mount no other device than a folder of the host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    pub archive: SavedArchive,
}

/// A tar archive of files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedArchive {
    /// Index in [`Inventory::streams`].
    pub stream: usize,
    /// SHA-256 over paths, contents, owners, modes, links and times.
    pub checksum: String,
    pub entries: u64,
    pub bytes: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SavedImage {
    pub id: String,
    /// The platform of the host that had it.
    pub platform: String,
    /// How revisions name it.
    pub references: BTreeSet<String>,
    pub stream: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedStream {
    pub bytes: u64,
    pub sha256: String,
}

impl SavedSource {
    /// Describes the copy as a volume, for the code that places both alike.
    pub fn as_volume(&self, project: &str) -> SavedVolume {
        SavedVolume {
            name: project_files::on_host(project, &self.path),
            host: self.host.clone(),
            labels: [(labels::PROJECT.to_owned(), project.to_owned())].into(),
            options: BTreeMap::new(),
            archive: self.archive.clone(),
        }
    }
}

impl SavedVolume {
    /// Returns whether this is a copy of a volume or path of the project.
    pub fn is_of(&self, project: &Project, source: &DataSource) -> bool {
        let found = ObservedVolume {
            name: self.name.clone(),
            labels: self.labels.clone(),
            ..ObservedVolume::default()
        };
        self.name == source.name || volumes::is_instance(project, &source.key, &found)
    }
}

impl SavedArchive {
    pub fn new(stream: usize, found: &ArchiveDigest) -> SavedArchive {
        SavedArchive {
            stream,
            checksum: digest::hexadecimal(&found.digest),
            entries: found.entries,
            bytes: found.bytes,
        }
    }

    /// Returns whether files with this digest equal the saved ones.
    pub fn matches(&self, found: &ArchiveDigest) -> bool {
        let checksums = [found.digest, found.with_types].map(|sum| digest::hexadecimal(&sum));
        checksums.contains(&self.checksum) && (self.entries, self.bytes) == (found.entries, found.bytes)
    }
}

impl SavedObject {
    /// Returns the name for another keyed digest of the content. Such names end with 12 of its
    /// digits.
    pub fn name_with(&self, digest: &str) -> String {
        match self.name.rsplit_once('_').filter(|_| !self.external) {
            Some((stem, _)) => format!("{stem}_{}", digest.chars().take(12).collect::<String>()),
            None => self.name.clone(),
        }
    }
}

impl SavedProject {
    pub fn objects(&self, kind: ObjectKind) -> &[SavedObject] {
        match kind {
            ObjectKind::Config => &self.configs,
            ObjectKind::Secret => &self.secrets,
        }
    }
}

impl Inventory {
    /// Returns the oldest format that can describe the content.
    pub fn needed_format(&self) -> u32 {
        let is_plain = |project: &SavedProject| {
            let mut paths = BTreeSet::new();
            (project.files.iter()).all(|source| is_relative(&source.path) && paths.insert(&source.path))
        };
        if self
            .volumes
            .iter()
            .any(|volume| !volume.options.is_empty() || volume.labels.contains_key(labels::IMPLICIT))
        {
            FORMAT_WITH_OPTIONS
        } else if !self.acme.is_empty() {
            FORMAT_WITH_CERTIFICATES
        } else if self.projects.iter().all(is_plain) {
            FORMAT
        } else {
            FORMAT_WITH_PATHS
        }
    }

    /// Checks everything that becomes a part of a path, a URL or a label.
    ///
    /// # Errors
    ///
    /// Names the first value that `hoist save` cannot have written.
    pub fn check(&self) -> Result<(), String> {
        let require = |holds: bool, what: &str, value: &str| match holds {
            true => Ok(()),
            false => Err(format!("its inventory has the invalid {what} {value:?}")),
        };
        let is_hexadecimal = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
        require(self.id.len() == 16 && is_hexadecimal(&self.id), "id", &self.id)?;
        let mut streams: Vec<usize> = self.images.iter().map(|image| image.stream).collect();
        let mut names = BTreeSet::new();
        for project in &self.projects {
            let name = &project.name;
            require(is_name(name) && names.insert(name), "project name", name)?;
            for object in project.configs.iter().chain(&project.secrets) {
                require(is_name(&object.name), "name", &object.name)?;
                for label in object.labels.keys() {
                    require(!labels::is_reserved(label), "label", label)?;
                }
            }
            for source in &project.files {
                let mut entries = source.entries.as_object().into_iter().flatten();
                let name = match self.format {
                    FORMAT_WITH_PATHS.. => without_start(&source.path),
                    _ => source.path.clone(),
                };
                let is_below = |path: &Path| is_relative(path) && path.starts_with(&name);
                let holds = is_relative(&name) && entries.all(|(path, _)| is_below(Path::new(path)));
                require(holds, "path", &source.path.to_string_lossy())?;
                streams.push(source.archive.stream);
            }
        }
        for SavedAcmeSecret { name, .. } in &self.acme {
            require(is_name(name) && name.starts_with(acme::PREFIX), "name", name)?;
        }
        let mut places = BTreeSet::new();
        for volume in &self.volumes {
            let holds = is_name(&volume.name) && places.insert((&volume.name, &volume.host));
            require(holds, "volume name", &volume.name)?;
            if let Some(device) = volume.options.get("device") {
                let folder = data::bound_folder(&volume.options);
                require(folder.is_some_and(|folder| data::is_path(&folder)), "device", device)?;
            }
            streams.push(volume.archive.stream);
        }
        for image in &self.images {
            let holds = image.id.strip_prefix("sha256:").is_some_and(is_hexadecimal);
            require(holds, "image id", &image.id)?;
        }
        streams.sort_unstable();
        match streams.into_iter().eq(0..self.streams.len()) {
            true => Ok(()),
            false => Err("its inventory does not use each stream once".to_owned()),
        }
    }
}

fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.len() <= 255
        && (name.chars()).all(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '.'))
}

/// Removes the root, or each `..` at the start.
fn without_start(path: &Path) -> PathBuf {
    let after_parents = || {
        path.components()
            .skip_while(|part| *part == Component::ParentDir)
            .collect()
    };
    path.strip_prefix("/").map_or_else(|_| after_parents(), Path::to_owned)
}

fn is_relative(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Returns a Compose file with the hosts of `target` in place of its own. It names the pool, whose
/// default name would be that of the project.
///
/// # Errors
///
/// The parser's message if the text is not valid YAML.
pub fn on_hosts_of(target: &Project, text: &str) -> Result<String, String> {
    let Value::Object(mut document) = plain_yaml("revision", text)? else {
        return Err("a revision is not a Compose file".to_owned());
    };
    let mut hosts = plain_yaml("the hosts", &target.hosts_part)?;
    hosts["x-pool"]["name"] = target.pool.name.as_str().into();
    for key in HOST_KEYS {
        match hosts.get(key) {
            Some(value) => document.insert(key.to_owned(), value.clone()),
            None => document.shift_remove(key),
        };
    }
    Ok(print::as_loadable_yaml(&Value::Object(document)))
}

/// The names that differ on the new pool, by the saved ones.
#[derive(Debug, Default)]
pub struct NewNames {
    pub configs: BTreeMap<String, String>,
    pub secrets: BTreeMap<String, String>,
    pub images: BTreeMap<String, String>,
}

impl NewNames {
    /// Replaces the names in a revision.
    pub fn apply(&self, applied: &mut Applied) {
        let replace = |name: &mut String, names: &BTreeMap<String, String>| {
            if let Some(new) = names.get(name) {
                name.clone_from(new);
            }
        };
        (applied.configs.values_mut()).for_each(|name| replace(name, &self.configs));
        (applied.secrets.values_mut()).for_each(|name| replace(name, &self.secrets));
        let images = applied.services.values_mut();
        (images.filter_map(|service| service.image.as_mut())).for_each(|name| replace(name, &self.images));
    }
}

fn to_base64<S: Serializer>(content: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&STANDARD.encode(content))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    (STANDARD.decode(text)).map_err(|_| serde::de::Error::custom("a content is not Base64"))
}
