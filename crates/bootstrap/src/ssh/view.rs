//! Offers the filter of a host as a Unix socket, so that a viewer's commands call it like any engine.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::UnixListener;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

/// The bytes that a log may be ahead of its reader. The connection has that for all logs, or those that wait for their
/// turn would hold up the others.
const WINDOW: u32 = 256 << 10;

struct Bridge {
    master: PathBuf,
    command: String,
    session: Mutex<Option<(SendRequest<Incoming>, Child)>>,
}

/// Serves until the result is dropped. `folder` has the socket of the SSH master.
pub(super) fn start(socket: &Path, folder: &Path, viewer: &str) -> io::Result<AbortOnDropHandle<()>> {
    let listener = UnixListener::bind(socket)?;
    let bridge = Arc::new(Bridge {
        master: folder.join("master"),
        command: format!("view {viewer}"),
        session: Mutex::default(),
    });
    Ok(AbortOnDropHandle::new(tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            let bridge = Arc::clone(&bridge);
            let service = hyper::service::service_fn(move |request| Arc::clone(&bridge).pass_on(request));
            // The caller learns of a failure from the end of its connection.
            connections
                .spawn(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            while connections.try_join_next().is_some() {}
        }
    })))
}

impl Bridge {
    async fn pass_on(self: Arc<Self>, mut request: Request<Incoming>) -> io::Result<Response<Incoming>> {
        let target = request.uri().path_and_query().map_or("/", |own| own.as_str());
        *request.uri_mut() = format!("http://docker{target}").parse().map_err(io::Error::other)?;
        let mut sender = self.sender().await?;
        sender.send_request(request).await.map_err(io::Error::other)
    }

    async fn sender(&self) -> io::Result<SendRequest<Incoming>> {
        let mut session = self.session.lock().await;
        if let Some((sender, _)) = session.as_ref().filter(|(sender, _)| !sender.is_closed()) {
            return Ok(sender.clone());
        }
        // Without its master, `ssh` would connect by itself.
        let mut ssh = Command::new("ssh")
            .args(["-F", "/dev/null", "-T", "-o", "ProxyCommand=false", "-S"])
            .arg(&self.master)
            .args(["host", &self.command])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let (output, input) = ssh
            .stdout
            .take()
            .zip(ssh.stdin.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        let mut client = Builder::new(TokioExecutor::new());
        client
            .initial_stream_window_size(WINDOW)
            .initial_connection_window_size(512 * WINDOW);
        let streams = TokioIo::new(tokio::io::join(output, input));
        let (sender, connection) = client.handshake(streams).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(session.insert((sender, ssh)).0.clone())
    }
}
