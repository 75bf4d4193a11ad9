//! Serves the Engine API over Unix sockets. [`State`] handles the calls.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::{CONNECTION, CONTENT_TYPE, UPGRADE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::call::{ApiCall, ApiResult, SimulatedResponse};
use crate::state::State;

pub(crate) type Body = UnsyncBoxBody<Bytes, io::Error>;

/// The state that all engines share.
#[derive(Debug)]
pub(crate) struct SharedState {
    state: Mutex<State>,
    /// The time of the state at an instant of the runtime's clock, which a test may pause.
    origin: (Timestamp, Instant),
    /// Wakes calls that wait.
    changed: watch::Sender<()>,
    /// The calls that have arrived: the index of the host, and text such as `GET /nodes`.
    calls: Mutex<Vec<(usize, String)>>,
}

impl SharedState {
    pub(crate) fn new(state: State, now: Timestamp) -> SharedState {
        SharedState {
            origin: (now, Instant::now()),
            state: Mutex::new(state),
            changed: watch::Sender::new(()),
            calls: Mutex::default(),
        }
    }

    pub(crate) fn calls(&self) -> MutexGuard<'_, Vec<(usize, String)>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Uses the state at the current time. If it changes, calls that wait are repeated.
    pub(crate) fn with<T>(&self, using: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.set_time(self.now());
        let before = state.changes();
        let outcome = using(&mut state);
        if state.changes() != before {
            self.changed.send_replace(());
        }
        outcome
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.origin.0 + self.origin.1.elapsed()
    }

    /// Returns the answer to a call. Repeats a call that waits after each change of the state.
    pub(crate) async fn answer(&self, host: usize, call: &ApiCall) -> ApiResult {
        loop {
            let mut changed = self.changed.subscribe();
            let next = match self.with(|state| (state.answer(host, call), state.next_change())) {
                (Ok(SimulatedResponse::Later), next) => next,
                (outcome, _) => return outcome,
            };
            let left = next.map(|next| Duration::try_from(next.duration_since(self.now())).unwrap_or_default());
            // The sender is a part of `self`, so only the time limit can fail.
            let _ = timeout(
                left.unwrap_or(Duration::MAX).max(Duration::from_millis(1)),
                changed.changed(),
            )
            .await;
        }
    }

    /// Returns the lines of the events from the number `next` on, as they happen. The stream ends
    /// when the host stops.
    pub(crate) fn follow_events(
        self: Arc<Self>,
        host: usize,
        mut call: ApiCall,
        next: u64,
    ) -> impl Stream<Item = Bytes> + Send {
        call.next_event = Some(next);
        stream::unfold((self, call), move |(shared, mut call)| async move {
            let Ok(SimulatedResponse::Events { lines, next }) = shared.answer(host, &call).await else {
                return None;
            };
            call.next_event = Some(next);
            Some((lines.into(), (shared, call)))
        })
    }
}

/// Accepts connections to the engine of a host until the task is cancelled.
pub(crate) async fn serve(listener: UnixListener, shared: Arc<SharedState>, host: usize) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let shared = Arc::clone(&shared);
        connections.spawn(async move {
            let service = service_fn(|request| respond(Arc::clone(&shared), host, request));
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            // A client may close its connection at any time.
            let _ = connection.with_upgrades().await;
        });
        while connections.try_join_next().is_some() {}
    }
}

async fn respond(
    shared: Arc<SharedState>,
    host: usize,
    mut request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    let upgrade = hyper::upgrade::on(&mut request);
    let (head, body) = request.into_parts();
    let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
    let arrived = shared.with(|state| state.changes());
    let call = ApiCall::new(head.method.as_str(), target, body, arrived);
    (shared.calls()).push((host, format!("{} /{}", call.method, call.path.join("/"))));
    let outcome = shared.answer(host, &call).await;
    if let Ok(SimulatedResponse::Attached(output)) = &outcome {
        tokio::spawn(send_output(upgrade, output.concat()));
    }
    Ok(match outcome {
        Ok(SimulatedResponse::Events { next, .. }) => {
            continued(response(outcome), shared.follow_events(host, call, next).map(Ok))
        }
        _ => response(outcome).map(boxed),
    })
}

/// Writes the output of a command to its connection, and closes it.
pub(crate) async fn send_output(upgrade: OnUpgrade, output: Vec<u8>) -> io::Result<()> {
    let connection = upgrade.await.map_err(io::Error::other)?;
    TokioIo::new(connection).write_all(&output).await
}

pub(crate) fn boxed(body: Full<Bytes>) -> Body {
    body.map_err(|never| match never {}).boxed_unsync()
}

/// Returns a response whose body continues with `rest`. An error closes the connection.
pub(crate) fn continued(
    response: Response<Full<Bytes>>,
    rest: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) -> Response<Body> {
    response.map(|first| {
        let all = boxed(first).into_data_stream().chain(rest);
        StreamBody::new(all.map_ok(Frame::data)).boxed_unsync()
    })
}

pub(crate) fn response(outcome: ApiResult) -> Response<Full<Bytes>> {
    let (status, kind, body) = match outcome {
        Ok(SimulatedResponse::Empty(status)) => (status, "text/plain", Vec::new()),
        Ok(SimulatedResponse::Json(status, value)) => (
            status,
            "application/json",
            serde_json::to_vec(&value).unwrap_or_default(),
        ),
        Ok(SimulatedResponse::Report(text)) => (200, "application/json", text.into()),
        Ok(SimulatedResponse::Stream(bytes) | SimulatedResponse::Events { lines: bytes, .. }) => {
            (200, "application/json", bytes)
        }
        Ok(SimulatedResponse::Archive { stat, archive }) => {
            let stat = STANDARD.encode(stat.to_string());
            let response = Response::builder().header("X-Docker-Container-Path-Stat", stat);
            let response = response.header(CONTENT_TYPE, "application/x-tar");
            return response.body(Full::from(archive)).unwrap_or_default();
        }
        Ok(SimulatedResponse::Attached(_)) => {
            let response = Response::builder().status(101).header(CONNECTION, "Upgrade");
            let response = response.header(UPGRADE, "tcp").body(Full::default());
            return response.unwrap_or_default();
        }
        Ok(SimulatedResponse::Later) => (500, "text/plain", Vec::new()),
        Err(refusal) => {
            let body = json!({ "message": refusal.message }).to_string();
            (refusal.status, "application/json", body.into_bytes())
        }
    };
    let response = Response::builder().status(status).header(CONTENT_TYPE, kind);
    response.body(Full::from(body)).unwrap_or_default()
}
