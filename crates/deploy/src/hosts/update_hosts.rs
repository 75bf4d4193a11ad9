//! Updates hosts whose engine has to stop, in turns. Each turn drains and updates its hosts,
//! activates them, and waits until the cluster is as before.
//!
//! Stops at the first failure, so that the cluster does not lose a second host to the same cause.
//! During its turn, a host has the node label `dev.hoist.updating`. It tells the next run that only
//! an interrupted update keeps the host drained.

mod containers;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::baseline::Baseline;
use super::connect::{HostChangeContext, REJOIN_TIMEOUT};
use super::drain_host::{self, Purpose};
use super::handover::Handover;
use super::serving;
use super::{engine_mix, outages, patch_host};
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::event::HostProgress;
use crate::hosts::patch_host::HostPatch;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::polling::interruptible;
use crate::pool::Pool;
use crate::state::signing;
use hoist_bootstrap::{ReadyHost, is_version};
use hoist_engine::nodes::{Availability, NodeChange};
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::wait::{Progress as Waiting, wait_until};
use hoist_engine::{Engine, EngineError, Engines, labels};
use hoist_hosts::Host;
use hoist_plan::operations::host_updates;

const INTERVAL: Duration = Duration::from_millis(300);
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Updates hosts of the cluster in the order and at the pace of the Compose file. In its turn, each host first gets
/// its entry of `patches`. Adds failures to `pool.failed`. The caller holds the pool's lock.
///
/// # Errors
///
/// A call to a manager failed, or the operator interrupted.
pub async fn update_with_patches(
    work: &HostChangeContext<'_>,
    hosts: Vec<Host>,
    patches: &BTreeMap<String, HostPatch>,
    pool: &mut Pool,
) -> Result<(), DeployError> {
    update(Held::WAIVED, work, hosts, patches, pool).await
}

pub(crate) async fn update(
    held: &Held,
    work: &HostChangeContext<'_>,
    hosts: Vec<Host>,
    patches: &BTreeMap<String, HostPatch>,
    pool: &mut Pool,
) -> Result<(), DeployError> {
    let was_interrupted = pool.nodes.iter().any(is_closed);
    reopen(work.operator, &hosts, pool).await?;
    if was_interrupted {
        work.handover(held, pool).settle().await?;
    }
    if hosts.is_empty() {
        return Ok(());
    }
    let pace = &work.project.pool.host_updates;
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    for host in &names {
        let patched = patches.get(*host).and_then(|patch| patch.install.as_ref());
        if let Some(version) = patched.or(work.project.pool.docker.version.as_ref()) {
            let node = ObservedNode::of_host(&pool.nodes, host);
            if patched.is_some() || node.is_some_and(|node| !is_version(&node.engine_version, Some(version))) {
                engine_mix::before_update(&manager_for(&[], pool)?, &pool.nodes, host, version).await?;
            }
        }
    }
    let effects = outages::of_drains(&names, &pool.engines, &[], false).await?;
    let of_hosts = names.iter().zip(&effects);
    let outages: Vec<String> = of_hosts
        .flat_map(|(host, found)| found.outages_of_restart(host, pace.drain))
        .collect();
    work.operator.announce_outages(&outages).await?;
    let mut turns = host_updates::turns(&names, &pool.nodes, pace);
    // An interrupted turn comes first, also if the leader has changed. Its hosts are still drained.
    let was_started = |host: &&str| ObservedNode::of_host(&pool.nodes, host).is_some_and(is_closed);
    turns.sort_by_key(|turn| !turn.iter().any(was_started));
    let mut done: Vec<&str> = Vec::new();
    for (number, turn) in turns.iter().enumerate() {
        if number > 0 {
            let pause = interruptible(&work.operator.interrupt, tokio::time::sleep(pace.delay));
            pause.await.map_err(|_| interrupted(&turns[number..]))?;
        }
        let of_turn: Vec<&Host> = hosts.iter().filter(|host| turn.contains(&host.name.as_str())).collect();
        let failed = one_turn(held, work, &of_turn, patches, pool).await?;
        if failed.iter().any(HostFailure::is_interruption) {
            return Err(interrupted(&turns[number..]));
        }
        let settled = work.handover(held, pool).settle().await;
        super::handover::after(failed.is_empty(), settled, work.operator)?;
        if failed.is_empty() {
            done.extend(turn);
            continue;
        }
        report_remaining_hosts(work.operator, &done, &turns[number + 1..].concat());
        leave_out(&failed, pool).await;
        pool.failed.extend(failed);
        break;
    }
    // The nodes may have other engines now. If a host has failed, its error is the one to report.
    if let Some(manager) = &pool.engines.manager
        && let Ok(nodes) = manager.nodes().await
    {
        pool.nodes = nodes;
    }
    Ok(())
}

fn interrupted(left: &[Vec<&str>]) -> DeployError {
    let unfinished = left.iter().flatten().map(|host| format!("host `{host}`"));
    DeployError::Interrupted {
        unfinished: unfinished.collect(),
    }
}

fn report_remaining_hosts(operator: &Operator, done: &[&str], left: &[&str]) {
    let list = |names: &[&str]| match names {
        [] => "none".to_owned(),
        names => names.join(", "),
    };
    operator.events.warn_with(
        format!(
            "the update of the hosts stopped; updated: {}; not started: {}",
            list(done),
            list(left)
        ),
        "run the same command again to continue",
    );
}

/// Removes hosts whose engine no longer answers from the pool, so that later steps ignore them.
async fn leave_out(failed: &[HostFailure], pool: &mut Pool) {
    for failure in failed {
        let Some(engine) = pool.engines.hosts.get(&failure.host) else {
            continue;
        };
        if engine.with_timeout(ANSWER_LIMIT).ping().await.is_err() {
            pool.engines.hosts.shift_remove(&failure.host);
            pool.hosts.retain(|host| host.name != failure.host);
        }
    }
    pool.engines.manager = manager_for(&[], pool).ok();
}

/// Activates hosts that an interrupted update left drained, except those that will be updated now.
async fn reopen(operator: &Operator, to_update: &[Host], pool: &mut Pool) -> Result<(), DeployError> {
    let Some(manager) = pool.engines.manager.clone() else {
        return Ok(());
    };
    for index in 0..pool.nodes.len() {
        let node = &pool.nodes[index];
        let name = node.host_name().to_owned();
        if is_closed(node) && !to_update.iter().any(|host| host.name == name) {
            let ended = drain_host::until_writers_end(&manager, node, operator).await;
            ended.map_err(|error| DeployError::of_host(&name, error, pool.hosts.len()))?;
            drain_host::set(&manager, &node.id, Availability::Active).await?;
            let host = pool.hosts.iter().find(|host| host.name == name);
            let served = match host.filter(|_| node.ready && !to_update.is_empty()) {
                Some(host) => wait_before_next_turn(host, &manager, pool, operator).await,
                None => serving::wait(&name, &node.id, &manager, operator).await,
            };
            if !operator.interrupt.is_cancelled() {
                drain_host::activate(&manager, &node.id).await?;
            }
            served?;
            pool.nodes[index].active = true;
            pool.changed += 1;
            operator.report_host(&name, HostProgress::Activated);
        }
    }
    Ok(())
}

/// Waits for the host of an interrupted turn as that turn would have. A warning is not enough here,
/// because the next turn stops another host.
async fn wait_before_next_turn(
    host: &Host,
    manager: &Engine,
    pool: &Pool,
    operator: &Operator,
) -> Result<(), DeployError> {
    // The state before the turn is unknown. For a drained node, all global services must run.
    let mut nodes = pool.nodes.clone();
    nodes.iter_mut().for_each(|node| node.active = false);
    let before = Baseline::observe(manager, &[host], &nodes).await?;
    let back = before.wait_until_back(&[host], &pool.engines, operator).await;
    back.map_err(|error| DeployError::of_host(&host.name, error, pool.hosts.len()))
}

/// Updates the hosts of one turn and waits until the cluster is as before.
async fn one_turn(
    held: &Held,
    work: &HostChangeContext<'_>,
    hosts: &[&Host],
    patches: &BTreeMap<String, HostPatch>,
    pool: &mut Pool,
) -> Result<Vec<HostFailure>, DeployError> {
    let operator = work.operator;
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    let manager = manager_for(&names, pool)?;
    let nodes = manager.nodes().await?;
    let fail = |host: &Host, error| operator.report_failure(&host.name, error);
    if let Some(reason) = host_updates::blocker(&names, &nodes, &work.project.pool.host_updates) {
        let not_updated = |host: &&Host| HostFailureCause::NotUpdated {
            host: host.name.clone(),
            reason: reason.clone(),
        };
        return Ok(hosts.iter().map(|host| fail(host, not_updated(host))).collect());
    }
    let before = Baseline::observe(&manager, hosts, &nodes).await?;
    let lasting = containers::lasting(hosts, pool, operator).await?;
    let engines = Engines {
        manager: Some(manager.clone()),
        hosts: pool.engines.hosts.clone(),
    };
    let mesh_ports = serving::mesh_ports(&manager).await?;
    let handover = Handover {
        held,
        operator,
        providers: work.providers,
        engines: &engines,
        nodes: &nodes,
    };
    let mut closed = Vec::new();
    for host in hosts {
        let Some(node) = ObservedNode::of_host(&nodes, &host.name) else {
            continue;
        };
        // A host that an interrupted update drained may still have replicas.
        let ours = node.active || is_closed(node);
        if ours {
            mark(&manager, &node.id).await?;
            closed.push(node);
        }
        serving::announce_ports(&host.name, &mesh_ports, operator);
        let emptied = if ours && work.project.pool.host_updates.drain && empties(&manager, node, &nodes).await? {
            handover.drain(host, Purpose::Update).await.map(drop)
        } else {
            serving::announce_ports(&host.name, &serving::ports(&manager, &node.id).await?, operator);
            // An engine that shuts down waits for the tasks that are stopping.
            crate::steps::ingress::old_routers::end(&engines, &manager, &manager.tasks_on(&node.id).await?).await?;
            handover.pause(host).await
        };
        if let Err(error) = emptied {
            for node in &closed {
                drain_host::reopen(&manager, node, operator).await;
            }
            return Ok(vec![fail(host, error)]);
        }
    }
    // Ignore interruptions until the hosts are active again. Otherwise, a host would stay drained.
    let updates = hosts
        .iter()
        .map(|host| patch_host::update(work, host, patches.get(&host.name), &names, &manager));
    let updated = join_all(updates).await;
    let (mut failed, mut ready) = (Vec::new(), Vec::new());
    for outcome in updated {
        match outcome {
            Ok(host) => ready.push(host),
            Err(failure) => failed.push(failure),
        }
    }
    for host in ready {
        take_over(pool, &host);
        signing::attach(&work.project.pool.name, operator, &pool.engines, &pool.tunnels).await?;
        let manager = manager_for(&[&host.host.name], pool)?;
        let subject = format!("{} to be back in the cluster", host.host.name);
        if let Err(error) = operator.events.awaiting(&subject, reactivate(&manager, &host)).await {
            failed.push(fail(&host.host, error));
            continue;
        }
        pool.changed += 1;
    }
    if failed.is_empty() {
        let back = async {
            before.wait_until_back(hosts, &pool.engines, operator).await?;
            containers::bring_back(&lasting, pool, operator).await
        };
        match back.await {
            Ok(()) => (hosts.iter()).for_each(|host| operator.report_host(&host.name, HostProgress::Activated)),
            Err(error) => failed.push(fail(hosts[0], error)),
        }
    }
    // Remove the label only now, so that the run after an interruption also waits for these hosts.
    if !failed.iter().any(HostFailure::is_interruption) {
        for host in hosts {
            end_turn(&manager_for(&names, pool)?, &host.name, operator).await;
        }
    }
    Ok(failed)
}

/// Removes the label of the update and activates the host, if its engine runs. If the update has
/// failed, the old bootstrap digest still marks it as pending. After an error, the next run finds the label.
async fn end_turn(manager: &Engine, host: &str, operator: &Operator) {
    match manager.nodes().await {
        Ok(nodes) => {
            if let Some(node) = ObservedNode::of_host(&nodes, host).filter(|node| node.ready && is_closed(node)) {
                drain_host::reopen(manager, node, operator).await;
            }
        }
        Err(error) => drain_host::warn_of_drained(host, &error, operator),
    }
}

/// Returns a manager that answers, preferably on none of the hosts in `but`.
fn manager_for(but: &[&str], pool: &Pool) -> Result<Engine, DeployError> {
    let managing = pool.nodes.iter().filter(|node| node.manager && node.ready);
    let mut engines = managing.filter_map(|node| pool.engines.hosts.get(node.host_name()));
    let other = engines.find(|engine| !but.contains(&engine.name.as_str()));
    let any = other.or(pool.engines.manager.as_ref()).cloned();
    any.map(|engine| engine.backed_by(pool.engines.hosts.values()))
        .ok_or_else(|| DeployError::NotReady {
            pool: pool.hosts.first().map(|host| host.pool.clone()).unwrap_or_default(),
            reasons: Vec::new(),
        })
}

/// Returns whether a drain is useful: other hosts are available, and some replicas are not pinned
/// to this host. Pinned replicas are down for a shorter time if only the engine restarts.
async fn empties(manager: &Engine, node: &ObservedNode, nodes: &[ObservedNode]) -> Result<bool, EngineError> {
    let others = nodes
        .iter()
        .any(|other| other.id != node.id && other.ready && other.active);
    let (services, tasks) = tokio::try_join!(manager.services(&[]), manager.tasks_on(&node.id))?;
    let pinned = |service: &&ObservedService| service.labels.contains_key(labels::PINNED_TO);
    let stays = |id: &str| services.iter().filter(pinned).any(|service| service.id == id);
    Ok(others && tasks.iter().any(|task| !stays(&task.service_id)))
}

/// Returns whether the host has the label of an update in progress. The label is removed if someone
/// drains the host in the meantime.
fn is_closed(node: &ObservedNode) -> bool {
    node.labels.contains_key(labels::UPDATING)
}

async fn mark(manager: &Engine, node: &str) -> Result<(), EngineError> {
    let change = NodeChange {
        set_labels: [(labels::UPDATING.to_owned(), "true".to_owned())].into(),
        ..NodeChange::default()
    };
    manager.change_node(node, &change).await.map(drop)
}

/// Replaces the connection to the host's engine, because the update may have changed it.
fn take_over(pool: &mut Pool, host: &ReadyHost) {
    let name = &host.host.name;
    pool.engines.hosts.insert(name.clone(), host.engine.clone());
    pool.tunnels.extend(host.tunnel.clone());
    if pool
        .engines
        .manager
        .as_ref()
        .is_some_and(|manager| manager.name == *name)
    {
        pool.engines.manager = Some(host.engine.backed_by(pool.engines.hosts.values()));
    }
}

/// Waits until the host is back in the cluster, then activates it and stores the bootstrap digest.
/// Both happen in one change, so that no interruption can separate them.
async fn reactivate(manager: &Engine, host: &ReadyHost) -> Result<(), HostFailureCause> {
    let name = &host.host.name;
    let waited = wait_until(REJOIN_TIMEOUT, INTERVAL, || async {
        // If the leader restarted, the cluster has no leader for some seconds.
        let nodes = match manager.nodes().await {
            Ok(nodes) => nodes,
            Err(error) => return Ok::<_, EngineError>(Waiting::Pending(error.to_string())),
        };
        let Some(node) = ObservedNode::of_host(&nodes, name).filter(|node| node.ready) else {
            return Ok(Waiting::Pending("its node is down in the cluster".to_owned()));
        };
        let change = NodeChange {
            availability: is_closed(node).then_some(Availability::Active),
            set_labels: host.bootstrap_labels.clone(),
            ..NodeChange::default()
        };
        Ok(match manager.change_node(&node.id, &change).await {
            Ok(_) => Waiting::Ready(()),
            Err(error) => Waiting::Pending(error.to_string()),
        })
    });
    waited.await.map_err(|error| HostFailureCause::NotUpdated {
        host: name.clone(),
        reason: format!("its engine was updated, but did not rejoin the cluster: {error}"),
    })
}
