//! Measures the link to the targets, and decides whether to compress and whether to use a relay.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use http_body_util::{Either, Full};

use super::Target;
use super::relay::RelayNetwork;
use crate::api::host_paths::NO_IMAGE;
use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

/// Below this size, compression takes less time than a measurement.
const SMALL: u64 = 4 << 20;
/// Size of the request that measures a link.
const PROBE: usize = 512 << 10;
/// Maximum number of measurements. A busy machine makes single ones too slow.
const PROBES: usize = 3;
/// A measurement that takes this long is exact enough.
const LONG_PROBE: Duration = Duration::from_millis(500);
/// Bytes per second that one core compresses, at least.
const COMPRESSION_SPEED: f64 = 40e6;
/// Bytes per second that a relay passes on, at least, on a fast network.
const RELAY_SPEED: f64 = 25e6;
/// Seconds to start and remove a relay on an overlay network.
const OVERLAY_SETUP: f64 = 5.0;
/// Bytes that a relay on the hosts' own network must save. It costs less than a second.
const LEAST_SAVING: f64 = 1.5e6;
/// Bytes per second that are assumed for a link that is not measured.
const USUAL_SPEED: f64 = 5e6;

/// How an archive gets to its targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Route {
    pub compresses: bool,
    /// The networks on which a relay is tried, in order. Without one, each target gets the archive.
    pub relays: Vec<RelayNetwork>,
}

/// Chooses the route for an archive of about `bytes`, with a relay on one of `networks` or without
/// one. Moves the target with the fastest link to the front.
pub(super) async fn choose_route(targets: &mut [Target<'_>], bytes: u64, networks: &[RelayNetwork]) -> Route {
    let (mut fastest, mut speed) = (0, 0.0);
    for index in (0..targets.len()).cycle().take(PROBES).filter(|_| bytes >= SMALL) {
        let Some(took) = probe(targets[index].engine).await else {
            continue;
        };
        let measured = PROBE as f64 / took.as_secs_f64().max(1e-4);
        if measured > speed {
            (fastest, speed) = (index, measured);
        }
        if took >= LONG_PROBE {
            break;
        }
    }
    if speed == 0.0 {
        speed = USUAL_SPEED;
    } else {
        targets.swap(0, fastest);
        tracing::debug!(host = %targets[0].engine.name, bytes_per_second = speed as u64, "measured the link");
    }
    let may_relay = targets.iter().all(|target| target.may_relay);
    route(
        bytes as f64,
        speed,
        targets.len(),
        if may_relay { networks } else { &[] },
    )
}

/// Assumes that all targets share one link with `speed` bytes per second.
fn route(bytes: f64, speed: f64, targets: usize, networks: &[RelayNetwork]) -> Route {
    let to_each = bytes * targets as f64 / speed;
    let relayed = bytes / speed.min(RELAY_SPEED);
    let helps = |network: &RelayNetwork| match network {
        RelayNetwork::OfHosts => bytes * (targets as f64 - 1.0) >= LEAST_SAVING && relayed < to_each,
        RelayNetwork::Overlay => OVERLAY_SETUP + relayed < to_each,
    };
    let relays: Vec<RelayNetwork> = networks.iter().copied().filter(helps).collect();
    let streams = if relays.is_empty() { targets } else { 1 };
    Route {
        compresses: speed / (streams as f64) < COMPRESSION_SPEED,
        relays,
    }
}

/// Returns the time that the engine's link needs for [`PROBE`] bytes, without its latency.
async fn probe(engine: &Engine) -> Option<Duration> {
    let latency = refused_request(engine, 0).await?;
    Some(refused_request(engine, PROBE).await?.saturating_sub(latency))
}

/// Returns the duration of a request that the engine reads completely and that changes nothing: the
/// creation of a container without an image.
async fn refused_request(engine: &Engine, padding: usize) -> Option<Duration> {
    let body = format!("{}{{\"Image\":\"{NO_IMAGE}\"}}", " ".repeat(padding));
    let body = Either::Left(Full::new(Bytes::from(body)));
    let headers = [("content-type", "application/json")];
    let (target, started) = (RequestTarget::new("/containers/create"), Instant::now());
    let answer = engine.request("measure the link", Method::POST, target, &headers, body, None);
    matches!(answer.await, Err(EngineError::Call { .. })).then(|| started.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_depends_on_size_speed_and_number_of_targets() {
        use RelayNetwork::{OfHosts, Overlay};
        let both = [OfHosts, Overlay];
        let choice = |megabytes: f64, megabits: f64, targets, networks: &[RelayNetwork]| {
            let route = route(megabytes * 1e6, megabits * 1e6 / 8.0, targets, networks);
            (route.compresses, route.relays)
        };
        assert_eq!(choice(500.0, 50.0, 3, &both), (true, both.to_vec()));
        assert_eq!(choice(500.0, 50.0, 3, &[]), (true, vec![]));
        assert_eq!(choice(500.0, 50.0, 1, &both), (true, vec![]));
        assert_eq!(choice(1.0, 50.0, 3, &both), (true, vec![OfHosts]));
        assert_eq!(choice(1.0, 50.0, 3, &[Overlay]), (true, vec![]));
        assert_eq!(choice(0.1, 50.0, 3, &both), (true, vec![]));
        assert_eq!(choice(500.0, 10_000.0, 3, &both), (false, vec![]));
        assert_eq!(choice(500.0, 1000.0, 20, &both), (false, both.to_vec()));
    }
}
