//! Gives hosts their firewall rules, and takes them away.

pub(super) mod joining;

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool::firewall::{
    CLUSTER, DesiredRules, FILTER, OPEN, check_mentioned, filters, has_kind, is_closed, warn_of_open,
};
use crate::state::format;
use hoist_bootstrap::firewall::{self, Loaded};
use hoist_compose::Project;
use hoist_engine::labels::FIREWALL;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, Engines};
use hoist_hosts::{Host, ProviderKind};

/// Gives `hosts` the rules for the current members of the cluster. Returns how many have changed.
/// `known` are the nodes as last listed.
///
/// # Errors
///
/// The failure of the first host. No service may be deployed then.
pub(super) async fn update(
    _: &Held,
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
        // The removal of one dead host must not fail at another one.
        let is_reachable = |host: &&Host| host.running && (node.ready || !desired.closes(host.provider));
        match hosts.iter().find(|host| host.name == name).filter(is_reachable) {
            Some(host) => updates.push(update_host(&desired, operator, manager, host, node)),
            None if (is_closed(node) || desired.sources.is_some()) && desired.differs(ProviderKind::Ssh, node) => {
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
    let closes = desired.closes(host.provider);
    // Reload filter rules even if they are unchanged. This restores lost ones, and revokes the access
    // of hosts that failed to join.
    if !differs && !closes && !filters(node) {
        return Ok(false);
    }
    if differs {
        if closes {
            format::raise(manager, format::WITH_CLOSED_PORTS).await?;
        }
        // After an interruption, the host may have the former rules or the new ones.
        let kind = [FILTER, CLUSTER].into_iter().find(|kind| has_kind(node, kind));
        let kind = kind.unwrap_or(if closes { CLUSTER } else { "" });
        set_label(manager, node, Some(format!("{kind}pending"))).await?;
    }
    let (rules, mut label) = desired.of(host.provider).unzip();
    let loaded = match rules {
        Some(rules) => firewall::load(host, &rules, &desired.settings, &operator.runtime).await,
        None => (firewall::remove(host, &operator.runtime).await).map(|()| Loaded::Changed),
    };
    let loaded = loaded.map_err(DeployError::Cluster)?;
    if let Loaded::Impossible(reason) = &loaded {
        if !closes {
            return Err(DeployError::Cluster(firewall::cannot_load(host, reason)));
        }
        warn_of_open(operator, &host.name, reason);
        label = Some(OPEN.to_owned());
    }
    if differs || label.as_ref() != node.labels.get(FIREWALL) {
        set_label(manager, node, label).await?;
    }
    Ok(differs || loaded == Loaded::Changed)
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

/// Lets a machine lose its rules when it leaves the pool, or warns that it keeps them.
pub(super) async fn release(host: &Host, operator: &Operator) {
    if let Err(error) = firewall::remove_on_leaving(host, &operator.runtime).await {
        warn_of_kept(operator, format!("a machine keeps its firewall rules: {error}"));
    }
}

/// Warns if the machine of a node has rules, and leaves the pool without an answer.
pub(super) fn warn_if_kept(node: &ObservedNode, operator: &Operator) {
    if is_closed(node) {
        warn_of_kept(
            operator,
            format!("the machine of host `{}` keeps its firewall rules", node.host_name()),
        );
    }
}

fn warn_of_kept(operator: &Operator, message: String) {
    let hint = "run `systemctl disable hoist-firewall && nft delete table inet hoist` there as root";
    operator.events.warn_with(message, hint);
}
