//! Lets a simulation take the place of OpenSSH.
//!
//! Only the login and the transport of scripts are replaced. Retries, time limits and the scripts
//! are those of real hosts. No option, file or environment variable leads here.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::ScriptOutput;

/// A connection to a simulated host.
pub trait Connection: Debug + Send + Sync {
    /// Runs a script. An error means that the connection is lost.
    fn run(&self, script: &str) -> BoxFuture<'static, io::Result<ScriptOutput>>;

    /// Returns whether the connection has not ended, as far as this machine knows.
    fn is_open(&self) -> bool;
}

/// Tries once to log in at an address. An error has the message that `ssh` would print.
pub type Connect = Arc<dyn Fn(&str) -> BoxFuture<'static, Result<Box<dyn Connection>, String>> + Send + Sync>;

tokio::task_local! {
    static CONNECT: Connect;
}

/// Runs `work`, whose SSH sessions log in with `connect`.
pub async fn connecting_with<T>(connect: Connect, work: impl Future<Output = T>) -> T {
    CONNECT.scope(connect, work).await
}

pub(in crate::ssh) fn current() -> Option<Connect> {
    CONNECT.try_with(Arc::clone).ok()
}
