//! Compares the port of a host with the file: network, address, port security and security groups.

use std::collections::BTreeSet;

use serde_json::{Map, json};

use super::{ChangedFields, CloudComparison, PlannedHost, sorted};
use crate::openstack::change::{HostAction, PortFields};
use crate::openstack::cloud_spec::named;
use crate::openstack::error::CloudError;
use crate::openstack::lookup::{named_subnet, network_name, network_of, own_security_group, ports_of};
use crate::openstack::mark;
use crate::openstack::observed::{NeutronPort, SecurityGroup};
use hoist_base::difference::{Consequence, Difference, one_line};

impl<'a> CloudComparison<'a> {
    /// Returns the existing port that the host keeps.
    pub(super) fn port(&mut self, host: &PlannedHost<'_>) -> Result<Option<&'a NeutronPort>, CloudError> {
        let port = self.existing_port(host)?;
        let settings = &self.cloud_spec.groups[host.group];
        let secure = self.has_port_security(settings);
        let groups = settings.security_groups.iter().map(|wanted| {
            named(&self.observed.security_groups, wanted, "security group", |group| {
                (&group.id, &group.name)
            })
        });
        let groups: Vec<&SecurityGroup> = groups.collect::<Result<_, _>>()?;
        let security_groups = secure.then(|| groups.iter().map(|group| group.id.clone()).collect());
        let recorded = |key| host.server.and_then(|server| server.recorded(key));
        if let Some(port) = port {
            self.needed.insert(&port.id);
            self.found.ports.insert(host.name.to_owned(), port.clone());
            let name = mark::host_resource(&self.cloud_spec.pool, host.name);
            let mut changed = ChangedFields::of_name("name", &port.name, &name);
            changed.enable("admin_state_up", port.admin_state_up);
            let was_secure = port.port_security_enabled.unwrap_or(true);
            changed.compare(
                "port_security",
                (&was_secure.to_string(), &secure.to_string()),
                "port_security_enabled",
                secure,
            );
            changed
                .differences
                .extend(secure.then(|| self.security_groups(port, &groups)).flatten());
            if let Some(address) = host.lost_address(port) {
                let old = port.ipv4_address().unwrap_or_default();
                changed.compare("address", (old, address), "fixed_ips", json!([{"ip_address": address}]));
            }
            if !changed.differences.is_empty() {
                let action = HostAction::UpdatePort(PortFields {
                    fields: changed.fields,
                    security_groups,
                });
                self.add_for_host(host, host.name, action, changed.differences);
            }
        } else {
            let subnet = named_subnet(self.cloud_spec, self.observed)?.map(|subnet| json!([{"subnet_id": subnet.id}]));
            let address = recorded(mark::ADDRESS).map(|address| json!([{"ip_address": address}]));
            let fields = [
                ("fixed_ips", address.or(subnet)),
                ("mac_address", recorded(mark::MAC_ADDRESS).map(Into::into)),
                (
                    "port_security_enabled",
                    (secure != self.port_security_by_default()).then(|| secure.into()),
                ),
            ];
            let fields: Map<_, _> = fields
                .into_iter()
                .filter_map(|(key, value)| Some((key.to_owned(), value?)))
                .collect();
            let why = if host.server.is_some() {
                "missing"
            } else {
                "for the new host"
            };
            self.add_for_host(
                host,
                host.name,
                HostAction::CreatePort(PortFields {
                    fields,
                    security_groups,
                }),
                why,
            );
        }
        if let Some(server) = host.server.filter(|server| server.accepts_changes())
            && port.is_none_or(|port| port.device_id != server.id)
        {
            let action = HostAction::AttachPort {
                server: server.id.clone(),
            };
            self.add_for_host(host, host.name, action, "not attached to its server");
        }
        Ok(port)
    }

    /// Returns the host's port if it is on the network and subnet of the file.
    ///
    /// # Errors
    ///
    /// [`CloudError::Fixed`] if its server is on others. Hosts on two networks may not reach each
    /// other, so they cannot be replaced one at a time.
    fn existing_port(&self, host: &PlannedHost<'_>) -> Result<Option<&'a NeutronPort>, CloudError> {
        let network = network_of(self.cloud_spec, self.observed)?;
        let subnet = named_subnet(self.cloud_spec, self.observed)?;
        let mismatch = |port: &NeutronPort| {
            if network.is_none_or(|network| network.id != port.network_id) {
                let new = network.map_or("a new network", |network| &network.name);
                return Some(CloudError::fixed(
                    "network",
                    network_name(self.observed, &port.network_id),
                    new,
                ));
            }
            let is_on = |id: &str| port.fixed_ips.iter().any(|address| address.subnet_id == id);
            let old = self.observed.subnets.iter().find(|subnet| is_on(&subnet.id))?;
            let new = subnet.filter(|subnet| !is_on(&subnet.id))?;
            Some(CloudError::fixed("network.subnet", &old.name, &new.name))
        };
        for port in ports_of(self.observed, &self.cloud_spec.pool, host.name) {
            match mismatch(port) {
                None => return Ok(Some(port)),
                Some(error) if host.server.is_some() => return Err(error),
                Some(_) => {}
            }
        }
        Ok(None)
    }

    /// Compares the security groups of a port with those of the file and that of the pool.
    fn security_groups(&self, port: &NeutronPort, of_file: &[&SecurityGroup]) -> Option<Difference> {
        let own = own_security_group(self.cloud_spec, self.observed);
        let wanted: BTreeSet<&String> = of_file.iter().copied().chain(own).map(|group| &group.id).collect();
        let is_missing = own.is_none() && self.has_own_group();
        if !is_missing && (wanted.is_empty() || wanted == port.security_groups.iter().collect()) {
            return None;
        }
        let old = port.security_groups.iter().map(|id| {
            let found = self.observed.security_groups.iter().find(|group| group.id == *id);
            found.map_or(id, |group| &group.name)
        });
        let own = mark::shared_resource(&self.cloud_spec.pool, None);
        let new = of_file
            .iter()
            .map(|group| &group.name)
            .chain(self.has_own_group().then_some(&own));
        Some(Difference::of(
            "security_groups",
            &one_line(&sorted(old)),
            &one_line(&sorted(new)),
            Consequence::ChangedInPlace,
        ))
    }
}
