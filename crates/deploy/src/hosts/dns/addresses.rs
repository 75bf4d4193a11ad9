//! Finds the addresses at which clients reach the hosts: those of SSH.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures_util::future::join_all;

use hoist_hosts::{Host, ProviderKind};

/// Returns the address, and whether only a jump host leads there.
async fn of_host(host: &Host) -> (Option<IpAddr>, bool) {
    let (mut name, mut is_hidden) = (host.login.address.clone(), host.login.jump.is_some());
    if host.provider == ProviderKind::Ssh {
        let route = hoist_bootstrap::route(host).await;
        (name, is_hidden) = (route.address, is_hidden || route.is_indirect);
    }
    let all = tokio::net::lookup_host((name, 0))
        .await
        .into_iter()
        .flatten()
        .map(|own| own.ip());
    // IPv4 sorts first.
    (all.filter(|own| !own.is_loopback()).min(), is_hidden)
}

/// Returns them by host, without those that are not known now. Hosts behind a jump host have one only if all are.
pub(super) async fn of_hosts(hosts: &[Host]) -> BTreeMap<String, Option<IpAddr>> {
    let all = join_all(hosts.iter().map(of_host)).await;
    let is_private = all.iter().all(|(_, is_hidden)| *is_hidden);
    let known = hosts.iter().zip(all).filter(|(_, (address, _))| address.is_some());
    known
        .map(|(host, (address, is_hidden))| (host.name.clone(), address.filter(|_| is_private || !is_hidden)))
        .collect()
}
