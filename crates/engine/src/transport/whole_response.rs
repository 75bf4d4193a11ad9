//! Receives a whole response before its caller reads it, so that a truncated one can be requested
//! again.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Empty};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Bytes that the connection in memory holds in each direction.
const BUFFER: usize = 64 * 1024;

/// Returns the same response with a body that is already in memory.
pub(super) async fn receive(response: Response<Incoming>) -> Result<Response<Incoming>, hyper::Error> {
    if response.body().is_end_stream() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = body.collect().await?.to_bytes();
    Ok(Response::from_parts(head, incoming(body).await?))
}

/// Passes the bytes through a connection in memory. bollard accepts only an [`Incoming`] body, and
/// only a connection of hyper can create one.
async fn incoming(body: Bytes) -> Result<Incoming, hyper::Error> {
    let (near, mut far) = tokio::io::duplex(BUFFER);
    let (mut sender, connection) = http1::handshake(TokioIo::new(near)).await?;
    let respond = async move {
        // hyper refuses a response that arrives before the request.
        far.read_u8().await?;
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
        far.write_all(head.as_bytes()).await?;
        far.write_all(&body).await
    };
    // Both fail only if the caller drops the response.
    tokio::spawn(async { drop(tokio::join!(connection, respond)) });
    let response = sender.send_request(Request::new(Empty::<Bytes>::new())).await?;
    Ok(response.into_body())
}
