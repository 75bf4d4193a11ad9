//! Sends an archive to each of its targets over the Engine API.
//!
//! Each target has a short queue. While a queue is full, reading pauses, so the slowest target sets
//! the pace. A target that accepts no data for two minutes is dropped, so that it does not block
//! the others forever.

use std::io;

use futures_util::future::join_all;
use futures_util::stream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{Chunks, Failure, QUEUE, STALL_LIMIT, stalled};
use crate::error::{EngineError, cause_chain};
use crate::transport::connection::Engine;

/// Loads an archive on all targets. Calls `count` with the size of each chunk that a target takes.
pub(super) async fn load(
    targets: &[&Engine],
    mut archive: Chunks,
    count: impl Fn(&Engine, u64),
) -> Vec<Result<(), Failure>> {
    let (mut open, loads): (Vec<_>, Vec<_>) = targets
        .iter()
        .map(|target| {
            let ((queue, chunks), stall) = (mpsc::channel(QUEUE), CancellationToken::new());
            let load = stall.clone().run_until_cancelled_owned(load_one(target, chunks));
            ((*target, queue, stall), load)
        })
        .unzip();
    let distribute = async move {
        while let Some(chunk) = archive.recv().await {
            let delivered = open.iter().map(async |(target, queue, stall)| {
                let copy = chunk.as_ref().cloned().map_err(|error| io::Error::from(error.kind()));
                match tokio::time::timeout(STALL_LIMIT, queue.send(copy)).await {
                    Ok(Ok(())) => count(target, chunk.as_ref().map_or(0, |chunk| chunk.len() as u64)),
                    // The target has failed. Its load returns the reason.
                    Ok(Err(_)) => {}
                    Err(_) => stall.cancel(),
                }
            });
            join_all(delivered).await;
            open.retain(|(_, queue, stall)| !queue.is_closed() && !stall.is_cancelled());
            if open.is_empty() {
                break;
            }
        }
    };
    let ((), loaded) = tokio::join!(distribute, join_all(loads));
    let loaded = loaded.into_iter();
    loaded
        .map(|outcome| outcome.unwrap_or_else(|| Err(Failure::Final(stalled()))))
        .collect()
}

async fn load_one(target: &Engine, mut chunks: Chunks) -> Result<(), Failure> {
    let archive = stream::poll_fn(move |context| chunks.poll_recv(context));
    target
        .load_archive(archive)
        .await
        .map(drop)
        .map_err(|error| match error {
            EngineError::Call { message, .. } => Failure::Refused(message),
            other => Failure::Lost(cause_chain(&other)),
        })
}
