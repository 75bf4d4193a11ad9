//! Copies the content of a volume from one engine to another as one stream, without a temporary
//! file.
//!
//! The archive calls read and write the folders of a container that was never started. They
//! preserve owners, modes, links and times (in seconds). The caller must make sure that no other
//! program writes to the volume.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::archive_digest;
use crate::archive::ChunkReader;
use crate::error::{EngineError, unless_missing};
use crate::models;
use crate::state::labels;
use crate::transport::connection::Engine;

pub use super::archive_digest::ArchiveDigest;

/// Maximum number of queued chunks. A chunk has about 100 KiB.
const QUEUE: usize = 16;
/// Maximum time without progress. The target engine may be busy with writing for a while.
const STALL_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for an upload. The engine responds only after it has received everything.
pub(crate) const COPY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The empty image of the containers that give access to volumes.
const EMPTY: &str = "hoist-empty:volume";
/// The mount path of the volume in such a container.
const FOLDER: &str = "/volume";

type Download = BoxStream<'static, Result<Bytes, EngineError>>;

impl Engine {
    /// Creates a container that mounts the volume and is never started, and returns its name.
    /// [`Engine::release_volume`] removes it. An existing one stays: without it, Swarm could delete an anonymous volume.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn hold_volume(&self, volume: &str) -> Result<String, EngineError> {
        self.create_empty_image(EMPTY).await?;
        let body = models::ContainerCreateBody {
            image: Some(EMPTY.to_owned()),
            cmd: Some(vec!["-".to_owned()]),
            labels: Some([(labels::HOLDS_VOLUME.to_owned(), volume.to_owned())].into()),
            host_config: Some(models::HostConfig {
                network_mode: Some("none".to_owned()),
                mounts: Some(vec![models::Mount {
                    target: Some(FOLDER.to_owned()),
                    source: Some(volume.to_owned()),
                    typ: Some(models::MountType::VOLUME),
                    volume_options: Some(models::MountVolumeOptions {
                        no_copy: Some(true),
                        ..Default::default()
                    }),
                    ..Default::default()
                }]),
                ..Default::default()
            }),
            ..Default::default()
        };
        let name = holder(volume);
        match self.create_container(&name, None, body).await {
            Err(error) if !error.is_conflict() => Err(error),
            _ => Ok(name),
        }
    }

    /// Removes the container that gives access to a volume, and its image. Succeeds if they no
    /// longer exist.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn release_volume(&self, volume: &str) -> Result<(), EngineError> {
        unless_missing(self.remove_container(&holder(volume), true, false).await)?;
        match self.remove_image(EMPTY, false).await {
            // The container of another volume still uses the image.
            Err(error) if error.is_not_found() || error.is_conflict() => Ok(()),
            other => other,
        }
    }

    /// Returns the digest of a volume's content. `holder` is the container from
    /// [`Engine::hold_volume`].
    ///
    /// # Errors
    ///
    /// The engine does not respond or refuses the call, or its response is not an archive.
    pub async fn digest_of_volume(&self, holder: &str) -> Result<ArchiveDigest, EngineError> {
        self.digest_of(self.pack_volume(holder)).await
    }

    /// Returns the digest of an archive that this engine sends.
    pub(super) async fn digest_of(&self, archive: Download) -> Result<ArchiveDigest, EngineError> {
        let (to_digest, queue) = mpsc::channel(QUEUE);
        let nothing_stops_it = CancellationToken::new();
        let reading = self.read_archive(archive, None, to_digest, &nothing_stops_it, |_| ());
        let (read, digested) = tokio::join!(reading, digest(queue));
        read?;
        digested.map_err(|error| self.refused("read a volume", None, &error.to_string()))
    }

    /// Returns a volume's content as a tar archive. `holder` is the container from
    /// [`Engine::hold_volume`].
    pub fn pack_volume(&self, holder: &str) -> BoxStream<'static, Result<Bytes, EngineError>> {
        self.with_timeout(COPY_TIMEOUT).download_archive(holder, FOLDER)
    }

    /// Writes an archive of [`Engine::pack_volume`] to an empty volume.
    ///
    /// # Errors
    ///
    /// The engine does not respond or refuses the call, or the stream has an error.
    pub async fn unpack_volume(
        &self,
        holder: &str,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), EngineError> {
        self.with_timeout(COPY_TIMEOUT)
            .upload_archive(holder, "/", archive)
            .await
    }

    async fn read_archive(
        &self,
        mut archive: Download,
        onto: Option<mpsc::Sender<io::Result<Bytes>>>,
        to_digest: mpsc::Sender<Bytes>,
        stop: &CancellationToken,
        progress: impl Fn(u64),
    ) -> Result<(), EngineError> {
        let mut read = 0;
        while let Some(chunk) = archive.next().await {
            let chunk = match chunk {
                Ok(chunk) => chunk,
                Err(error) => {
                    if let Some(onto) = &onto {
                        // An error in the body makes the other engine abort the upload.
                        let _ = onto
                            .send(Err(io::Error::other("the volume cannot be read completely")))
                            .await;
                    }
                    return Err(error);
                }
            };
            read += chunk.len() as u64;
            progress(read);
            if let Some(onto) = &onto {
                let sent = tokio::time::timeout(STALL_LIMIT, onto.send(Ok(chunk.clone()))).await;
                if sent.is_err() {
                    let stalled = format!("the other engine accepted no data for {} s", STALL_LIMIT.as_secs());
                    return Err(self.refused("copy a volume", None, &stalled));
                }
                // A closed channel is no error: the engine may stop reading before the padding at
                // the end.
            }
            if stop.is_cancelled() || to_digest.send(chunk).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

/// Copies the content of a volume to an empty volume on another engine. Each volume is given by its
/// engine and the container from [`Engine::hold_volume`]. Calls `progress` with the number of bytes
/// so far. Returns the digest of the sent content.
///
/// # Errors
///
/// One of the engines does not respond, or refuses a call.
pub async fn copy(
    from: (&Engine, &str),
    to: (&Engine, &str),
    progress: impl Fn(u64),
) -> Result<ArchiveDigest, EngineError> {
    let unpack = |archive| to.0.unpack_volume(to.1, archive);
    send(from.0, from.0.pack_volume(from.1), unpack, progress).await
}

/// Passes an archive of an engine to `unpack`, and returns its digest.
pub(super) async fn send<Unpacking: Future<Output = Result<(), EngineError>>>(
    from: &Engine,
    download: Download,
    unpack: impl FnOnce(BoxStream<'static, io::Result<Bytes>>) -> Unpacking,
    progress: impl Fn(u64),
) -> Result<ArchiveDigest, EngineError> {
    let (onto, mut archive) = mpsc::channel::<io::Result<Bytes>>(QUEUE);
    let (to_digest, queue) = mpsc::channel(QUEUE);
    let archive = futures_util::stream::poll_fn(move |context| archive.poll_recv(context));
    let failed = CancellationToken::new();
    let writing = async {
        let written = unpack(archive.boxed()).await;
        if written.is_err() {
            failed.cancel();
        }
        written
    };
    let reading = from.read_archive(download, Some(onto), to_digest, &failed, progress);
    let (read, written, digested) = tokio::join!(reading, writing, digest(queue));
    read?;
    written?;
    digested.map_err(|error| from.refused("read a volume", None, &error.to_string()))
}

/// Returns the digest of the tar archive whose chunks arrive in a queue.
///
/// # Errors
///
/// The archive ends early, or the data is not a tar archive.
pub async fn digest(mut queue: mpsc::Receiver<Bytes>) -> io::Result<ArchiveDigest> {
    // Occupy no thread before the engine answers. A simulated clock stands still while one runs.
    let rest = queue.recv().await.unwrap_or_default();
    let chunks = ChunkReader { queue, rest };
    let reading = tokio::task::spawn_blocking(move || {
        let mut chunks = chunks;
        let digest = archive_digest::of(&mut chunks)?;
        // Read the padding of the archive too, so that the sender does not block.
        io::copy(&mut chunks, &mut io::sink())?;
        Ok(digest)
    });
    reading.await.map_err(io::Error::other)?
}

/// Returns the name of the container that [`Engine::hold_volume`] creates.
pub fn holder(volume: &str) -> String {
    format!("hoist-holds-{volume}")
}
