//! Limits the routers that have been replaced, and still finish their connections.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Claim, ClaimedRoute};
use hoist_engine::observation::{ObservedNetwork, ObservedTask};
use hoist_engine::routers::MOST_OLD;

/// How long an old router may live.
pub(super) const LIFETIME: Duration = Duration::from_secs(3600);
/// Minimum time for open requests and connections when a listener or a router has to go.
pub const LEAST_DRAIN: Duration = Duration::from_secs(30);

/// Returns the time that a router gets if it has to go.
pub fn drain<'a>(routes: impl IntoIterator<Item = &'a ClaimedRoute>) -> Duration {
    let seconds = routes.into_iter().filter_map(|route| route.drain).max();
    Duration::from_secs(seconds.unwrap_or(0)).max(LEAST_DRAIN)
}

/// Returns whether a service of the project takes over the routes of another one, of which old routers know
/// nothing.
pub fn has_takeover(claims: &[Claim], project: &str) -> bool {
    let mut own = claims.iter().filter(|claim| claim.project == project);
    own.any(|claim| claims.iter().any(|other| claim.takes_precedence_over(other)))
}

/// Returns how many each host may have: they take at most half of the addresses that are otherwise free
/// in any of these networks. `tasks`: those of all services.
pub fn allowed(networks: &[ObservedNetwork], tasks: &[ObservedTask], hosts: usize) -> usize {
    let free = networks.iter().filter_map(|network| {
        let size = crate::preflight::addresses::capacity(network, 24)?;
        let users = tasks
            .iter()
            .filter(|task| task.may_run() && !task.is_stopping() && task.joins(&network.id));
        let virtual_ips = BTreeSet::from_iter(users.clone().map(|task| &task.service_id)).len();
        Some(size.saturating_sub(users.count() + virtual_ips + hosts))
    });
    (free.min().unwrap_or(usize::MAX) / 2 / hosts.max(1)).clamp(1, MOST_OLD)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_pools_keep_fewer_old_routers() {
        let definition = Box::new(crate::ingress::network("routes", false, 1500).request);
        let networks = [ObservedNetwork {
            definition,
            ..Default::default()
        }];
        assert_eq!([3, 20, 100].map(|hosts| allowed(&networks, &[], hosts)), [12, 5, 1]);
    }
}
