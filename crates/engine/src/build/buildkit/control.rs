//! Calls the gRPC services of an engine's BuildKit.

use std::future::ready;
use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use bollard_buildkit_proto::moby::buildkit::v1::{BytesMessage, InfoRequest, InfoResponse};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt};
use http::uri::PathAndQuery;
use http::{HeaderMap, Method, Uri};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioExecutor;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::{ReaderStream, StreamReader};
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::build::choice::Generation;
use crate::error::{EngineError, Logged};
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, empty_body};

const ACTION: &str = "connect to BuildKit";
const INFO: &str = "/moby.buildkit.v1.Control/Info";
const SESSION: &str = "/moby.buildkit.v1.Control/Session";
const FIRST_ANSWER: Duration = Duration::from_secs(10);
/// The largest message in which the bytes of a session travel.
const TUNNEL_BUFFER: usize = 256 << 10;
/// The limit of BuildKit itself.
pub(super) const LARGEST_MESSAGE: usize = 16 << 20;

/// A connection to BuildKit. The engine cancels a build if its connection ends.
pub(in crate::build) struct Control {
    client: Grpc<Channel>,
    _connection: AbortOnDropHandle<hyper::Result<()>>,
}

impl Engine {
    /// Connects to BuildKit, if the engine has it.
    pub(in crate::build) async fn connect_buildkit(&self) -> Result<(Option<Control>, Generation), EngineError> {
        let ping = RequestTarget::new("/_ping");
        let answer = self
            .request("ping", Method::HEAD, ping, &[], empty_body(), None)
            .await?;
        let header = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
        let generation = Generation::of_api(header("api-version").unwrap_or_default());
        if generation == Generation::Missing || header("ostype") == Some("windows") {
            return Ok((None, Generation::Missing));
        }
        if generation >= Generation::WithHttp2
            && let Some(control) = self.connect_over_http2().await.logged()
        {
            return Ok((Some(control), generation));
        }
        let stream = match self.upgrade_to_http2().await {
            Ok(stream) => stream,
            // Podman lacks the endpoint, and some proxies for the socket forbid it.
            Err(EngineError::Call {
                status: Some(403..=405 | 501),
                ..
            }) => return Ok((None, Generation::Missing)),
            Err(error) => return Err(error),
        };
        let control = Control::over(stream).await.map_err(|error| self.unreachable(error))?;
        Ok((Some(control), generation))
    }

    /// Connects to the engine's own gRPC server. A first call shows that no proxy for HTTP/1 is in between.
    async fn connect_over_http2(&self) -> Result<Control, EngineError> {
        let connected = Control::over(self.dial_http2().await?).await;
        let control = connected.map_err(|error| self.unreachable(error))?;
        let answer = control.call::<_, InfoResponse>(INFO, Request::new(InfoRequest {}));
        match tokio::time::timeout(FIRST_ANSWER, answer).await {
            Ok(Ok(_)) => Ok(control),
            Ok(Err(status)) => Err(self.refused(ACTION, None, status.message())),
            Err(_) => Err(self.silent(FIRST_ANSWER)),
        }
    }

    /// Sends the request to `/grpc`, whose connection then carries HTTP/2.
    async fn upgrade_to_http2(&self) -> Result<Upgraded, EngineError> {
        let headers = [("connection", "Upgrade"), ("upgrade", "h2c")];
        let target = RequestTarget::new("/grpc");
        let answer = self.request(ACTION, Method::POST, target, &headers, empty_body(), None);
        let upgraded = hyper::upgrade::on(answer.await?).await;
        upgraded.map_err(|error| self.refused(ACTION, None, &error.to_string()))
    }
}

impl Control {
    async fn over(stream: impl hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static) -> hyper::Result<Control> {
        let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
        let client = Grpc::with_origin(Channel(sender), Uri::from_static("http://docker"));
        Ok(Control {
            client: client.max_decoding_message_size(LARGEST_MESSAGE),
            _connection: AbortOnDropHandle::new(tokio::spawn(connection)),
        })
    }

    /// Opens the connection of a session, which the messages of one call carry.
    pub(super) async fn tunnel(
        &self,
        headers: HeaderMap,
    ) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, Status> {
        let (writer, written) = tokio::io::duplex(TUNNEL_BUFFER);
        let chunks = ReaderStream::with_capacity(written, TUNNEL_BUFFER);
        let sent = chunks.filter_map(|chunk| ready(chunk.ok().map(|data| BytesMessage { data: data.into() })));
        let mut request = Request::new(sent);
        *request.metadata_mut() = MetadataMap::from_headers(headers);
        let (mut client, path) = (self.client.clone(), PathAndQuery::from_static(SESSION));
        let answer = client.streaming(request, path, ProstCodec::default()).await?;
        let received = answer
            .into_inner()
            .map_ok(|message: BytesMessage| Bytes::from(message.data));
        let reader = StreamReader::new(received.map_err(io::Error::other));
        Ok(tokio::io::join(reader, writer))
    }

    /// Calls a method that has one answer.
    pub(super) async fn call<Q, A>(&self, method: &'static str, request: Request<Q>) -> Result<A, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let (mut client, path) = (self.client.clone(), PathAndQuery::from_static(method));
        let answer = client.unary(request, path, ProstCodec::default()).await;
        answer.map(tonic::Response::into_inner)
    }

    /// Calls a method that has a stream of answers.
    pub(super) async fn follow<Q, A>(&self, method: &'static str, request: Q) -> Result<Streaming<A>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let (mut client, path) = (self.client.clone(), PathAndQuery::from_static(method));
        let answers = client.server_streaming(Request::new(request), path, ProstCodec::default());
        answers.await.map(tonic::Response::into_inner)
    }
}

/// The connection with the trait that tonic requires. hyper queues requests itself, so it is always
/// ready.
#[derive(Clone)]
struct Channel(SendRequest<Body>);

impl tower_service::Service<http::Request<Body>> for Channel {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, hyper::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}
