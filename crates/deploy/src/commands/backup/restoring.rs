//! Writes snapshots to volumes and paths of a host.

use super::Snapshot;
use super::isolated::{IfUnwritten, PendingLoad, Places};
use crate::data::paths;
use crate::error::DeployError;
use crate::session::Session;
use crate::session::repository::scratch::{Scratch, interruptibly, mount};
use crate::steps::bind_copies::saved_copy;
use hoist_engine::EngineError;
use hoist_engine::error::unless_missing;
use hoist_plan::backups::{self, isolation};
use hoist_plan::data::{self, DataSource};
use hoist_plan::resources::project_files;

/// Replaces each volume or path on its host with a snapshot. The caller must hold the lock, and must
/// have made sure that nothing there is worth keeping, and that no service starts on it.
///
/// # Errors
///
/// restic cannot read the snapshot, or a service cannot load its dump.
pub async fn write(session: &Session, copies: &[(&DataSource, &Snapshot, &str)]) -> Result<(), DeployError> {
    interruptibly(session, async {
        // A folder comes before the paths inside it.
        let (mut copies, mut loads) = (copies.to_vec(), Vec::new());
        copies.sort_by_key(|(source, ..)| &source.name);
        for (source, snapshot, host) in copies {
            let scratch = Scratch::on(session, host)?;
            scratch.empty(source).await?;
            let load = scratch.fetch(snapshot, source, &source.name).await?;
            scratch.record_as_copied(source).await?;
            loads.extend(load.map(|load| (scratch, load)));
        }
        // There is no other data to keep, so an uncertain check must not prevent the restore.
        for (scratch, load) in loads {
            scratch
                .load(&load, &scratch.present(&load.service).await?, IfUnwritten::Warn)
                .await?;
        }
        Ok(())
    })
    .await
}

impl Scratch<'_> {
    async fn empty(&self, source: &DataSource) -> Result<(), EngineError> {
        if source.is_path() {
            return paths::delete(&self.engine, &source.name).await;
        }
        // The engine refuses this if a container uses the volume.
        unless_missing(self.engine.remove_volume(&source.name, false).await)?;
        self.engine
            .create_volume(isolation::volume_request(&self.session.project, &source.key))
            .await
    }

    /// Writes the files of a snapshot to an empty volume or a missing path. If a service loads its dump
    /// instead, the place stays empty.
    pub(super) async fn fetch(
        &self,
        snapshot: &Snapshot,
        source: &DataSource,
        place: &str,
    ) -> Result<Option<PendingLoad>, DeployError> {
        let Snapshot { id, volume, time, .. } = snapshot;
        self.session
            .note(format!("restoring volume `{volume}` of {time} on {}", self.engine.name));
        let action = format!("restore volume `{volume}`");
        if let Some((parent, name)) = place.rsplit_once('/').filter(|_| snapshot.is_file) {
            self.engine.make_folder(parent).await?;
            return self
                .restic(
                    &action,
                    &["hoist-restore", id, "data", name],
                    vec![mount(parent, "/parent")],
                )
                .await
                .map(|_| None);
        }
        if data::is_path(place) {
            self.engine.make_folder(place).await?;
        }
        let mut mounts = vec![mount(place, "/backup/data")];
        let mut dumps = backups::dumps_of(&self.session.project, &source.name).filter(|_| snapshot.has_dump);
        let Some((service, command)) = dumps.find_map(|dump| Some((dump.service.clone(), dump.load.clone()?))) else {
            return self
                .restic(&action, &["hoist-restore", id, "data"], mounts)
                .await
                .map(|_| None);
        };
        let volume = self.volume(&format!("dump of {id}"), None).await?;
        mounts.push(mount(&volume, "/backup/dump"));
        self.restic(&action, &["hoist-restore", id, "dump"], mounts).await?;
        Ok(Some(PendingLoad {
            service,
            command,
            volume,
            place: place.to_owned(),
        }))
    }

    /// Keeps `up` from copying the first files of a folder of the project over the restored ones.
    pub(super) async fn record_as_copied(&self, source: &DataSource) -> Result<(), EngineError> {
        let Some((project, path)) = project_files::copy_at(&source.name) else {
            return Ok(());
        };
        let Some(files) = self.context.contents.sources.get(&path) else {
            return Ok(());
        };
        let (root, name) = project_files::place(project, &path);
        let folder = self.engine.open_folder(&root, true).await?;
        saved_copy::record(&folder, &name, files)
            .await
            .and(folder.close().await)
    }

    /// Returns the data of a service that this host has.
    async fn present(&self, service: &str) -> Result<Places, EngineError> {
        let (project, mut places) = (&self.session.project, Places::new());
        for DataSource { name, .. } in data::of_service(project, &project.services[service]) {
            let exists = if data::is_path(&name) {
                self.engine.has_path(&name).await?
            } else {
                self.engine.volume(&name).await?.is_some()
            };
            places.extend(exists.then(|| (name.clone(), name)));
        }
        Ok(places)
    }
}
