//! Finds resources of the pool that the file no longer needs: those of removed hosts, and those of
//! a change that was reverted.
//!
//! Resources of groups that this file does not have stay, because they belong to other projects of
//! the pool. So does everything that a resource outside the pool uses.

use super::CloudComparison;
use crate::HostChanges;
use crate::openstack::change::{CloudAction, CloudChange};
use crate::openstack::lookup::{host_of_address, host_of_port, is_used_elsewhere};
use crate::openstack::mark;
use crate::openstack::observed::{NeutronPort, Server, Tagged};
use crate::openstack::resource_creator::{FLOATING_IP, NETWORK, PORT, ROUTER};

pub const REASON: &str = "no longer required";

impl CloudComparison<'_> {
    pub(super) fn unused(&mut self, hosts: &HostChanges) {
        self.unused_of_hosts(hosts);
        self.unused_networks();
        let all: Vec<&Server> = self.observed.servers.iter().collect();
        self.found.unused.extend(self.unused_by(&all));

        let leaves = |server: &Server| {
            let is_replaced = hosts
                .replace
                .iter()
                .any(|request| server.recorded(mark::HOST) == Some(&request.name));
            is_replaced || hosts.remove.iter().any(|host| host.id == server.id)
        };
        let staying: Vec<&Server> = all.into_iter().filter(|server| !leaves(server)).collect();
        let mut later = [self.rules(&staying), self.unused_by(&staying)].concat();
        later.retain(|change| !self.found.all().any(|known| known == change));
        self.found.later.extend(later);
    }

    fn is_unneeded(&self, resource: &impl Tagged) -> bool {
        mark::is_of_pool(resource, &self.cloud_spec.pool) && !self.needed.contains(resource.id())
    }

    /// Adds floating IPs and ports.
    fn unused_of_hosts(&mut self, hosts: &HostChanges) {
        let (pool, observed) = (&self.cloud_spec.pool, self.observed);
        let mut found = Vec::new();
        for address in observed
            .floating_ips
            .iter()
            .filter(|address| self.is_unneeded(*address))
        {
            let is_free = !is_used_elsewhere(observed, pool, address);
            let host = host_of_address(observed, pool, address)
                .filter(|host| is_free && !self.cloud_spec.keeps_address(Some(host), &address.address));
            found.extend(host.map(|host| (host, FLOATING_IP, &address.id, address.address.as_str())));
        }
        for port in observed.ports.iter().filter(|port| self.is_unneeded(*port)) {
            let is_free = port.device_id.is_empty() || hosts.remove.iter().any(|host| host.id == port.device_id);
            let host = host_of_port(observed, pool, port).filter(|_| is_free);
            found.extend(host.map(|host| (host, PORT, &port.id, host)));
        }
        for (host, kind, id, name) in found {
            if hosts.remove.iter().any(|removed| removed.name == host) {
                let why = format!("host `{host}` is removed");
                self.found.later.push(CloudChange::remove(kind, id, name, &why));
            } else if host
                .rsplit_once('-')
                .is_some_and(|(group, _)| self.cloud_spec.groups.contains_key(group))
            {
                self.found.unused.push(CloudChange::remove(kind, id, name, REASON));
            }
        }
    }

    /// Adds networks and routers. A subnet is removed with its network.
    fn unused_networks(&mut self) {
        let observed = self.observed;
        for network in &observed.networks {
            let ports = || observed.ports.iter().filter(|port| port.network_id == network.id);
            if !self.is_unneeded(network)
                || ports().any(|port| !port.device_owner.starts_with("network:") && self.stays(port))
            {
                continue;
            }
            for port in ports().filter(|port| port.is_router_interface()) {
                let action = CloudAction::DisconnectRouter {
                    router: port.device_id.clone(),
                    port: port.id.clone(),
                };
                self.found.unused.push(CloudChange::new(&network.name, action, REASON));
            }
            self.found
                .unused
                .push(CloudChange::remove(NETWORK, &network.id, &network.name, REASON));
        }
        for router in &observed.routers {
            let connects =
                |port: &NeutronPort| port.device_id == router.id && port.is_router_interface() && self.stays(port);
            if self.is_unneeded(router) && !observed.ports.iter().any(connects) {
                self.found
                    .unused
                    .push(CloudChange::remove(ROUTER, &router.id, &router.name, REASON));
            }
        }
    }

    /// Returns whether none of the changes so far removes the port.
    fn stays(&self, port: &NeutronPort) -> bool {
        !self
            .found
            .shared
            .iter()
            .chain(&self.found.unused)
            .any(|change| match &change.action {
                CloudAction::Remove { id, .. } | CloudAction::DisconnectRouter { port: id, .. } => *id == port.id,
                _ => false,
            })
    }

    /// Returns the server groups and keypairs that are unused if the pool has only these servers.
    fn unused_by(&self, servers: &[&Server]) -> Vec<CloudChange> {
        let pool = &self.cloud_spec.pool;
        let has_left = |id: &String| {
            self.observed
                .servers
                .iter()
                .any(|server| server.id == *id && !servers.contains(&server))
        };
        let groups = self.observed.server_groups.iter().filter(|group| {
            self.cloud_spec.owns_server_group(&group.name)
                && !self.needed.contains(group.id.as_str())
                && group.members.iter().all(has_left)
        });
        let keypairs = self.observed.keypairs.iter().filter(|name| {
            let is_used = servers.iter().any(|server| server.key_name.as_ref() == Some(name));
            mark::is_keypair(pool, name) && !self.needed.contains(name.as_str()) && !is_used
        });
        let groups = groups.map(|group| {
            CloudChange::new(
                &group.name,
                CloudAction::RemoveServerGroup { id: group.id.clone() },
                REASON,
            )
        });
        groups
            .chain(keypairs.map(|name| CloudChange::new(name, CloudAction::RemoveKeypair, REASON)))
            .collect()
    }
}
