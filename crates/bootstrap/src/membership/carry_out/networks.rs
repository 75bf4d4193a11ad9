//! Checks and prepares the networks of hosts just before they create or join a cluster.

use futures_util::future::try_join_all;

use super::{HostScope, MembershipChange, StepStartError};
use crate::membership::engine_networks::{create_gateway_bridge, fit_ingress_network};
use crate::membership::observe::Membership;
use crate::membership::overlay_range;
use crate::{BootstrapError, ReadyHost};
use hoist_engine::Engine;

impl MembershipChange<'_> {
    /// Prepares the host that creates the cluster. Returns the cluster's address range and the
    /// prefix length of its subnets.
    pub(super) async fn prepare_first_host(&self, name: &str) -> Result<Option<(String, u8)>, StepStartError> {
        let HostScope::ReadyHosts { ready, networks, .. } = self.source else {
            return Ok(None);
        };
        let range = overlay_range::choose(networks.range, ready).map_err(|reason| self.overlap(reason, false))?;
        if let Some(host) = ready.iter().find(|host| host.host.name == name) {
            create_gateway_bridge(host).await?;
        }
        Ok(Some((range.to_string(), networks.subnet_size())))
    }

    /// Prepares the hosts with these names, and the cluster for them.
    pub(super) async fn prepare_joining_hosts(
        &self,
        membership: &Membership,
        manager: &Engine,
        names: &[&str],
    ) -> Result<(), StepStartError> {
        let HostScope::ReadyHosts { ready, networks, .. } = self.source else {
            return Ok(());
        };
        // A host that joins again is still a member.
        let is_member = |host: &&ReadyHost| membership.node_of(&host.host.name).is_some();
        let members: Vec<&ReadyHost> = ready.iter().filter(is_member).collect();
        let joining = || ready.iter().filter(|host| names.contains(&host.host.name.as_str()));
        let existing = manager.networks(&[]).await?;
        if let Some(reason) = joining().find_map(|host| overlay_range::overlap(host, &members, &existing)) {
            return Err(self.overlap(reason, true));
        }
        tokio::try_join!(
            fit_ingress_network(manager, &membership.nodes, ready, networks.mtu),
            try_join_all(joining().map(create_gateway_bridge)),
        )?;
        Ok(())
    }

    fn overlap(&self, reason: String, cluster_exists: bool) -> StepStartError {
        StepStartError::Final(BootstrapError::AddressOverlap {
            pool: self.pool.to_owned(),
            reason,
            cluster_exists,
        })
    }
}
