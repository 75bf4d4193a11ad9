//! Gives the hosts the viewers that their cluster has.
//!
//! [`labels::ROSTER`] on a node has the version of the filter, a digest of the members, and the serial number of the
//! host's roster. So `up` finds a host that is behind without a call, and a pool without viewers costs nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join_all, try_join_all};

use crate::controller_program::Programs;
use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool::Pool;
use hoist_bootstrap::pipeline::ResolvedLogin;
use hoist_bootstrap::viewers::{self, Present};
use hoist_bootstrap::{BootstrapError, SshSession};
use hoist_engine::error::cause_chain;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::viewers::{Entrance, FILTER_VERSION, Roster};
use hoist_engine::{Engine, EngineError, labels};
use hoist_hosts::Host;
use hoist_plan::digest;

/// The label while the cluster's viewers change.
const PENDING: &str = "pending";

/// What the hosts have now.
pub(crate) struct Published {
    pub roster: Roster,
    /// The hosts that still have their former one, each with the reason.
    pub missed: BTreeMap<String, String>,
}

fn members(nodes: &[ObservedNode]) -> String {
    format!(
        "{:.12}",
        digest::of(&BTreeSet::from_iter(nodes.iter().map(|node| &node.id)))
    )
}

/// Returns the nodes whose hosts may have other viewers than the cluster, or an older list of hosts or filter.
pub(crate) fn behind(nodes: &[ObservedNode]) -> Vec<&ObservedNode> {
    if nodes.iter().all(|node| !node.labels.contains_key(labels::ROSTER)) {
        return Vec::new();
    }
    let serial = |node: &ObservedNode| {
        let [version, of_members, serial] = Vec::from_iter(node.labels.get(labels::ROSTER)?.split(' '))[..] else {
            return None;
        };
        let is_current = version.parse::<u32>().ok()? >= FILTER_VERSION && of_members == members(nodes);
        serial.parse::<u64>().ok().filter(|_| is_current)
    };
    let newest = nodes.iter().filter_map(serial).max();
    // After the last viewer, hosts lose their label.
    let has_none = newest.is_none()
        && nodes
            .iter()
            .all(|node| node.labels.get(labels::ROSTER).is_none_or(|own| own == PENDING));
    let is_behind = |node: &&ObservedNode| match has_none {
        true => node.labels.contains_key(labels::ROSTER),
        false => newest.is_none() || serial(node) != newest,
    };
    nodes.iter().filter(is_behind).collect()
}

async fn label(manager: &Engine, node: &ObservedNode, value: Option<String>) -> Result<(), EngineError> {
    let change = NodeChange {
        remove_labels: vec![labels::ROSTER.to_owned()],
        set_labels: value.into_iter().map(|own| (labels::ROSTER.to_owned(), own)).collect(),
        ..NodeChange::default()
    };
    manager.change_node(&node.id, &change).await.map(drop)
}

/// Comes before a change of the cluster's viewers, so that the next `up` completes an interrupted one.
pub(crate) async fn announce(_: &Held, manager: &Engine, nodes: &[ObservedNode]) -> Result<(), EngineError> {
    let labelling = nodes.iter().map(|node| label(manager, node, Some(PENDING.to_owned())));
    try_join_all(labelling).await.map(drop)
}

/// Brings the hosts up to date after a change of the pool. Services do not depend on that, so a failure is a warning.
pub(super) async fn update(
    held: &Held,
    operator: &Operator,
    pool: &mut Pool,
    before: &[ObservedNode],
) -> Result<(), DeployError> {
    let has_viewers = before
        .iter()
        .chain(&pool.nodes)
        .any(|node| node.labels.contains_key(labels::ROSTER));
    let Some(manager) = pool.engines.manager.as_ref().filter(|_| has_viewers) else {
        return Ok(());
    };
    let nodes = manager.nodes().await?;
    // All hosts may be new.
    let is_lost = nodes.iter().all(|node| !node.labels.contains_key(labels::ROSTER));
    let count = behind(&nodes).iter().filter(|node| node.ready).count();
    if count > 0 || is_lost {
        for (host, reason) in publish(held, operator, manager, &pool.hosts, &nodes).await?.missed {
            let message = format!("host `{host}` keeps its former viewers: {reason}");
            operator.events.warn_with(message, "the next `hoist up` tries again");
        }
        pool.changed = pool.changed.max(count);
    }
    Ok(())
}

pub(crate) async fn publish(
    _: &Held,
    operator: &Operator,
    manager: &Engine,
    hosts: &[Host],
    nodes: &[ObservedNode],
) -> Result<Published, DeployError> {
    let (mut open, mut missed) = (Vec::new(), BTreeMap::new());
    let read = async |node: &ObservedNode| {
        let host = hosts.iter().find(|own| own.name == node.host_name() && own.running);
        let host = host.ok_or("it is stopped, or not in this Compose file")?;
        let reading = async {
            let limit = operator.ssh_timeout.min(std::time::Duration::from_secs(10));
            let session = SshSession::connect(host, &operator.runtime, limit, &|_| ()).await?;
            let present = viewers::read(&session).await?;
            Ok::<_, BootstrapError>((entrance(host, &present).await, session, present))
        };
        reading.await.map_err(|error| cause_chain(&error))
    };
    let nodes_of_hosts = nodes
        .iter()
        .filter(|node| ObservedNode::of_host(nodes, node.host_name()) == Some(node));
    let readings = join_all(nodes_of_hosts.map(async |node| (node, read(node).await)));
    for (node, outcome) in operator.unless_interrupted("the hosts", readings).await? {
        match outcome {
            Ok((entrance, session, present)) => open.push((node, entrance, session, present)),
            Err(reason) => drop(missed.insert(node.host_name().to_owned(), reason)),
        }
    }
    let former = open
        .iter()
        .map(|(.., present)| &present.roster)
        .max_by_key(|own| own.serial);
    let kept = former
        .iter()
        .flat_map(|own| &own.hosts)
        .filter(|own| missed.contains_key(&own.name));
    let mut roster = Roster {
        // Hosts that have lost their roster must not begin below what a viewer has.
        serial: former
            .map_or(0, |own| own.serial + 1)
            .max(jiff::Timestamp::now().as_second().unsigned_abs()),
        viewers: manager.viewers().await?,
        hosts: open.iter().map(|(_, own, ..)| own).chain(kept).cloned().collect(),
    };
    roster
        .hosts
        .sort_by_key(|own| hosts.iter().position(|host| host.name == own.name));
    let machines = BTreeSet::from_iter(
        open.iter()
            .map(|(.., own)| &own.machine)
            .filter(|_| !roster.viewers.is_empty()),
    );
    let builds = BTreeMap::from_iter(
        machines
            .into_iter()
            .map(|own| (own, Programs::of(&operator.state).filter(own))),
    );
    let write = async |session: &SshSession, present: &Present| {
        let written = match builds.get(&present.machine) {
            None => viewers::remove(session).await,
            Some(build) => viewers::write(session, present, &roster, build.as_ref().map_err(String::clone)?).await,
        };
        written.map_err(|error| cause_chain(&error))
    };
    let outcomes = join_all(open.iter().map(|(_, _, session, present)| write(session, present))).await;
    let value = (!roster.viewers.is_empty()).then(|| format!("{FILTER_VERSION} {} {}", members(nodes), roster.serial));
    for ((node, ..), outcome) in open.iter().zip(outcomes) {
        match outcome {
            Ok(()) => label(manager, node, value.clone()).await?,
            Err(reason) => drop(missed.insert(node.host_name().to_owned(), reason)),
        }
    }
    Ok(Published { roster, missed })
}

async fn entrance(host: &Host, present: &Present) -> Entrance {
    let login = ResolvedLogin::of(host, present.host_keys.clone()).await;
    let jump = host.login.jump.as_ref().and_then(hoist_hosts::Jump::host);
    Entrance {
        name: host.name.clone(),
        group: host.group.clone(),
        provider: host.provider.as_str().to_owned(),
        address: login.address,
        port: login.port,
        host_keys: login.host_keys,
        behind: jump.map(|own| own.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_that_are_behind_are_found_by_their_labels() {
        let node = |id: &str| ObservedNode {
            id: id.to_owned(),
            ..ObservedNode::default()
        };
        let now = format!("{FILTER_VERSION} {}", members(&[node("a"), node("b")]));
        for (given, expected) in [
            (["", ""], ""),
            (["NOW 7", "NOW 7"], ""),
            (["NOW 7", "NOW 6"], "b"),
            (["NOW 7", ""], "b"),
            (["NOW 7", PENDING], "b"),
            (["", PENDING], "b"),
            (["1 other 7", ""], "ab"),
        ] {
            let mut nodes = [node("a"), node("b")];
            for (node, label) in nodes.iter_mut().zip(given).filter(|(_, label)| !label.is_empty()) {
                node.labels
                    .insert(labels::ROSTER.to_owned(), label.replace("NOW", &now));
            }
            assert_eq!(
                String::from_iter(behind(&nodes).iter().map(|own| &*own.id)),
                expected,
                "{given:?}"
            );
        }
    }
}
