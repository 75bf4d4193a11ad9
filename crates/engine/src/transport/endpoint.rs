//! Defines the address of an engine, and the identity that a client presents there.

use std::path::PathBuf;
use std::sync::Arc;

/// The address of an engine.
#[derive(Debug, Clone)]
pub enum Endpoint {
    /// The engine's own socket, or the local end of a socket that is forwarded over SSH.
    Unix {
        /// The path of the socket on this machine.
        socket: PathBuf,
    },
    /// Mutual TLS. The client trusts only the CA in `identity`.
    Tls {
        /// An IP address without brackets, or a host name. The engine's certificate must be valid
        /// for it.
        address: String,
        /// Usually 2376.
        port: u16,
        /// The CA to trust, and the client's own certificate.
        identity: Arc<ClientIdentity>,
    },
    /// No authentication. Used only if the operator explicitly asks for it.
    Tcp {
        /// An IP address without brackets, or a host name.
        address: String,
        /// Usually 2375.
        port: u16,
    },
}

impl Endpoint {
    /// The file name of a socket that is forwarded over SSH. It tells a host's engine from that of this machine.
    pub const FORWARDED_SOCKET: &str = "tunnel.sock";
}

impl std::fmt::Display for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Endpoint::Unix { socket } => write!(f, "unix://{}", socket.display()),
            Endpoint::Tls { address, port, .. } | Endpoint::Tcp { address, port } if address.contains(':') => {
                write!(f, "tcp://[{address}]:{port}")
            }
            Endpoint::Tls { address, port, .. } | Endpoint::Tcp { address, port } => {
                write!(f, "tcp://{address}:{port}")
            }
        }
    }
}

/// The client's certificate and key, and the CA that it trusts, in PEM. If certificate and key are
/// empty, the client presents no certificate.
pub struct ClientIdentity {
    /// The certificates of the CAs that may have signed the engine's certificate.
    pub ca: String,
    /// The client's certificate; may be followed by intermediate certificates, or by certificates
    /// of the same key from other CAs.
    pub certificate: String,
    /// The private key of `certificate`.
    pub key: String,
}

impl std::fmt::Debug for ClientIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClientIdentity")
    }
}
