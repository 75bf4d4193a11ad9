//! Copies images from one engine to others, without a registry and without a temporary file.
//!
//! The export is read only once for all targets. Each target has a short queue. While a queue is
//! full, reading pauses, so the slowest target sets the pace and memory use stays limited. A target
//! that accepts no data for two minutes is dropped, so that it does not block the others forever.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use bollard::query_parameters::ImportImageOptions;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream;
use tokio::sync::mpsc;

use crate::api::image_name::ImageName;
use crate::error::EngineError;
use crate::models;
use crate::transport::connection::Engine;

/// Maximum number of queued chunks for one target. A chunk has about 100 KiB, which is what hyper
/// reads at a time.
const QUEUE: usize = 16;
/// Maximum time without progress. Unpacking a large layer may block a target for a while.
const STALL_LIMIT: Duration = Duration::from_secs(120);
/// Minimum time between two progress reports. A large image has tens of thousands of chunks.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for a load. The engine responds only after it has received the whole image.
const LOAD_TIMEOUT: Duration = Duration::from_secs(4 * 3600);

/// The result for each target: the image's id there, or the error.
pub type TransferResults = BTreeMap<String, Result<String, EngineError>>;

/// Copies `image` from one engine to several others at the same time. Skips targets that already
/// have it. Calls `progress` with each target's name and number of received bytes, a few times a
/// second and at the end.
///
/// A target that fails does not stop the others. The result contains its error.
///
/// # Errors
///
/// The image does not exist on `from`, or `from` does not answer.
pub async fn transfer(
    from: &Engine,
    to: &[Engine],
    image: &ImageName,
    progress: impl Fn(&str, u64) + Sync,
) -> Result<TransferResults, EngineError> {
    let original = &from.inspect_image(image.as_str()).await?;
    let presence = join_all(to.iter().map(|target| async move {
        let outcome = present(target, image, original).await;
        (target, outcome)
    }))
    .await;
    let mut transferred = TransferResults::new();
    let mut targets = Vec::new();
    for (target, outcome) in presence {
        match outcome {
            Ok(None) => targets.push(target),
            Ok(Some(id)) => {
                transferred.insert(target.name.clone(), Ok(id));
            }
            Err(error) => {
                transferred.insert(target.name.clone(), Err(error));
            }
        }
    }
    if !targets.is_empty() {
        let loaded = fan_out(from, &targets, image, original, &progress).await;
        transferred.extend(loaded);
    }
    Ok(transferred)
}

async fn fan_out(
    from: &Engine,
    targets: &[&Engine],
    image: &ImageName,
    original: &models::ImageInspect,
    progress: &(impl Fn(&str, u64) + Sync),
) -> TransferResults {
    let (queues, loads): (Vec<_>, Vec<_>) = targets
        .iter()
        .map(|target| {
            let (sender, receiver) = mpsc::channel(QUEUE);
            (sender, load(target, image, original, receiver))
        })
        .unzip();
    let reading = read_once(from, targets, queues, image, progress);
    let (read, loaded) = tokio::join!(reading, join_all(loads));
    targets
        .iter()
        .zip(loaded)
        .map(|(target, outcome)| {
            let outcome = match (outcome, &read.source) {
                (Err(_), Some(reason)) => Err(EngineError::Image {
                    engine: from.name.clone(),
                    image: image.to_string(),
                    reason: format!("exporting it for {} failed: {reason}", target.name),
                }),
                (Err(_), None) if read.stalled.contains(&target.name) => Err(EngineError::Image {
                    engine: target.name.clone(),
                    image: image.to_string(),
                    reason: format!("the transfer made no progress for {} s", STALL_LIMIT.as_secs()),
                }),
                (outcome, _) => outcome,
            };
            (target.name.clone(), outcome)
        })
        .collect()
}

struct ReadOutcome {
    /// Why the export failed.
    source: Option<String>,
    stalled: Vec<String>,
}

type ChunkQueue = mpsc::Sender<Result<Bytes, io::Error>>;

async fn read_once(
    from: &Engine,
    targets: &[&Engine],
    queues: Vec<ChunkQueue>,
    image: &ImageName,
    progress: &(impl Fn(&str, u64) + Sync),
) -> ReadOutcome {
    let mut outcome = ReadOutcome {
        source: None,
        stalled: Vec::new(),
    };
    let mut open: Vec<(&str, ChunkQueue)> = targets.iter().map(|target| target.name.as_str()).zip(queues).collect();
    let long_running = from.with_timeout(LOAD_TIMEOUT);
    let name = image.reference();
    let mut export = Box::pin(long_running.docker.export_image(&name));
    let mut sent = 0;
    let mut last_report: Option<Instant> = None;
    while let Some(chunk) = export.next().await {
        let chunk = match chunk {
            Ok(chunk) => chunk,
            Err(error) => {
                let reason = crate::error::cause_chain(&error);
                // An error in the body makes the target's engine discard the received data.
                let broken = open
                    .iter()
                    .map(|(_, queue)| queue.send(Err(io::Error::other(reason.clone()))));
                let _ = tokio::time::timeout(STALL_LIMIT, join_all(broken)).await;
                outcome.source = Some(reason);
                return outcome;
            }
        };
        sent += chunk.len() as u64;
        let delivered = join_all(open.into_iter().map(|(name, queue)| {
            let chunk = chunk.clone();
            async move {
                match tokio::time::timeout(STALL_LIMIT, queue.send(Ok(chunk))).await {
                    Ok(Ok(())) => Delivery::Taken(name, queue),
                    // The target has failed. Its load returns the reason.
                    Ok(Err(_)) => Delivery::Closed,
                    Err(_) => Delivery::Stalled(name),
                }
            }
        }))
        .await;
        open = Vec::new();
        let due = last_report.is_none_or(|last_report| last_report.elapsed() >= PROGRESS_INTERVAL);
        if due {
            last_report = Some(Instant::now());
        }
        for delivery in delivered {
            match delivery {
                Delivery::Taken(name, queue) => {
                    if due {
                        progress(name, sent);
                    }
                    open.push((name, queue));
                }
                Delivery::Closed => {}
                Delivery::Stalled(name) => outcome.stalled.push(name.to_owned()),
            }
        }
        if open.is_empty() {
            break;
        }
    }
    for (name, _) in &open {
        progress(name, sent);
    }
    outcome
}

enum Delivery<'a> {
    Taken(&'a str, ChunkQueue),
    Closed,
    Stalled(&'a str),
}

async fn load(
    target: &Engine,
    image: &ImageName,
    original: &models::ImageInspect,
    queue: mpsc::Receiver<Result<Bytes, io::Error>>,
) -> Result<String, EngineError> {
    let cannot = |reason: String| EngineError::Image {
        engine: target.name.clone(),
        image: image.to_string(),
        reason,
    };
    let archive = stream::unfold(queue, |mut queue| async move {
        queue.recv().await.map(|chunk| (chunk, queue))
    });
    let options = ImportImageOptions {
        quiet: true,
        ..ImportImageOptions::default()
    };
    let long_running = target.with_timeout(LOAD_TIMEOUT);
    let mut responses = long_running.docker.import_image_stream(options, archive, None);
    while let Some(response) = responses.next().await {
        response.map_err(|error| match target.failed("load")(error) {
            EngineError::Call { message, .. } => cannot(message),
            other => other,
        })?;
    }
    present(target, image, original)
        .await?
        .ok_or_else(|| cannot("it was loaded, but the engine does not have it under its name or id".into()))
}

/// Returns the image's id on `target` if the same image exists there. Adds the name if it is
/// missing.
///
/// Engines with the containerd image store use another digest as the id. Images with equal layers,
/// configuration and creation time therefore count as the same.
async fn present(
    target: &Engine,
    image: &ImageName,
    original: &models::ImageInspect,
) -> Result<Option<String>, EngineError> {
    let found = |name: String| async move {
        match target.inspect_image(&name).await {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    };
    if let Some(named) = found(image.reference()).await?
        && same_image(&named, original)
    {
        return Ok(named.id);
    }
    let Some(id) = original.id.clone() else {
        return Ok(None);
    };
    let Some(unnamed) = found(id.clone()).await? else {
        return Ok(None);
    };
    if !image.is_id() && !image.has_digest() {
        target.tag(&id, image).await?;
    }
    Ok(unnamed.id)
}

fn same_image(one: &models::ImageInspect, other: &models::ImageInspect) -> bool {
    let layers = |image: &models::ImageInspect| image.root_fs.as_ref().and_then(|root| root.layers.clone());
    one.id == other.id
        || (layers(one).is_some()
            && layers(one) == layers(other)
            && one.config == other.config
            && one.created == other.created)
}
