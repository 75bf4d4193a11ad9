//! Passes bytes between a blocking thread and a request.

use std::io::{self, Read, Write};

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::Unreadable;

/// The number of bytes that are sent at a time.
pub const CHUNK: usize = 128 * 1024;
/// The number of chunks that may wait between the disk and a connection.
const QUEUE: usize = 8;

/// The body of a request.
pub type ChunkReceiver = mpsc::Receiver<io::Result<Bytes>>;

/// Runs `pack` in a separate thread, and returns the chunks that it writes. They end with an error
/// if it fails. Without the receiver, it fails with [`io::ErrorKind::BrokenPipe`].
pub fn in_background<T: Send + 'static>(
    pack: impl FnOnce(ChunkWriter) -> Result<T, Unreadable> + Send + 'static,
) -> (ChunkReceiver, JoinHandle<Result<T, Unreadable>>) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    let packing = tokio::task::spawn_blocking(move || {
        pack(ChunkWriter(sender.clone())).inspect_err(|error| {
            let _ = sender.blocking_send(Err(io::Error::other(error.to_string())));
        })
    });
    (receiver, packing)
}

/// Writes chunks to a queue, and blocks while it is full.
pub struct ChunkWriter(pub mpsc::Sender<io::Result<Bytes>>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // An unused encoder writes its trailer when an interrupted task drops it, and a task must not block.
        let is_sent = match self.0.try_send(Ok(Bytes::copy_from_slice(bytes))) {
            Err(mpsc::error::TrySendError::Full(chunk)) => self.0.blocking_send(chunk).is_ok(),
            outcome => outcome.is_ok(),
        };
        is_sent
            .then_some(bytes.len())
            .ok_or_else(|| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads the chunks of a queue, and blocks while it is empty.
pub struct ChunkReader {
    /// The chunks after `rest`.
    pub queue: mpsc::Receiver<Bytes>,
    /// The unread part of the current chunk.
    pub rest: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            match self.queue.blocking_recv() {
                Some(chunk) => self.rest = chunk,
                None => return Ok(0),
            }
        }
        let taken = self.rest.split_to(buffer.len().min(self.rest.len()));
        buffer[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn task_can_drop_an_unused_encoder() {
        let (sender, mut queue) = mpsc::channel(1);
        drop(flate2::write::GzEncoder::new(
            io::BufWriter::new(ChunkWriter(sender)),
            Default::default(),
        ));
        assert!(queue.recv().await.is_some());
    }
}
