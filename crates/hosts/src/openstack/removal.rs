//! Removes the resources of a host or a pool, in the order of their dependencies.
//!
//! The ownership mark alone identifies the resources. Removal therefore includes incomplete ones
//! and those of an older file.

use std::time::Duration;

use serde_json::json;

use super::apply::{References, in_order};
use super::change::{CloudAction, CloudChange};
use super::cloud_spec::CloudSpec;
use super::error::CloudError;
use super::lookup::{host_of_address, is_used_elsewhere, ports_of};
use super::observed::{NeutronFloatingIp, ObservedCloud, Tagged};
use super::request::CloudRequest;
use super::resource_creator::{
    FLOATING_IP, NETWORK, NeutronType, PORT, ROUTER, ResourceCreator, SECURITY_GROUP, SUBNET,
};
use super::{OpenstackProvider, balancer, mark, servers, survey};
use crate::resources::NO_HOSTS;
use crate::{Host, OnChange, ResourceChange};

/// Time limit for removing a server.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Removes one host's server and all resources that belong only to it.
///
/// # Errors
///
/// The cloud refuses a call or does not answer, or the server remains after the time limit.
pub async fn host(creator: &ResourceCreator, cloud_spec: &CloudSpec, host: &Host) -> Result<(), CloudError> {
    servers::delete(creator, &host.name, &host.id, TIMEOUT).await?;
    let observed = survey::resources(&creator.session, Vec::new()).await?;
    let ports = ports_of(&observed, &creator.pool, &host.name);
    let is_own = |address: &&NeutronFloatingIp| {
        !is_used_elsewhere(&observed, &creator.pool, address)
            && !cloud_spec.keeps_address(Some(&host.name), &address.address)
            && host_of_address(&observed, &creator.pool, address) == Some(&host.name)
    };
    let addresses: Vec<&NeutronFloatingIp> = observed.floating_ips.iter().filter(is_own).collect();
    for address in addresses {
        creator.remove(FLOATING_IP, &address.id).await?;
    }
    for port in ports {
        creator.remove(PORT, &port.id).await?;
    }
    Ok(())
}

/// Removes one host's server, and keeps its port and floating IP for the next server.
///
/// # Errors
///
/// Same as [`host`].
pub async fn server(creator: &ResourceCreator, host: &Host) -> Result<(), CloudError> {
    // In a cloud that can restore deleted servers, only a forced deletion frees the port.
    let action = format!("remove the server of host `{}`", host.name);
    let request = CloudRequest::server_action(&host.id, json!({"forceDelete": null}), action);
    match creator.session.call(&request).await {
        Ok(_) => servers::gone(creator, &host.name, TIMEOUT).await,
        Err(_) => servers::delete(creator, &host.name, &host.id, TIMEOUT).await,
    }
}

impl OpenstackProvider {
    /// Removes all resources of the pool, including servers that an interrupted run has left.
    pub(super) async fn remove_pool(&self, done: OnChange<'_>) -> Result<(), CloudError> {
        let creator = self.creator().await?;
        for server in survey::servers(creator).await? {
            let host = server.recorded(mark::HOST).unwrap_or(&server.name);
            servers::delete(creator, host, &server.id, TIMEOUT).await?;
            done(ResourceChange::removed_with_pool("server", &server.name));
        }
        let observed = survey::resources(&creator.session, Vec::new()).await?;
        let of_balancer = self.balancer_removal(&observed, NO_HOSTS).await?;
        Box::pin(self.octavia().await?.apply(&of_balancer, done)).await?;
        in_order(
            creator,
            &removals(&self.cloud_spec, &observed),
            References::default(),
            done,
        )
        .await
        .map(drop)
    }

    /// Returns what goes with the pool, apart from its servers.
    #[doc(hidden)]
    pub async fn shared_removals(&self) -> Result<Vec<ResourceChange>, CloudError> {
        let observed = self.observe().await?;
        let mut all = balancer::shown(&self.balancer_removal(&observed, NO_HOSTS).await?);
        all.extend(removals(&self.cloud_spec, &observed).iter().map(CloudChange::shown));
        Ok(all)
    }
}

/// Returns the removals of all resources of a pool without servers.
fn removals(cloud_spec: &CloudSpec, observed: &ObservedCloud) -> Vec<CloudChange> {
    let pool = &cloud_spec.pool;
    let mut released = observed.floating_ips.clone();
    released.retain(|own| !cloud_spec.keeps_address(host_of_address(observed, pool, own), &own.address));
    let mut all = marked(pool, FLOATING_IP, &released, |address| &address.address);
    // A router stays connected while a port has a floating IP.
    let mut ports = Vec::from_iter(&observed.ports);
    ports.sort_by_key(|port| port.is_router_interface());
    for port in ports {
        let network = observed.networks.iter().find(|network| network.id == port.network_id);
        match network.filter(|network| mark::is_of_pool(*network, pool)) {
            // This includes routers that the pool did not create. Neutron removes the port.
            Some(network) if port.is_router_interface() => {
                let action = CloudAction::DisconnectRouter {
                    router: port.device_id.clone(),
                    port: port.id.clone(),
                };
                all.push(CloudChange::new(&network.name, action, NO_HOSTS));
            }
            _ if mark::is_of_pool(port, pool) => all.push(CloudChange::remove(PORT, &port.id, &port.name, NO_HOSTS)),
            _ => {}
        }
    }
    all.extend(marked(pool, ROUTER, &observed.routers, |router| &router.name));
    all.extend(marked(pool, SUBNET, &observed.subnets, |subnet| &subnet.name));
    all.extend(marked(pool, NETWORK, &observed.networks, |network| &network.name));
    all.extend(marked(pool, SECURITY_GROUP, &observed.security_groups, |group| {
        &group.name
    }));
    // Server groups and keypairs have no ownership mark, so their names identify them.
    for group in observed
        .server_groups
        .iter()
        .filter(|group| cloud_spec.owns_server_group(&group.name))
    {
        all.push(CloudChange::new(
            &group.name,
            CloudAction::RemoveServerGroup { id: group.id.clone() },
            NO_HOSTS,
        ));
    }
    let keypairs = observed.keypairs.iter().filter(|name| mark::is_keypair(pool, name));
    all.extend(keypairs.map(|name| CloudChange::new(name, CloudAction::RemoveKeypair, NO_HOSTS)));
    all
}

fn marked<T: Tagged>(pool: &str, kind: NeutronType, all: &[T], name: fn(&T) -> &str) -> Vec<CloudChange> {
    let own = all.iter().filter(|resource| mark::is_of_pool(*resource, pool));
    own.map(|resource| CloudChange::remove(kind, resource.id(), name(resource), NO_HOSTS))
        .collect()
}
