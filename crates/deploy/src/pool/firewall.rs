//! Keeps the firewalls of a pool's hosts consistent with the file and with the members of the
//! cluster.
//!
//! A label of each node has the digest of its rules, so an `up` without changes needs no login.

use std::net::IpAddr;

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::settings::settings;
use hoist_bootstrap::firewall::{self, Rules, Sources};
use hoist_bootstrap::{BootstrapError, BootstrapSettings, ReadyHost};
use hoist_compose::Project;
use hoist_compose::model::{Cidr, PoolAddress};
use hoist_engine::labels::{FIREWALL, VRRP};
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, Engines};
use hoist_hosts::{Host, ProviderKind};

/// The prefix of the firewall label on hosts that filter incoming traffic.
const FILTER: &str = "filter:";

/// The desired rules of all hosts.
pub(crate) struct DesiredRules<'a> {
    project: &'a Project,
    settings: BootstrapSettings,
    sources: Option<Sources>,
}

impl<'a> DesiredRules<'a> {
    pub fn new(project: &'a Project, operator: &Operator, hosts: &[Host], nodes: &[ObservedNode]) -> DesiredRules<'a> {
        let file = &project.pool.firewall;
        let networks = |cidrs: &[Cidr]| cidrs.iter().map(|cidr| (cidr.network(), cidr.prefix)).collect();
        let private = hosts.iter().filter_map(|host| host.private_address.as_ref());
        let addresses = nodes.iter().map(|node| &node.address).chain(private);
        let bastion = hoist_hosts::groups::bastion(&project.hosts);
        let bastion = hosts.iter().find(|host| Some(&host.name) == bastion.as_ref());
        let mut allow = file.allow.clone();
        allow.extend(bastion.and_then(|host| Cidr::parse(host.private_address.as_ref()?)));
        let sources = (file.enabled == Some(true)).then(|| Sources {
            allow: networks(&allow),
            publish_to: networks(&file.publish_to.clone().unwrap_or_else(Cidr::any)),
            // Not by default: another program may have these ports.
            web_over_ipv6: file
                .publish_to
                .iter()
                .flatten()
                .any(|network| network.address.is_ipv6()),
            vrrp: matches!(project.pool.ingress.address, PoolAddress::Virtual(_))
                || nodes.iter().any(|node| node.labels.contains_key(VRRP)),
            hosts: addresses.filter_map(|address| address.parse().ok()).collect(),
        });
        DesiredRules {
            project,
            settings: settings(project, operator),
            sources,
        }
    }

    /// Returns the rules of a host and their label; `None` if it needs no rules.
    fn of(&self, provider: ProviderKind) -> Option<(Rules, String)> {
        let may_have_metadata = provider == ProviderKind::Openstack || self.sources.is_some();
        let rules = Rules {
            sources: self.sources.clone(),
            blocks_metadata: may_have_metadata && !self.project.pool.firewall.metadata_access,
        };
        let kind = match rules.sources {
            Some(_) => FILTER,
            None if rules.blocks_metadata => "metadata:",
            None => return None,
        };
        let label = format!("{kind}{}", rules.digest(&self.settings));
        Some((rules, label))
    }

    /// Returns whether the rules of a node's host must change.
    pub fn differs(&self, provider: ProviderKind, node: &ObservedNode) -> bool {
        self.of(provider).as_ref().map(|(_, label)| label) != node.labels.get(FIREWALL)
    }
}

fn filters(node: &ObservedNode) -> bool {
    node.labels.get(FIREWALL).is_some_and(|label| label.starts_with(FILTER))
}

/// Fails if the pool has a firewall that the file does not mention. Otherwise, the file of another
/// project on the same pool would remove it.
pub(crate) fn check_mentioned(project: &Project, nodes: &[ObservedNode]) -> Result<(), DeployError> {
    match nodes.iter().find(|node| filters(node)) {
        Some(node) if project.pool.firewall.enabled.is_none() => {
            Err(DeployError::Cluster(BootstrapError::Unprotected {
                host: node.host_name().to_owned(),
                reason: "it has a firewall, but the file does not set `x-pool.firewall`".into(),
                hint: "copy the pool's firewall settings to this file, or set `firewall: false` to remove it".into(),
            }))
        }
        _ => Ok(()),
    }
}

/// Opens the firewalls of `hosts` for `joining` hosts, and for a changed port of the Docker API.
pub(crate) async fn admit(project: &Project, operator: &Operator, hosts: &[&Host], joining: &[ReadyHost]) {
    if project.pool.firewall.enabled.is_none() {
        return;
    }
    let settings = settings(project, operator);
    let addresses: Vec<IpAddr> = joining
        .iter()
        .filter_map(|ready| ready.private_address.parse().ok())
        .collect();
    let store = operator.certificate_store(&settings.pool);
    let running = hosts.iter().filter(|host| host.running);
    let outcomes =
        join_all(running.map(|host| firewall::admit(host, &addresses, &settings, &store, &operator.runtime))).await;
    for error in outcomes.into_iter().filter_map(Result::err) {
        // One host that is down must not keep others from joining.
        operator
            .events
            .warnings()
            .show(format!("a firewall was not opened for new hosts: {error}"));
    }
}

/// Gives `hosts` the rules for the current members of the cluster. Returns how many have changed.
/// `known` are the nodes as last listed.
///
/// # Errors
///
/// The failure of the first host. No service may be deployed then.
pub(crate) async fn update(
    project: &Project,
    operator: &Operator,
    hosts: &[Host],
    known: &[ObservedNode],
    engines: &Engines,
) -> Result<usize, DeployError> {
    let Some(manager) = &engines.manager else { return Ok(0) };
    let before = DesiredRules::new(project, operator, hosts, known);
    let has_rules = known.iter().any(|node| node.labels.contains_key(FIREWALL));
    if !has_rules && hosts.iter().all(|host| before.of(host.provider).is_none()) {
        return Ok(0);
    }
    let nodes = manager.nodes().await?;
    check_mentioned(project, &nodes)?;
    let desired = DesiredRules::new(project, operator, hosts, &nodes);
    let mut updates = Vec::new();
    for node in nodes
        .iter()
        .filter(|node| ObservedNode::of_host(&nodes, node.host_name()) == Some(node))
    {
        let name = node.host_name();
        match hosts.iter().find(|host| host.name == name && host.running) {
            Some(host) => updates.push(update_host(&desired, operator, manager, host, node)),
            None if (filters(node) || desired.sources.is_some()) && desired.differs(ProviderKind::Ssh, node) => {
                operator.events.warnings().show(format!(
                    "the firewall of host `{name}` is outdated: run `hoist hosts up` with its file when it is reachable"
                ));
            }
            None => {}
        }
    }
    join_all(updates)
        .await
        .into_iter()
        .map(|changed| changed.map(usize::from))
        .sum()
}

async fn update_host(
    desired: &DesiredRules<'_>,
    operator: &Operator,
    manager: &Engine,
    host: &Host,
    node: &ObservedNode,
) -> Result<bool, DeployError> {
    let differs = desired.differs(host.provider, node);
    // Reload filter rules even if they are unchanged. This revokes the temporary access of hosts
    // that failed to join.
    if !differs && !filters(node) {
        return Ok(false);
    }
    // After an interruption, the host may have the former rules or the new ones.
    let pending = format!("{}pending", if filters(node) { FILTER } else { "" });
    set_label(manager, node, Some(pending)).await?;
    let (rules, label) = desired.of(host.provider).unzip();
    let changed = match rules {
        Some(rules) => firewall::apply(host, &rules, &desired.settings, &operator.runtime).await,
        None => firewall::remove(host, &operator.runtime).await,
    };
    changed.map_err(DeployError::Cluster)?;
    set_label(manager, node, label).await?;
    Ok(differs)
}

async fn set_label(manager: &Engine, node: &ObservedNode, label: Option<String>) -> Result<(), DeployError> {
    let mut change = NodeChange::default();
    match label {
        Some(label) => change.set_labels = [(FIREWALL.to_owned(), label)].into(),
        None => change.remove_labels.push(FIREWALL.to_owned()),
    }
    manager.change_node(&node.id, &change).await?;
    Ok(())
}

/// Removes the rules from a machine that has left the pool. `nodes` are the members before that.
pub(crate) async fn release(host: &Host, nodes: &[ObservedNode], operator: &Operator) -> Result<(), BootstrapError> {
    match ObservedNode::of_host(nodes, &host.name) {
        Some(node) if node.labels.contains_key(FIREWALL) => firewall::remove(host, &operator.runtime).await,
        _ => Ok(()),
    }
}
