//! Runs `cp`: streams files between this machine and containers, without temporary files.

use std::io;
use std::path::{Path, PathBuf};

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::commands::selection::Replica;
use crate::operator::Operator;
use hoist_engine::EngineError;
use hoist_engine::archive::{CHUNK, ChunkReader, ChunkWriter, Packer, Unreadable, in_background, walk};
use hoist_engine::cp_paths::{self, CopySource, PathState};
use hoist_engine::file_system::PathKind;
use hoist_engine::unpack;

/// Number of chunks that may wait between the disk and a connection.
const QUEUE: usize = 4;

/// The arguments of `cp`. Paths are as the user wrote them, without the service.
pub struct FileCopy<'a> {
    pub source: &'a str,
    pub destination: &'a str,
    /// The start of relative paths on this machine.
    pub directory: &'a Path,
    pub owners: bool,
    pub follow_link: bool,
    pub operator: &'a Operator,
}

impl FileCopy<'_> {
    /// Examines a source on this machine.
    pub fn local_source(&self) -> io::Result<CopySource> {
        let mut path = self.directory.join(self.source);
        if self.follow_link {
            path = path.canonicalize()?;
        }
        let is_folder = path.symlink_metadata()?.is_dir();
        Ok(CopySource::new(self.source, path, is_folder))
    }

    /// Copies a file or folder to containers, and returns the outcome for each.
    pub async fn upload(&self, replicas: &[Replica], source: &CopySource) -> Vec<Result<(), EngineError>> {
        let uploads = stream::iter(replicas).map(|replica| self.upload_to(replica, source));
        uploads.buffered(self.operator.parallel).collect().await
    }

    async fn upload_to(&self, replica: &Replica, source: &CopySource) -> Result<(), EngineError> {
        let (path, existing) = examine(replica, self.destination, true).await?;
        let placed = source.resolve_target(self.destination, &path, existing);
        let (folder, name) = placed.map_err(|reason| self.failure(replica, reason))?;
        let path = source.path.clone();
        let (receiver, packing) = in_background(move |writer| pack(&path, &name, writer));
        let sent = self.send(replica, &folder, receiver).await;
        self.finish(replica, packing).await.and(sent)
    }

    /// Unpacks one tar archive in all containers at the same time, and returns the outcome for
    /// each.
    pub async fn upload_archive(
        &self,
        replicas: &[Replica],
        mut archive: impl AsyncRead + Unpin,
    ) -> Vec<Result<(), EngineError>> {
        let (senders, receivers): (Vec<_>, Vec<_>) = replicas
            .iter()
            .map(|_| mpsc::channel::<io::Result<Bytes>>(QUEUE))
            .unzip();
        let reading = async move {
            loop {
                let mut chunk = BytesMut::with_capacity(CHUNK);
                let chunk = match archive.read_buf(&mut chunk).await {
                    Ok(0) => break,
                    Ok(_) => Ok(chunk.freeze()),
                    Err(error) => Err(error.kind()),
                };
                for sender in &senders {
                    // A failed upload reports its own error.
                    let _failed = sender.send(chunk.clone().map_err(io::Error::from)).await;
                }
                if chunk.is_err() || senders.iter().all(mpsc::Sender::is_closed) {
                    break;
                }
            }
        };
        let uploads = replicas.iter().zip(receivers).map(|(replica, receiver)| async move {
            match examine(replica, self.destination, true).await? {
                (folder, PathState::Folder) => self.send(replica, &folder, receiver).await,
                _ => Err(self.failure(replica, "the destination of an archive must be an existing folder")),
            }
        });
        tokio::join!(join_all(uploads), reading).0
    }

    async fn send(
        &self,
        replica: &Replica,
        folder: &Path,
        mut chunks: mpsc::Receiver<io::Result<Bytes>>,
    ) -> Result<(), EngineError> {
        let archive = stream::poll_fn(move |context| chunks.poll_recv(context));
        let Replica { container, engine } = replica;
        engine
            .copy_into(&container.name, &folder.to_string_lossy(), self.owners, archive)
            .await
    }

    /// Returns a source in a container as a tar archive.
    pub async fn archive(
        &self,
        replica: &Replica,
    ) -> Result<BoxStream<'static, Result<Bytes, EngineError>>, EngineError> {
        let CopySource { mut path, name, .. } = self.remote_source(replica).await?;
        if name.as_os_str().is_empty() {
            path.push(".");
        }
        Ok(replica
            .engine
            .download_archive(&replica.container.name, &path.to_string_lossy()))
    }

    /// Copies a file or folder of a container to this machine.
    pub async fn download(&self, replica: &Replica) -> Result<(), EngineError> {
        let source = self.remote_source(replica).await?;
        let named = self.directory.join(self.destination);
        let (path, existing) = match named.canonicalize() {
            Ok(path) if path.is_dir() => (path, PathState::Folder),
            Ok(path) if path.is_file() => (path, PathState::File),
            Ok(_) => return Err(self.failure(replica, "the destination is neither a folder nor a regular file")),
            Err(_) if named.is_symlink() => return Err(self.failure(replica, "the destination is a dangling link")),
            Err(_) => (named, PathState::Nothing),
        };
        let placed = source.resolve_target(self.destination, &path, existing);
        let (folder, name) = placed.map_err(|reason| self.failure(replica, reason))?;
        let target = unpack::CopyTarget {
            top: source.path.file_name().unwrap_or_default().into(),
            root: folder.join(name),
            may_be_link: existing == PathState::Folder,
            owners: self.owners,
        };
        let mut archive = replica
            .engine
            .download_archive(&replica.container.name, &source.path.to_string_lossy());
        let (sender, queue) = mpsc::channel(QUEUE);
        let download = io::Read::chain(
            ChunkReader {
                queue,
                rest: Bytes::new(),
            },
            unpack::Truncated,
        );
        let unpacking = tokio::task::spawn_blocking(move || target.unpack(download));
        while let Some(chunk) = archive.next().await {
            if sender.send(chunk?).await.is_err() {
                break;
            }
        }
        drop(sender);
        self.finish(replica, unpacking).await
    }

    async fn remote_source(&self, replica: &Replica) -> Result<CopySource, EngineError> {
        let names_folder = cp_paths::names_folder(self.source);
        match examine(replica, self.source, self.follow_link || names_folder).await? {
            (_, PathState::Nothing) => Err(self.failure(replica, "the source does not exist")),
            (_, PathState::File) if names_folder => Err(self.failure(replica, "the source is not a folder")),
            (path, existing) => Ok(CopySource::new(self.source, path, existing == PathState::Folder)),
        }
    }

    /// Waits for the work on the disk, and warns about the files that it has skipped.
    async fn finish(
        &self,
        replica: &Replica,
        work: JoinHandle<Result<Vec<PathBuf>, impl ToString>>,
    ) -> Result<(), EngineError> {
        let skipped = work.await.map_err(|error| self.failure(replica, &error.to_string()))?;
        for path in skipped.map_err(|error| self.failure(replica, &error.to_string()))? {
            self.operator.events.warn(format!(
                "{} is not copied: it is a device, socket or pipe",
                path.display()
            ));
        }
        Ok(())
    }

    fn failure(&self, replica: &Replica, reason: &str) -> EngineError {
        EngineError::Call {
            engine: replica.container.host.clone(),
            action: format!(
                "copy `{}` to `{}` for container `{}`",
                self.source, self.destination, replica.container.name
            ),
            status: None,
            message: reason.to_owned(),
        }
    }
}

/// Sends `source` under this name, and returns the special files that it has skipped. With an empty
/// name, sends the content of a folder.
fn pack(source: &Path, name: &Path, writer: ChunkWriter) -> Result<Vec<PathBuf>, Unreadable> {
    let (mut packer, mut skipped) = (Packer::new(writer), Vec::new());
    let walked = walk(source, name, &mut |entry| {
        if !entry.name.as_os_str().is_empty() && !packer.add(entry, None)? {
            skipped.push(entry.path.to_owned());
        }
        Ok(true)
    });
    match walked.and_then(|()| packer.finish().map_err(Unreadable::at(source))) {
        // The upload reports why the engine stopped reading.
        Err(error) if error.cause.kind() != io::ErrorKind::BrokenPipe => Err(error),
        _ => Ok(skipped),
    }
}

/// Returns the absolute path in a container, and the kind of file at that path.
async fn examine(replica: &Replica, path: &str, follow_link: bool) -> Result<(PathBuf, PathState), EngineError> {
    let Replica { container, engine } = replica;
    let mut path = cp_paths::in_container(path);
    let mut kind = engine.path_kind(&container.name, &path.to_string_lossy()).await?;
    if follow_link && let Some(PathKind::Link(target)) = &kind {
        path = cp_paths::in_container(target);
        kind = engine.path_kind(&container.name, &path.to_string_lossy()).await?;
    }
    let existing = match kind {
        None => PathState::Nothing,
        Some(PathKind::Folder) => PathState::Folder,
        Some(PathKind::File | PathKind::Link(_)) => PathState::File,
    };
    Ok((path, existing))
}
