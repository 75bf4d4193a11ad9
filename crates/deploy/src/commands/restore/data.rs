//! Writes saved volumes and project files to their new hosts, and reads them back to compare their
//! checksums.
//!
//! A config marks a volume from before it is created until it is verified. Only a marked volume is
//! ever replaced: services may have written to any other.

use std::io;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{Stream, StreamExt, stream};
use tokio::sync::mpsc;

use super::Restoring;
use super::projects::RestoredProject;
use crate::deployment::engine_of;
use crate::error::DeployError;
use crate::event::{Event, ResourceKind, ResourceProgress};
use crate::state::backup_file::BackupReader;
use crate::state::contents::bind_sources::BindSource;
use crate::steps::mirror::saved_copy::{self, CopyState};
use hoist_compose::Project;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, HostFolder, labels, models, volume_copy};
use hoist_plan::operations::backup::{BackupError, SavedSource, SavedVolume, placement};
use hoist_plan::resources::project_files;

/// A source of bind mounts, and the hosts that lack it.
pub(super) struct MissingCopy<'a> {
    pub saved: &'a SavedSource,
    project: &'a str,
    source: &'a BindSource,
    engines: Vec<&'a Engine>,
}

/// Returns the two ends of an upload.
pub(super) fn upload() -> (
    mpsc::Sender<io::Result<Bytes>>,
    impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) {
    let (sender, mut receiver) = mpsc::channel(2);
    (sender, stream::poll_fn(move |context| receiver.poll_recv(context)))
}

impl<'a> Restoring<'a> {
    /// Returns the volumes to write with their hosts, in the order of the file. Adds other volumes
    /// with their names to `existing`.
    pub(super) async fn missing_volumes(
        &self,
        projects: &[RestoredProject<'_>],
        nodes: &[ObservedNode],
        existing: &mut Vec<String>,
    ) -> Result<Vec<(&'a SavedVolume, &'a Engine)>, DeployError> {
        let (saved, id) = (&self.inventory.volumes, &self.inventory.id);
        let mut restored = Vec::new();
        for engine in self.pool.engines.hosts.values() {
            for found in engine.volumes(&[]).await? {
                if (found.labels.get(labels::RESTORED_FROM)).is_some_and(|origin| origin.starts_with(id)) {
                    restored.push(found);
                } else if saved.iter().any(|volume| volume.name == found.name) {
                    existing.push(format!("volume `{}` on {}", found.name, found.host));
                }
            }
        }
        let projects: Vec<&Project> = projects.iter().map(|restored| &restored.project).collect();
        let mut missing = Vec::new();
        for (volume, host) in saved.iter().zip(placement::hosts(&projects, saved, nodes, &restored)?) {
            let Some(host) = host else {
                self.warn(format!(
                    "volume `{}` of {} is not restored: each host that fits gets another volume of that name",
                    volume.name, volume.host
                ));
                continue;
            };
            let exists = (restored.iter()).any(|found| found.name == volume.name && found.host == host);
            if !exists || self.manager.config_content(&self.marker(volume)).await?.is_some() {
                missing.push((volume, engine_of(&self.pool.engines, &host)?));
            }
        }
        missing.sort_by_key(|(volume, _)| volume.archive.stream);
        Ok(missing)
    }

    fn marker(&self, volume: &SavedVolume) -> String {
        format!("hoist-restoring-{}-{}", self.inventory.id, volume.archive.stream)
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
        match self.manager.create_config(&marker, &own, b"incomplete").await {
            Err(error) if !error.is_conflict() => return Err(error.into()),
            _ => {}
        }
        engine.release_volume(name).await?;
        // The engine refuses this if a container has begun to use an incomplete volume.
        unless_missing(engine.remove_volume(name, false).await)?;
        let mut all = volume.labels.clone();
        all.retain(|label, _| !label.starts_with(labels::OWN));
        let origin = placement::origin(&self.inventory.id, volume);
        all.insert(labels::RESTORED_FROM.to_owned(), origin);
        let request = models::VolumeCreateRequest {
            name: Some(name.to_owned()),
            driver: Some("local".to_owned()),
            labels: Some(all.into_iter().collect()),
            ..Default::default()
        };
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
            let _marked = engine.remove_volume(name, false).await;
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

    /// Returns the project files to write. Adds other files at their paths to `existing`.
    pub(super) async fn missing_copies<'b>(
        &'b self,
        projects: &'b [RestoredProject<'_>],
        nodes: &[ObservedNode],
        existing: &mut Vec<String>,
    ) -> Result<Vec<MissingCopy<'b>>, DeployError> {
        let mut missing = Vec::new();
        for restored in projects {
            let project = &restored.project;
            for saved in &restored.saved.files {
                let Some(source) = restored.contents.sources.get(&saved.path) else {
                    continue;
                };
                let users = project.services.values().filter(|service| {
                    let mut mounts = service.mounts.iter();
                    mounts.any(|mount| project_files::source(project, mount) == Some(&saved.path))
                });
                let fitting = users.flat_map(|service| hoist_plan::placement::fitting(service, nodes));
                let hosts: Vec<&str> = fitting.flatten().map(ObservedNode::host_name).collect();
                let mut engines = Vec::new();
                for engine in self.pool.engines.hosts.values() {
                    if !hosts.contains(&engine.name.as_str()) {
                        continue;
                    }
                    let path = project_files::on_host(&project.name, &saved.path);
                    match saved_copy::state(engine, &project.name, &saved.path, source).await? {
                        CopyState::Missing => engines.push(engine),
                        CopyState::Complete => {}
                        CopyState::Other => existing.push(format!("`{path}` on {}", engine.name)),
                    }
                }
                missing.extend((!engines.is_empty()).then(|| MissingCopy {
                    saved,
                    project: &project.name,
                    source,
                    engines,
                }));
            }
        }
        Ok(missing)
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
            let folder = (engine.open_folder(&project_files::host_folder(copy.project), true)).await?;
            let writing = async {
                saved_copy::unpack(&folder, name, stream).await?;
                if !digest_of(&folder, copy.saved)
                    .await?
                    .is_some_and(|found| archive.matches(&found))
                {
                    return Err(differs(&what, engine));
                }
                Ok(saved_copy::record(&folder, name, copy.source).await?)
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
        let name = name.to_owned();
        self.operator.events.emit(Event::Resource { kind, name, progress });
    }
}

/// Returns the digest of a host's copy; `None` if the engine does not send an archive.
async fn digest_of(
    folder: &HostFolder,
    saved: &SavedSource,
) -> Result<Option<volume_copy::ArchiveDigest>, DeployError> {
    let (to_digest, queue) = mpsc::channel(16);
    let reading = async move {
        let mut archive = saved_copy::pack(folder, &saved.path);
        while let Some(chunk) = archive.next().await.transpose()? {
            if to_digest.send(chunk).await.is_err() {
                break;
            }
        }
        Ok::<_, DeployError>(())
    };
    let (read, digested) = tokio::join!(reading, volume_copy::digest(queue));
    read.map(|()| digested.ok())
}

fn differs(what: &str, engine: &Engine) -> DeployError {
    let (what, host) = (what.to_owned(), engine.name.clone());
    BackupError::Differs { what, host }.into()
}
