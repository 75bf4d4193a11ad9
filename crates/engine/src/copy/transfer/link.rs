//! Measures the link to the targets, and decides whether to compress and whether to use a relay.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use http_body_util::{Either, Full};

use super::Target;
use crate::api::host_paths::NO_IMAGE;
use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

/// Below this size, compression takes less time than a measurement, and a relay rarely helps.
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
const RELAY_SPEED: f64 = 50e6;
/// Seconds to start and remove a relay.
const RELAY_SETUP: f64 = 5.0;

/// How an archive gets to its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Route {
    pub compresses: bool,
    /// The first target passes the archive on to the next.
    pub relays: bool,
}

/// Chooses the route for an archive of about `bytes`. Moves the target with the fastest link to the
/// front.
pub(super) async fn choose_route(targets: &mut [Target<'_>], bytes: u64) -> Route {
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
        return Route {
            compresses: true,
            relays: false,
        };
    }
    targets.swap(0, fastest);
    tracing::debug!(host = %targets[0].engine.name, bytes_per_second = speed as u64, "measured the link");
    let may_relay = targets.iter().all(|target| target.may_relay);
    route(bytes as f64, speed, targets.len(), may_relay)
}

/// Assumes that all targets share one link with `speed` bytes per second.
fn route(bytes: f64, speed: f64, targets: usize, may_relay: bool) -> Route {
    let to_each = bytes * targets as f64 / speed;
    let relayed = RELAY_SETUP + bytes / speed.min(RELAY_SPEED);
    let relays = may_relay && relayed < to_each;
    let streams = if relays { 1 } else { targets };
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
        let choice = |megabytes: f64, megabits: f64, targets, may_relay| {
            let route = route(megabytes * 1e6, megabits * 1e6 / 8.0, targets, may_relay);
            (route.compresses, route.relays)
        };
        assert_eq!(choice(500.0, 50.0, 3, true), (true, true));
        assert_eq!(choice(500.0, 50.0, 3, false), (true, false));
        assert_eq!(choice(500.0, 50.0, 1, true), (true, false));
        assert_eq!(choice(5.0, 50.0, 3, true), (true, false));
        assert_eq!(choice(500.0, 10_000.0, 3, true), (false, false));
        assert_eq!(choice(500.0, 1000.0, 20, true), (false, true));
    }
}
