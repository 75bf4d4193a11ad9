//! Checks who can reach the servers: the operator must, and others must not.

use super::{CloudComparison, PlannedHost};
use crate::openstack::cloud_spec::{NetworkSpec, floating_from};
use crate::openstack::error::{CloudError, NO_ROUTER};
use crate::openstack::lookup::{external_network, network_of, own_security_group};
use crate::openstack::observed::{NeutronNetwork, NeutronPort};
use hoist_compose::model::{Cidr, Openstack};

fn refuse(group: &str, message: String, hint: &str) -> Result<(), CloudError> {
    Err(CloudError::Settings {
        group: group.to_owned(),
        message,
        hint: hint.to_owned(),
    })
}

fn is_private(cidr: Cidr) -> bool {
    matches!(cidr.address, std::net::IpAddr::V4(address) if address.is_private())
}

impl CloudComparison<'_> {
    pub(super) fn port_security_by_default(&self) -> bool {
        let network = network_of(self.cloud_spec, self.observed).ok().flatten();
        network
            .and_then(|network| network.port_security_enabled)
            .unwrap_or(true)
    }

    pub(super) fn has_port_security(&self, settings: &Openstack) -> bool {
        settings
            .port_security
            .unwrap_or_else(|| self.port_security_by_default())
    }

    /// Returns whether the pool has its security group after the changes.
    pub(super) fn has_own_group(&self) -> bool {
        own_security_group(self.cloud_spec, self.observed).is_some()
            || !self.observed.refuses_security_groups
                && self.cloud_spec.groups.values().any(|own| self.has_port_security(own))
    }

    /// Fails if neither the cloud nor the hosts enforce `allow` and `publish_to`.
    pub(super) fn check_filter(&self) -> Result<(), CloudError> {
        for (group, settings) in self.cloud_spec.groups.iter().filter(|_| !self.cloud_spec.hosts_filter) {
            let reason = match (self.has_port_security(settings), self.has_own_group()) {
                (false, _) => "its ports have no port security",
                (true, false) => "the project can have no security group",
                (true, true) => continue,
            };
            let listed = |all: &[Cidr]| Vec::from_iter(all.iter().map(|cidr| format!("'{cidr}'"))).join(", ");
            let narrowed = Some(&settings.publish_to).filter(|own| **own != Cidr::any());
            let published = narrowed
                .map(|own| format!(", publish_to: [{}]", listed(own)))
                .unwrap_or_default();
            let hint = format!(
                "let the hosts enforce it: `x-pool: {{firewall: true, allow: [{}]{published}}}`",
                listed(&settings.allow)
            );
            return refuse(group, format!("the cloud cannot enforce `allow`: {reason}"), &hint);
        }
        Ok(())
    }

    /// Fails if servers certainly cannot be reached, and warns if new ones may not work.
    pub(super) fn check_access(&mut self, planned: &[PlannedHost<'_>]) -> Result<(), CloudError> {
        let network = network_of(self.cloud_spec, self.observed)?;
        if let (Some(bastion), Some(first)) = (&self.cloud_spec.bastion, planned.first())
            && first.name != bastion
        {
            let hint = "raise `count` of its group to create it, or remove `bastion`";
            return refuse(
                first.group,
                format!("the bastion `{bastion}` is no host of the pool"),
                hint,
            );
        }
        if let (NetworkSpec::Existing { .. }, Some(network)) = (&self.cloud_spec.network, network) {
            planned.iter().try_for_each(|host| self.check_existing(host, network))?;
        }
        let subnets = self
            .observed
            .subnets
            .iter()
            .filter(|subnet| network.is_some_and(|own| own.id == subnet.network_id));
        let (ranges, has_dns, cure): (Vec<Cidr>, _, _) = match &self.cloud_spec.network {
            NetworkSpec::New { cidr, dns, .. } => (vec![*cidr], !dns.is_empty(), "set `dns` under `network`"),
            NetworkSpec::Existing { .. } => (
                subnets.clone().filter_map(|subnet| Cidr::parse(&subnet.cidr)).collect(),
                subnets.clone().any(|subnet| !subnet.dns_nameservers.is_empty()),
                "add one with `openstack subnet set --dns-nameserver`",
            ),
        };
        for host in planned
            .iter()
            .filter(|host| host.server.is_none() && !ranges.is_empty())
        {
            let settings = &self.cloud_spec.groups[host.group];
            if !has_dns {
                self.warn(format!(
                    "the subnet has no name server; if the cloud provides none, Docker cannot be installed: {cure}"
                ));
            }
            let jumps = settings.bastion.is_some() && self.cloud_spec.bastion.as_deref() != Some(host.name);
            if !jumps && !self.found.floating.contains(host.name) && ranges.iter().copied().all(is_private) {
                self.warn(format!(
                    "group `{}` has only private addresses; unless this machine has a route to {}, set `floating_ip` \
                     or `bastion`",
                    host.group, ranges[0]
                ));
            }
            if self.has_port_security(settings) && !self.has_own_group() {
                self.warn(
                    "the project can have no security group of Hoist's own: `security_groups`, or else the \
                     group `default`, must let in SSH, the Docker API, the other hosts and the published ports"
                        .to_owned(),
                );
            }
        }
        Ok(())
    }

    /// Checks that a network that Hoist has not created can give a host its addresses.
    fn check_existing(&mut self, host: &PlannedHost<'_>, network: &NeutronNetwork) -> Result<(), CloudError> {
        let (observed, name) = (self.observed, &network.name);
        if network.subnets.as_ref().is_some_and(Vec::is_empty) {
            let hint = "set `network` to one with addresses, such as that of an availability zone";
            return refuse(host.group, format!("network `{name}` has no subnet"), hint);
        }
        let Some(from) = floating_from(&self.cloud_spec.groups[host.group]) else {
            return Ok(());
        };
        let external = &external_network(observed, Some(from))?.id;
        let leads_out = |port: &NeutronPort| match observed.routers.iter().find(|router| router.id == port.device_id) {
            Some(router) => router
                .gateway
                .as_ref()
                .is_some_and(|gateway| gateway.network_id == *external),
            None => {
                port.is_router_interface()
                    || observed
                        .floating_ips
                        .iter()
                        .any(|address| address.port_id.as_ref() == Some(&port.id))
            }
        };
        if observed
            .ports
            .iter()
            .filter(|port| port.network_id == network.id)
            .any(leads_out)
        {
            return Ok(());
        }
        let message = format!("`floating_ip` needs a router between `{name}` and `{from}`, and the project has none");
        if !network.is_foreign || network.external {
            return refuse(host.group, message, NO_ROUTER);
        }
        self.warn(format!("{message}; unless the provider has one, {NO_ROUTER}"));
        Ok(())
    }

    fn warn(&mut self, message: String) {
        if !self.found.warnings.contains(&message) {
            self.found.warnings.push(message);
        }
    }
}
