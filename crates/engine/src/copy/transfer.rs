//! Copies images from one engine to others, without a registry and without a temporary file.
//!
//! Each target gets only the layers that it lacks. The image is read once for all targets, through
//! short queues, so memory use stays limited. Only the targets that fail are tried again, in a way
//! that avoids the cause.

mod archive;
mod direct;
mod layer_store;
mod layers;
mod link;
mod relay;
mod source;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::api::image_name::ImageName;
use crate::error::{EngineError, cause_chain};
use crate::models;
use crate::transport::connection::Engine;
use layers::SharedLayers;
use link::Route;
pub use relay::BlockedRecord;
use relay::{Relay, RelayNetwork};

/// Maximum number of chunks in one queue. A chunk has at most 64 KiB.
const QUEUE: usize = 16;
/// Maximum time without progress. Unpacking a large layer may block a target for a while.
const STALL_LIMIT: Duration = Duration::from_secs(120);
/// Minimum time between two progress reports. A large image has tens of thousands of chunks.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of attempts for one target.
const ATTEMPTS: usize = 3;
/// The pause before a target that lost its connection is tried again.
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

/// The result for each target: the image's id there, or the error.
pub type TransferResults = BTreeMap<String, Result<String, EngineError>>;

/// An archive in parts. An error ends it, and makes the target discard what it has received.
type Chunks = mpsc::Receiver<io::Result<Bytes>>;

/// How [`transfer_with`] may send an image.
#[derive(Debug, Clone, Default)]
pub struct TransferOptions {
    /// A manager of the targets' cluster. With it, the targets pass the image on to each other,
    /// unless it is tiny or sending it to each is clearly faster.
    pub relay: Option<Engine>,
    /// Where to remember that the targets cannot reach each other outside of overlay networks.
    pub blocked: Option<BlockedRecord>,
    /// Ends the transfer early. The relay is still removed from the hosts.
    pub interrupt: CancellationToken,
}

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
    transfer_with(from, to, image, &TransferOptions::default(), progress).await
}

/// Does the same as [`transfer`], with options.
pub async fn transfer_with(
    from: &Engine,
    to: &[Engine],
    image: &ImageName,
    options: &TransferOptions,
    progress: impl Fn(&str, u64) + Sync,
) -> Result<TransferResults, EngineError> {
    let transfer = Transfer::new(from, image, options, &progress).await?;
    Ok(Box::pin(transfer.run(to)).await)
}

/// Returns about how many bytes the layers have that a transfer would send to `to`.
pub async fn missing_bytes(from: &Engine, to: &Engine, image: &ImageName) -> Result<u64, EngineError> {
    let options = TransferOptions::default();
    let transfer = Transfer::new(from, image, &options, &|_, _| ()).await?;
    Ok(transfer.missing_bytes(transfer.ask_for_layers(to).await?))
}

/// Returns whether two engines have the same kind of image store. Otherwise they know each image by
/// different ids.
pub async fn has_same_store(one: &Engine, other: &Engine) -> Result<bool, EngineError> {
    let (one, other) = tokio::try_join!(one.uses_containerd_store(), other.uses_containerd_store())?;
    Ok(one == other)
}

/// One call of [`transfer_with`].
struct Transfer<'a> {
    from: &'a Engine,
    image: &'a ImageName,
    /// The image as `from` describes it.
    original: models::ImageInspect,
    options: &'a TransferOptions,
    progress: &'a (dyn Fn(&str, u64) + Sync),
    /// The bytes of each target in all attempts, and the time of its last report.
    received: Mutex<BTreeMap<String, (u64, Instant)>>,
}

/// An engine that is not known to have the image.
#[derive(Clone, Copy)]
struct Target<'a> {
    engine: &'a Engine,
    /// It could not use an archive without some layers.
    needs_all_layers: bool,
    may_relay: bool,
}

/// Targets that get the same archive.
struct Group<'a> {
    targets: Vec<Target<'a>>,
    shared: SharedLayers,
    route: Route,
}

/// Why an attempt failed for one target.
#[derive(Debug, Clone)]
enum Failure {
    /// The engine refused the archive.
    Refused(String),
    /// The connection ended.
    Lost(String),
    Relay(String),
    /// Another attempt would not help.
    Final(String),
}

impl Failure {
    fn reason(self) -> String {
        match self {
            Failure::Refused(reason) | Failure::Lost(reason) | Failure::Relay(reason) | Failure::Final(reason) => {
                reason
            }
        }
    }

    /// Returns the target for the next attempt, or `None` if there should be none.
    fn next<'a>(&self, mut target: Target<'a>, was_partial: bool) -> Option<Target<'a>> {
        match self {
            Failure::Refused(reason) if was_partial && !reason.contains("no space left") => {
                target.needs_all_layers = true;
            }
            Failure::Refused(_) | Failure::Final(_) => return None,
            Failure::Relay(_) => target.may_relay = false,
            Failure::Lost(_) => {}
        }
        Some(target)
    }
}

impl<'a> Transfer<'a> {
    async fn new(
        from: &'a Engine,
        image: &'a ImageName,
        options: &'a TransferOptions,
        progress: &'a (dyn Fn(&str, u64) + Sync),
    ) -> Result<Self, EngineError> {
        Ok(Transfer {
            from,
            image,
            original: from.inspect_image(image.as_str()).await?,
            options,
            progress,
            received: Mutex::default(),
        })
    }

    async fn run(&self, to: &'a [Engine]) -> TransferResults {
        let target = |engine| Target {
            engine,
            needs_all_layers: false,
            may_relay: self.options.relay.is_some(),
        };
        let mut pending: Vec<Target> = to.iter().map(target).collect();
        let mut results = TransferResults::new();
        for attempt in 1..=ATTEMPTS {
            let surveyed = self.groups(std::mem::take(&mut pending), &mut results);
            let groups = self.options.interrupt.run_until_cancelled(surveyed).await;
            let groups = groups.unwrap_or_default();
            if groups.is_empty() {
                break;
            }
            let mut was_lost = false;
            for (group, outcomes) in groups.iter().zip(self.send(&groups).await) {
                for (target, outcome) in group.targets.iter().zip(outcomes) {
                    let name = &target.engine.name;
                    let outcome = outcome.map_err(|failure| {
                        tracing::debug!(host = %name, attempt, ?failure, "image did not arrive");
                        was_lost |= matches!(failure, Failure::Lost(_));
                        pending.extend(failure.next(*target, group.shared.count > 0));
                        self.error(name, failure.reason())
                    });
                    results.insert(name.clone(), outcome);
                }
            }
            if was_lost && attempt < ATTEMPTS {
                tokio::time::sleep(RECONNECT_PAUSE).await;
            }
        }
        for engine in to {
            let interrupted = || Err(self.error(&engine.name, interrupted().reason()));
            results.entry(engine.name.clone()).or_insert_with(interrupted);
        }
        results
    }

    /// Groups the targets by the layers that they have. Targets that have the image or do not
    /// answer get their result instead.
    async fn groups(&self, targets: Vec<Target<'a>>, results: &mut TransferResults) -> Vec<Group<'a>> {
        let survey = async |target: Target<'a>| {
            // Such a target may have the image under its name, but without all layers.
            if target.needs_all_layers {
                return Ok(SharedLayers::default());
            }
            match self.present(target.engine).await {
                Ok(None) => match self.check_id_stays(target.engine).await {
                    Ok(()) => Ok(self.shared_layers(target.engine).await),
                    Err(error) => Err(Err(error)),
                },
                Ok(Some(id)) => Err(Ok(id)),
                Err(error) => Err(Err(error)),
            }
        };
        let surveyed = join_all(targets.iter().copied().map(survey)).await;
        let mut by_layers: BTreeMap<SharedLayers, Vec<Target>> = BTreeMap::new();
        for (target, surveyed) in targets.into_iter().zip(surveyed) {
            match surveyed {
                Ok(shared) => by_layers.entry(shared).or_default().push(target),
                Err(result) => drop(results.insert(target.engine.name.clone(), result)),
            }
        }
        let networks: &[_] = match self.options.blocked.as_ref().is_some_and(BlockedRecord::is_recent) {
            true => &[RelayNetwork::Overlay],
            false => &[RelayNetwork::OfHosts, RelayNetwork::Overlay],
        };
        let mut groups = Vec::new();
        for (shared, mut targets) in by_layers {
            let bytes = self.missing_bytes(shared);
            let route = link::choose_route(&mut targets, bytes, networks).await;
            let hosts: Vec<&str> = targets.iter().map(|target| target.engine.name.as_str()).collect();
            tracing::debug!(image = %self.image, ?hosts, layers_present = shared.count, bytes, ?route, "sending image");
            groups.push(Group { targets, shared, route });
        }
        groups
    }

    /// Fails for an image that only its id names, if it would get another id on `target`.
    async fn check_id_stays(&self, target: &Engine) -> Result<(), EngineError> {
        if self.image.is_id() && !has_same_store(self.from, target).await? {
            return Err(EngineError::other_store(&target.name, self.image));
        }
        Ok(())
    }

    /// Makes one attempt. Returns the image's id or the failure, for each target of each group.
    async fn send(&self, groups: &[Group<'a>]) -> Vec<Vec<Result<String, Failure>>> {
        let (queues, deliveries): (Vec<_>, Vec<_>) = groups
            .iter()
            .map(|group| {
                let (queue, chunks) = mpsc::channel(QUEUE);
                (queue, self.deliver(group, chunks))
            })
            .unzip();
        let reading = self.options.interrupt.run_until_cancelled(self.read(groups, queues));
        let (read, mut outcomes) = tokio::join!(reading, join_all(deliveries));
        let cause = match read {
            None => interrupted(),
            Some(Err(reason)) => Failure::Final(format!("{} cannot export it: {reason}", self.from.name)),
            Some(Ok(())) => return outcomes,
        };
        for outcome in outcomes.iter_mut().flatten().filter(|outcome| outcome.is_err()) {
            *outcome = Err(cause.clone());
        }
        outcomes
    }

    async fn deliver(&self, group: &Group<'a>, chunks: Chunks) -> Vec<Result<String, Failure>> {
        let engines: Vec<&Engine> = group.targets.iter().map(|target| target.engine).collect();
        let mut relay = None;
        let work = async {
            let started = self.start_relay(&group.route, &engines, &mut relay).await;
            let loaded = match started {
                Some(relay) => {
                    let count = |bytes| engines.iter().for_each(|engine| self.count(engine, bytes));
                    vec![relay.load(chunks, count).await.map_err(Failure::Relay); engines.len()]
                }
                None => direct::load(&engines, chunks, |engine, bytes| self.count(engine, bytes)).await,
            };
            let verified = engines.iter().zip(loaded).map(async |(engine, loaded)| {
                self.count(engine, 0);
                loaded?;
                self.verify(engine, group.shared).await
            });
            join_all(verified).await
        };
        let outcomes = self.options.interrupt.run_until_cancelled(work).await;
        if let Some(relay) = &mut relay {
            relay.remove().await;
        }
        outcomes.unwrap_or_else(|| vec![Err(interrupted()); engines.len()])
    }

    /// Starts a relay on the first network of the route that works. Keeps it in `relay`, so that the
    /// caller can remove it after an interruption.
    async fn start_relay<'r, 'e>(
        &'e self,
        route: &Route,
        engines: &'e [&'e Engine],
        relay: &'r mut Option<Relay<'e>>,
    ) -> Option<&'r mut Relay<'e>> {
        let manager = self.options.relay.as_ref()?;
        for &network in &route.relays {
            let Err(reason) = relay.insert(Relay::new(manager, engines, network)).start().await else {
                return relay.as_mut();
            };
            tracing::debug!(?network, reason, "the relay does not start");
            if let (RelayNetwork::OfHosts, Some(blocked)) = (network, &self.options.blocked) {
                blocked.write(&reason);
            }
            relay.as_mut()?.remove().await;
            *relay = None;
        }
        None
    }

    /// Returns the id of the image that a target has loaded.
    async fn verify(&self, target: &Engine, shared: SharedLayers) -> Result<String, Failure> {
        let lost = |error: EngineError| Failure::Lost(cause_chain(&error));
        let Some(id) = self.present(target).await.map_err(lost)? else {
            let reason = "it was loaded, but the engine does not have it under its name or id";
            return Err(Failure::Refused(reason.into()));
        };
        if shared.in_containerd && !target.has_all_content(&id).await.map_err(lost)? {
            return Err(Failure::Refused("the engine lacks the content of a layer".into()));
        }
        Ok(id)
    }

    /// Adds to the bytes of a target, and reports them if a report is due or `bytes` is 0.
    fn count(&self, target: &Engine, bytes: u64) {
        let mut received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        let is_first = !received.contains_key(&target.name);
        let (total, reported) = received.entry(target.name.clone()).or_insert((0, Instant::now()));
        *total += bytes;
        if is_first || bytes == 0 || reported.elapsed() >= PROGRESS_INTERVAL {
            *reported = Instant::now();
            (self.progress)(&target.name, *total);
        }
    }

    fn error(&self, target: &str, reason: String) -> EngineError {
        EngineError::Copy {
            engine: target.to_owned(),
            image: self.image.to_string(),
            reason,
        }
    }
}

fn interrupted() -> Failure {
    Failure::Final("the command was interrupted".into())
}

fn stalled() -> String {
    format!("the transfer made no progress for {} s", STALL_LIMIT.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Endpoint;

    #[test]
    fn next_attempt_avoids_the_cause_of_the_failure() {
        let engine = Engine::new("one", &Endpoint::Unix { socket: "s".into() }).unwrap();
        let next = |failure: Failure, was_partial| {
            let target = Target {
                engine: &engine,
                needs_all_layers: false,
                may_relay: true,
            };
            let next = failure.next(target, was_partial);
            next.map(|target| (target.needs_all_layers, target.may_relay))
        };
        let refused = || Failure::Refused("layer not found".into());
        assert_eq!(next(refused(), true), Some((true, true)));
        assert_eq!(next(refused(), false), None);
        let full = Failure::Refused("write layer.tar: no space left on device".into());
        assert_eq!(next(full, true), None);
        assert_eq!(next(Failure::Relay(String::new()), true), Some((false, false)));
        assert_eq!(next(Failure::Lost(String::new()), true), Some((false, true)));
        assert_eq!(next(interrupted(), true), None);
    }
}
