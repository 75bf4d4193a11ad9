//! Runs `restore`:
//!
//! 1. Verify the whole file.
//! 2. Prepare the hosts, and check that they have nothing that would be replaced.
//! 3. Write files, volumes and images, and compare the checksums.
//! 4. Create configs, secrets and revisions with the key of the new pool.
//! 5. Deploy each project as `rollback --to` would.
//!
//! Each step skips what an earlier run has completed. No content comes from the operator's machine,
//! whatever paths the revisions name.

mod data;
mod images;
mod lost_volumes;
mod places;
mod projects;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub use self::lost_volumes::restore_volumes;
use self::projects::RestoredProject;
#[doc(hidden)]
pub use self::snapshots::restore_chosen;
pub use self::snapshots::restore_snapshots;
use super::save_file::file::{self, BackupReader, Identities};
use super::save_file::inventory::Inventory;
use crate::commands::manage_hosts::{ended, needs_groups, no_hosts};
use crate::data::remembered;
use crate::error::BackupError;
use crate::error::DeployError;
use crate::hosts::make_ready::{self, HostOptions};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pool::Pool;
use crate::state::revisions::Revisions;
use crate::state::{audit, digest_key};
use futures_util::future::LocalBoxFuture;
use hoist_compose::Project;
use hoist_engine::Engine;
use hoist_engine::data_records::DataRecord;

/// Verifies a backup without a pool, and returns what it contains.
///
/// # Errors
///
/// [`BackupError::Sealed`] and [`BackupError::Damaged`].
pub async fn check(path: &Path, identities: &Identities) -> Result<Inventory, DeployError> {
    Ok(file::verify(path, identities).await?)
}

/// Restores a backup onto the hosts of `target`, and waits until all services are up.
///
/// # Errors
///
/// The errors of [`check`], before anything changes; [`BackupError::Occupied`] before any data is
/// written; and all errors of `up`.
pub fn restore<'a>(
    target: &'a Project,
    operator: &'a Operator,
    path: &'a Path,
    identities: &'a Identities,
) -> LocalBoxFuture<'a, Result<Inventory, DeployError>> {
    Box::pin(async move {
        needs_groups(target)?;
        let verifying = operator.unless_interrupted("verifying the file", check(path, identities));
        let inventory = verifying.await??;
        let load = |saved| {
            RestoredProject::load(saved, &inventory.volumes, target).map_err(|reason| file::damaged(path, &reason))
        };
        let mut projects = inventory.projects.iter().map(load).collect::<Result<Vec<_>, _>>()?;
        // Another project may create an external network.
        projects.sort_by_key(|restored| restored.project.networks.values().any(|network| network.external));
        let words = format!("restore {}", inventory.id);
        let work = async {
            // On a cloud, the ports of a project's services decide which rules it keeps.
            let same = projects.iter().find(|restored| restored.project.name == target.name);
            let owner = same.map_or(target, |restored| &restored.project);
            let mut pool = make_ready_keeping_hosts(owner, operator).await?;
            let total = pool.host_count();
            ended(std::mem::take(&mut pool.failed), total)?;
            let manager = pool.engines.manager.as_ref().ok_or_else(|| no_hosts(target))?;
            let names: BTreeSet<String> = inventory.projects.iter().map(|saved| saved.name.clone()).collect();
            lock::while_holding_all(&names, operator, &words, &pool, async |locks, operator| {
                let restoring = Restoring {
                    target,
                    operator,
                    pool: &pool,
                    manager,
                    inventory: &inventory,
                    key: digest_key::of_pool(target, operator)?,
                    words: &words,
                };
                let reader = BackupReader::open(path, identities, &inventory);
                Box::pin(restoring.restore_all(projects, locks, reader)).await
            })
            .await
        };
        audit::recorded(&target.name, operator, &words, work).await?;
        if target.notify != Default::default() {
            let message =
                "the file of `save` has no receivers of alerts or metrics, DNS zones or external account; `hoist up` gives them to the pool"
                    .to_owned();
            operator.events.note(message);
        }
        Ok(inventory)
    })
}

async fn make_ready_keeping_hosts(project: &Project, operator: &Operator) -> Result<Pool, DeployError> {
    let options = HostOptions {
        keep_hosts: true,
        ..HostOptions::default()
    };
    make_ready::make_ready(project, operator, options).await
}

/// A restore in progress.
struct Restoring<'a> {
    target: &'a Project,
    operator: &'a Operator,
    pool: &'a Pool,
    manager: &'a Engine,
    inventory: &'a Inventory,
    /// The key of the new pool.
    key: Vec<u8>,
    /// The command as locks and revisions show it.
    words: &'a str,
}

impl Restoring<'_> {
    async fn restore_all(
        &self,
        projects: Vec<RestoredProject<'_>>,
        locks: &BTreeMap<String, Lock>,
        mut reader: BackupReader,
    ) -> Result<(), DeployError> {
        let (mut existing, mut open) = (Vec::new(), Vec::new());
        let places = self.places(&projects, &mut existing).await?;
        let mut volumes = self.missing_volumes(&places).await?;
        for (volume, engine) in &volumes {
            existing.extend(self.occupied_folder(volume, engine).await?);
        }
        for mut restored in projects {
            if self.is_restored(&restored, &mut existing).await? {
                self.note(format!(
                    "project `{}` is restored already, and stays as it is",
                    restored.saved.name
                ));
                self.name_images(&restored.project).await?;
                let store = Revisions::of(&restored.saved.name, self.operator, &self.pool.engines);
                store.drop_old(store.all().await?).await?;
                continue;
            }
            restored.contents = std::mem::take(&mut restored.contents).with_digests(&self.key);
            open.push(restored);
        }
        let (mut copies, mut records) = (Vec::new(), Vec::new());
        for restored in &open {
            copies.extend(self.missing_copies(restored, &places, &mut existing).await?);
            records.extend(self.path_records(restored, &places));
        }
        if !existing.is_empty() {
            let pool = self.target.pool.name.clone();
            return Err(BackupError::Occupied { pool, existing }.into());
        }
        self.replace_records(&open, &places.records, &records).await?;
        // The file can only be read in the order of its streams.
        volumes.sort_by_key(|(volume, _)| volume.archive.stream);
        copies.sort_by_key(|copy| copy.saved.archive.stream);
        for copy in copies {
            for (volume, engine) in
                volumes.extract_if(.., |(volume, _)| volume.archive.stream < copy.saved.archive.stream)
            {
                self.write_volume(volume, engine, &mut reader).await?;
            }
            self.write_copy(&copy, &mut reader).await?;
        }
        for (volume, engine) in volumes {
            self.write_volume(volume, engine, &mut reader).await?;
        }
        self.complete_records(records).await?;
        for saved in &self.inventory.acme {
            self.manager
                .store_acme_secret(&saved.name, &saved.description, &saved.content)
                .await?;
        }
        if open.is_empty() {
            return Ok(());
        }
        let images = self.load_images(places.nodes(), &mut reader).await?;
        drop(reader);
        for restored in &mut open {
            self.store(restored, &images).await?;
        }
        // A project that fails must not keep the others down.
        let mut outcome = Ok(());
        for restored in open {
            let name = restored.saved.name.as_str();
            match (Box::pin(self.deploy(restored, &locks[name])).await, &outcome) {
                (Err(interrupted @ DeployError::Interrupted { .. }), _) => return Err(interrupted),
                (Err(error), Err(_)) => self.warn(format!("project `{name}` is not up either: {error}")),
                (deployed, _) => outcome = outcome.and(deployed),
            }
        }
        outcome
    }

    /// Forgets where the projects had their data before, which may be hosts that are gone.
    async fn replace_records(
        &self,
        projects: &[RestoredProject<'_>],
        former: &[DataRecord],
        new: &[DataRecord],
    ) -> Result<(), DeployError> {
        for RestoredProject { project, .. } in projects {
            remembered::store(project, self.operator, &[]);
            for record in former.iter().filter(|record| record.project == project.name) {
                if !new
                    .iter()
                    .any(|own| own.project == project.name && own.name == record.name)
                {
                    self.manager.remove_data_record(record).await?;
                }
            }
        }
        for record in new {
            self.manager.store_data_record(record).await?;
        }
        Ok(())
    }

    /// Lets services use the restored data, after all of it is verified.
    async fn complete_records(&self, records: Vec<DataRecord>) -> Result<(), DeployError> {
        for mut record in records {
            record.holders.values_mut().for_each(|holder| holder.incomplete = false);
            self.manager.store_data_record(&record).await?;
        }
        Ok(())
    }

    fn note(&self, message: String) {
        self.operator.events.note(message);
    }

    fn warn(&self, message: String) {
        self.operator.events.warn(message);
    }
}
