//! Verifies that an engine's API accepts this operator and refuses clients without a certificate of
//! the pool.
//!
//! Sends plain HTTP requests, one per connection, instead of using the engine client. The checks
//! also have to connect without a certificate and without TLS, which that client never does.

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;

use hoist_engine::error::cause_chain;
use hoist_engine::{ClientIdentity, Endpoint, in_memory, tls};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of an answer in bytes. A usual answer to `GET /version` has about 1 kB.
const LONGEST_ANSWER: u64 = 64 * 1024;

/// Why an engine's API failed the verification.
#[derive(Debug)]
pub(crate) enum VerifyError {
    /// The connection cannot be opened.
    Unreachable(String),
    /// The connection succeeds, but the answer is not that of this pool's engine.
    WrongEngine(String),
    /// The engine accepts clients without a certificate.
    Open,
}

/// Verifies the API and returns the engine's version.
pub(crate) async fn verify_api(endpoint: &Endpoint) -> Result<String, VerifyError> {
    match endpoint {
        Endpoint::Tls {
            address,
            port,
            identity,
        } => {
            let anonymous = ClientIdentity {
                ca: identity.ca.clone(),
                certificate: String::new(),
                key: String::new(),
            };
            let (own, anonymous, plain) = tokio::join!(
                over_tls(address, *port, identity),
                over_tls(address, *port, &anonymous),
                in_plaintext(address, *port)
            );
            // Any failure of these two requests counts as a refusal. If one succeeds, the API is
            // open, whatever it answers to this operator.
            if [anonymous, plain]
                .into_iter()
                .flatten()
                .any(|answer| answer.status == 200)
            {
                return Err(VerifyError::Open);
            }
            version_of(own?)
        }
        Endpoint::Tcp { address, port } => version_of(in_plaintext(address, *port).await?),
        Endpoint::Unix { socket } => {
            let stream = within(UnixStream::connect(socket))
                .await
                .map_err(VerifyError::Unreachable)?;
            version_of(ask(stream).await?)
        }
    }
}

struct ApiResponse {
    status: u16,
    body: String,
}

fn version_of(answer: ApiResponse) -> Result<String, VerifyError> {
    let version = serde_json::from_str::<serde_json::Value>(&answer.body)
        .ok()
        .and_then(|response| Some(response.get("Version")?.as_str()?.to_string()));
    match version {
        Some(version) if answer.status == 200 => Ok(version),
        _ => Err(VerifyError::WrongEngine(format!(
            "it answers with status {}: {}",
            answer.status,
            answer.body.lines().next().unwrap_or_default()
        ))),
    }
}

async fn over_tls(address: &str, port: u16, identity: &ClientIdentity) -> Result<ApiResponse, VerifyError> {
    let wrong_engine = |error: &dyn std::error::Error| VerifyError::WrongEngine(cause_chain(error));
    let config = tls::client_config(identity).map_err(VerifyError::WrongEngine)?;
    let name = ServerName::try_from(address.to_string()).map_err(|error| wrong_engine(&error))?;
    let stream = connect(address, port).await?;
    let secured = within(
        TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .map_err(tls::explain),
    )
    .await;
    ask(secured.map_err(VerifyError::WrongEngine)?).await
}

async fn in_plaintext(address: &str, port: u16) -> Result<ApiResponse, VerifyError> {
    ask(connect(address, port).await?).await
}

async fn connect(address: &str, port: u16) -> Result<impl AsyncRead + AsyncWrite + Unpin, VerifyError> {
    let stream = within(in_memory::connect_tcp(address, port)).await;
    stream.map_err(VerifyError::Unreachable)
}

async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Result<ApiResponse, VerifyError> {
    let talk = async {
        // With HTTP/1.0, the answer is not chunked and ends with the connection.
        stream
            .write_all(b"GET /version HTTP/1.0\r\nHost: docker\r\n\r\n")
            .await?;
        stream.flush().await?;
        let mut response = Vec::new();
        let ended = (&mut stream).take(LONGEST_ANSWER).read_to_end(&mut response).await;
        // An error after the first byte is ignored, because the engine has answered.
        if response.is_empty() {
            ended?;
        }
        Ok::<_, std::io::Error>(response)
    };
    let response = within(talk).await.map_err(VerifyError::WrongEngine)?;
    let text = String::from_utf8_lossy(&response);
    let status = text.split_whitespace().nth(1).and_then(|word| word.parse().ok());
    let status = status.ok_or_else(|| VerifyError::WrongEngine("the answer is not HTTP".to_string()))?;
    let body = text
        .split_once("\r\n\r\n")
        .map(|(_, body)| body.to_string())
        .unwrap_or_default();
    Ok(ApiResponse { status, body })
}

async fn within<T>(step: impl Future<Output = std::io::Result<T>>) -> Result<T, String> {
    match tokio::time::timeout(TIMEOUT, step).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no answer within {} s", TIMEOUT.as_secs())),
    }
}
