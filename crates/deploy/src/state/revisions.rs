//! Stores the revisions of a project: in a cluster as compressed configs, on a single engine as
//! private files in the state directory.
//!
//! Keeps the last 10 revisions and removes contents that only older ones use.

mod failed;
mod load;
pub(crate) mod restorable;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

pub(crate) use failed::result_of;
pub(crate) use load::of_text;
pub use load::{check_files, load};

use crate::error::DeployError;
use crate::operator::Operator;
use hoist_base::private_file;
use hoist_compose::Project;
use hoist_engine::error::{Logged, unless_missing};
use hoist_engine::objects::{VersionedConfig, object_name};
use hoist_engine::{Engine, EngineError, Engines, Observation, labels};
use hoist_plan::operations::revision::{Applied, AppliedService, Obsolete, Revision};

/// Number of revisions that are kept per project.
pub(crate) const KEPT: usize = 10;
/// Largest size of a stored revision in bytes. No cluster accepts a larger config.
const LARGEST_COMPRESSED: usize = 1 << 20;
/// Largest size of a revision after decompression, in bytes.
const LARGEST: usize = 16 << 20;

/// The revisions of one project.
pub struct Revisions {
    project: String,
    storage: Storage,
}

enum Storage {
    Cluster(Box<Engine>),
    Folder(PathBuf),
}

impl Revisions {
    /// Returns the revisions of a project that runs on these engines.
    pub fn of(project: &str, operator: &Operator, engines: &Engines) -> Revisions {
        let storage = match &engines.manager {
            Some(manager) => Storage::Cluster(Box::new(manager.clone())),
            None => Storage::Folder(
                operator
                    .state
                    .join("revisions")
                    .join(operator.project_on_engine(project)),
            ),
        };
        Revisions {
            project: project.to_owned(),
            storage,
        }
    }

    /// Returns all stored revisions, the oldest first.
    ///
    /// # Errors
    ///
    /// The cluster does not answer, or a revision cannot be read.
    pub async fn all(&self) -> Result<Vec<Revision>, DeployError> {
        let mut found = Vec::new();
        match &self.storage {
            Storage::Cluster(manager) => {
                let label = format!("{}={}", labels::REVISION, self.project);
                for config in manager.versioned_configs(&[&label]).await? {
                    found.push(read_config(&config)?);
                }
            }
            Storage::Folder(folder) => {
                for path in files(folder).map_err(|error| unreadable(folder.display(), &error))? {
                    let content = std::fs::read(&path).map_err(|error| unreadable(path.display(), &error))?;
                    found.push(read(&path.display().to_string(), &content)?);
                }
            }
        }
        found.sort_by_key(|revision| revision.number);
        Ok(found)
    }

    /// Returns the services of the last revision.
    pub(crate) async fn last_services(
        &self,
        observed: &Observation,
    ) -> Result<Option<BTreeMap<String, AppliedService>>, DeployError> {
        Ok(self.last(observed).await?.map(|revision| revision.applied.services))
    }

    /// Returns the last revision. The observation of a cluster contains it.
    pub(crate) async fn last(&self, observed: &Observation) -> Result<Option<Revision>, DeployError> {
        Ok(match &self.storage {
            Storage::Cluster(_) => observed.last_revision.as_ref().map(read_config).transpose()?,
            Storage::Folder(_) => self.all().await?.pop(),
        })
    }

    /// Stores a revision.
    pub async fn add(&self, revision: &Revision) -> Result<(), DeployError> {
        self.add_with_sources(revision, None).await
    }

    /// Returns the last revision of a cluster, if it has [`labels::REVISION_SOURCES`], with that.
    pub(crate) async fn last_with_sources(&self) -> Result<Option<(Revision, String)>, DeployError> {
        let Storage::Cluster(manager) = &self.storage else {
            return Ok(None);
        };
        let all = manager
            .versioned_configs(&[&format!("{}={}", labels::REVISION, self.project)])
            .await?;
        let last = all
            .iter()
            .max_by_key(|config| config.labels.get(labels::REVISION_NUMBER)?.parse::<u64>().ok());
        let found = last.and_then(|config| Some((config, config.labels.get(labels::REVISION_SOURCES)?)));
        found
            .map(|(config, sources)| Ok((read(&config.id, &config.content())?, sources.clone())))
            .transpose()
    }

    /// Stores a revision, in a cluster with [`labels::REVISION_SOURCES`].
    pub(crate) async fn add_with_sources(
        &self,
        revision: &Revision,
        sources: Option<String>,
    ) -> Result<(), DeployError> {
        let content = compressed(revision).map_err(|error| unreadable(revision.number, &error))?;
        match &self.storage {
            Storage::Cluster(manager) => {
                let has_command = revision.applied.project.contains("\n    x-command:");
                if has_command || !revision.promoted.is_empty() || !revision.decrypted.is_empty() {
                    super::format::raise(manager, super::format::WITH_ORIGINS).await?;
                }
                if revision.applied.project.contains("\n  prune: false\n") {
                    super::format::raise(manager, super::format::WITH_IMPLICIT_VOLUMES).await?;
                }
                let names: Vec<&str> = objects(&revision.applied).collect();
                let mut labels = BTreeMap::from([
                    (labels::REVISION.to_owned(), self.project.clone()),
                    (labels::REVISION_NUMBER.to_owned(), revision.number.to_string()),
                    (labels::REVISION_OBJECTS.to_owned(), names.join(",")),
                ]);
                labels.extend(sources.map(|digest| (labels::REVISION_SOURCES.to_owned(), digest)));
                let name = object_name(&format!("hoist-revision-{}-{}", self.project, revision.number));
                manager.ensure_config(&name, &labels, &content).await?;
            }
            Storage::Folder(folder) => {
                let path = folder.join(format!("{}.json.gz", revision.number));
                private_file::write(&path, &content).map_err(|error| unreadable(path.display(), &error))?;
            }
        }
        Ok(())
    }

    async fn remove(&self, which: impl Fn(u64) -> bool) -> Result<(), DeployError> {
        match &self.storage {
            Storage::Cluster(manager) => {
                let label = format!("{}={}", labels::REVISION, self.project);
                for config in manager.configs(&[&label]).await? {
                    let number = config.labels.get(labels::REVISION_NUMBER);
                    if number.and_then(|number| number.parse().ok()).is_none_or(&which) {
                        unless_missing(manager.remove_config(&config.id).await)?;
                    }
                }
            }
            Storage::Folder(folder) => {
                for path in files(folder).map_err(|error| unreadable(folder.display(), &error))? {
                    let number = path
                        .file_name()
                        .and_then(|name| name.to_str()?.split('.').next()?.parse().ok());
                    if number.is_none_or(&which) {
                        std::fs::remove_file(&path).map_err(|error| unreadable(path.display(), &error))?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Removes old revisions of `all`, and the configs and secrets that only those use.
    pub async fn drop_old(&self, mut all: Vec<Revision>) -> Result<(), DeployError> {
        if all.len() <= KEPT {
            return Ok(());
        }
        let kept = all.split_off(all.len() - KEPT);
        let first = kept.first().map_or(0, |revision| revision.number);
        // Only the old revisions tell the next run what an interrupted one had to remove.
        if let Storage::Cluster(manager) = &self.storage {
            remove_contents(manager, &self.project, &all, &kept).await?;
        }
        self.remove(|number| number < first).await
    }

    /// Removes obsolete revisions, configs and secrets, and all failed changes. Returns what it has
    /// removed, which excludes objects that a service of another project uses.
    pub(crate) async fn prune(&self, mut obsolete: Obsolete) -> Result<Obsolete, DeployError> {
        self.remove(|number| obsolete.revisions.contains(&number)).await?;
        self.keep_failed(0).await?;
        if let Storage::Cluster(manager) = &self.storage {
            for config in std::mem::take(&mut obsolete.configs) {
                if unless_in_use(manager.remove_config(&config.id).await)? {
                    obsolete.configs.push(config);
                }
            }
            for secret in std::mem::take(&mut obsolete.secrets) {
                if unless_in_use(manager.remove_secret(&secret.id).await)? {
                    obsolete.secrets.push(secret);
                }
            }
        }
        Ok(obsolete)
    }

    /// Removes all revisions. Used by `down`, which also removes the configs and secrets that they
    /// refer to.
    ///
    /// # Errors
    ///
    /// The same as [`Revisions::all`].
    pub(crate) async fn forget(&self) -> Result<(), DeployError> {
        self.remove(|_| true).await?;
        self.keep_failed(0).await?;
        if let Storage::Folder(folder) = &self.storage {
            // Fails if the folder contains other files, which must stay.
            let _ = std::fs::remove_dir(folder);
        }
        Ok(())
    }
}

/// Returns the project as it was last deployed, if that revision exists and can be read.
pub(crate) async fn last_applied(project: &Project, operator: &Operator, engines: &Engines) -> Option<Project> {
    let kept = Revisions::of(&project.name, operator, engines).all().await;
    load(project, kept.logged()?.last()?).logged()
}

fn read(name: &str, content: &[u8]) -> Result<Revision, DeployError> {
    let text = decompressed(content).map_err(|error| unreadable(name, &error))?;
    serde_json::from_slice(&text).map_err(|error| unreadable(name, &error))
}

fn read_config(config: &VersionedConfig) -> Result<Revision, DeployError> {
    let number = config.labels.get(labels::REVISION_NUMBER).unwrap_or(&config.id);
    read(number, &config.content())
}

fn unreadable(what: impl ToString, error: &dyn std::error::Error) -> DeployError {
    DeployError::content("revision", what, error)
}

/// Removes configs and secrets that only deleted revisions used.
async fn remove_contents(
    manager: &Engine,
    project: &str,
    dropped: &[Revision],
    kept: &[Revision],
) -> Result<(), EngineError> {
    let named = |revisions: &[Revision]| -> BTreeSet<String> {
        let names = revisions.iter().flat_map(|revision| objects(&revision.applied));
        names.map(str::to_owned).collect()
    };
    let stale: BTreeSet<String> = named(dropped).difference(&named(kept)).cloned().collect();
    if stale.is_empty() {
        return Ok(());
    }
    let label = format!("{}={project}", labels::PROJECT);
    for config in manager.configs(&[&label]).await? {
        if stale.contains(&config.name) {
            unless_in_use(manager.remove_config(&config.id).await)?;
        }
    }
    for secret in manager.secrets(&[&label]).await? {
        if stale.contains(&secret.name) {
            unless_in_use(manager.remove_secret(&secret.id).await)?;
        }
    }
    Ok(())
}

fn objects(applied: &Applied) -> impl Iterator<Item = &str> {
    let all = applied.configs.values().chain(applied.secrets.values());
    all.map(String::as_str)
}

/// Returns whether an object is gone after its removal. One that is in use stays.
fn unless_in_use(outcome: Result<(), EngineError>) -> Result<bool, EngineError> {
    match outcome {
        Err(error) if error.is_in_use() => Ok(false),
        other => unless_missing(other).map(|()| true),
    }
}

fn compressed(revision: &Revision) -> std::io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    let text = serde_json::to_vec(revision)?;
    check_size(&text, LARGEST)?;
    encoder.write_all(&text)?;
    let content = encoder.finish()?;
    check_size(&content, LARGEST_COMPRESSED)?;
    Ok(content)
}

fn decompressed(content: &[u8]) -> std::io::Result<Vec<u8>> {
    check_size(content, LARGEST_COMPRESSED)?;
    let mut text = Vec::new();
    GzDecoder::new(content)
        .take(LARGEST as u64 + 1)
        .read_to_end(&mut text)?;
    check_size(&text, LARGEST)?;
    Ok(text)
}

fn check_size(content: &[u8], limit: usize) -> std::io::Result<()> {
    match content.len() > limit {
        true => Err(std::io::Error::other(format!("it is larger than {} MiB", limit >> 20))),
        false => Ok(()),
    }
}

/// Returns the revision files in a folder, or none if the folder does not exist.
fn files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    match std::fs::read_dir(folder) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).filter(is_revision).collect(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

fn is_revision(path: &std::io::Result<PathBuf>) -> bool {
    path.as_ref()
        .map_or(true, |path| path.to_string_lossy().ends_with(".json.gz"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use hoist_plan::operations::revision::{FailedChange, FailedResult};

    fn revision(number: u64) -> Revision {
        Revision {
            commit: None,
            number,
            at: "2026-05-04T10:11:12Z".to_owned(),
            user: "ann".to_owned(),
            machine: "laptop".to_owned(),
            command: "up".to_owned(),
            files: vec!["compose.yaml".to_owned()],
            directory: "/shop".to_owned(),
            changed: vec!["web".to_owned()],
            promoted: [].into(),
            decrypted: [].into(),
            supplied: Default::default(),
            applied: Applied {
                project: "name: shop\n".to_owned(),
                ..Applied::default()
            },
        }
    }

    #[tokio::test]
    async fn single_engine_revisions_are_stored_in_private_files() {
        let state = tempfile::tempdir().unwrap();
        let revisions = Revisions {
            project: "shop".to_owned(),
            storage: Storage::Folder(state.path().join("revisions/shop-engine")),
        };
        assert_eq!(revisions.all().await.unwrap(), []);
        for number in [9, 10, 11] {
            revisions.add(&revision(number)).await.unwrap();
        }
        assert_eq!(
            revisions.all().await.unwrap(),
            [revision(9), revision(10), revision(11)]
        );
        let file = state.path().join("revisions/shop-engine/10.json.gz");
        assert_eq!(std::fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
        revisions.remove(|number| number < 10).await.unwrap();
        assert_eq!(revisions.all().await.unwrap(), [revision(10), revision(11)]);
        let failed = |number: u64| FailedChange {
            goes_back: None,
            at: format!("2026-05-04T10:11:{number:02}Z"),
            user: "ann".to_owned(),
            machine: "laptop".to_owned(),
            command: "up --upgrade web".to_owned(),
            result: FailedResult::Failed,
            reason: "service `web` is not healthy".to_owned(),
        };
        assert_eq!(revisions.failed().await.unwrap(), []);
        for number in 0..12 {
            revisions.add_failed(&failed(number)).await.unwrap();
            // The file names are timestamps in milliseconds.
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        }
        let kept: Vec<FailedChange> = (2..12).map(failed).collect();
        assert_eq!(revisions.failed().await.unwrap(), kept);
        assert_eq!(revisions.all().await.unwrap(), [revision(10), revision(11)]);
        revisions.forget().await.unwrap();
        assert!(!state.path().join("revisions/shop-engine").exists());
    }
}
