//! Forwards a host's Docker socket over SSH, for hosts where only port 22 is open.
//!
//! Forwarded channels do not count towards sshd's session limit, so one tunnel carries any number
//! of calls.

use std::path::{Path, PathBuf};

use openssh::{ForwardType, Socket};

use super::session::SshSession;
use crate::BootstrapError;
use hoist_engine::Endpoint;
use hoist_engine::error::cause_chain;

const REMOTE_SOCKET: &str = "/var/run/docker.sock";
pub(crate) const FORWARDING: &str = "forwarding the engine's socket over SSH";

/// The local end of a forwarded engine socket. The socket exists as long as the connection.
#[derive(Debug)]
pub struct Tunnel {
    socket: PathBuf,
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

impl SshSession {
    /// Forwards the engine's socket. The login user must be root or a member of the group `docker`.
    pub async fn forward_docker_socket(self) -> Result<Tunnel, BootstrapError> {
        let failed = |error: openssh::Error| self.failed(FORWARDING, cause_chain(&error));
        let master = self.master().map_err(failed)?;
        let socket = master.directory.join(Endpoint::FORWARDED_SOCKET);
        // OpenSSH accepts a second request for the same forwarding.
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
        Ok(Tunnel { socket, session: self })
    }

    /// Does the same for a viewer, whose socket leads to the host's filter.
    pub(crate) async fn forward_filter(self, viewer: &str) -> Result<Tunnel, BootstrapError> {
        let master = self.master().map_err(|error| self.failed(FORWARDING, error))?;
        let socket = master.directory.join(Endpoint::FORWARDED_SOCKET);
        let start = async || super::view::start(&socket, &master.directory, viewer);
        let started = master.view.get_or_try_init(start).await;
        started.map_err(|error| self.failed(FORWARDING, error))?;
        Ok(Tunnel { socket, session: self })
    }
}
