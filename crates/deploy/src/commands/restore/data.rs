//! Writes saved volumes and project files to their new hosts, and reads them back to compare their
//! checksums.
//!
//! A config marks a volume from before it is created until it is verified. Only a marked volume is
//! ever replaced: services may have written to any other.

use std::io;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{Stream, stream};
use tokio::sync::mpsc;

use super::Restoring;
use crate::commands::save_file::file::BackupReader;
use crate::commands::save_file::inventory::{SavedSource, SavedVolume, placement};
use crate::data::paths;
use crate::error::BackupError;
use crate::error::DeployError;
use crate::event::{ResourceKind, ResourceProgress};
use crate::state::contents::bind_sources::BindSource;
use crate::steps::bind_copies::saved_copy;
use hoist_engine::error::{Logged, unless_missing};
use hoist_engine::observation::PathContent;
use hoist_engine::{Engine, labels, models};
use hoist_plan::data::bound_folder;
use hoist_plan::resources::project_files;

/// A source of bind mounts, and the hosts that lack it.
pub(super) struct MissingCopy<'a> {
    pub saved: &'a SavedSource,
    pub project: &'a str,
    /// `None` for a path of the host.
    pub source: Option<&'a BindSource>,
    pub engines: Vec<&'a Engine>,
}

/// Returns the two ends of an upload.
pub(super) fn upload() -> (
    mpsc::Sender<io::Result<Bytes>>,
    impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) {
    let (sender, mut receiver) = mpsc::channel(2);
    (sender, stream::poll_fn(move |context| receiver.poll_recv(context)))
}

impl Restoring<'_> {
    pub(super) fn marker(&self, volume: &SavedVolume) -> String {
        format!("hoist-restoring-{}-{}", self.inventory.id, volume.archive.stream)
    }

    /// Returns the folder that a volume binds, if it has files that no interrupted run has written.
    pub(super) async fn occupied_folder(
        &self,
        volume: &SavedVolume,
        engine: &Engine,
    ) -> Result<Option<String>, DeployError> {
        let Some(folder) = bound_folder(&volume.options) else {
            return Ok(None);
        };
        let begun_on = self.manager.config_content(&self.marker(volume)).await?;
        let has_begun = begun_on.as_deref() == Some(engine.name.as_bytes());
        let is_occupied = !has_begun && paths::content(engine, &folder).await? == PathContent::Written;
        Ok(is_occupied.then(|| format!("`{folder}` on {}", engine.name)))
    }

    pub(super) async fn write_volume(
        &self,
        volume: &SavedVolume,
        engine: &Engine,
        reader: &mut BackupReader,
    ) -> Result<(), DeployError> {
        let (name, marker) = (volume.name.as_str(), self.marker(volume));
        self.report(ResourceKind::Volume, name, ResourceProgress::Creating);
        let own = [(labels::RESTORING_VOLUME.to_owned(), name.to_owned())].into();
        // The marker names the host, since a folder that a volume binds outlasts it.
        let folder = bound_folder(&volume.options);
        let host = engine.name.as_bytes();
        if folder.is_some()
            && self
                .manager
                .config_content(&marker)
                .await?
                .is_some_and(|other| other != host)
        {
            self.manager.remove_config(&marker).await?;
        }
        match self.manager.create_config(&marker, &own, host).await {
            Err(error) if !error.is_conflict() => return Err(error.into()),
            _ => {}
        }
        engine.release_volume(name).await?;
        // The engine refuses this if a container has begun to use an incomplete volume.
        unless_missing(engine.remove_volume(name, false).await)?;
        let mut all = volume.labels.clone();
        all.retain(|label, _| label == labels::IMPLICIT || !label.starts_with(labels::OWN));
        let origin = placement::origin(&self.inventory.id, volume);
        all.insert(labels::RESTORED_FROM.to_owned(), origin);
        let request = models::VolumeCreateRequest {
            name: Some(name.to_owned()),
            driver: Some("local".to_owned()),
            labels: Some(all.into_iter().collect()),
            driver_opts: (!volume.options.is_empty()).then(|| volume.options.clone().into_iter().collect()),
            ..Default::default()
        };
        if let Some(folder) = &folder {
            engine.make_folder(folder).await?;
        }
        engine.create_volume(request).await?;
        let what = format!("volume `{name}`");
        let writing = async {
            let holder = engine.hold_volume(name).await?;
            let (sender, archive) = upload();
            let progress = self.progress(ResourceKind::Volume, name);
            let sending = reader.send(volume.archive.stream, vec![sender], progress);
            let (sent, written) = tokio::join!(sending, engine.unpack_volume(&holder, archive));
            sent?;
            written?;
            match volume.archive.matches(&engine.digest_of_volume(&holder).await?) {
                true => Ok(()),
                false => Err(differs(&what, engine)),
            }
        };
        let written = self.operator.unless_interrupted(&what, writing).await.flatten();
        let released = engine.release_volume(name).await;
        if written.is_err() {
            // No service may start with a part of its data. If this fails, the marker remains.
            engine.remove_volume(name, false).await.logged();
        }
        written?;
        released?;
        unless_missing(self.manager.remove_config(&marker).await)?;
        self.report(ResourceKind::Volume, name, ResourceProgress::Created);
        self.note(format!(
            "{what} on {} matches the backup: {} files and folders, {} bytes, compared by SHA-256",
            engine.name, volume.archive.entries, volume.archive.bytes
        ));
        Ok(())
    }

    pub(super) async fn write_copy(
        &self,
        copy: &MissingCopy<'_>,
        reader: &mut BackupReader,
    ) -> Result<(), DeployError> {
        let (name, archive) = (&copy.saved.path, &copy.saved.archive);
        let path = project_files::on_host(copy.project, name);
        let what = format!("`{path}`");
        self.report(ResourceKind::Path, &path, ResourceProgress::Creating);
        let write = async |engine: &Engine, stream| {
            let verify = async || {
                if archive.matches(&engine.digest_of_path(&path).await?) {
                    Ok(())
                } else {
                    Err(differs(&what, engine))
                }
            };
            let Some(source) = copy.source else {
                let writing = async {
                    paths::delete(engine, &path).await?;
                    engine.unpack_path(&path, stream).await?;
                    verify().await
                };
                return self
                    .operator
                    .unless_interrupted(&what, Box::pin(writing))
                    .await
                    .flatten();
            };
            let (root, name) = &project_files::place(copy.project, name);
            let folder = engine.open_folder(root, true).await?;
            let writing = async {
                saved_copy::unpack(&folder, name, stream).await?;
                verify().await?;
                Ok(saved_copy::record(&folder, name, source).await?)
            };
            let written = self.operator.unless_interrupted(&what, writing).await.flatten();
            written.and(folder.close().await.map_err(DeployError::from))
        };
        let (senders, streams): (Vec<_>, Vec<_>) = copy.engines.iter().map(|_| upload()).unzip();
        let writes = copy.engines.iter().zip(streams);
        let writes = join_all(writes.map(|(engine, stream)| write(engine, stream)));
        let sending = reader.send(archive.stream, senders, self.progress(ResourceKind::Path, &path));
        let (sent, written) = tokio::join!(sending, writes);
        sent?;
        written.into_iter().collect::<Result<(), _>>()?;
        self.report(ResourceKind::Path, &path, ResourceProgress::Created);
        Ok(())
    }

    /// Reports every eighth part of a stream.
    fn progress(&self, kind: ResourceKind, name: &str) -> impl FnMut(u64) {
        move |bytes| {
            if bytes % (8 << 20) == 0 {
                self.report(kind, name, ResourceProgress::Copying { bytes });
            }
        }
    }

    fn report(&self, kind: ResourceKind, name: &str, progress: ResourceProgress) {
        self.operator.events.resource(kind, name, progress);
    }
}

fn differs(what: &str, engine: &Engine) -> DeployError {
    let (what, host) = (what.to_owned(), engine.name.clone());
    BackupError::Differs { what, host }.into()
}
