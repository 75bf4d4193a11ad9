use futures_util::stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

const CHUNK: usize = 1 << 20;
/// More data than the socket buffers of both ends can hold.
const CHUNKS: usize = 64;

fn streamed() -> Body {
    let chunks = stream::iter((0..CHUNKS).map(|_| Ok(Frame::data(Bytes::from(vec![0; CHUNK])))));
    Either::Right(StreamBody::new(Box::pin(chunks)))
}

/// Sends a body to an engine that reads nothing for three seconds, and returns the result.
async fn send_to_a_slow_reader(body: Body, limit: Duration) -> Result<(), String> {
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
    let request = Request::post("http://engine/images/load").body(body);
    let answered = http_client.send(request.expect("a request")).await;
    reader.abort();
    answered.map(drop).map_err(|error| crate::error::cause_chain(&error))
}

#[tokio::test]
async fn upload_survives_a_pause_of_the_engine() {
    let (whole, long_limit, short_limit) = tokio::join!(
        send_to_a_slow_reader(Either::Left(vec![0; CHUNK * CHUNKS].into()), Duration::from_secs(20)),
        send_to_a_slow_reader(streamed(), Duration::from_secs(20)),
        send_to_a_slow_reader(streamed(), Duration::from_secs(1))
    );
    assert_eq!((whole, long_limit), (Ok(()), Ok(())));
    // The kernel closes the connection. The limit for other requests would do the same to a
    // stream.
    assert!(short_limit.is_err());
}

/// Returns the paths that an engine sees if it gives these answers: a status and its version.
async fn paths_of(calls: usize, answers: &[(u16, &str)]) -> Vec<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::Tcp {
        address: "127.0.0.1".to_owned(),
        port: listener.local_addr().unwrap().port(),
    };
    let limit = Duration::from_secs(20);
    let client = HttpClient::with_limits("lab-1", &endpoint, limit, limit).unwrap();
    let engine = async {
        let mut paths = Vec::new();
        for (status, version) in answers {
            let ((mut connection, _), mut buffer) = (listener.accept().await.unwrap(), [0; 1024]);
            let length = connection.read(&mut buffer).await.unwrap();
            paths.push(
                String::from_utf8_lossy(&buffer[..length])
                    .split(' ')
                    .nth(1)
                    .unwrap()
                    .to_owned(),
            );
            let answer = format!("HTTP/1.1 {status} -\r\napi-version: {version}\r\nconnection: close\r\n\r\n");
            connection.write_all(answer.as_bytes()).await.unwrap();
        }
        paths
    };
    let calling = async {
        for _ in 0..calls {
            let request = Request::get("http://engine/info").body(Either::Left(Default::default()));
            client.send(request.unwrap()).await.unwrap();
        }
    };
    tokio::time::timeout(limit, async { tokio::join!(engine, calling).0 })
        .await
        .unwrap()
}

#[tokio::test]
async fn calls_have_the_negotiated_version() {
    assert_eq!(paths_of(2, &[(200, "1.41"); 2]).await, ["/info", "/v1.41/info"]);
    assert_eq!(paths_of(1, &[(200, "1.99"); 2]).await, ["/info", "/v1.56/info"]);
    let downgrade = [(200, "1.52"), (400, "1.41"), (200, "1.41")];
    assert_eq!(paths_of(2, &downgrade).await, ["/info", "/v1.52/info", "/v1.41/info"]);
}
