//! Compares the floating IP of a host with the file.
//!
//! DNS records may point to the address, and a released one is lost. So a host gets its former
//! address back if it still exists, and an address is released only after all other changes.

use serde_json::json;

use super::{CloudComparison, PlannedHost};
use crate::groups::number_in;
use crate::openstack::change::{CloudAction, CloudChange, HostAction};
use crate::openstack::cloud_spec::floating_from;
use crate::openstack::error::CloudError;
use crate::openstack::lookup::{external_network, host_of_address, is_used_elsewhere, network_name};
use crate::openstack::mark;
use crate::openstack::observed::{NeutronFloatingIp, NeutronNetwork, NeutronPort, Server};
use crate::openstack::resource_creator::FLOATING_IP;
use hoist_base::difference::{Consequence, Difference, Reason};

impl<'a> CloudComparison<'a> {
    pub(super) fn floating_ip(
        &mut self,
        host: &PlannedHost<'_>,
        planned: &[PlannedHost<'_>],
        port: Option<&NeutronPort>,
        must_detach: bool,
    ) -> Result<(), CloudError> {
        let (pool, observed) = (&self.cloud_spec.pool, self.observed);
        let from = floating_from(&self.cloud_spec.groups[host.group]);
        let network = from.map(|from| external_network(observed, Some(from))).transpose()?;
        let named = self.named_address(host, port, network)?;
        let is_behind_bastion = self
            .cloud_spec
            .bastion
            .as_ref()
            .is_some_and(|bastion| bastion != host.name);
        let network = network.filter(|_| named.is_some() || !is_behind_bastion);
        self.found.floating.extend(network.map(|_| host.name.to_owned()));
        let is_on_port =
            |address: &&NeutronFloatingIp| port.is_some_and(|port| address.port_id.as_ref() == Some(&port.id));
        let attached = observed.floating_ips.iter().find(is_on_port);

        // A host whose server was deleted may return with a lower number.
        let is_predecessor = |owner: &str| {
            number_in(host.group, owner).is_some()
                && Server::of_host(&observed.servers, owner).is_none()
                && !planned.iter().any(|other| other.name == owner)
        };
        let usable = observed.floating_ips.iter().filter(|address| {
            let is_free = match host_of_address(observed, pool, address) {
                Some(owner) => {
                    owner == host.name || (is_predecessor(owner) && !is_used_elsewhere(observed, pool, address))
                }
                None => mark::is_of_pool(*address, pool) && address.port_id.is_none(),
            };
            is_free
                && !self.cloud_spec.names_address(&address.address)
                && !self.needed.contains(address.id.as_str())
                && network.is_some_and(|network| network.id == address.network_id)
        });
        let own = usable.max_by_key(|address| (is_on_port(address), mark::host_of(*address, pool) == Some(host.name)));
        let own = named.or(own);
        self.needed.extend(own.map(|address| address.id.as_str()));

        let old = attached.map_or("", |address| network_name(observed, &address.network_id));
        let new = network.map_or("", |network| &network.name);
        let difference = Difference::between("floating_ip", old, new, Consequence::ChangedInPlace);
        let reason = |otherwise: String| {
            difference
                .clone()
                .map_or(Reason::from(otherwise), |found| vec![found].into())
        };
        if let Some(attached) = attached {
            // Operators attach reserved addresses themselves. Only a named one takes their place.
            if (!mark::is_of_pool(attached, pool) && named.is_none()) || (Some(attached) == own && !must_detach) {
                return Ok(());
            }
            let action = CloudAction::Update {
                kind: FLOATING_IP,
                id: attached.id.clone(),
                fields: json!({"port_id": null}),
            };
            let why = reason(format!("leaves the port of `{}`", host.name));
            self.found
                .detached
                .push(CloudChange::new(&attached.address, action, why));
        }
        if let Some(own) = own {
            let id = own.id.clone();
            let action = match named {
                Some(_) => HostAction::AttachNamedAddress { id },
                None => HostAction::AttachFloatingIp { id },
            };
            self.add_for_host(host, &own.address, action, format!("not attached to `{}`", host.name));
        } else if let Some(network) = network {
            let from = format!("from `{}`", network.name);
            let why = if host.server.is_some() {
                reason(from)
            } else {
                from.into()
            };
            self.add_for_host(
                host,
                host.name,
                HostAction::CreateFloatingIp {
                    network: network.id.clone(),
                },
                why,
            );
        }
        Ok(())
    }

    /// Returns the address of the file that the host has, or else the first free one.
    fn named_address(
        &mut self,
        host: &PlannedHost<'_>,
        port: Option<&NeutronPort>,
        network: Option<&NeutronNetwork>,
    ) -> Result<Option<&'a NeutronFloatingIp>, CloudError> {
        let (pool, observed) = (&self.cloud_spec.pool, self.observed);
        let offered = observed
            .floating_ips
            .iter()
            .filter(|found| network.is_some_and(|own| own.id == found.network_id));
        let mut usable = Vec::new();
        for name in self.cloud_spec.groups[host.group]
            .floating_addresses
            .iter()
            .map(ToString::to_string)
        {
            let Some(found) = offered.clone().find(|found| found.address == name) else {
                let known = offered.map(|found| found.address.clone()).collect();
                return Err(CloudError::Missing {
                    kind: "floating IP",
                    name,
                    known,
                });
            };
            if is_used_elsewhere(observed, pool, found) {
                return Err(CloudError::Settings {
                    group: host.group.to_owned(),
                    message: format!("floating IP `{name}` is attached to a port outside the pool"),
                    hint: format!(
                        "detach it with `openstack floating ip unset --port {name}`, or remove it from `addresses`"
                    ),
                });
            }
            let is_free = found.port_id.is_none() && !self.needed.contains(found.id.as_str());
            if is_free || port.is_some_and(|port| found.port_id.as_ref() == Some(&port.id)) {
                usable.push(found);
            }
        }
        let chosen = usable.into_iter().min_by_key(|found| found.port_id.is_none());
        if let Some(own) = chosen.filter(|found| mark::is_of_pool(*found, pool)) {
            let action = CloudAction::Update {
                kind: FLOATING_IP,
                id: own.id.clone(),
                fields: json!({"description": ""}),
            };
            self.add_shared(&own.address, action, "the file names it, so it is never released");
        }
        Ok(chosen)
    }
}
