//! Manages the pool's load balancer in Octavia: `docs/manual/address.md`.
//!
//! `frame` plans what the file decides, which changes with the hosts' other resources. `listeners` plans what follows
//! the cluster. Neither makes a call: `calls` observes for them, and sends their changes.

mod calls;
mod frame;
mod listeners;
mod plan_builder;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use serde_json::Value;

use super::change::CloudAction;
use super::difference::{CloudDifference, UNUSED};
use super::observed::{NeutronFloatingIp, NeutronPort, ObservedCloud};
use super::resource_creator::{FLOATING_IP, PORT};
use super::{CloudError, OpenstackProvider, mark, survey};
use crate::{OnChange, ResourceChange};
use calls::Octavia;
use frame::{ObservedFrame, refusal};
use hoist_compose::model::PoolAddress;
use plan_builder::{BalancerChange, BalancerPlanBuilder, FLAVOR, LISTENER, OVN, PROVIDER, has_failed, text};

/// Where the balancer sends connections.
#[derive(Debug, Default)]
pub struct Targets {
    pub ports: BTreeSet<u16>,
    /// The hosts, each with whether it gets new connections.
    pub hosts: BTreeMap<String, bool>,
    /// Whether the command also creates the balancer, and applies `publish_to`.
    pub applies_file: bool,
}

/// The hosts as the monitors of the balancer see them.
#[derive(Debug, Default)]
pub struct Backends {
    /// They get connections at every port.
    pub online: BTreeSet<String>,
    /// They may get connections at some port.
    pub in_use: BTreeSet<String>,
    /// They should get connections, but fail the monitor at some port.
    pub failing: BTreeSet<String>,
    /// With OVN, the addresses from which its monitors connect.
    pub monitors: Option<Vec<Ipv4Addr>>,
}

pub(super) fn shown(changes: &[BalancerChange]) -> Vec<ResourceChange> {
    changes.iter().map(|change| change.shown.clone()).collect()
}

/// Each method fails if the cloud refuses a call or does not answer.
impl OpenstackProvider {
    pub(super) async fn octavia(&self) -> Result<Octavia<'_>, CloudError> {
        Ok(Octavia {
            creator: self.creator().await?,
            cloud_spec: &self.cloud_spec,
        })
    }

    async fn frame(&self, cloud: &ObservedCloud, foresees: bool) -> Result<BalancerPlanBuilder<'_>, CloudError> {
        let (octavia, mut builder) = (self.octavia().await?, BalancerPlanBuilder::new(&self.cloud_spec));
        match &self.cloud_spec.address {
            PoolAddress::Balancer(_) if !octavia.exists() => {
                return Err(refusal(
                    "the cloud has no Octavia in this region, which `x-pool.address` needs".into(),
                    "remove `address`, and give the site's name a DNS record for each host",
                ));
            }
            PoolAddress::Balancer(wanted) => {
                let mut observed = ObservedFrame::default();
                (observed.balancers, observed.providers) =
                    tokio::try_join!(octavia.balancers(), octavia.list(PROVIDER, PROVIDER.many))?;
                if wanted.flavor.is_some() {
                    observed.flavors = octavia.list(FLAVOR, FLAVOR.many).await?;
                }
                builder.frame(wanted, &observed, cloud, foresees)?;
            }
            PoolAddress::None => builder.changes = self.balancer_removal(cloud, UNUSED).await?,
            PoolAddress::Unset | PoolAddress::Virtual(_) => {}
        }
        Ok(builder)
    }

    pub(super) async fn plan_balancer(
        &self,
        cloud: &ObservedCloud,
        others: &CloudDifference,
    ) -> Result<Vec<ResourceChange>, CloudError> {
        let builder = self.frame(cloud, true).await?;
        let leaves_router = others
            .shared
            .iter()
            .any(|one| matches!(one.action, CloudAction::DisconnectRouter { .. }));
        if leaves_router && !builder.balancer.is_null() {
            return Err(refusal(
                "`network.router` cannot change while the pool has a load balancer".into(),
                "keep the router; or first name the balancer's address as its `floating_ip`, so that it stays, \
                    and then apply `address: false`",
            ));
        }
        Ok(shown(&builder.changes))
    }

    /// Plans again for the network that exists by now, and once more for the provider that a new balancer has got.
    pub(super) async fn update_balancer(&self, done: OnChange<'_>) -> Result<(), CloudError> {
        for _ in 0..2 {
            let changes = self.frame(&self.observe().await?, false).await?.changes;
            self.octavia().await?.apply(&changes, done).await?;
        }
        Ok(())
    }

    /// Plans the removal of the balancer. A pool without a sign of one does not depend on Octavia.
    pub(super) async fn balancer_removal(
        &self,
        cloud: &ObservedCloud,
        why: &'static str,
    ) -> Result<Vec<BalancerChange>, CloudError> {
        let (octavia, mut builder) = (self.octavia().await?, BalancerPlanBuilder::new(&self.cloud_spec));
        let mut pools =
            (cloud.networks.iter().map(mark::balancer_of)).chain(cloud.floating_ips.iter().map(mark::balancer_of));
        if self.cloud_spec.address != PoolAddress::Unset || pools.any(|pool| pool == Some(&self.cloud_spec.pool)) {
            let balancers = if octavia.exists() {
                octavia.balancers().await?
            } else {
                Vec::new()
            };
            builder.remove_frame(&balancers, cloud, why);
        }
        Ok(builder.changes)
    }

    /// Returns the changes of listeners and members. Makes them if `done` is given.
    pub async fn point_balancer(
        &self,
        targets: &Targets,
        done: Option<OnChange<'_>>,
    ) -> Result<Vec<ResourceChange>, CloudError> {
        let (octavia, mut builder) = (self.octavia().await?, BalancerPlanBuilder::new(&self.cloud_spec));
        let observed = Box::pin(octavia.observe(done.is_some())).await?;
        builder.listeners(&observed, targets, done.is_none() && targets.applies_file);
        if let Some(done) = done {
            Box::pin(octavia.apply(&builder.changes, done)).await?;
        }
        Ok(shown(&builder.changes))
    }

    pub async fn backends(&self) -> Result<Backends, CloudError> {
        let octavia = self.octavia().await?;
        let (observed, mut found) = (Box::pin(octavia.observe(false)).await?, Backends::default());
        let mut offline = BTreeSet::new();
        for member in observed.members.values().flatten() {
            let host = text(member, "name").split(':').next().unwrap_or_default();
            let lists = match (&member["admin_state_up"], text(member, "operating_status")) {
                (Value::Bool(true), "ONLINE") => vec![&mut found.in_use, &mut found.online],
                (Value::Bool(true), "ERROR") => vec![&mut found.failing, &mut offline],
                (Value::Bool(true), _) => vec![&mut found.in_use, &mut offline],
                _ => vec![&mut offline],
            };
            lists.into_iter().for_each(|list| list.extend([host.to_owned()]));
        }
        found.online = &found.online - &offline;
        if observed.balancer.is_some_and(|own| own["provider"] == OVN) {
            let ports = survey::of_project::<NeutronPort>(&octavia.creator.session, PORT).await?;
            // Older versions of the provider use the port of the metadata service.
            let own = ports
                .iter()
                .filter(|own| own.name.starts_with("ovn-lb-hm-") || own.device_owner == "network:distributed");
            found.monitors = Some(own.filter_map(|own| own.ipv4_address()?.parse().ok()).collect());
        }
        Ok(found)
    }

    /// Returns the floating IP of the balancer, and why clients may not reach these ports through it.
    pub async fn balancer_state(&self, ports: &BTreeSet<u16>) -> Result<(Option<String>, Option<String>), CloudError> {
        let octavia = self.octavia().await?;
        let addresses = survey::of_project::<NeutronFloatingIp>(&octavia.creator.session, FLOATING_IP);
        let (balancers, listeners, addresses) =
            tokio::try_join!(octavia.balancers(), octavia.list(LISTENER, LISTENER.many), addresses)?;
        let Some(balancer) = balancers.first() else {
            return Ok((None, Some("its load balancer is gone".into())));
        };
        let address = addresses
            .into_iter()
            .find(|own| own.port_id.as_deref() == Some(text(balancer, "vip_port_id")));
        let open = listeners.iter().filter(|own| {
            own["loadbalancers"][0]["id"] == balancer["id"]
                && own["admin_state_up"] == true
                && own["default_pool_id"].is_string()
        });
        let closed = ports
            .iter()
            .find(|port| !open.clone().any(|own| own["protocol_port"] == **port));
        let failed = (ports.iter()).find(|port| {
            open.clone()
                .any(|own| own["protocol_port"] == **port && has_failed(own))
        });
        let outage = match (text(balancer, "operating_status"), closed) {
            _ if address.is_none() => Some("it is not attached to its load balancer".into()),
            (_, Some(port)) => Some(format!("its load balancer does not pass port {port} on")),
            _ if failed.is_some() => failed.map(|port| format!("its listener for port {port} is in state ERROR")),
            ("ERROR", _) => Some("its load balancer reaches no host".into()),
            ("OFFLINE", _) => Some("its load balancer is offline".into()),
            _ => None,
        };
        Ok((address.map(|own| own.address), outage))
    }
}
