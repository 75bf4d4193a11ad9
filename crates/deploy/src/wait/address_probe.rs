//! Probes published addresses concurrently for a short time, so that `up` reports only addresses
//! that answer.
//!
//! An address that does not answer is only a warning, because the cause may be on the way from this
//! machine. `routes` asks from inside the pool.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::published::{Probe, ProbeRequest, PublishedAddress, shown};
use hoist_engine::in_memory;

/// Time limit for all probes. A service that has just started may need a part of it.
const LIMIT: Duration = Duration::from_millis(1500);
/// Interval between two attempts.
const PAUSE: Duration = Duration::from_millis(150);
/// Status of HAProxy's answer if no replica serves a route (HAProxy Configuration Manual:
/// *errorfile*).
const NO_REPLICA_STATUS: u16 = 503;
/// The reason for a port that nothing listens on.
pub const REFUSED: &str = "connection refused";

/// The reason for an address from which nothing comes back.
pub(crate) const NO_ANSWER: &str = "no answer";

const SLOW: &str = "it accepts the connection, but sends no answer within 1.5 s";
const NO_REPLICA: &str = "HTTP 503, no replica serves it";

/// The results for the addresses of one service.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ProbeOutcome {
    pub answering: Vec<String>,
    /// Addresses that do not answer, by reason.
    pub silent: BTreeMap<String, Vec<String>>,
}

impl ProbeOutcome {
    /// Returns whether a route seems to have no replica behind it.
    pub(crate) fn lacks_replicas(&self) -> bool {
        self.silent.contains_key(NO_REPLICA)
    }
}

/// Probes all addresses of all services concurrently.
pub(crate) async fn run(services: Vec<(String, Vec<PublishedAddress>)>) -> Vec<(String, ProbeOutcome)> {
    let deadline = Instant::now() + LIMIT;
    let services = services.into_iter().map(|(service, addresses)| async move {
        let outcomes = join_all(addresses.iter().map(|address| until_answered(address, deadline))).await;
        let mut by_outcome: BTreeMap<Option<String>, Vec<&PublishedAddress>> = BTreeMap::new();
        for (address, outcome) in addresses.iter().zip(outcomes) {
            by_outcome.entry(outcome.err()).or_default().push(address);
        }
        let mut outcome = ProbeOutcome::default();
        for (reason, addresses) in by_outcome {
            match reason {
                None => outcome.answering = shown(&addresses),
                Some(reason) => drop(outcome.silent.insert(reason, shown(&addresses))),
            }
        }
        (service, outcome)
    });
    join_all(services).await
}

/// Probes an address until it answers or the deadline passes. The error is the reason of the last
/// attempt.
async fn until_answered(address: &PublishedAddress, deadline: Instant) -> Result<(), String> {
    let Some(probe) = &address.probe else {
        return Ok(());
    };
    let mut last = NO_ANSWER.to_owned();
    loop {
        let is_connected = || {
            if last == NO_ANSWER {
                SLOW.clone_into(&mut last)
            }
        };
        last = match tokio::time::timeout_at(deadline, ask(probe, is_connected)).await {
            Err(_) => return Err(last),
            Ok(Ok(Some(NO_REPLICA_STATUS))) => NO_REPLICA.to_owned(),
            Ok(Ok(Some(status @ (502 | 504)))) => format!("HTTP {status}"),
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(reason)) => reason,
        };
        if Instant::now() + PAUSE >= deadline {
            return Err(last);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Connects, and returns the status of the answer if the probe has a request.
pub async fn status(probe: &Probe) -> Result<Option<u16>, String> {
    ask(probe, || ()).await
}

async fn ask(probe: &Probe, is_connected: impl FnOnce()) -> Result<Option<u16>, String> {
    let describe_error = |error: io::Error| match error.kind() {
        io::ErrorKind::ConnectionRefused => REFUSED.to_owned(),
        _ => error.to_string(),
    };
    let stream = in_memory::connect_tcp(&probe.host, probe.port)
        .await
        .map_err(describe_error)?;
    is_connected();
    let Some(request) = &probe.request else {
        return Ok(None);
    };
    let status = match request.tls {
        false => status_of(stream, request).await,
        true => {
            let name = ServerName::try_from(request.host.clone()).map_err(|error| error.to_string())?;
            let stream = connector().connect(name, stream).await.map_err(describe_error)?;
            status_of(stream, request).await
        }
    };
    status.map(Some).map_err(describe_error)
}

/// Sends one request and returns the status code of the answer.
async fn status_of(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &ProbeRequest) -> io::Result<u16> {
    let ProbeRequest { host, path, .. } = request;
    let text = format!("HEAD {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: hoist\r\nConnection: close\r\n\r\n");
    stream.write_all(text.as_bytes()).await?;
    // `HTTP/1.1 200`
    let mut start = [0; 12];
    stream.read_exact(&mut start).await?;
    let code = std::str::from_utf8(&start[9..]).ok().and_then(|code| code.parse().ok());
    code.ok_or_else(|| io::Error::other("the answer is not HTTP"))
}

fn connector() -> TlsConnector {
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let schemes = provider.signature_verification_algorithms.supported_schemes();
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .expect("the provider has the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate(schemes)))
        .with_no_client_auth();
    TlsConnector::from(Arc::new(config))
}

/// Accepts every certificate. The probe only reads a status code and sends nothing confidential, so
/// it does not matter who issued the certificate and for which name.
#[derive(Debug)]
struct AnyCertificate(Vec<SignatureScheme>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.clone()
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server that answers every request with the same status.
    async fn server(status: &'static str) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 1024];
                let _ = stream.read(&mut request).await;
                let _ = stream.write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes()).await;
            }
        });
        port
    }

    fn address(port: u16, route: bool) -> PublishedAddress {
        let request = ProbeRequest {
            host: "shop.example.org".to_owned(),
            path: "/".to_owned(),
            tls: false,
        };
        PublishedAddress {
            url: format!("http://127.0.0.1:{port}"),
            at: None,
            probe: Some(Probe {
                host: "127.0.0.1".to_owned(),
                port,
                request: route.then_some(request),
            }),
        }
    }

    #[tokio::test]
    async fn slow_page_and_failing_proxy_are_no_firewall() {
        let slow = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ports = [slow.local_addr().unwrap().port(), server("504 Gateway Time-out").await];
        let probed = run(vec![(String::new(), ports.map(|port| address(port, true)).into())]).await;
        assert_eq!(Vec::from_iter(probed[0].1.silent.keys()), ["HTTP 504", SLOW]);
    }

    #[tokio::test]
    async fn http_503_and_refused_connections_count_as_no_answer() {
        let (served, unserved) = (server("404 Not Found").await, server("503 Service Unavailable").await);
        let closed = {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            listener.local_addr().unwrap().port()
        };
        let addresses = vec![address(served, true), address(unserved, true), address(closed, false)];
        let url = |port: u16| vec![format!("http://127.0.0.1:{port}")];
        let started = Instant::now();
        let probed = run(vec![("web".to_owned(), addresses)]).await;
        assert!(started.elapsed() < 2 * LIMIT);
        let expected = ProbeOutcome {
            answering: url(served),
            silent: BTreeMap::from([
                ("HTTP 503, no replica serves it".to_owned(), url(unserved)),
                ("connection refused".to_owned(), url(closed)),
            ]),
        };
        assert_eq!(probed, [("web".to_owned(), expected)]);
    }
}
