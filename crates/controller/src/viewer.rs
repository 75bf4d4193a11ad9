//! The forced command of a viewer's SSH key. It runs on the host, has only its standard streams, and opens no port.
//!
//! `view NAME` serves the answers of the [`Filter`] over HTTP/2, because sshd limits the sessions of a connection.
//! `to HOST` leads to the sshd of a host of the pool behind this one.

use std::fs::File;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use http::{Request, Response};
use http_body_util::StreamBody;
use hyper::body::{Frame, Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

use crate::Failure;
use hoist_engine::error::cause_chain;
use hoist_engine::viewers::{Access, Answer, Call, Filter, HOME, ONLY_READS, ROSTER, Roster, Viewer};

/// The first argument of the program for this purpose. The second is [`Viewer::key_id`].
pub(crate) const COMMAND: &str = "viewer";
/// The most processes for one key and purpose.
const SESSIONS: usize = 16;
/// The most open calls of each. `logs` has one for each container of the host.
const STREAMS: u32 = 256;
/// The most calls of each that wait for the engine's lists.
const AT_ONCE: usize = 32;
const REVOKED: &str = "this viewer was revoked";

type Body = StreamBody<futures_util::stream::BoxStream<'static, Result<Frame<Bytes>, Failure>>>;

pub(crate) fn run(key: &str) -> ExitCode {
    let command = std::env::var("SSH_ORIGINAL_COMMAND").unwrap_or_default();
    let work = async {
        match command.split_once(' ') {
            Some(("view", name)) => view(key, name).await,
            Some(("to", host)) => relay(key, host).await,
            _ => Err(ONLY_READS.into()),
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = runtime.map_err(Failure::from).and_then(|runtime| {
        let outcome = runtime.block_on(work);
        // A thread waits for standard input.
        runtime.shutdown_background();
        outcome
    });
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    let _nobody_to_tell = std::io::Write::write_all(&mut std::io::stderr(), (cause_chain(&*error) + "\n").as_bytes());
    ExitCode::FAILURE
}

/// Returns the roster and the viewer, if that still has this key. Without a name, any viewer of the key counts.
fn admitted(key: &str, name: Option<&str>) -> Result<(Roster, Viewer), Failure> {
    let text = std::fs::read(Path::new(HOME).join(ROSTER)).map_err(|_| REVOKED)?;
    let roster: Roster = serde_json::from_slice(&text)?;
    let is_it = |own: &&Viewer| own.key_id() == key && name.is_none_or(|name| own.name == name);
    let viewer = roster.viewers.iter().find(is_it).ok_or(REVOKED)?.clone();
    Ok((roster, viewer))
}

/// The place is free again when the process ends.
fn take_session(purpose: &str) -> Result<File, Failure> {
    for number in 0..SESSIONS {
        let file = File::create(format!("{HOME}/sessions/{purpose}.{number}"))?;
        if file.try_lock().is_ok() {
            return Ok(file);
        }
    }
    Err(format!("this viewer has {SESSIONS} sessions on the host already").into())
}

/// Ends when the viewer is revoked, or gets another project.
async fn revocation(viewer: &Viewer) -> Failure {
    while admitted(&viewer.key_id(), Some(&viewer.name)).is_ok_and(|(_, now)| now.project == viewer.project) {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    REVOKED.into()
}

async fn relay(key: &str, host: &str) -> Result<(), Failure> {
    let (roster, viewer) = admitted(key, None)?;
    let mut behind = roster.hosts.iter().filter(|own| own.behind.is_some());
    let target = behind.find(|own| own.name == host).ok_or(ONLY_READS)?;
    let _session = take_session(&format!("{key}.{}", target.name))?;
    let connecting = TcpStream::connect((target.address.as_str(), target.port));
    let mut stream = tokio::time::timeout(Duration::from_secs(10), connecting).await??;
    stream.set_nodelay(true)?;
    let (mut from, mut to) = stream.split();
    let (mut input, mut output) = (tokio::io::stdin(), tokio::io::stdout());
    tokio::select! {
        sent = tokio::io::copy(&mut input, &mut to) => Ok(sent.map(drop)?),
        received = tokio::io::copy(&mut from, &mut output) => Ok(received.map(drop)?),
        revoked = revocation(&viewer) => Err(revoked),
    }
}

struct Session {
    viewer: Viewer,
    filter: Filter,
    streams: Arc<Semaphore>,
    lists: Semaphore,
}

async fn view(key: &str, name: &str) -> Result<(), Failure> {
    let (_, viewer) = admitted(key, Some(name))?;
    let _session = take_session(key)?;
    let pool_key = hex::decode(crate::read(&format!("{HOME}/pool-key"))?.trim_ascii())?;
    let session = Arc::new(Session {
        filter: Filter::new(crate::engine("the host")?, &pool_key, viewer.project.clone()),
        viewer,
        streams: Arc::new(Semaphore::new(STREAMS as usize)),
        lists: Semaphore::new(AT_ONCE),
    });
    let service = hyper::service::service_fn(|request| Arc::clone(&session).answer(request));
    let mut server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    // A client would wait for a free stream, so there are some for the refusal. No body is read.
    server
        .max_concurrent_streams(STREAMS + 16)
        .max_header_list_size(2 * Call::LONGEST as u32)
        .initial_connection_window_size(1 << 16);
    let streams = TokioIo::new(tokio::io::join(tokio::io::stdin(), tokio::io::stdout()));
    tokio::select! {
        served = server.serve_connection(streams, service) => served.map_err(|_| ONLY_READS.into()),
        revoked = revocation(&session.viewer) => Err(revoked),
    }
}

impl Session {
    /// An error resets the stream, which tells the viewer that the engine does not answer.
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>, Failure> {
        let target = request.uri().path_and_query().map_or("", |own| own.as_str());
        let (call, stream) = (
            Call::of(request.method().as_str(), target),
            Arc::clone(&self.streams).try_acquire_owned(),
        );
        let answer = match self.access() {
            None => Answer::refusal(403, REVOKED),
            Some(_) if stream.is_err() => {
                Answer::refusal(429, &format!("a viewer has at most {STREAMS} calls at once"))
            }
            Some(access) => {
                // The engine takes a second for each sample, whatever their number.
                let _turn = match call {
                    Some(Call::Stats(..)) => None,
                    _ => Some(self.lists.acquire().await?),
                };
                self.filter.answer(call, &access).await?
            }
        };
        let (status, parts) = match answer {
            Answer::Json(status, body) => (status, futures_util::stream::iter([body.to_string().into()]).boxed()),
            Answer::Log(frames) => (200, frames),
        };
        let frames = parts.map(move |part| {
            let _until_its_end = &stream;
            Ok(Frame::data(part))
        });
        Ok(Response::builder()
            .status(status)
            .body(StreamBody::new(frames.boxed()))?)
    }

    fn access(&self) -> Option<Access> {
        let (roster, now) = admitted(&self.viewer.key_id(), Some(&self.viewer.name)).ok()?;
        (now.project == self.viewer.project).then(|| roster.access_of(&now))
    }
}
