//! Lets all steps of a command share one SSH connection for each host, and leaves a host alone that
//! does not want more logins.
//!
//! Each login may ask for the touch of a key. `ufw limit ssh` refuses the sixth connection within
//! 30 s, and counts refused ones too, so quick retries would keep the block alive.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::connection::Connection;
use super::failure::{ConnectFailure, FailureKind};
use hoist_hosts::{Host, Login, ProviderKind, Warn};

/// How long a host is left alone: a little longer than ufw counts connections.
pub(crate) const PAUSE: Duration = Duration::from_secs(31);
/// The number of refused connections after which an existing machine is left alone, although it has
/// not answered yet. Until then, its sshd may be about to start.
const REFUSALS: u32 = 5;

tokio::task_local! {
    static CURRENT: SharedLogins;
}

/// The SSH connections of one command. They close when the last clone is dropped.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct SharedLogins(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// By pool and login. The name of a host can change while Hoist identifies its machine.
    hosts: Vec<((String, Login), SharedHistory)>,
    warn: Warn,
}

type SharedHistory = Arc<tokio::sync::Mutex<History>>;

#[derive(Debug, Default)]
struct History {
    connection: Option<Arc<Connection>>,
    has_answered: bool,
    refusals: u32,
    /// The failure that stands in for all attempts until a time.
    paused: Option<(Instant, ConnectFailure)>,
}

/// Whether an open connection may serve a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reuse {
    IfOpen,
    Never,
}

impl SharedLogins {
    /// Returns those of the enclosing [`Self::scope`], or else new ones.
    pub fn current() -> SharedLogins {
        CURRENT.try_with(Clone::clone).unwrap_or_default()
    }

    /// Runs `work`, whose SSH sessions use these connections.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// Sets who is told that a login waits for the user.
    pub fn report_to(&self, warn: Warn) {
        self.state().warn = warn;
    }

    /// Closes the connections that no session uses.
    pub fn close(&self) {
        self.state().hosts.clear();
    }

    /// Forgets the connection to a host that reboots, and so refuses connections for another reason.
    pub(crate) async fn expect_reboot(&self, host: &Host) {
        *self.history(host).lock().await = History::default();
    }

    /// Returns the open connection to a host, or else tries once to log in. The host must answer
    /// within `limit`.
    pub(super) async fn attempt(
        &self,
        host: &Host,
        control_directory: &Path,
        limit: Duration,
        reuse: Reuse,
    ) -> Result<Arc<Connection>, ConnectFailure> {
        let history = self.history(host);
        let mut history = history.lock().await;
        if let Some(connection) = history.connection.clone().filter(|_| reuse == Reuse::IfOpen) {
            // A host that has lost its power does not close its connections.
            if tokio::time::timeout(limit, connection.answers()).await == Ok(true) {
                return Ok(connection);
            }
            history.connection = None;
        }
        if let Some((_, failure)) = history.paused.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return Err(failure.clone());
        }
        let warn = self.state().warn.clone();
        match Connection::open(host, control_directory, limit, &warn).await {
            Ok(connection) => {
                *history = History {
                    has_answered: true,
                    ..History::default()
                };
                Ok(Arc::clone(history.connection.insert(Arc::new(connection))))
            }
            Err(failure) => Err(history.record(failure, host.provider)),
        }
    }

    fn history(&self, host: &Host) -> SharedHistory {
        let (key, mut state) = ((host.pool.clone(), host.login.clone()), self.state());
        if let Some((_, history)) = state.hosts.iter().find(|(own, _)| *own == key) {
            return Arc::clone(history);
        }
        let history = SharedHistory::default();
        state.hosts.push((key, Arc::clone(&history)));
        history
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl History {
    /// Begins a pause if another attempt would do harm. Returns the failure to report.
    fn record(&mut self, failure: ConnectFailure, provider: ProviderKind) -> ConnectFailure {
        let is_existing = provider == ProviderKind::Ssh;
        self.refusals += u32::from(failure.kind == FailureKind::Refused);
        let failure = match failure.kind {
            FailureKind::Refused if self.has_answered || is_existing && self.refusals >= REFUSALS => {
                failure.limited(self.has_answered)
            }
            // The next step would only ask the user again, or add a failed login to the host's count.
            FailureKind::Unapproved | FailureKind::LoginRefused if is_existing => failure,
            _ => return failure,
        };
        self.paused = Some((Instant::now() + PAUSE, failure.clone()));
        failure
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_util::FutureExt;
    use futures_util::future::{BoxFuture, ready};

    use super::*;
    use crate::{ScriptOutput, SshSession, in_memory, test_host};

    /// An sshd behind `ufw limit ssh`.
    #[derive(Debug, Clone, Default)]
    struct Server {
        connections: Arc<Mutex<Vec<Instant>>>,
        is_silent: Arc<AtomicBool>,
    }

    impl in_memory::Connection for Server {
        fn run(&self, _: &str) -> BoxFuture<'static, io::Result<ScriptOutput>> {
            if self.is_silent.swap(false, Ordering::Relaxed) {
                return std::future::pending().boxed();
            }
            let (status, stdout, stderr) = (Some(0), String::new(), String::new());
            ready(Ok(ScriptOutput { status, stdout, stderr })).boxed()
        }

        fn is_open(&self) -> bool {
            true
        }
    }

    impl Server {
        fn accept(&self) -> Result<Box<dyn in_memory::Connection>, String> {
            let mut all = self.connections.lock().unwrap();
            all.push(Instant::now());
            if all.iter().filter(|time| time.elapsed().as_secs() < 30).count() >= 6 {
                return Err("ssh: connect to host 10.0.0.5 port 22: Connection refused".to_owned());
            }
            Ok(Box::new(self.clone()))
        }

        async fn command<T>(&self, work: impl Future<Output = T>) -> T {
            let server = self.clone();
            let connect: in_memory::Connect = Arc::new(move |_| ready(server.accept()).boxed());
            in_memory::connecting_with(connect, SharedLogins::default().scope(work)).await
        }

        fn count(&self) -> usize {
            self.connections.lock().unwrap().len()
        }
    }

    async fn connect(seconds: u64) -> Result<SshSession, crate::BootstrapError> {
        SshSession::connect(&test_host().0, Path::new(""), Duration::from_secs(seconds), &|_| ()).await
    }

    async fn connect_anew(seconds: u64) -> Result<SshSession, crate::BootstrapError> {
        SshSession::connect_anew(&test_host().0, Path::new(""), Duration::from_secs(seconds), &|_| ()).await
    }

    #[tokio::test(start_paused = true)]
    async fn steps_share_a_connection_while_it_answers() {
        let server = Server::default();
        let steps = async {
            tokio::try_join!(connect(10), connect(10)).unwrap();
            connect(10).await.unwrap();
            assert_eq!(server.count(), 1);
            server.is_silent.store(true, Ordering::Relaxed);
            connect(10).await.unwrap();
            assert_eq!(server.count(), 2);
        };
        server.command(steps).await;
    }

    #[tokio::test(start_paused = true)]
    async fn host_that_refuses_after_an_answer_is_left_alone() {
        let server = Server::default();
        let steps = async {
            for _ in 0..5 {
                connect_anew(10).await.unwrap();
            }
            let error = connect_anew(10).await.unwrap_err();
            assert!(error.to_string().contains("limit on logins"), "{error}");
            assert!(error.hint().unwrap().contains("30 s"));
            connect_anew(120).await.unwrap();
        };
        server.command(steps).await;
        assert_eq!(server.count(), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn retries_do_not_keep_an_earlier_block_alive() {
        let server = Server::default();
        for _ in 0..5 {
            server.command(connect(10)).await.unwrap();
        }
        server.command(connect(120)).await.unwrap();
    }
}
