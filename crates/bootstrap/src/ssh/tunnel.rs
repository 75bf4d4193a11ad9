//! Forwards a host's Docker socket over SSH, for hosts where only port 22 is open.
//!
//! Forwarded channels do not count towards sshd's session limit, so one tunnel carries any number
//! of calls.

use std::path::{Path, PathBuf};

use openssh::{ForwardType, Socket, Stdio};

use super::session::SshSession;
use crate::BootstrapError;
use hoist_engine::Endpoint;
use hoist_engine::error::cause_chain;

const REMOTE_SOCKET: &str = "/var/run/docker.sock";

/// A remote process that keeps an SSH connection busy. OpenSSH closes an idle connection after some
/// time, even with forwarded sockets.
pub(crate) type Occupant = openssh::Child<std::sync::Arc<openssh::Session>>;

/// The local end of a forwarded engine socket. Dropping it closes the connection and removes the
/// socket.
#[derive(Debug)]
pub struct Tunnel {
    socket: PathBuf,
    _occupant: Option<Occupant>,
    session: SshSession,
}

impl Tunnel {
    /// Returns the path of the local socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Returns the SSH connection that carries the tunnel.
    pub(crate) fn session(&self) -> &SshSession {
        &self.session
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        // OpenSSH does not remove the socket. An error means that it no longer exists.
        std::fs::remove_file(&self.socket).ok();
    }
}

impl SshSession {
    /// Forwards the engine's socket. The login user must be root or a member of the group `docker`.
    pub async fn forward_docker_socket(self) -> Result<Tunnel, BootstrapError> {
        let failed = |error: openssh::Error| BootstrapError::Step {
            host: self.host().to_string(),
            step: "forwarding the engine's socket over SSH",
            reason: cause_chain(&error),
            output: Vec::new(),
        };
        let master = self.master().map_err(failed)?;
        let socket = master.directory.join(Endpoint::FORWARDED_SOCKET);
        master
            .session
            .request_port_forward(
                ForwardType::Local,
                Socket::UnixSocket {
                    path: socket.as_path().into(),
                },
                Socket::UnixSocket {
                    path: Path::new(REMOTE_SOCKET).into(),
                },
            )
            .await
            .map_err(failed)?;
        let occupant = self.occupy().await?;
        Ok(Tunnel {
            socket,
            _occupant: occupant,
            session: self,
        })
    }

    /// Keeps the connection open until the returned process is dropped, even if no command runs.
    /// The connection to a simulated host needs no process.
    pub(crate) async fn occupy(&self) -> Result<Option<Occupant>, BootstrapError> {
        let Ok(master) = self.master() else { return Ok(None) };
        std::sync::Arc::clone(&master.session)
            .arc_command("cat")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .await
            .map(Some)
            .map_err(|error| BootstrapError::Step {
                host: self.host().to_string(),
                step: "keeping the SSH connection open",
                reason: cause_chain(&error),
                output: Vec::new(),
            })
    }
}
