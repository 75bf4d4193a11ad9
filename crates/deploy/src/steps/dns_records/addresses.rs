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
    let all = hosts.iter().zip(published(&all));
    all.filter_map(|(host, address)| Some((host.name.clone(), address?)))
        .collect()
}

/// `None` is an address that is needed but not known.
fn published(all: &[(Option<IpAddr>, bool)]) -> Vec<Option<Option<IpAddr>>> {
    let is_private = all.iter().all(|(_, is_hidden)| *is_hidden);
    let own = |&(address, is_hidden): &(Option<IpAddr>, bool)| match is_hidden && !is_private {
        true => Some(None),
        false => address.map(Some),
    };
    all.iter().map(own).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_host_that_clients_reach_needs_an_address() {
        let own = Some(IpAddr::from([10, 0, 0, 1]));
        let mixed = [(own, false), (None, false), (own, true), (None, true)];
        assert_eq!(published(&mixed), [Some(own), None, Some(None), Some(None)]);
        assert_eq!(published(&mixed[2..]), [Some(own), None]);
    }
}
