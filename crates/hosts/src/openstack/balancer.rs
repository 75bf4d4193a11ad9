//! Manages the pool's load balancer in Octavia: `docs/manual/address.md`.
//!
//! `frame` has what the file decides, and changes with the hosts' other resources. `listeners` has what follows
//! the cluster. Each is one pass that compares and changes, and that only lists its changes for a plan.

mod frame;
mod listeners;
mod pass;

use std::collections::{BTreeMap, BTreeSet};

use super::change::CloudAction;
use super::cloud_spec::CloudSpec;
use super::difference::{CloudDifference, UNUSED};
use super::observed::{NeutronFloatingIp, ObservedCloud};
use super::resource_creator::{FLOATING_IP, ResourceCreator};
use super::{CloudError, OpenstackProvider, mark, survey};
use crate::resources::NO_HOSTS;
use crate::{OnChange, ResourceChange};
use hoist_compose::model::PoolAddress;
use pass::{LISTENER, Pass, text};

/// Where the balancer sends connections.
#[derive(Debug, Default)]
pub struct Targets {
    pub ports: BTreeSet<u16>,
    /// The hosts, each with whether it gets new connections.
    pub hosts: BTreeMap<String, bool>,
    /// Whether the command also creates the balancer, and applies `publish_to`.
    pub applies_file: bool,
}

/// Each method fails if the cloud refuses a call or does not answer.
impl OpenstackProvider {
    async fn pass<'a>(&'a self, done: Option<OnChange<'a>>) -> Result<Pass<'a>, CloudError> {
        Ok(Pass::new(self.creator().await?, &self.cloud_spec, done))
    }

    async fn frame<'a>(&'a self, cloud: &ObservedCloud, done: Option<OnChange<'a>>) -> Result<Pass<'a>, CloudError> {
        let mut pass = self.pass(done).await?;
        match &self.cloud_spec.address {
            PoolAddress::Balancer(wanted) => pass.frame(wanted, cloud).await?,
            PoolAddress::None => pass.remove_frame(cloud, UNUSED).await?,
            PoolAddress::Unset | PoolAddress::Virtual(_) => {}
        }
        Ok(pass)
    }

    pub(super) async fn plan_balancer(
        &self,
        cloud: &ObservedCloud,
        others: &CloudDifference,
    ) -> Result<Vec<ResourceChange>, CloudError> {
        let pass = self.frame(cloud, None).await?;
        let leaves_router = others
            .shared
            .iter()
            .any(|one| matches!(one.action, CloudAction::DisconnectRouter { .. }));
        if leaves_router && !pass.balancer.is_null() {
            return Err(CloudError::Configuration {
                message: "`network.router` cannot change while the pool has a load balancer".into(),
                hint: "keep the router; or first name the balancer's address as its `floating_ip`, so that it stays, \
                    and then apply `address: false`"
                    .into(),
            });
        }
        Ok(pass.changes)
    }

    pub(super) async fn update_balancer(&self, done: OnChange<'_>) -> Result<(), CloudError> {
        self.frame(&self.observe().await?, Some(done)).await.map(drop)
    }

    /// Returns the changes of listeners and members. Makes them if `done` is given.
    pub async fn point_balancer(
        &self,
        targets: &Targets,
        done: Option<OnChange<'_>>,
    ) -> Result<Vec<ResourceChange>, CloudError> {
        let mut pass = self.pass(done).await?;
        Box::pin(pass.listeners(targets)).await?;
        Ok(pass.changes)
    }

    /// Returns the floating IP of the balancer, and why clients cannot reach these ports through it.
    pub async fn balancer_state(&self, ports: &BTreeSet<u16>) -> Result<(Option<String>, Option<String>), CloudError> {
        let pass = self.pass(None).await?;
        let addresses = survey::of_project::<NeutronFloatingIp>(&pass.creator.session, FLOATING_IP);
        let (balancers, listeners, addresses) =
            tokio::try_join!(pass.balancers(), pass.list(LISTENER, LISTENER.many), addresses)?;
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
        let outage = match (text(balancer, "operating_status"), closed) {
            _ if address.is_none() => Some("it is not attached to its load balancer".into()),
            (_, Some(port)) => Some(format!("its load balancer does not pass port {port} on")),
            ("ERROR", _) => Some("its load balancer reaches no host".into()),
            ("OFFLINE", _) => Some("its load balancer is offline".into()),
            _ => None,
        };
        Ok((address.map(|own| own.address), outage))
    }
}

/// Removes the balancer of a pool without hosts. A pool without a sign of one does not depend on Octavia.
pub(super) async fn remove(
    creator: &ResourceCreator,
    cloud_spec: &CloudSpec,
    cloud: &ObservedCloud,
    done: OnChange<'_>,
) -> Result<(), CloudError> {
    let pools = Vec::from_iter(
        cloud
            .networks
            .iter()
            .map(mark::balancer_of)
            .chain(cloud.floating_ips.iter().map(mark::balancer_of)),
    );
    if cloud_spec.address == PoolAddress::Unset && !pools.contains(&Some(&cloud_spec.pool)) {
        return Ok(());
    }
    Pass::new(creator, cloud_spec, Some(done))
        .remove_frame(cloud, NO_HOSTS)
        .await
}
