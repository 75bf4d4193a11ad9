//! Finds out whether this machine reaches the addresses of an engine's containers.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use tokio::net::TcpStream;

use super::{HostError, HostRequest, LocalProvider, OnProviderProgress, network, pool_failed};
use hoist_engine::Engine;
use hoist_engine::error::Logged;

const ANSWER_LIMIT: Duration = Duration::from_secs(2);

impl LocalProvider {
    /// Fails before the image is built if this machine could not log in to the hosts.
    pub(super) async fn check_reach(
        &self,
        request: &HostRequest,
        progress: OnProviderProgress<'_>,
    ) -> Result<(), HostError> {
        let find = async || {
            let Some(reason) = remote_kind(&self.engine).await else {
                return Ok(None);
            };
            if reaches(self.network(request, progress).await?.subnet.gateway()).await {
                return Ok(None);
            }
            if self.sorted_containers(&request.pool).await?.0.is_empty() {
                let removed = network::remove(&self.engine, &request.pool).await;
                removed.map_err(|source| pool_failed(&request.pool, "removing its network", source))?;
            }
            Ok::<_, HostError>(Some(reason))
        };
        let obstacle = self.obstacle.get_or_try_init(find).await?;
        obstacle.map_or(Ok(()), |reason| Err(HostError::ContainersUnreachable { reason }))
    }
}

/// Returns what kind of engine this is, if its networks are usually not those of this machine.
async fn remote_kind(engine: &Engine) -> Option<&'static str> {
    let info = engine.info().await.logged()?;
    let own_name = hoist_base::machine::host_name().unwrap_or_default();
    if info
        .operating_system
        .is_some_and(|system| system.contains("Docker Desktop"))
    {
        Some("Docker Desktop runs them in a virtual machine")
    } else if info
        .security_options
        .iter()
        .flatten()
        .any(|option| option.contains("rootless"))
    {
        Some("a rootless engine has a network namespace of its own")
    } else {
        (info.name.as_deref() != Some(own_name.as_str())).then_some("the engine runs on another or a virtual machine")
    }
}

/// Returns whether the gateway of a network is this machine, or answers it. Some virtual machines
/// route their networks.
async fn reaches(gateway: Ipv4Addr) -> bool {
    // This only looks up the route.
    let source = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
        .and_then(|socket| socket.connect((gateway, 22)).and_then(|()| socket.local_addr()));
    source.is_ok_and(|source| source.ip() == gateway)
        || match tokio::time::timeout(ANSWER_LIMIT, TcpStream::connect((gateway, 22))).await {
            Ok(Ok(_)) => true,
            Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
            Err(_) => false,
        }
}
