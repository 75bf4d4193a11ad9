//! Copies the content of a volume from one engine to another and compares both sides.

use std::sync::atomic::{AtomicU64, Ordering};

use super::RunningMove;
use crate::data::paths;
use crate::error::DeployError;
use crate::event::ResourceProgress;
use crate::polling::interruptible;
use crate::steps::bind_copies::copied_files;
use hoist_engine::observation::ObservedVolume;
use hoist_engine::{Engine, labels, models, volume_copy};
use hoist_plan::data;
use hoist_plan::operations::volume_move::{MovingVolume, VolumeMoveError};

/// Number of bytes between two progress reports.
const TELL_EACH: u64 = 8 << 20;

impl RunningMove<'_> {
    /// Creates the volume on the new host and fills it. With `discard`, first removes the volume
    /// that an earlier attempt left there.
    pub(super) async fn copy(
        &self,
        moving_volume: &MovingVolume,
        from: &str,
        discard: bool,
    ) -> Result<(), DeployError> {
        let (source, target) = (self.context.engine(from)?, self.context.engine(&self.planned.to)?);
        if discard {
            self.remove(target, moving_volume).await?;
        }
        self.report_progress(moving_volume, ResourceProgress::Creating);
        let is_path = data::is_path(&moving_volume.name);
        if is_path {
            self.record_copy(&moving_volume.name, from).await?;
            // The host may have the files that Hoist copies from the operator's machine.
            paths::delete(target, &moving_volume.name).await?;
        } else {
            let found = source.volume(&moving_volume.name).await?;
            target.create_volume(copy_of(moving_volume, from, found)).await?;
        }
        let copied = interruptible(&self.context.interrupt, self.copied(moving_volume, source, target))
            .await
            .unwrap_or_else(|_| Err(self.interrupted()));
        if !is_path {
            source.release_volume(&moving_volume.name).await?;
            target.release_volume(&moving_volume.name).await?;
        }
        if copied.is_err() {
            self.remove(target, moving_volume).await?;
        }
        copied
    }

    /// Sends the content and compares the digest of the sent data with that of the new volume.
    async fn copied(&self, moving_volume: &MovingVolume, source: &Engine, target: &Engine) -> Result<(), DeployError> {
        let told = AtomicU64::new(0);
        let progress = |bytes: u64| {
            if bytes - told.load(Ordering::Relaxed) >= TELL_EACH {
                told.store(bytes, Ordering::Relaxed);
                self.report_progress(moving_volume, ResourceProgress::Copying { bytes });
            }
        };
        let name = moving_volume.name.as_str();
        let (sent, arrived) = if data::is_path(name) {
            copied_files::write(target, name, copied_files::read(source, name).await?).await?;
            (
                source.copy_path(name, target, progress).await?,
                target.digest_of_path(name).await?,
            )
        } else {
            let (holder, new_holder) = (source.hold_volume(name).await?, target.hold_volume(name).await?);
            let sent = volume_copy::copy((source, &holder), (target, &new_holder), progress).await?;
            (sent, target.digest_of_volume(&new_holder).await?)
        };
        if sent != arrived {
            return Err(DeployError::VolumeMove(VolumeMoveError::Differs {
                volume: moving_volume.key.clone(),
                host: target.name.clone(),
                from: source.name.clone(),
            }));
        }
        self.report_progress(moving_volume, ResourceProgress::Created);
        self.session.operator.events.note(format!(
            "the copy of volume `{}` on {} matches the data on {}: {} files and folders, {} bytes, compared by SHA-256",
            moving_volume.name, target.name, source.name, sent.entries, sent.bytes
        ));
        Ok(())
    }
}

/// Returns the request for the new volume: the labels of the old one, and labels with its origin.
fn copy_of(moving_volume: &MovingVolume, from: &str, found: Option<ObservedVolume>) -> models::VolumeCreateRequest {
    let (mut all, created) = found.map(|found| (found.labels, found.created)).unwrap_or_default();
    all.insert(labels::COPIED_FROM.to_owned(), from.to_owned());
    all.insert(labels::COPIED_FROM_CREATED.to_owned(), created);
    models::VolumeCreateRequest {
        name: Some(moving_volume.name.clone()),
        driver: Some("local".to_owned()),
        labels: Some(all.into_iter().collect()),
        ..Default::default()
    }
}
