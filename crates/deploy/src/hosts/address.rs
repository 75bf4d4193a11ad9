//! Gives hosts and their nodes the one address of the pool, and takes it away.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool::address::members::{addresses, all, examine, has_digest, host_of, own_address};
use crate::pool::address::{check, error, of};
use crate::state::format;
use hoist_bootstrap::BootstrapError;
use hoist_bootstrap::vrrp::{self, Member};
use hoist_compose::Project;
use hoist_compose::model::{DockerInstall, PoolAddress};
use hoist_engine::labels::{ADDRESS, BALANCER, VRRP};
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, Engines};
use hoist_hosts::{Host, Providers};

/// Stands for the digest until keepalived has started for the first time.
const PENDING: &str = "pending";

/// Gives `hosts` and their nodes the address of the file. Returns how many hosts have changed. `nodes` are those
/// last listed, and are brought up to date.
pub(super) async fn update(
    _: &Held,
    project: &Project,
    operator: &Operator,
    providers: &Providers,
    hosts: &[Host],
    nodes: &mut Vec<ObservedNode>,
    engines: &Engines,
) -> Result<usize, DeployError> {
    let wanted = &project.pool.ingress.address;
    let is_idle = matches!(wanted, PoolAddress::Unset | PoolAddress::None) && of(nodes).is_none();
    let Some(manager) = engines.manager.as_ref().filter(|_| !is_idle) else {
        return Ok(0);
    };
    *nodes = manager.nodes().await?;
    let mut changed = 0;
    match (wanted, providers.cloud()) {
        (PoolAddress::Virtual(address), _) => {
            changed = update_members(*address, project, operator, manager, hosts, nodes).await?
        }
        (PoolAddress::Balancer(own), Some(cloud)) => {
            let state = cloud.balancer_state(&BTreeSet::new()).await;
            let (address, outage) = state.map_err(|error| DeployError::Provider(error.into()))?;
            if address.is_none() {
                return Err(error(
                    &own.floating_ip,
                    outage.unwrap_or_default(),
                    "run the same command again",
                ));
            }
            for node in nodes.iter_mut() {
                label(manager, node, [address.clone(), None, Some(own.subnet.to_string())]).await?;
            }
        }
        _ => {
            check(project, operator, hosts, nodes).await?;
            for node in nodes.iter_mut() {
                if node.labels.contains_key(VRRP) {
                    let Some(host) = host_of(hosts, node) else {
                        continue;
                    };
                    release(host, std::slice::from_ref(node), operator)
                        .await
                        .map_err(DeployError::Cluster)?;
                    changed += 1;
                }
                label(manager, node, [None, None, None]).await?;
            }
        }
    }
    Ok(changed)
}

/// Sets or removes [`ADDRESS`], [`VRRP`] and [`BALANCER`].
async fn label(manager: &Engine, node: &mut ObservedNode, values: [Option<String>; 3]) -> Result<(), EngineError> {
    let (before, mut change) = (node.labels.clone(), NodeChange::default());
    for (name, value) in [ADDRESS, VRRP, BALANCER].into_iter().zip(values) {
        match value {
            Some(value) => drop(change.set_labels.insert(name.to_owned(), value)),
            None => change
                .remove_labels
                .extend(node.labels.remove_entry(name).map(|(name, _)| name)),
        }
    }
    if change.set_labels.contains_key(ADDRESS) && !before.contains_key(ADDRESS) {
        format::raise(manager, format::WITH_ADDRESS).await?;
    }
    node.labels.extend(change.set_labels.clone());
    if node.labels != before {
        manager.change_node(&node.id, &change).await?;
    }
    Ok(())
}

/// Returns how many hosts have changed.
async fn update_members(
    address: Ipv4Addr,
    project: &Project,
    operator: &Operator,
    manager: &Engine,
    hosts: &[Host],
    nodes: &mut [ObservedNode],
) -> Result<usize, DeployError> {
    let labels = |own: Ipv4Addr, digest: &str| [Some(address.to_string()), Some(format!("{own} {digest}")), None];
    for (host, own) in examine(address, operator, hosts, nodes).await? {
        if let Some(node) = nodes
            .iter_mut()
            .find(|node| host_of(hosts, node).is_some_and(|own| own.name == host))
        {
            label(manager, node, labels(own.map_err(DeployError::Cluster)?, PENDING)).await?;
        }
    }
    let members = &all(address, nodes);
    let digest = &vrrp::digest(address, members);
    let outdated = nodes
        .iter_mut()
        .filter(|node| !has_digest(node, digest) && host_of(hosts, node).is_some());
    let (new, former): (Vec<_>, Vec<_>) = outdated.partition(|node| has_digest(node, PENDING));
    let changed = new.len() + former.len();
    let may_install = project.pool.docker.install != DockerInstall::Never;
    // A new member takes the address unless the holder already sends to it.
    for turn in [former, new] {
        let applying = join_all(turn.into_iter().map(|node| async move {
            let Some((host, own)) = host_of(hosts, node).zip(own_address(address, node)) else {
                return Ok(());
            };
            let cluster = manager.cluster_id().await?;
            let member = Member::new(host, address, &operator.runtime);
            let applied = member.apply(own, members, &cluster, may_install);
            applied.await.map_err(DeployError::Cluster)?;
            Ok::<_, DeployError>(label(manager, node, labels(own, digest)).await?)
        }));
        let applying = operator.events.awaiting("keepalived to be set up", applying);
        operator
            .unless_interrupted("the hosts", applying)
            .await?
            .into_iter()
            .collect::<Result<(), _>>()?;
    }
    Ok(changed)
}

/// Stops keepalived on a machine, if its node among `nodes` is a member.
pub(super) async fn release(host: &Host, nodes: &[ObservedNode], operator: &Operator) -> Result<(), BootstrapError> {
    match ObservedNode::of_host(nodes, &host.name).and_then(addresses) {
        Some((address, _)) => Member::new(host, address, &operator.runtime).remove().await,
        None => Ok(()),
    }
}
