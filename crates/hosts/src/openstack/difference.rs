//! Compares the cloud with the file, and determines the changes other than creating and removing
//! servers. Pure.
//!
//! The plan shows these changes, and [`super::apply`] executes the same ones.
//! [`super::server_settings`] decides which servers must be replaced.

mod access;
mod floating_ips;
mod network;
mod ports;
#[cfg(test)]
mod tests;
mod unused;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::change::{CloudAction, CloudChange, HostAction};
use super::cloud_spec::CloudSpec;
use super::error::CloudError;
use super::login_key::LoginKey;
use super::lookup::{own_security_group, server_group_of};
use super::observed::{NeutronPort, ObservedCloud, SecurityGroup, Server};
use super::resource_creator::{NeutronType, SECURITY_GROUP};
use super::{mark, rules, server_settings};
use crate::{HostChanges, HostRequest};
use hoist_base::difference::{Consequence, Difference, Reason};
use hoist_compose::model::ServerGroup;
pub(super) use unused::REASON as UNUSED;

/// The changes of one run. The fields are in the order of execution.
#[derive(Debug, Default)]
pub struct CloudDifference {
    /// Floating IPs that leave their ports. Neutron refuses to change a router or a fixed address
    /// that they use.
    pub detached: Vec<CloudChange>,
    pub shared: Vec<CloudChange>,
    /// New rules.
    pub rules: Vec<CloudChange>,
    /// By host name.
    pub hosts: BTreeMap<String, Vec<CloudChange>>,
    pub unused: Vec<CloudChange>,
    /// Removals that have to wait until servers are removed or replaced.
    pub later: Vec<CloudChange>,
    /// The existing ports that hosts keep, by host name.
    pub ports: BTreeMap<String, NeutronPort>,
    /// The hosts that have a floating IP afterwards.
    pub floating: BTreeSet<String>,
    /// What may keep new servers from working.
    pub warnings: Vec<String>,
}

impl CloudDifference {
    pub fn all(&self) -> impl Iterator<Item = &CloudChange> {
        let first = [&self.detached, &self.shared, &self.rules].into_iter();
        first
            .chain(self.hosts.values())
            .chain([&self.unused, &self.later])
            .flatten()
    }
}

/// A host of one of the file's groups that exists after the run.
struct PlannedHost<'a> {
    name: &'a str,
    group: &'a str,
    /// `None` if the host has no usable server yet.
    server: Option<&'a Server>,
}

impl PlannedHost<'_> {
    /// Returns the address of the host in the cluster if its port no longer has it.
    fn lost_address(&self, port: &NeutronPort) -> Option<&str> {
        let address = self.server?.recorded(mark::ADDRESS)?;
        port.fixed_ips
            .iter()
            .all(|found| found.ip_address != address)
            .then_some(address)
    }
}

/// The state of one comparison.
struct CloudComparison<'a> {
    cloud_spec: &'a CloudSpec,
    observed: &'a ObservedCloud,
    found: CloudDifference,
    /// Ids of the existing resources that the file needs, and names of such keypairs.
    needed: BTreeSet<&'a str>,
}

/// Returns the requests of the hosts that get a new server. Stopped hosts do not.
pub fn new_servers<'a>(
    cloud_spec: &CloudSpec,
    observed: &ObservedCloud,
    hosts: &'a HostChanges,
) -> Vec<&'a HostRequest> {
    let missing = hosts
        .create
        .iter()
        .filter(|request| usable_server(observed, &request.name).is_none());
    missing
        .chain(&hosts.replace)
        .filter(|request| cloud_spec.groups.contains_key(&request.group))
        .collect()
}

fn usable_server<'a>(observed: &'a ObservedCloud, host: &str) -> Option<&'a Server> {
    Server::of_host(&observed.servers, host).filter(|server| !server.never_started() && !server.is_leaving())
}

/// Compares the cloud with the file. `key` is the keypair of new servers, if there are any.
///
/// # Errors
///
/// A resource that the file names does not exist, or servers depend on something that would have to
/// change.
pub fn compare(
    cloud_spec: &CloudSpec,
    observed: &ObservedCloud,
    hosts: &HostChanges,
    key: Option<&LoginKey>,
) -> Result<CloudDifference, CloudError> {
    let mut comparison = CloudComparison {
        cloud_spec,
        observed,
        found: CloudDifference::default(),
        needed: BTreeSet::new(),
    };
    let router_changes = comparison.network()?;
    comparison.check_filter()?;
    comparison.security_group();
    comparison.keypair(key)?;
    comparison.server_groups(&new_servers(cloud_spec, observed, hosts))?;
    let mut planned = planned_hosts(cloud_spec, observed, hosts);
    // The bastion gets the first named address.
    planned.sort_by_key(|host| Some(host.name) != cloud_spec.bastion.as_deref());
    for host in &planned {
        let port = comparison.port(host)?;
        let must_detach = router_changes || port.is_some_and(|port| host.lost_address(port).is_some());
        comparison.floating_ip(host, &planned, port, must_detach)?;
        if !hosts.replace.iter().any(|request| request.name == host.name) {
            comparison.metadata(host, port)?;
        }
    }
    comparison.check_access(&planned)?;
    comparison.unused(hosts);
    Ok(comparison.found)
}

fn planned_hosts<'a>(
    cloud_spec: &CloudSpec,
    observed: &'a ObservedCloud,
    hosts: &'a HostChanges,
) -> Vec<PlannedHost<'a>> {
    let staying = observed
        .servers
        .iter()
        .filter(|server| !hosts.remove.iter().any(|host| host.id == server.id));
    let staying = staying.filter_map(|server| server.recorded(mark::HOST).zip(server.recorded(mark::GROUP)));
    let new = hosts
        .create
        .iter()
        .map(|request| (request.name.as_str(), request.group.as_str()));
    let all: BTreeMap<&str, &str> = staying
        .chain(new)
        .filter(|(_, group)| cloud_spec.groups.contains_key(*group))
        .collect();
    let planned = |(name, group)| PlannedHost {
        name,
        group,
        server: usable_server(observed, name),
    };
    all.into_iter().map(planned).collect()
}

impl<'a> CloudComparison<'a> {
    fn add_shared(&mut self, name: &str, action: CloudAction, why: impl Into<Reason>) {
        self.found.shared.push(CloudChange::new(name, action, why));
    }

    fn add_for_host(&mut self, host: &PlannedHost<'_>, name: &str, action: HostAction, why: impl Into<Reason>) {
        let action = CloudAction::OfHost {
            host: host.name.to_owned(),
            action,
        };
        let changes = self.found.hosts.entry(host.name.to_owned()).or_default();
        changes.push(CloudChange::new(name, action, why));
    }

    /// Keeps an existing shared resource, and updates it if fields differ.
    fn keep(&mut self, kind: NeutronType, id: &'a str, name: &str, changed: ChangedFields) {
        self.needed.insert(id);
        if !changed.differences.is_empty() {
            let action = CloudAction::Update {
                kind,
                id: id.to_owned(),
                fields: changed.fields.into(),
            };
            self.add_shared(name, action, changed.differences);
        }
    }

    fn security_group(&mut self) {
        let name = mark::shared_resource(&self.cloud_spec.pool, None);
        let group = own_security_group(self.cloud_spec, self.observed);
        match group {
            None if !self.has_own_group() => {}
            None => self.add_shared(&name, CloudAction::CreateSecurityGroup, "missing"),
            Some(group) => self.keep(
                SECURITY_GROUP,
                &group.id,
                &group.name,
                ChangedFields::of_name("name", &group.name, &name),
            ),
        }
        // New rules come first, so that a port stays open while its rule is exchanged.
        let rules = self
            .rules(&self.observed.servers.iter().collect::<Vec<_>>())
            .into_iter();
        (self.found.rules, self.found.unused) =
            rules.partition(|change| matches!(change.action, CloudAction::OpenPort(_)));
    }

    /// Returns the changes of rules for a pool with these servers, which keep their SSH ports.
    fn rules(&self, servers: &[&Server]) -> Vec<CloudChange> {
        if !self.has_own_group() {
            return Vec::new();
        }
        let ssh_ports: Vec<u16> = servers
            .iter()
            .filter_map(|server| server.recorded(mark::PORT)?.parse().ok())
            .collect();
        let none = SecurityGroup::default();
        let group = own_security_group(self.cloud_spec, self.observed).unwrap_or(&none);
        rules::difference(self.cloud_spec, &ssh_ports, group).changes()
    }

    fn keypair(&mut self, key: Option<&'a LoginKey>) -> Result<(), CloudError> {
        let Some(key) = key else { return Ok(()) };
        self.needed.insert(&key.name);
        if !self.observed.keypairs.contains(&key.name) {
            let public_key = key.public.clone().ok_or_else(|| CloudError::Missing {
                kind: "keypair",
                name: key.name.clone(),
                known: self.observed.keypairs.clone(),
            })?;
            self.add_shared(&key.name, CloudAction::ImportKey { public_key }, "your public SSH key");
        }
        Ok(())
    }

    fn server_groups(&mut self, new: &[&HostRequest]) -> Result<(), CloudError> {
        for (group, settings) in &self.cloud_spec.groups {
            match (
                server_group_of(self.cloud_spec, self.observed, group)?,
                &settings.server_group,
            ) {
                (Some(found), _) => drop(self.needed.insert(&found.id)),
                (None, Some(ServerGroup::New(policy))) if new.iter().any(|request| request.group == *group) => {
                    let name = mark::shared_resource(&self.cloud_spec.pool, Some(group));
                    let (group, policy) = (group.clone(), policy.as_str());
                    self.add_shared(&name, CloudAction::CreateServerGroup { group, policy }, policy);
                }
                (None, _) => {}
            }
        }
        Ok(())
    }

    fn metadata(&mut self, host: &PlannedHost<'_>, port: Option<&NeutronPort>) -> Result<(), CloudError> {
        let Some(server) = host.server.filter(|server| server.accepts_changes()) else {
            return Ok(());
        };
        let update = server_settings::update(self.cloud_spec, host.group, server, port)?;
        if update.set.is_empty() && update.remove.is_empty() {
            return Ok(());
        }
        let why: Reason = match update.differences.is_empty() {
            true => "its settings are stored in its metadata".into(),
            false => update.differences.into(),
        };
        let action = HostAction::UpdateMetadata {
            server: server.id.clone(),
            set: update.set,
            remove: update.remove,
        };
        self.add_for_host(host, host.name, action, why);
        Ok(())
    }
}

/// The fields of one resource that differ from the file, with their new values.
#[derive(Default)]
struct ChangedFields {
    fields: Map<String, Value>,
    differences: Vec<Difference>,
}

impl ChangedFields {
    fn of_name(path: &str, old: &str, new: &str) -> ChangedFields {
        let mut changed = ChangedFields::default();
        changed.compare(path, (old, new), "name", new);
        changed
    }

    /// Sets `field` of the API to `value` if the two texts of the attribute at `path` differ.
    fn compare(&mut self, path: &str, (old, new): (&str, &str), field: &str, value: impl Into<Value>) {
        if let Some(difference) = Difference::between(path, old, new, Consequence::ChangedInPlace) {
            self.differences.push(difference);
            self.fields.insert(field.to_owned(), value.into());
        }
    }

    /// Enables a field that the file has no key for.
    fn enable(&mut self, field: &str, old: Option<bool>) {
        self.compare(field, (&old.unwrap_or(true).to_string(), "true"), field, true);
    }
}

/// Returns names as the text of a sorted list, because Neutron does not keep their order.
fn sorted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let mut names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    names.sort_unstable();
    format!("[{}]", names.join(", "))
}
