//! One SSH connection to a host: an OpenSSH master, or its stand-in in a simulation.

use std::path::Path;
use std::time::Duration;

use openssh::Stdio;
use tokio::sync::Semaphore;

use super::failure::{ConnectFailure, classify};
use super::master::Master;
use super::session::in_memory;
use hoist_hosts::{Host, Warn};

/// Maximum number of parallel scripts. By default, sshd allows ten sessions per connection
/// (`MaxSessions`); forwarded channels do not count.
const SESSIONS: usize = 8;

#[derive(Debug)]
pub(super) struct Connection {
    pub transport: Transport,
    pub permits: Semaphore,
}

#[derive(Debug)]
pub(super) enum Transport {
    OpenSsh(Master),
    InMemory(Box<dyn in_memory::Connection>),
}

impl Connection {
    /// Tries once to log in. The host must answer within `limit`.
    pub async fn open(
        host: &Host,
        control_directory: &Path,
        limit: Duration,
        warn: &Warn,
    ) -> Result<Connection, ConnectFailure> {
        let transport = match in_memory::current() {
            Some(connect) => {
                let connected = connect(&host.login.address).await;
                Transport::InMemory(connected.map_err(|log| classify(&log, false))?)
            }
            None => Transport::OpenSsh(Master::launch(host, control_directory, limit, warn).await?),
        };
        Ok(Connection {
            transport,
            permits: Semaphore::new(SESSIONS),
        })
    }

    /// Returns whether the host still runs a command, with whatever result.
    pub async fn answers(&self) -> bool {
        match &self.transport {
            Transport::OpenSsh(master) => {
                let mut command = master.session.command("true");
                command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
                command.status().await.is_ok()
            }
            Transport::InMemory(connection) => connection.is_open() && connection.run("true").await.is_ok(),
        }
    }
}
