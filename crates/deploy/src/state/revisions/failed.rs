//! Stores failed and interrupted changes next to the revisions of the project.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::{KEPT, Revisions, Storage, unreadable};
use crate::error::DeployError;
use hoist_engine::error::{cause_chain, unless_missing};
use hoist_engine::objects::object_name;
use hoist_engine::observation::ObservedObject;
use hoist_engine::{Engine, labels};
use hoist_plan::operations::revision::{FailedChange, FailedResult};

/// Returns the result that `hoist history` shows for this error, or `None` if nothing was changed.
pub(crate) fn result_of(error: &DeployError) -> Option<(FailedResult, String)> {
    let reason = match error {
        DeployError::Interrupted { .. } | DeployError::LockLost { .. } => {
            return Some((FailedResult::Interrupted, error.to_string()));
        }
        DeployError::Steps { failed, .. } => {
            let reasons: Vec<String> = failed.iter().map(|failure| cause_chain(&failure.error)).collect();
            reasons.join("; ")
        }
        // The services have changed and have their revision, which `rollback` must not return to.
        DeployError::Provider(hoist_hosts::HostError::Dns { .. }) => return None,
        DeployError::Hosts { .. }
        | DeployError::Provider(_)
        | DeployError::Cluster(_)
        | DeployError::Engine(_)
        | DeployError::UpgradeStopped { .. } => cause_chain(error),
        _ => return None,
    };
    Some((FailedResult::Failed, reason))
}

impl Revisions {
    /// Returns the stored failed changes, the oldest first.
    ///
    /// # Errors
    ///
    /// The same as [`Revisions::all`].
    pub async fn failed(&self) -> Result<Vec<FailedChange>, DeployError> {
        self.last_failed(usize::MAX).await
    }

    /// Reads only the last ones.
    pub(crate) async fn last_failed(&self, count: usize) -> Result<Vec<FailedChange>, DeployError> {
        let mut found = Vec::new();
        match &self.storage {
            Storage::Cluster(manager) => {
                let configs = self.failed_configs(manager).await?;
                for config in &configs[configs.len().saturating_sub(count)..] {
                    if let Some(content) = manager.config_content(&config.id).await? {
                        found.push(read(&config.name, &content)?);
                    }
                }
            }
            Storage::Folder(folder) => {
                let paths = files(folder).map_err(|error| unreadable(folder.display(), &error))?;
                for path in &paths[paths.len().saturating_sub(count)..] {
                    let content = std::fs::read(path).map_err(|error| unreadable(path.display(), &error))?;
                    found.push(read(&path.display().to_string(), &content)?);
                }
            }
        }
        found.sort_by(|one, other| one.at.cmp(&other.at));
        Ok(found)
    }

    /// Stores a failed change. Keeps as many of them as revisions.
    ///
    /// # Errors
    ///
    /// The same as [`Revisions::all`].
    pub async fn add_failed(&self, change: &FailedChange) -> Result<(), DeployError> {
        let now = jiff::Timestamp::now().as_millisecond().to_string();
        let content = serde_json::to_vec(change).map_err(|error| unreadable(&change.command, &error))?;
        match &self.storage {
            Storage::Cluster(manager) => {
                let own = BTreeMap::from([
                    (labels::FAILED_CHANGE.to_owned(), self.project.clone()),
                    (labels::FAILED_CHANGE_AT.to_owned(), now.clone()),
                ]);
                let name = object_name(&format!("hoist-failed-{}-{now}", self.project));
                manager.ensure_config(&name, &own, &content).await?;
            }
            Storage::Folder(folder) => {
                let folder = folder.join(FOLDER);
                let path = folder.join(format!("{now}.json"));
                hoist_base::private_file::write(&path, &content).map_err(|error| unreadable(path.display(), &error))?;
            }
        }
        self.keep_failed(KEPT).await
    }

    /// Removes all but the last `kept` failed changes.
    pub(super) async fn keep_failed(&self, kept: usize) -> Result<(), DeployError> {
        match &self.storage {
            Storage::Cluster(manager) => {
                for config in self.failed_configs(manager).await?.iter().rev().skip(kept) {
                    unless_missing(manager.remove_config(&config.id).await)?;
                }
            }
            Storage::Folder(folder) => {
                let remove = || -> io::Result<()> {
                    for path in files(folder)?.iter().rev().skip(kept) {
                        std::fs::remove_file(path)?;
                    }
                    Ok(())
                };
                remove().map_err(|error| unreadable(folder.display(), &error))?;
                if kept == 0 {
                    // The folder exists only if a change has failed.
                    let _ = std::fs::remove_dir(folder.join(FOLDER));
                }
            }
        }
        Ok(())
    }

    /// Lists them, the oldest first.
    async fn failed_configs(&self, manager: &Engine) -> Result<Vec<ObservedObject>, DeployError> {
        let label = format!("{}={}", labels::FAILED_CHANGE, self.project);
        let mut configs = manager.configs(&[&label]).await?;
        configs.sort_by_key(|config| config.labels.get(labels::FAILED_CHANGE_AT).cloned());
        Ok(configs)
    }
}

fn read(name: &str, content: &[u8]) -> Result<FailedChange, DeployError> {
    serde_json::from_slice(content).map_err(|error| unreadable(name, &error))
}

/// Name of the subfolder in the folder of the revisions.
const FOLDER: &str = "failed";

/// Returns the files of failed changes, the oldest first, or none if the folder does not exist.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found: Vec<PathBuf> = match std::fs::read_dir(folder.join(FOLDER)) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(error),
    };
    found.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    found.sort();
    Ok(found)
}
