//! Opens the connections to one engine and keeps them in a pool.
//!
//! bollard's own transports open a new connection for each request. All calls therefore use this module.

use std::error::Error;
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::{FutureExt, Stream, TryFutureExt};
use http::{Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::body::{Body as _, Frame, Incoming};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;
use tower_service::Service;
use tracing::Instrument;

use super::api_version::ApiVersion;
use super::endpoint::Endpoint;
use super::in_memory::{self, Connect};
use super::read_ahead::ReadAhead;
use super::request::{cause_of, error_message};
use super::tls;

type AnyError = Box<dyn Error + Send + Sync>;
type Frames = Pin<Box<dyn Stream<Item = Result<Frame<Bytes>, io::Error>> + Send>>;

/// The body of a request. It is the same type as in bollard.
pub(crate) type Body = Either<Full<Bytes>, StreamBody<Frames>>;

/// Time limit for a new connection, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long sent data may stay unacknowledged before the connection counts as lost.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// The same limit for streamed bodies. An engine that unpacks a large layer or waits for its disk
/// reads nothing for a while. The kernel cannot distinguish this from an unreachable host. The
/// limit is longer than that of a [transfer](mod@crate::copy::transfer), whose error is more
/// specific.
const STREAM_LIMIT: Duration = Duration::from_secs(150);
/// Bytes from which a whole body, such as an archive, gets that limit too. No config of a cluster is as large.
const UPLOAD: u64 = 2 << 20;
/// Lower than the idle limits of common firewalls and load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Enough for one observation, which sends all its requests at the same time.
const IDLE_CONNECTIONS: usize = 16;
/// Bytes that one connection reads ahead. `logs` has a connection for each replica.
const LARGEST_BUFFER: usize = 64 * 1024;

/// The pooled connections to one endpoint. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct HttpClient {
    client: Client<Dialer, Body>,
    /// For requests with a streamed or large body.
    streams: Client<Dialer, Body>,
    /// For the standard streams of a process, which may leave its input unread for any time.
    attachments: Client<Dialer, Body>,
    dialer: Dialer,
    /// Hoist's name for the engine's host, for the log.
    host: Arc<str>,
    read_ahead: Arc<OnceLock<ReadAhead>>,
    version: Arc<ApiVersion>,
}

impl HttpClient {
    /// Creates the client without connecting. Fails only if the endpoint's TLS files are unusable.
    pub(super) fn new(host: &str, endpoint: &Endpoint) -> Result<HttpClient, String> {
        HttpClient::with_limits(host, endpoint, ANSWER_LIMIT, STREAM_LIMIT)
    }

    fn with_limits(host: &str, endpoint: &Endpoint, answer: Duration, stream: Duration) -> Result<HttpClient, String> {
        let dialer = Dialer::new(endpoint)?;
        let client = |limit| {
            let mut builder = Client::builder(TokioExecutor::new());
            builder.http1_max_buf_size(LARGEST_BUFFER);
            builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
            builder
                .pool_max_idle_per_host(IDLE_CONNECTIONS)
                .build(dialer.clone().with_limit(limit))
        };
        Ok(HttpClient {
            client: client(Some(answer)),
            streams: client(Some(stream)),
            attachments: client(None),
            dialer,
            host: host.into(),
            read_ahead: Arc::default(),
            version: Arc::default(),
        })
    }

    /// Opens a connection outside the pool, on which the engine expects HTTP/2 from the first byte.
    pub(super) async fn dial_http2(&self) -> Result<HyperStream, AnyError> {
        let mut dialer = self.dialer.clone();
        if let Dialer::Tls { config, .. } = &mut dialer {
            Arc::make_mut(config).alpn_protocols = vec![b"h2".to_vec()];
        }
        dialer.call(Uri::default()).await
    }

    /// Shows all further requests to `read_ahead`, which may have their answers already.
    pub(super) fn read_ahead_with(&self, read_ahead: &ReadAhead) {
        self.read_ahead.get_or_init(|| read_ahead.clone());
    }

    /// Sends a request and waits for the headers of the response. An error status becomes
    /// [`SendError::Refused`].
    pub(super) fn send(
        &self,
        request: Request<Body>,
    ) -> impl Future<Output = Result<Response<Incoming>, SendError>> + Send + use<> {
        let early = self.read_ahead.get().and_then(|ahead| ahead.take(&self.host, &request));
        let Some(early) = early else {
            return self.send_now(request).left_future();
        };
        let client = self.clone();
        let answered = async move {
            match early.answer().await {
                Some(answer) => answer,
                None => client.send_now(request).await,
            }
        };
        answered.boxed().right_future()
    }

    /// Does the same as [`Self::send`], without regard to early answers.
    pub(super) fn send_now(
        &self,
        request: Request<Body>,
    ) -> impl Future<Output = Result<Response<Incoming>, SendError>> + Send + use<> {
        // Without the query, the headers and the body: they can contain secrets.
        let (host, method, path) = (&self.host, request.method(), request.uri().path());
        let span = tracing::debug_span!("call", %host, %method, %path);
        let started = Instant::now();
        let took = move || format!("{:.0?}", started.elapsed());
        let client = match request.body() {
            _ if request.headers().contains_key(http::header::UPGRADE) => self.attachments.clone(),
            Either::Left(whole) if whole.size_hint().lower() < UPLOAD => self.client.clone(),
            _ => self.streams.clone(),
        };
        let (head, body) = request.into_parts();
        let copy = match &body {
            Either::Left(whole) => Some(Request::from_parts(head.clone(), Either::Left(whole.clone()))),
            Either::Right(_) => None,
        };
        let (method, version) = (head.method.clone(), Arc::clone(&self.version));
        let mut request = Request::from_parts(head, body);
        let sent = version.apply(&mut request);
        let (first, repetition) = (client.request(request), copy.map(|copy| Box::new((client, copy))));
        let answered = async move {
            let mut answer = first.await.map_err(SendError::Connection)?;
            if version.learn(&method, sent, &answer)
                && let Some(mut repetition) = repetition
            {
                version.apply(&mut repetition.1);
                answer = repetition
                    .0
                    .request(repetition.1)
                    .await
                    .map_err(SendError::Connection)?;
            }
            if is_success(answer.status()) {
                tracing::trace!(status = answer.status().as_u16(), took = %took(), "answered");
                return Ok(answer);
            }
            let status = answer.status().as_u16();
            let body = answer.into_body().collect().await.map_err(SendError::Truncated)?;
            let message = error_message(&body.to_bytes());
            Err(SendError::Refused { status, message })
        };
        let logged = answered.inspect_err(move |error| {
            tracing::debug!(status = error.status(), reason = error.reason(), took = %took(), "failed");
        });
        logged.instrument(span)
    }
}

/// Returns whether the response answers the call: also `304 Not Modified`, if there was nothing to
/// change, and `101 Switching Protocols` for an attached command.
fn is_success(status: StatusCode) -> bool {
    status.is_success() || matches!(status, StatusCode::NOT_MODIFIED | StatusCode::SWITCHING_PROTOCOLS)
}

/// Why a request has no usable response.
#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    #[error(transparent)]
    Connection(hyper_util::client::legacy::Error),
    /// The connection ended in the middle of the response.
    #[error(transparent)]
    Truncated(hyper::Error),
    /// An error status with the engine's message.
    #[error("{message}")]
    Refused { status: u16, message: String },
    /// The engine accepted the request but no longer answers, not even a ping.
    #[error("the engine no longer answers")]
    Silent,
}

impl SendError {
    fn status(&self) -> Option<u16> {
        match self {
            SendError::Refused { status, .. } => Some(*status),
            SendError::Connection(_) | SendError::Truncated(_) | SendError::Silent => None,
        }
    }

    fn reason(&self) -> String {
        match self {
            SendError::Connection(error) => cause_of(error),
            other => other.to_string(),
        }
    }
}

impl From<SendError> for bollard::errors::Error {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Connection(err) => err.into(),
            SendError::Truncated(err) => err.into(),
            SendError::Refused { status, message } => bollard::errors::Error::DockerResponseServerError {
                status_code: status,
                message,
            },
            SendError::Silent => std::io::Error::new(io::ErrorKind::TimedOut, error.to_string()).into(),
        }
    }
}

/// Connects to one endpoint, whatever the request's URI contains.
#[derive(Clone)]
enum Dialer {
    Unix(PathBuf),
    InMemory {
        connect: Connect,
        endpoint: Arc<str>,
    },
    Tcp {
        connector: HttpConnector,
        uri: Uri,
    },
    Tls {
        connector: HttpConnector,
        uri: Uri,
        server: ServerName<'static>,
        config: Arc<rustls::ClientConfig>,
    },
}

impl std::fmt::Debug for Dialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Dialer::Unix(_) => "Unix",
            Dialer::InMemory { .. } => "InMemory",
            Dialer::Tcp { .. } => "Tcp",
            Dialer::Tls { .. } => "Tls",
        })
    }
}

impl Dialer {
    /// Sets the time that sent data may stay unacknowledged.
    fn with_limit(mut self, limit: Option<Duration>) -> Dialer {
        if let Dialer::Tcp { connector, .. } | Dialer::Tls { connector, .. } = &mut self {
            *connector = tcp_connector(limit);
        }
        self
    }

    fn new(endpoint: &Endpoint) -> Result<Dialer, String> {
        if let Some(connect) = in_memory::current() {
            let endpoint = endpoint.to_string().into();
            return Ok(Dialer::InMemory { connect, endpoint });
        }
        Ok(match endpoint {
            Endpoint::Unix { socket } => Dialer::Unix(socket.clone()),
            Endpoint::Tcp { address, port } => Dialer::Tcp {
                connector: tcp_connector(None),
                uri: tcp_uri(address, *port)?,
            },
            Endpoint::Tls {
                address,
                port,
                identity,
            } => Dialer::Tls {
                connector: tcp_connector(None),
                uri: tcp_uri(address, *port)?,
                server: ServerName::try_from(address.clone())
                    .map_err(|_| format!("`{address}` is neither an IP address nor a host name"))?,
                config: Arc::new(tls::client_config(identity)?),
            },
        })
    }

    async fn dial(self) -> Result<HyperStream, AnyError> {
        let stream: Box<dyn ByteStream> = match self {
            Dialer::Unix(socket) => Box::new(UnixStream::connect(&socket).await?),
            Dialer::InMemory { connect, endpoint } => Box::new(connect(&endpoint).await?),
            Dialer::Tcp { mut connector, uri } => Box::new(connector.call(uri).await?.into_inner()),
            Dialer::Tls {
                mut connector,
                uri,
                server,
                config,
            } => {
                let tcp = connector.call(uri).await?.into_inner();
                Box::new(
                    TlsConnector::from(config)
                        .connect(server, tcp)
                        .await
                        .map_err(tls::explain)?,
                )
            }
        };
        Ok(HyperStream(TokioIo::new(stream)))
    }
}

impl Service<Uri> for Dialer {
    type Response = HyperStream;
    type Error = AnyError;
    type Future = Pin<Box<dyn Future<Output = Result<HyperStream, AnyError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), AnyError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move {
            match tokio::time::timeout(CONNECT_TIMEOUT, dialer.dial()).await {
                Ok(dialled) => dialled,
                Err(_) => Err(format!("no connection within {} s", CONNECT_TIMEOUT.as_secs()).into()),
            }
        })
    }
}

/// Creates a connector that detects an unreachable host within half a minute instead of hours, with
/// keepalive and the user timeout. The user timeout also closes a connection if the other end is
/// alive but reads nothing for that long (tcp(7)).
#[cfg_attr(
    not(target_os = "linux"),
    expect(unused_variables, reason = "only Linux has the user timeout")
)]
fn tcp_connector(limit: Option<Duration>) -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    connector.set_keepalive(Some(Duration::from_secs(15)));
    connector.set_keepalive_interval(Some(Duration::from_secs(5)));
    connector.set_keepalive_retries(Some(3));
    #[cfg(target_os = "linux")]
    connector.set_tcp_user_timeout(limit);
    connector
}

fn tcp_uri(address: &str, port: u16) -> Result<Uri, String> {
    let host = if address.contains(':') && !address.starts_with('[') {
        format!("[{address}]")
    } else {
        address.to_owned()
    };
    format!("http://{host}:{port}/")
        .parse()
        .map_err(|error| format!("`{address}`: {error}"))
}

trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// One connection with the traits that hyper requires.
pub(crate) struct HyperStream(TokioIo<Box<dyn ByteStream>>);

impl Connection for HyperStream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl hyper::rt::Read for HyperStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: hyper::rt::ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl hyper::rt::Write for HyperStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests;
