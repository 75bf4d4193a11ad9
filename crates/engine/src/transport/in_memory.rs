//! Lets a simulation take the place of the network.
//!
//! Only the connections are replaced. Pooling, time limits, retries and the choice of a manager
//! work as they do with real engines. No option, file or environment variable leads here.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio_util::either::Either;

/// Opens a connection to an endpoint such as `tcp://192.0.2.1:2375`. It carries plain HTTP.
pub type Connect = Arc<dyn Fn(&str) -> BoxFuture<'static, io::Result<DuplexStream>> + Send + Sync>;

tokio::task_local! {
    static CONNECT: Connect;
}

/// Runs `work`. Each [`Engine`](crate::Engine) that it creates opens its connections with
/// `connect`, also if another task uses that engine later.
pub async fn connecting_with<T>(connect: Connect, work: impl Future<Output = T>) -> T {
    CONNECT.scope(connect, work).await
}

/// Returns the function that replaces the network in this task, if there is one.
pub fn current() -> Option<Connect> {
    CONNECT.try_with(Arc::clone).ok()
}

/// Lets `work` use the network of this task, also if it runs in a task of its own.
pub fn inherited<T>(work: impl Future<Output = T>) -> impl Future<Output = T> {
    let connect = current();
    async move {
        match connect {
            Some(connect) => connecting_with(connect, work).await,
            None => work.await,
        }
    }
}

/// Connects to a TCP port, or to the simulation if this task has one.
///
/// # Errors
///
/// The connection cannot be opened.
pub async fn connect_tcp(address: &str, port: u16) -> io::Result<Either<TcpStream, DuplexStream>> {
    match current() {
        None => TcpStream::connect((address, port)).await.map(Either::Left),
        Some(connect) => connect(&format!("tcp://{address}:{port}")).await.map(Either::Right),
    }
}
