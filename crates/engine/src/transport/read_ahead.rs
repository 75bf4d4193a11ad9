//! Sends the first reads of a command all at once, before the command asks for them.
//!
//! A command reads in rounds: it finds a manager, lists objects, and inspects what it has listed.
//! Each round costs a round trip. The same command on an unchanged pool makes the same requests, so
//! the requests of its last run are a good guess.
//!
//! Only requests are remembered, never answers. An early answer is used at most once, only for the
//! same request, only while it is fresh, and not after any engine has been sent a change.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Method, Request, Response};
use hyper::body::Incoming;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::connection::Engine;
use super::http_client::{Body, SendError};
use super::request::{ORIGIN, empty_body};

/// An answer that has waited longer than this is dropped. It is shorter than the pauses of loops
/// that wait for a cluster.
const FRESH: Duration = Duration::from_millis(400);
/// Maximum number of requests for one engine. Each needs its own connection.
const MOST: usize = 32;
/// The number of lines with which the reading of a router's samples begins. Other logs may be long.
pub(crate) const FIRST_TAIL: u64 = 512;

/// Paths with their queries, by the name of the engine.
pub type Reads = BTreeMap<String, Vec<String>>;

/// The first reads of one command. Clones share them. The default does nothing.
#[derive(Debug, Clone, Default)]
pub struct ReadAhead(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    sent: Vec<EarlyRead>,
    asked: Reads,
}

#[derive(Debug, Default)]
enum Phase {
    Expecting(Reads),
    Reading,
    #[default]
    Ended,
}

/// A request that was sent before the command asked for it. Dropping it cancels the request.
#[derive(Debug)]
pub(super) struct EarlyRead {
    engine: String,
    target: String,
    answer: JoinHandle<(Instant, Result<Response<Incoming>, SendError>)>,
}

impl ReadAhead {
    /// Prepares for a command whose last run made these requests.
    pub fn expecting(reads: Reads) -> ReadAhead {
        ReadAhead(Arc::new(Mutex::new(State {
            phase: Phase::Expecting(reads),
            ..State::default()
        })))
    }

    /// Sends the expected requests to newly created engines. A second call ends the reading ahead,
    /// because a command that connects again has found something unexpected.
    pub fn start<'a>(&self, engines: impl IntoIterator<Item = &'a Engine>) {
        let mut state = self.state();
        let Phase::Expecting(mut expected) = std::mem::take(&mut state.phase) else {
            return state.sent.clear();
        };
        state.phase = Phase::Reading;
        for engine in engines {
            let client = engine.route.own();
            client.read_ahead_with(self);
            let targets = expected.remove(&engine.name).unwrap_or_default();
            for target in targets.into_iter().take(MOST) {
                let request = Request::get(format!("{ORIGIN}{target}")).body(empty_body());
                let Some(request) = request.ok().filter(is_short_read) else {
                    continue;
                };
                let answer = client.send_now(request);
                let answer = tokio::spawn(async move {
                    let answer = answer.await;
                    (Instant::now(), answer)
                });
                let engine = engine.name.clone();
                state.sent.push(EarlyRead { engine, target, answer });
            }
        }
    }

    /// Drops all early answers. Returns the requests that the command has made until the first end.
    pub fn end(&self) -> Reads {
        let mut state = self.state();
        state.end();
        state.asked.clone()
    }

    /// Notes a request, and returns the same one if it was sent already.
    pub(super) fn take(&self, engine: &str, request: &Request<Body>) -> Option<EarlyRead> {
        let mut state = self.state();
        if request.method() != Method::GET {
            state.end();
        }
        if !matches!(state.phase, Phase::Reading) || !is_short_read(request) {
            return None;
        }
        let target = request.uri().path_and_query()?.as_str();
        let asked = state.asked.entry(engine.to_owned()).or_default();
        if asked.len() < MOST {
            asked.push(target.to_owned());
            // The order of concurrent requests differs from run to run.
            asked.sort();
        }
        let is_same = |sent: &EarlyRead| sent.engine == engine && sent.target == target;
        let position = state.sent.iter().position(is_same)?;
        Some(state.sent.remove(position))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn end(&mut self) {
        self.phase = Phase::Ended;
        self.sent.clear();
    }
}

impl EarlyRead {
    /// Waits for the answer. `None` if it is too old.
    pub(super) async fn answer(mut self) -> Option<Result<Response<Incoming>, SendError>> {
        let (arrived, answer) = (&mut self.answer).await.ok()?;
        (arrived.elapsed() <= FRESH).then_some(answer)
    }
}

impl Drop for EarlyRead {
    fn drop(&mut self) {
        self.answer.abort();
    }
}

/// Returns whether a request lists or inspects objects. Other reads are streams, or ask a registry.
fn is_short_read(request: &Request<Body>) -> bool {
    let parts: Vec<&str> = request.uri().path().split('/').skip(1).collect();
    if let ["containers", _, "logs"] = parts[..] {
        return request
            .uri()
            .query()
            .is_some_and(|own| own.ends_with(&format!("tail={FIRST_TAIL}")) && !own.contains("follow"));
    }
    matches!(
        parts[..],
        ["info" | "swarm" | "version"]
            | ["configs" | "networks" | "nodes" | "secrets" | "services" | "tasks" | "volumes"]
            | ["configs" | "networks" | "nodes" | "secrets" | "services", _]
            | ["containers" | "images", "json"]
            | ["containers" | "images", _, "json"]
    )
}
