//! Carries the calls of a client to the engines, with their latency and their faults.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Change, Client, VirtualPool, locked};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fault::{Fault, hash};
use crate::fields::Fields;
use crate::server::{Body, boxed, continued, response, send_output};
use crate::state::State;

/// Bytes that a connection holds in each direction.
const BUFFER: usize = 256 * 1024;
/// How long the client's kernel keeps a connection whose data is not acknowledged.
const UNACKNOWLEDGED: Duration = Duration::from_secs(30);

/// A call on its way.
pub(super) struct SentCall {
    pub host: usize,
    pub call: ApiCall,
    /// Such as `POST /services/create`.
    pub text: String,
    /// See [`Change::name`].
    pub name: String,
    /// The same in each run of a seed, and different for each call.
    pub key: u64,
}

impl Client {
    pub(super) async fn connect(self, endpoint: String) -> io::Result<DuplexStream> {
        self.until_online().await?;
        let hosts = &self.pool.0.hosts;
        let is_meant = |host: &usize| endpoint.starts_with(&format!("tcp://{}:", VirtualPool::address(*host)));
        let host = (0..hosts.len()).find(is_meant).filter(|host| self.is_running(*host));
        let host = host.ok_or(io::ErrorKind::ConnectionRefused)?;
        let port = endpoint.rsplit(':').next().and_then(|port| port.parse().ok());
        let port = port.ok_or(io::ErrorKind::InvalidInput)?;
        if !VirtualPool::API_PORTS.contains(&port) {
            return self.connect_to_container(&hosts[host], port);
        }
        let (near, far) = tokio::io::duplex(BUFFER);
        tokio::spawn(async move {
            // In a task of its own, a call takes effect also if its connection is closed.
            let service = service_fn(|request| {
                let responding = tokio::spawn(self.clone().respond(host, request));
                async { responding.await.expect("the simulation does not panic") }
            });
            let mut server = http1::Builder::new();
            let connection = server
                .auto_date_header(false)
                .serve_connection(TokioIo::new(far), service);
            // Faults and clients close connections at any time.
            let _ = connection.with_upgrades().await;
        });
        Ok(near)
    }

    /// Connects to a published port, which answers any request with status 200.
    fn connect_to_container(&self, host: &str, port: u16) -> io::Result<DuplexStream> {
        if !self.pool.with(|state| state.publishes(host, port)) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let (near, mut far) = tokio::io::duplex(BUFFER);
        tokio::spawn(async move {
            far.read_u8().await?;
            far.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await
        });
        Ok(near)
    }

    /// Returns the answer to a request. An error closes the connection.
    async fn respond(self, host: usize, mut request: Request<Incoming>) -> io::Result<Response<Body>> {
        self.until_online().await?;
        let upgrade = hyper::upgrade::on(&mut request);
        let sent = self.read(host, request).await?;
        self.show(&sent, false);
        let mut random = fastrand::Rng::with_seed(sent.key);
        self.travel(&sent, &mut random).await;
        let fault = self.fault_for(&sent, &mut random);
        if fault.is_some() || !self.waits_for_container(&sent) {
            return self.answer(sent, fault, random, upgrade).await;
        }
        // An engine confirms such a call at once, and sends the exit code later as the body.
        self.travel(&sent, &mut random).await;
        self.until_online().await?;
        // A task of its own, because `travel` must not be cancelled.
        let answer = tokio::spawn(self.answer(sent, None, random, upgrade));
        let exit_code = async { Ok(answer.await??.into_body().collect().await?.to_bytes()) };
        Ok(continued(Response::default(), stream::once(exit_code)))
    }

    fn waits_for_container(&self, sent: &SentCall) -> bool {
        let waits = |state: &mut State| matches!(state.answer(sent.host, &sent.call), Ok(SimulatedResponse::Later));
        sent.text.ends_with("/wait") && self.is_running(sent.host) && self.pool.with(waits)
    }

    /// Lets a call that has reached its host take effect, and carries the answer back.
    async fn answer(
        self,
        sent: SentCall,
        fault: Option<Fault>,
        mut random: fastrand::Rng,
        upgrade: OnUpgrade,
    ) -> io::Result<Response<Body>> {
        let outcome = self.take_effect(&sent, fault, &mut random).await;
        let status = match &outcome {
            None => "no answer".to_owned(),
            Some(Ok(_)) => "ok".to_owned(),
            Some(Err(refusal)) => refusal.to_string(),
        };
        let marked = fault.map_or_else(String::new, |fault| format!(" <== {fault:?}"));
        let (client, engine, SentCall { text, name, .. }) = (&self.name, &self.pool.0.hosts[sent.host], &sent);
        (self.pool).note(format_args!("{client} > {engine} {text} {name}: {status}{marked}"));
        self.travel(&sent, &mut random).await;
        self.until_online().await?;
        // The delays between retries then depend on this answer, not on the order of earlier ones.
        fastrand::seed(sent.key);
        let outcome = outcome.ok_or(io::ErrorKind::ConnectionReset)?;
        let is_truncated = fault == Some(Fault::Truncated);
        match outcome {
            Ok(SimulatedResponse::Events { next, .. }) => {
                let (sender, mut events) = mpsc::unbounded_channel();
                // A task of its own, because `travel` must not be cancelled.
                tokio::spawn(self.send_events(sent, next, is_truncated, sender));
                let events = stream::poll_fn(move |context| events.poll_recv(context));
                Ok(continued(response(outcome), events.chain(reset())))
            }
            Ok(SimulatedResponse::Attached(ref output)) if !(is_truncated && output.is_empty()) => {
                let length = if is_truncated { output.len() / 2 } else { output.len() };
                tokio::spawn(send_output(upgrade, output[..length].concat()));
                Ok(response(outcome).map(boxed))
            }
            _ if is_truncated => truncated(response(outcome)).await,
            _ => Ok(response(outcome).map(boxed)),
        }
    }

    /// Passes events on until the client closes the stream or the connection breaks. A truncated
    /// stream ends in the middle of its second delivery, when the client already relies on it.
    async fn send_events(
        self,
        sent: SentCall,
        next: u64,
        is_truncated: bool,
        client: mpsc::UnboundedSender<io::Result<Bytes>>,
    ) {
        let mut random = fastrand::Rng::with_seed(sent.key);
        let events = Arc::clone(&self.pool.0.shared).follow_events(sent.host, sent.call.clone(), next);
        let mut events = pin!(events.take_until(client.closed()).enumerate());
        while let Some((number, mut lines)) = events.next().await {
            self.travel(&sent, &mut random).await;
            let is_last = is_truncated && number == 1;
            if is_last {
                lines.truncate(lines.len() / 2);
            }
            if self.until_online().await.is_err() || client.send(Ok(lines)).is_err() {
                return;
            }
            let (engine, end) = (&self.pool.0.hosts[sent.host], if is_last { ", truncated" } else { "" });
            self.pool.note(format_args!("{} < {engine} events{end}", self.name));
            if is_last {
                return;
            }
        }
    }

    async fn read(&self, host: usize, request: Request<Incoming>) -> io::Result<SentCall> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
        let arrived = self.pool.with(|state| state.changes());
        let call = ApiCall::new(head.method.as_str(), target, body, arrived);
        let text = format!("{} {}", call.method, head.uri.path());
        let mut name = call.parameter("name").to_owned();
        if name.is_empty() && text.ends_with("/create") {
            name = without_times(call.json().unwrap_or_default().text("Name"));
        }
        // Clients send filters in any order.
        let query: u64 = head.uri.query().unwrap_or_default().bytes().map(u64::from).sum();
        let key = self.key(hash((&self.name, host, &text, &name, query)));
        Ok(SentCall {
            host,
            call,
            text,
            name,
            key,
        })
    }

    /// Counts a call with this hash, and returns its [`SentCall::key`].
    pub(super) fn key(&self, same: u64) -> u64 {
        let mut run = self.pool.run();
        let occurrence = run.occurrences.entry(same).or_default();
        *occurrence += 1;
        hash((self.pool.0.seed, same, *occurrence))
    }

    /// Waits for the latency of one direction.
    pub(super) async fn travel(&self, sent: &SentCall, random: &mut fastrand::Rng) {
        let latency = Duration::from_millis(random.u64(self.pool.0.latency.clone()));
        self.wait_in_order(latency, sent.key).await;
    }

    /// Waits for some time. Calls that are due within the same millisecond continue in the order of
    /// their keys, because the order of timers is not defined.
    pub(super) async fn wait_in_order(&self, duration: Duration, key: u64) {
        let due = Instant::now() + duration;
        let turn = (due, key);
        self.pool.run().queue.insert(turn);
        sleep_until(due).await;
        while self.pool.run().queue.first() != Some(&turn) {
            yield_now().await;
        }
        self.pool.run().queue.remove(&turn);
    }

    pub(super) fn fault_for(&self, sent: &SentCall, random: &mut fastrand::Rng) -> Option<Fault> {
        let fault = {
            let mut run = self.pool.run();
            let is_due = run.changes >= run.faults.after;
            run.changes += u64::from(sent.call.method != "GET");
            let may_inject = is_due && run.injected.len() < run.faults.limit && !*self.killed.borrow();
            let chosen = run.faults.choose(&sent.call, random).filter(|_| may_inject);
            run.faults.take_planned(&sent.call).or(chosen)?
        };
        let of_host = fault.harms_replicas() || matches!(fault, Fault::LeaderChange | Fault::ClockSkew);
        if of_host && !self.pool.begin_incident(fault, random) {
            return None;
        }
        self.pool.run().injected.push(fault);
        Some(fault)
    }

    /// Gives the call to the engine, unless its fault prevents that. `None` stands for no answer.
    async fn take_effect(
        &self,
        sent: &SentCall,
        fault: Option<Fault>,
        random: &mut fastrand::Rng,
    ) -> Option<ApiResult> {
        match fault {
            Some(Fault::Error) => return Some(Err(Refusal::failed("input/output error"))),
            Some(Fault::WrongVersion) => return Some(Err(Refusal::of_manager("Unknown", "update out of sequence"))),
            _ => {}
        }
        if !self.arrives(fault, random).await || !self.is_running(sent.host) {
            return None;
        }
        let outcome = self.pool.0.shared.answer(sent.host, &sent.call).await;
        if let Ok(answer) = &outcome {
            self.pool.add_to_recording(sent.host, &sent.call, answer);
            self.show(sent, true);
        }
        (fault != Some(Fault::CutAfter)).then_some(outcome)
    }

    /// Applies a fault of the client or of the network. Returns whether the call reaches its host.
    pub(super) async fn arrives(&self, fault: Option<Fault>, random: &mut fastrand::Rng) -> bool {
        match fault {
            Some(Fault::CutBefore) => return false,
            Some(Fault::Delay) => sleep(Duration::from_millis(random.u64(500..8000))).await,
            Some(Fault::ClientOffline) => {
                *locked(&self.offline_until) = Instant::now() + Duration::from_secs(random.u64(5..120));
            }
            Some(Fault::Kill) => {
                self.killed.send_replace(true);
                return !random.bool();
            }
            _ => {}
        }
        true
    }

    fn show(&self, sent: &SentCall, is_done: bool) {
        if !matches!(sent.call.method.as_str(), "GET" | "HEAD") {
            let change = Change {
                client: &self.name,
                call: &sent.text,
                name: &sent.name,
                is_done,
            };
            self.pool.show(change);
        }
    }

    /// Waits until the client can send and receive, which a killed one never can.
    pub(super) async fn until_online(&self) -> io::Result<()> {
        let left = locked(&self.offline_until).saturating_duration_since(Instant::now());
        if !left.is_zero() {
            sleep(left.min(UNACKNOWLEDGED)).await;
        }
        if *self.killed.borrow() {
            pending::<()>().await;
        }
        match left > UNACKNOWLEDGED {
            true => Err(io::ErrorKind::TimedOut.into()),
            false => Ok(()),
        }
    }

    fn is_running(&self, host: usize) -> bool {
        self.pool.with(|state| state.is_running(&self.pool.0.hosts[host]))
    }
}

/// Returns a response that fails after the first half of its body.
async fn truncated(response: Response<Full<Bytes>>) -> io::Result<Response<Body>> {
    let (head, body) = response.into_parts();
    let Ok(body) = body.collect().await;
    let body = body.to_bytes();
    if body.is_empty() {
        return Err(io::ErrorKind::ConnectionReset.into());
    }
    let half = Full::new(body.slice(..body.len() / 2));
    Ok(continued(Response::from_parts(head, half), reset()))
}

/// Returns the end of a body whose connection breaks.
fn reset() -> impl Stream<Item = io::Result<Bytes>> {
    stream::once(async {
        // The server sends what it has while it waits for more.
        yield_now().await;
        Err(io::ErrorKind::ConnectionReset.into())
    })
}

/// Removes the parts of a name that come from the real clock.
fn without_times(name: &str) -> String {
    let is_time = |part: &&str| part.len() >= 10 && part.bytes().all(|byte| byte.is_ascii_digit());
    name.split('-')
        .filter(|part| !is_time(part))
        .collect::<Vec<_>>()
        .join("-")
}
