//! Works on a file in a blocking task while the caller talks to the hosts.
//!
//! Each task handles one part and then ends. One that waited for a host would outlive an interrupted
//! command, and would stop the clock of the simulation.

use std::io;

use tokio::task::{JoinHandle, spawn_blocking};

/// The result of one blocking task.
pub(super) struct Background<T>(Option<JoinHandle<T>>);

impl<T: Send + 'static> Background<T> {
    pub(super) fn start(work: impl FnOnce() -> T + Send + 'static) -> Self {
        Background(Some(spawn_blocking(work)))
    }

    /// Waits for the result. Fails if it was taken before.
    pub(super) async fn take(&mut self) -> io::Result<T> {
        let task = self.0.take().ok_or_else(|| io::Error::other("the file is closed"))?;
        task.await.map_err(io::Error::other)
    }
}
