//! Serves the metrics to scrapers that have a token.

mod text;

use std::convert::Infallible;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use futures_util::{StreamExt, stream};
use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};

use crate::alerts::problems::View;
use crate::traffic::Recorded;
use crate::{Failure, INTERVAL, now};
use hoist_engine::Engine;
use hoist_engine::acme::Wanted;
use hoist_engine::error::cause_chain;

const PORT: u16 = 9464;
const MOST_CONNECTIONS: usize = 32;
const CONNECTION_LIMIT: Duration = Duration::from_secs(20);

pub(crate) struct Endpoint<'a> {
    pub engine: &'a Engine,
    pub tokens: Vec<&'a String>,
    pub wanted: &'a [Wanted],
    pub recorded: &'a Mutex<Recorded>,
    pub view: tokio::sync::Mutex<View>,
}

/// Takes the port only on the overlay network, whose address the engine gives to the host name. The bridge
/// through which the controller reaches the outside would also admit the programs of its host.
async fn listen() -> Result<TcpListener, Failure> {
    let (name, hosts) = (std::env::var("HOSTNAME")?, std::fs::read_to_string("/etc/hosts")?);
    let address = hosts
        .lines()
        .find_map(|line| line.strip_suffix(&name))
        .ok_or("/etc/hosts lacks the host name")?;
    Ok(TcpListener::bind((address.trim().parse::<std::net::IpAddr>()?, PORT)).await?)
}

impl Endpoint<'_> {
    /// Never ends if there is a token.
    pub(crate) async fn serve(&self) {
        while !self.tokens.is_empty() {
            match listen().await {
                Ok(listener) => {
                    let accepted = stream::poll_fn(|context| listener.poll_accept(context).map(Result::ok));
                    accepted
                        .for_each_concurrent(MOST_CONNECTIONS, |(own, _)| self.converse(own))
                        .await;
                }
                Err(error) => tracing::warn!("the metrics cannot be served: {error}"),
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn converse(&self, stream: TcpStream) {
        let service = hyper::service::service_fn(|request| async move {
            let (status, body) = self.answer(&request).await;
            let mut response = Response::new(body);
            *response.status_mut() = status;
            let (name, value) = match status {
                StatusCode::UNAUTHORIZED => (header::WWW_AUTHENTICATE, "Bearer"),
                _ => (header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8"),
            };
            response.headers_mut().insert(name, HeaderValue::from_static(value));
            Ok::<_, Infallible>(response)
        });
        let serving = http1::Builder::new()
            .keep_alive(false)
            .max_buf_size(16 << 10)
            .serve_connection(TokioIo::new(stream), service);
        let _known_to_the_scraper = tokio::time::timeout(CONNECTION_LIMIT, serving).await;
    }

    async fn answer(&self, request: &Request<Incoming>) -> (StatusCode, String) {
        let given = request
            .headers()
            .get(header::AUTHORIZATION)
            .and_then(|own| own.as_bytes().strip_prefix(b"Bearer "));
        if !given.is_some_and(|given| {
            self.tokens
                .iter()
                .any(|own| verify_slices_are_equal(own.as_bytes(), given).is_ok())
        }) {
            return (
                StatusCode::UNAUTHORIZED,
                "send the token of `x-pool.metrics` as a bearer token\n".to_owned(),
            );
        }
        if request.uri().path() != "/metrics" {
            return (StatusCode::NOT_FOUND, "the path is /metrics\n".to_owned());
        }
        let mut view = self.view.lock().await;
        match view.update(self.engine, now()).await {
            Ok(()) => (
                StatusCode::OK,
                text::render(&view, &self.recorded.lock(), self.wanted, now()),
            ),
            Err(error) => (StatusCode::SERVICE_UNAVAILABLE, cause_chain(&error)),
        }
    }
}
