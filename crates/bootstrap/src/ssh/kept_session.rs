//! Keeps the SSH connection of a bootstrap for the steps that follow it, which saves their logins.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::session::SshSession;
use crate::{BootstrapError, ReadyHost};

/// How long a connection is used again. OpenSSH closes it after 30 idle seconds, and an older one
/// is more likely to be broken without notice.
const LIFETIME: Duration = Duration::from_secs(20);

/// A connection, and the time at which it was known to work.
#[derive(Debug, Clone)]
pub struct KeptSession {
    session: Arc<SshSession>,
    since: Instant,
}

impl KeptSession {
    pub(crate) fn new(session: SshSession) -> KeptSession {
        KeptSession {
            session: Arc::new(session),
            since: Instant::now(),
        }
    }
}

impl ReadyHost {
    /// Returns the connection of the bootstrap if it is recent and open, and otherwise a new one.
    ///
    /// # Errors
    ///
    /// The same as [`SshSession::connect`].
    pub(crate) async fn session(&self, timeout: Duration) -> Result<Arc<SshSession>, BootstrapError> {
        if let Some(kept) = &self.kept_session
            && kept.since.elapsed() < LIFETIME
            && kept.session.is_open().await
        {
            return Ok(Arc::clone(&kept.session));
        }
        let session = SshSession::connect(&self.host, &self.runtime_directory, timeout, &|_| ());
        session.await.map(Arc::new)
    }
}
