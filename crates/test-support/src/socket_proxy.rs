//! Forwards connections to a Unix socket, such as that of an engine, and interrupts or changes them.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

use tempfile::TempDir;

/// Pairs of a text and its replacement, which has the same length.
type Replacements = &'static [(&'static str, &'static str)];

/// A proxy to a Unix socket. It counts the connections and can close them.
#[derive(Debug)]
pub struct SocketProxy {
    folder: TempDir,
    connections: Arc<Mutex<Connections>>,
}

#[derive(Debug, Default)]
struct Connections {
    accepted: usize,
    /// The number of connections that were closed for sending too much.
    closed: usize,
    /// The most bytes that the server has sent over one connection.
    longest_answers: usize,
    /// Both sockets of each connection since the last [`SocketProxy::close_all`].
    sockets: Vec<UnixStream>,
}

impl SocketProxy {
    /// Starts a proxy to the socket `target`. It runs until the test process ends.
    pub fn start(target: &Path) -> SocketProxy {
        SocketProxy::closing_after(usize::MAX, target)
    }

    /// Starts a proxy that closes each connection as soon as the client has sent more than `limit`
    /// bytes.
    pub fn closing_after(limit: usize, target: &Path) -> SocketProxy {
        SocketProxy::with(usize::MAX, limit, &[], || (), target)
    }

    /// Does the same as [`SocketProxy::closing_after`], but closes only one connection.
    pub fn closing_once_after(limit: usize, target: &Path) -> SocketProxy {
        SocketProxy::with(1, limit, &[], || (), target)
    }

    /// Starts a proxy that replaces texts in the answers of the server.
    pub fn replacing(replacements: Replacements, target: &Path) -> SocketProxy {
        SocketProxy::with(0, usize::MAX, replacements, || (), target)
    }

    /// Starts a proxy that calls `action` each time before it passes on what a client has sent.
    pub fn acting(action: impl Fn() + Clone + Send + 'static, target: &Path) -> SocketProxy {
        SocketProxy::with(0, usize::MAX, &[], action, target)
    }

    fn with(
        times: usize,
        limit: usize,
        replacements: Replacements,
        action: impl Fn() + Clone + Send + 'static,
        target: &Path,
    ) -> SocketProxy {
        let folder = tempfile::Builder::new().prefix("hoist-proxy-").tempdir().unwrap();
        let listener = UnixListener::bind(folder.path().join("socket")).unwrap();
        let connections = Arc::new(Mutex::new(Connections::default()));
        let (target, accepted) = (target.to_owned(), Arc::clone(&connections));
        spawn(move || {
            for client in listener.incoming() {
                let client = client.unwrap();
                let server = UnixStream::connect(&target).unwrap();
                {
                    let mut connections = accepted.lock().unwrap();
                    connections.accepted += 1;
                    connections.sockets.extend([duplicate(&client), duplicate(&server)]);
                }
                let (to_client, to_server) = (duplicate(&client), duplicate(&server));
                let (connections, action) = (Arc::clone(&accepted), action.clone());
                let must_close = move |sent| {
                    action();
                    let mut connections = connections.lock().unwrap();
                    let closes = sent > limit && connections.closed < times;
                    connections.closed += usize::from(closes);
                    closes
                };
                spawn(move || forward(client, to_server, &[], must_close));
                let connections = Arc::clone(&accepted);
                let measure = move |answered: usize| {
                    let mut connections = connections.lock().unwrap();
                    connections.longest_answers = connections.longest_answers.max(answered);
                    false
                };
                spawn(move || forward(server, to_client, replacements, measure));
            }
        });
        SocketProxy { folder, connections }
    }

    /// Returns the path of the proxy's own socket.
    pub fn socket(&self) -> PathBuf {
        self.folder.path().join("socket")
    }

    /// Returns the number of connections since the start.
    pub fn accepted(&self) -> usize {
        self.connections.lock().unwrap().accepted
    }

    /// Returns whether a connection was closed for sending too much.
    pub fn has_closed(&self) -> bool {
        self.connections.lock().unwrap().closed > 0
    }

    /// Returns the most bytes that the server has sent over one connection.
    pub fn longest_answers(&self) -> usize {
        self.connections.lock().unwrap().longest_answers
    }

    /// Closes all connections. Returns how many there were since the last call.
    pub fn close_all(&self) -> usize {
        let sockets = std::mem::take(&mut self.connections.lock().unwrap().sockets);
        for socket in &sockets {
            close(socket);
        }
        sockets.len() / 2
    }
}

fn duplicate(socket: &UnixStream) -> UnixStream {
    socket.try_clone().unwrap()
}

/// Closes a connection in both directions. The other side may have done this already.
fn close(socket: &UnixStream) {
    let _ = socket.shutdown(Shutdown::Both);
}

fn forward(mut from: UnixStream, mut to: UnixStream, replacements: Replacements, must_close: impl Fn(usize) -> bool) {
    let mut buffer = [0; 16 * 1024];
    let mut sent = 0;
    while let Ok(length) = from.read(&mut buffer) {
        sent += length;
        if must_close(sent) {
            close(&from);
            close(&to);
            break;
        }
        for (old, new) in replacements {
            if let Some(start) = buffer[..length]
                .windows(old.len())
                .position(|part| part == old.as_bytes())
            {
                buffer[start..][..old.len()].copy_from_slice(new.as_bytes());
            }
        }
        if length == 0 || to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Write);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a server that sends back what it receives.
    fn echo_server() -> (TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        let listener = UnixListener::bind(&socket).unwrap();
        spawn(move || {
            for client in listener.incoming() {
                let client = client.unwrap();
                let back = duplicate(&client);
                spawn(move || forward(client, back, &[], |_| false));
            }
        });
        (folder, socket)
    }

    fn echoes(client: &mut UnixStream, text: &[u8]) -> bool {
        let mut answer = vec![0; text.len()];
        client.write_all(text).is_ok() && client.read_exact(&mut answer).is_ok() && answer == text
    }

    #[test]
    fn connections_are_counted_and_closed() {
        let (_folder, server) = echo_server();
        let proxy = SocketProxy::start(&server);
        let mut clients = [0, 1].map(|_| UnixStream::connect(proxy.socket()).unwrap());
        for client in &mut clients {
            assert!(echoes(client, b"first") && echoes(client, b"second"));
        }
        assert_eq!((proxy.accepted(), proxy.close_all()), (2, 2));
        assert!(clients.iter_mut().all(|client| !echoes(client, b"third")));
        assert_eq!((proxy.accepted(), proxy.close_all()), (2, 0));
        assert!(echoes(&mut UnixStream::connect(proxy.socket()).unwrap(), b"fourth"));
    }

    #[test]
    fn connection_ends_after_its_limit() {
        let (_folder, server) = echo_server();
        let proxy = SocketProxy::closing_after(10, &server);
        let mut client = UnixStream::connect(proxy.socket()).unwrap();
        assert!(echoes(&mut client, b"0123456789"));
        assert!(!echoes(&mut client, b"0"));
    }

    #[test]
    fn end_of_input_is_forwarded() {
        let (_folder, server) = echo_server();
        let proxy = SocketProxy::start(&server);
        let mut client = UnixStream::connect(proxy.socket()).unwrap();
        client.write_all(b"all").unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        assert_eq!(answer, "all");
    }
}
