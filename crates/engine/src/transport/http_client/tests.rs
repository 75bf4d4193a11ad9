use futures_util::stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

const CHUNK: usize = 1 << 20;
/// More data than the socket buffers of both ends can hold.
const CHUNKS: usize = 64;

/// Sends a streamed body to an engine that reads nothing for three seconds, and returns the
/// result.
async fn send_to_a_slow_reader(limit: Duration) -> Result<(), String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("its address");
    let reader = tokio::spawn(async move {
        let (mut connection, _) = listener.accept().await?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        let (mut left, mut buffer) = (CHUNK * CHUNKS, vec![0; CHUNK]);
        while left > 0 {
            let read = connection.read(&mut buffer).await?;
            if read == 0 {
                return Ok(());
            }
            left = left.saturating_sub(read);
        }
        connection
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
            .await
    });
    let endpoint = Endpoint::Tcp {
        address: address.ip().to_string(),
        port: address.port(),
    };
    let http_client =
        HttpClient::with_limits("lab-1", &endpoint, Duration::from_secs(1), limit).expect("a plain endpoint");
    let chunks = stream::iter((0..CHUNKS).map(|_| Ok(Frame::data(Bytes::from(vec![0; CHUNK])))));
    let body: Frames = Box::pin(chunks);
    let request = Request::post("http://engine/images/load").body(Either::Right(StreamBody::new(body)));
    let answered = http_client.send(request.expect("a request")).await;
    reader.abort();
    answered.map(drop).map_err(|error| crate::error::cause_chain(&error))
}

#[tokio::test]
async fn stream_survives_a_pause_of_the_engine() {
    let (long_limit, short_limit) = tokio::join!(
        send_to_a_slow_reader(Duration::from_secs(20)),
        send_to_a_slow_reader(Duration::from_secs(1))
    );
    assert_eq!(long_limit, Ok(()));
    // The kernel closes the connection. The limit for other requests would do the same to a
    // stream.
    assert!(short_limit.is_err());
}
