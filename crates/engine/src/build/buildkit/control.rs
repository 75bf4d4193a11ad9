//! Calls the gRPC services of an engine's BuildKit.

use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use http::uri::PathAndQuery;
use http::{Method, Uri};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioExecutor;
use prost::Message;
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::build::choice::Generation;
use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, empty_body};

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
        let stream = match self.switch_to_http2("/grpc", Vec::new()).await {
            Ok(stream) => stream,
            // Podman lacks the endpoint, and some proxies for the socket forbid it.
            Err(EngineError::Call {
                status: Some(403..=405 | 501),
                ..
            }) => return Ok((None, Generation::Missing)),
            Err(error) => return Err(error),
        };
        let connected = http2::handshake(TokioExecutor::new(), stream).await;
        let (sender, connection) = connected.map_err(|error| self.unreachable(error))?;
        let client = Grpc::with_origin(Channel(sender), Uri::from_static("http://docker"));
        let control = Control {
            client: client.max_decoding_message_size(LARGEST_MESSAGE),
            _connection: AbortOnDropHandle::new(tokio::spawn(connection)),
        };
        Ok((Some(control), generation))
    }

    /// Sends a request whose connection then carries HTTP/2.
    pub(super) async fn switch_to_http2(
        &self,
        path: &str,
        mut headers: Vec<(&str, &str)>,
    ) -> Result<Upgraded, EngineError> {
        let action = "connect to BuildKit";
        headers.extend([("connection", "Upgrade"), ("upgrade", "h2c")]);
        let target = RequestTarget::new(path);
        let answer = self.request(action, Method::POST, target, &headers, empty_body(), None);
        let upgraded = hyper::upgrade::on(answer.await?).await;
        upgraded.map_err(|error| self.refused(action, None, &error.to_string()))
    }
}

impl Control {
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
