//! Maps each machine of an `ssh` list to its host name, regardless of its position in the list.
//!
//! A machine reports its node id through its engine or over SSH, and the node has the host's name.
//! The address is used only for a machine that has no node or does not answer. The operator's
//! machine caches the last result. This avoids a second round of connections, and works while the
//! cluster has no leader.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::engines::{self, Contact};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::json_file;
use hoist_bootstrap::{self as bootstrap, BootstrapError};
use hoist_compose::Project;
use hoist_compose::model::GroupProvider;
use hoist_engine::error::Logged;
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::QuorumAnswer;
use hoist_hosts::groups::is_listed;
use hoist_hosts::ssh::KnownMachine;
use hoist_hosts::{Host, Provider, ProviderKind, Providers, SshProvider};

/// Lists the pool's hosts under their names in the cluster, and connects to their engines.
pub(super) async fn contact(
    project: &Project,
    operator: &Operator,
    providers: &Providers,
) -> Result<Contact, DeployError> {
    let ssh =
        |known: &[KnownMachine]| SshProvider::new(&project.hosts, &project.pool, &operator.unknown_host_keys, known);
    let contact =
        |known: &[KnownMachine]| Box::pin(engines::contact(project, operator, providers.with_ssh(ssh(known))));
    if !providers.all().any(|provider| provider.kind() == ProviderKind::Ssh) {
        return contact(&[]).await;
    }
    let stored = stored(project, operator);
    let entries = |machine: &KnownMachine| match &project.hosts.get(&machine.group)?.provider {
        GroupProvider::Ssh(entries) => Some(entries),
        _ => None,
    };
    let has_entry = |machine: &KnownMachine| {
        entries(machine).is_some_and(|all| all.iter().any(|entry| machine.is_at(&entry.host, entry.port)))
    };
    let (listed, deleted): (Vec<_>, Vec<_>) = stored
        .iter()
        .filter(|machine| entries(machine).is_some())
        .cloned()
        .partition(has_entry);
    let mut found = contact(&listed).await?;
    if found.quorum.is_leaderless() && !listed.is_empty() && !deleted.is_empty() {
        // The file may no longer list the only manager.
        found = contact(&stored).await?;
    }
    let hosts: Vec<&Host> = found
        .existing
        .iter()
        .filter(|host| host.provider == ProviderKind::Ssh)
        .collect();
    let in_file: Vec<&Host> = hosts
        .iter()
        .copied()
        .filter(|host| is_listed(host, &project.hosts[&host.group]))
        .collect();
    let (ids, mut nodes) = node_ids(&in_file, &found, &stored, operator).await;
    nodes.retain(|node| node.labels.get(labels::POOL) == Some(&project.pool.name));
    // The provider of a group may have changed.
    let others = found.existing.iter().filter(|host| host.provider != ProviderKind::Ssh);
    nodes.retain(|node| !others.clone().any(|host| host.name == node.host_name()));
    if nodes.is_empty() {
        return Ok(found);
    }
    let known = identify(&in_file, &ids, &nodes, &stored).map_err(DeployError::Cluster)?;
    store(project, operator, &known);
    let named = ssh(&known)
        .list(&project.pool.name)
        .await
        .map_err(DeployError::Provider)?;
    check_numbers(&named, &known).map_err(DeployError::Cluster)?;
    if named.len() == hosts.len() && named.iter().all(|host| hosts.contains(&host)) {
        return Ok(found);
    }
    let mut found = contact(&known).await?;
    if found.quorum.leading().is_none() {
        // Without a manager, nothing is known about the data on hosts that should leave.
        found
            .difference
            .remove
            .retain(|host| host.provider != ProviderKind::Ssh);
    }
    Ok(found)
}

/// Returns the node ids that hosts report, by [`Host::name`], and the nodes of the cluster.
async fn node_ids(
    hosts: &[&Host],
    found: &Contact,
    stored: &[KnownMachine],
    operator: &Operator,
) -> (BTreeMap<String, String>, Vec<ObservedNode>) {
    let mut nodes = found
        .quorum
        .leading()
        .map_or_else(Vec::new, |(_, nodes)| nodes.to_vec());
    let recorded: Vec<KnownMachine> = nodes
        .iter()
        .filter_map(KnownMachine::of_node)
        .chain(stored.iter().cloned())
        .collect();
    let asked = hosts.iter().map(async |host| {
        let is_recorded = recorded
            .iter()
            .any(|machine| machine.is_at(&host.login.address, host.login.port));
        match found.quorum.answers.get(&host.name) {
            // A manager that waits for its leader would not answer this call either.
            Some(QuorumAnswer::Undecided) if is_recorded && operator.read_only => None,
            Some(answer) if answer.is_member() => Some((
                engines::node_id(found.engines.hosts.get(&host.name)?).await?,
                Vec::new(),
            )),
            Some(QuorumAnswer::Outside) => Some(Default::default()),
            // Read-only commands do not wait a second time for a host that is off.
            _ if is_recorded && operator.read_only => None,
            _ => bootstrap::nodes_over_ssh(host, &operator.runtime).await.logged(),
        }
    });
    let mut ids = BTreeMap::new();
    for (host, answer) in hosts.iter().zip(join_all(asked).await) {
        let Some((id, listed)) = answer else { continue };
        ids.insert(host.name.clone(), id);
        if nodes.is_empty() {
            nodes = listed;
        }
    }
    (ids, nodes)
}

/// Returns the machines of the cluster's nodes. Those that the file lists have their current login.
fn identify(
    hosts: &[&Host],
    ids: &BTreeMap<String, String>,
    nodes: &[ObservedNode],
    stored: &[KnownMachine],
) -> Result<Vec<KnownMachine>, BootstrapError> {
    let node_of = |host: &Host| nodes.iter().find(|node| ids.get(&host.name) == Some(&node.id));
    let mut known = Vec::new();
    for node in nodes
        .iter()
        .filter(|node| ObservedNode::of_host(nodes, node.host_name()) == Some(node))
    {
        let Some(mut machine) = KnownMachine::of_node(node) else {
            continue;
        };
        let mut verified = hosts
            .iter()
            .filter(|host| node_of(host).is_some_and(|own| own.host_name() == node.host_name()));
        let host = verified.next();
        if let Some(other) = verified.next().or(host.filter(|host| host.group != machine.group)) {
            return Err(other_name(other, node.host_name()));
        }
        let before = stored
            .iter()
            .find(|before| (&before.group, before.number) == (&machine.group, machine.number));
        // Older versions recorded no address, so a silent machine keeps the name of its position in
        // the list.
        let is_unrecorded = before.is_none() && !node.labels.contains_key(labels::MACHINE);
        let by_position = hosts
            .iter()
            .find(|host| is_unrecorded && host.name == node.host_name() && !ids.contains_key(&host.name));
        if let Some(current) = host.or(by_position).and_then(|host| KnownMachine::of_host(host)) {
            machine = KnownMachine {
                number: machine.number,
                ..current
            };
        } else {
            // Prefer the cached entry, which also has the SSH key file. Nodes from older versions
            // have no label to compare it with.
            let agrees = |before: &&KnownMachine| {
                before.is_at(&machine.address, machine.port) || !node.labels.contains_key(labels::MACHINE)
            };
            machine = before.filter(agrees).cloned().unwrap_or(machine);
            let has_its_address =
                |host: &&Host| node_of(host).is_some() && machine.is_at(&host.login.address, host.login.port);
            machine.down = !node.ready || hosts.iter().any(has_its_address);
        }
        known.push(machine);
    }
    Ok(known)
}

/// Fails if `number` in the file gives the name of a working host to another machine.
fn check_numbers(hosts: &[Host], known: &[KnownMachine]) -> Result<(), BootstrapError> {
    for machine in known.iter().filter(|machine| !machine.down) {
        let name = hoist_hosts::groups::host_name(&machine.group, machine.number);
        let is_machine = |host: &Host| machine.is_at(&host.login.address, host.login.port);
        if let Some(host) = hosts
            .iter()
            .find(|host| host.running && is_machine(host) && host.name != name)
        {
            return Err(other_name(host, &name));
        }
        if let Some(host) = hosts.iter().find(|host| host.name == name && !is_machine(host)) {
            return Err(BootstrapError::NameTaken {
                host: name,
                address: host.login.address.clone(),
                holder: machine.address.clone(),
            });
        }
    }
    Ok(())
}

fn other_name(host: &Host, name: &str) -> BootstrapError {
    BootstrapError::OtherName {
        host: host.name.clone(),
        address: host.login.address.clone(),
        name: name.to_owned(),
    }
}

fn file(project: &Project, operator: &Operator) -> std::path::PathBuf {
    operator
        .state
        .join("pools")
        .join(&project.pool.name)
        .join("machines.json")
}

fn stored(project: &Project, operator: &Operator) -> Vec<KnownMachine> {
    json_file::read(&file(project, operator)).unwrap_or_default()
}

fn store(project: &Project, operator: &Operator, machines: &[KnownMachine]) {
    let mut machines = machines.to_vec();
    machines.sort();
    if machines != stored(project, operator)
        && let Err(error) = json_file::write(&file(project, operator), &machines)
    {
        // The cluster has the names too, so a read-only state directory is no reason to fail.
        tracing::debug!(%error, "the names of the machines were not stored");
    }
}

/// Stores the machines of these hosts, after the members of the pool have changed.
pub(crate) fn remember(project: &Project, operator: &Operator, hosts: &[Host]) {
    store(
        project,
        operator,
        &hosts.iter().filter_map(KnownMachine::of_host).collect::<Vec<_>>(),
    );
}
