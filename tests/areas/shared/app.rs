//! Provides the application behind the routes. Its replicas pass connections on to this process.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hoist_test_support::{Project, docker};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body, Frame, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};

use super::ca::Ca;

/// Returns the entries of a service that speaks HTTP/1.1 on port 8001 and HTTP/2 on port 8002.
pub fn start(project: &Project, ca: &Ca) -> String {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/provision/ingress");
    // Another test's build could move a shared tag to another image. That tag keeps the layers for the next build.
    let image = format!("{}-relay", project.name);
    project.cleanup.image(&image);
    docker(&["build", "--quiet", "--tag=hoist-test-relay", "--tag", &image, folder]);
    let mut relay =
        "global\n maxconn 500\ndefaults\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n".to_owned();
    for version in [1, 2] {
        let listener = ca
            .runtime
            .block_on(tokio::net::TcpListener::bind((ca.address.as_str(), 0)))
            .unwrap();
        relay += &format!(
            "listen {version}\n bind :800{version}\n server app {}\n",
            listener.local_addr().unwrap()
        );
        ca.runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (stream, service) = (TokioIo::new(stream), hyper::service::service_fn(answer));
                match version {
                    1 => tokio::spawn(
                        http1::Builder::new()
                            .keep_alive(false)
                            .serve_connection(stream, service),
                    ),
                    _ => tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service)),
                };
            }
        });
    }
    let command = format!("echo '{relay}' >/tmp/relay; exec haproxy -f /tmp/relay");
    format!("image: {image}, command: [sh, -c, {command:?}], stop_grace_period: 3s")
}

/// Returns the request as text, its header `large`, and a trailer as gRPC has it. `/stream` repeats it forever.
/// A header `answer-NAME` becomes the header `NAME`.
async fn answer(
    request: Request<Incoming>,
) -> Result<Response<impl Body<Data = Bytes, Error = Infallible>>, hyper::http::Error> {
    if request.uri().path() == "/slow" {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let mut text = format!("{:?} {}\n", request.version(), request.uri().path_and_query().unwrap());
    let mut response = Response::builder();
    for (name, value) in request.headers() {
        match name.as_str() {
            "large" => response = response.header(name, value),
            own if own.starts_with("answer-") => response = response.header(&own["answer-".len()..], value),
            _ => text += &format!("{name}: {}\n", value.to_str().unwrap()),
        }
    }
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), 7.into())]);
    // Like a stream of gRPC, the body has no known length.
    let repetitions = if request.uri().path() == "/stream" { u64::MAX } else { 0 };
    let parts = stream::iter(0..=repetitions).then(|number| tokio::time::sleep(Duration::from_secs(number.min(1))));
    let body = StreamBody::new(parts.map(move |()| Ok(Frame::data(Bytes::from(text.clone())))));
    response.body(body.with_trailers(std::future::ready(Some(Ok(trailers)))))
}
