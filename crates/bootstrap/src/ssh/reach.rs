//! Connects to the engines of hosts that an earlier run has prepared, without checking the hosts
//! again.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;

use super::options::real_address;
use super::session::SshSession;
use crate::error::during;
use crate::{Api, BootstrapError, BootstrapSettings, CertificateStore, Tunnel};
use hoist_engine::{Endpoint, Engine};
use hoist_hosts::Host;

/// Connects to the engine of a host that an earlier run has prepared. Returns `None` if this
/// machine lacks the pool's certificate or the host's private address.
///
/// With `api: ssh`, this opens an SSH connection. The engine is then reachable until the tunnel is
/// dropped.
pub async fn reach(
    host: &Host,
    settings: &BootstrapSettings,
    certificate_store: &CertificateStore,
    runtime_directory: &Path,
) -> Result<Option<(Engine, Option<Arc<Tunnel>>)>, BootstrapError> {
    let engine = |endpoint: &Endpoint| new_engine(host, endpoint);
    match settings.api {
        Api::Ssh => {
            let session = SshSession::connect(host, runtime_directory, settings.ssh_timeout, &|_| ()).await?;
            let tunnel = Arc::new(session.forward_docker_socket().await?);
            let socket = tunnel.socket().to_path_buf();
            Ok(Some((engine(&Endpoint::Unix { socket })?, Some(tunnel))))
        }
        Api::Tls => match certificate_store
            .client_identity()
            .map_err(|error| error.of_pool(&settings.pool))?
        {
            Some(identity) => {
                let address = real_address(host).await;
                let port = settings.port;
                Ok(Some((
                    engine(&Endpoint::Tls {
                        address,
                        port,
                        identity,
                    })?,
                    None,
                )))
            }
            None => Ok(None),
        },
        Api::InsecureTcp => match &host.private_address {
            Some(address) => {
                let (address, port) = (address.clone(), settings.port);
                Ok(Some((engine(&Endpoint::Tcp { address, port })?, None)))
            }
            None => Ok(None),
        },
    }
}

/// Tries the port of the Docker API. SSH may arrive from another address, that of a jump host.
pub(crate) async fn api_answers(host: &Host, settings: &BootstrapSettings) -> bool {
    if settings.api == Api::Ssh {
        return false;
    }
    let connected = TcpStream::connect((real_address(host).await, settings.port));
    matches!(
        tokio::time::timeout(Duration::from_secs(10), connected).await,
        Ok(Ok(_))
    )
}

pub(crate) fn new_engine(host: &Host, endpoint: &Endpoint) -> Result<Engine, BootstrapError> {
    Engine::new(host.name.clone(), endpoint).map_err(during(&host.name, "connecting"))
}
