//! Drains a host: starts replacements for its replicas on other hosts before the old ones stop, as
//! far as there is capacity.
//!
//! Swarm alone would stop a replica first and start its replacement afterwards. Therefore:
//!
//! 1. Pause the host, so that it gets no new replicas.
//! 2. Scale up each service that can move by the number of its replicas on this host.
//! 3. Drain the host once the additional replicas are healthy. Swarm replaces the stopped ones.
//! 4. Scale the services back once those replacements run too.
//!
//! In the meantime, a label on the service stores the original number of replicas, so that the next
//! run can restore it after an interruption.
//!
//! Does not take hosts out of the cluster and does not move containers or data.

mod reopening;
mod replacements;
mod replicas;

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
pub(crate) use reopening::{reopen, until_writers_end, warn_of_drained};
pub(crate) use replacements::until_running;
use replacements::{StartFailure, start_replacements, wait_elsewhere};
pub use replicas::lower;
use replicas::put_numbers_back;
use tokio::time::Instant;

use super::serving;
use crate::error::HostFailureCause;
use crate::event::HostProgress;
use crate::operator::Operator;
use crate::polling::interruptible;
use crate::step_context::task_watch::TaskWatch;
use crate::steps::images::from_hosts;
use crate::steps::ingress::old_routers;
use hoist_bootstrap::BootstrapError;
use hoist_engine::error::cause_chain;
use hoist_engine::models::ServiceSpec;
use hoist_engine::nodes::{Availability, NodeChange};
use hoist_engine::observation::{ObservedNode, ObservedTask, TaskState};
use hoist_engine::quorum::NEW_LEADER;
use hoist_engine::wait::{Progress as Waiting, WaitError};
use hoist_engine::{Engine, EngineError, Engines, labels};
use hoist_plan::operations::draining::{Draining, ServiceMove, draining};
use hoist_plan::swarm::replicas::Replicas;

const INTERVAL: Duration = Duration::from_millis(200);
/// Time after which a replica that Swarm has not scheduled counts as unschedulable.
const PENDING_LIMIT: Duration = Duration::from_secs(10);
/// How long an interrupted drain waits for replicas that are still starting.
const LAST_MOMENT: Duration = Duration::from_secs(5);
const PING_LIMIT: Duration = Duration::from_secs(2);
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// The reason for draining a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The host stays drained or is removed. Its replicas must run elsewhere.
    Leave,
    /// The host's engine restarts. Replicas that fit on no other host come back with it.
    Update,
}

/// Returns the nodes before replicas leave a host. First gives a new leader time to hear from all
/// of them, and from this host if its engine answers: after an election, no node is ready, but all
/// replicas run.
pub(crate) async fn reported_nodes(
    host: &str,
    engines: &Engines,
    manager: &Engine,
) -> Result<Vec<ObservedNode>, EngineError> {
    let started = Instant::now();
    let engine = engines.hosts.get(host).map(|engine| engine.with_timeout(PING_LIMIT));
    loop {
        let nodes = manager.nodes().await?;
        let may_report = match (ObservedNode::of_host(&nodes, host), &engine) {
            (Some(node), _) if node.ready => nodes.iter().any(|other| other.unknown),
            (Some(_), Some(engine)) => engine.ping().await.is_ok(),
            _ => false,
        };
        if !may_report || started.elapsed() >= NEW_LEADER {
            return Ok(nodes);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Drains a host and waits until it runs no tasks of the cluster. Reports what cannot move.
///
/// Returns whether the host was not drained before. A host outside the cluster has nothing to
/// drain. Neither has a host that is down, but with [`Purpose::Leave`] it stays drained when it is
/// back.
///
/// # Errors
///
/// - A call to a manager failed, or the operator interrupted.
/// - Replacements do not come up on other hosts. The host stays active then.
/// - Replicas still run on the host after `operator.service_timeout`.
/// - With [`Purpose::Leave`], some replicas fit on no other host.
pub fn drain<'a>(
    host: &'a str,
    engines: &'a Engines,
    operator: &'a Operator,
    purpose: Purpose,
) -> BoxFuture<'a, Result<bool, HostFailureCause>> {
    Box::pin(async move {
        let Some(manager) = &engines.manager else {
            return Ok(false);
        };
        let draining_it = |source| during(host, source);
        let nodes = interruptible(&operator.interrupt, reported_nodes(host, engines, manager)).await?;
        let nodes = nodes.map_err(draining_it)?;
        let Some(node) = ObservedNode::of_host(&nodes, host) else {
            return Ok(false);
        };
        if !node.ready {
            // It runs no replicas that could move. Drain it, so that it stays empty when it is back.
            return match purpose {
                Purpose::Leave => set(manager, &node.id, Availability::Drain).await.map_err(draining_it),
                Purpose::Update => Ok(false),
            };
        }
        replicas::undo_killed_drain(manager).await.map_err(draining_it)?;
        let guarded = Box::pin(crate::data::guard::before_drain(
            manager,
            node,
            engines.hosts.get(host),
            operator,
        ));
        guarded.await.map_err(draining_it)?;
        let found = plan_drain(host, &nodes, engines, manager).await.map_err(draining_it)?;
        announce(host, &found, operator);
        serving::announce_ports(
            host,
            &serving::ports(manager, &node.id).await.map_err(draining_it)?,
            operator,
        );
        let moves: Vec<&ServiceMove> = found.moves.iter().filter(|one| one.overlap.is_ok()).collect();
        provide_images(host, &found.moves, engines).await.map_err(draining_it)?;
        if !moves.is_empty() {
            set(manager, &node.id, Availability::Pause).await.map_err(draining_it)?;
        }
        let replacements = join_all(
            moves
                .iter()
                .map(|one| start_replacements(manager, &node.id, one, operator)),
        );
        let (mut ahead, mut broken) = (Vec::new(), Vec::new());
        let interrupted = tokio::select! {
            () = operator.interrupt.cancelled(), if !moves.is_empty() => true,
            outcomes = replacements => {
                for (&one, outcome) in moves.iter().zip(outcomes) {
                    match outcome {
                        Ok(()) => ahead.push(one),
                        Err(StartFailure::Unschedulable(reason)) => warn_of_gap(host, &one.service, &reason, operator),
                        Err(StartFailure::Broken(reason)) => broken.push(format!("service {}: {reason}", one.service)),
                    }
                }
                false
            }
        };
        if interrupted {
            // When the service is scaled back down, Swarm removes replicas from the hosts that have the
            // most, whether they run or not. Wait for the new replicas first, or fewer than before
            // might run.
            let come = moves
                .iter()
                .map(|one| wait_elsewhere(manager, &node.id, (&one.id, &one.service), one.running, operator));
            let _ = tokio::time::timeout(LAST_MOMENT, join_all(come)).await;
        }
        if interrupted || !broken.is_empty() {
            // Keep the host active: its replicas may be the only ones that run.
            activate(manager, &node.id).await.map_err(draining_it)?;
            return Err(match interrupted {
                true => HostFailureCause::Interrupted,
                false => HostFailureCause::NotEmpty {
                    host: host.to_owned(),
                    reason: format!("its replicas do not start on other hosts ({})", broken.join("; ")),
                },
            });
        }
        let close = NodeChange {
            availability: Some(Availability::Drain),
            // A permanent drain overrides the temporary one of an update.
            remove_labels: (purpose == Purpose::Leave)
                .then(|| labels::UPDATING.to_owned())
                .into_iter()
                .collect(),
            ..NodeChange::default()
        };
        let drains = manager.change_node(&node.id, &close).await;
        let (changed, drained) = (drains.map_err(draining_it)?, Instant::now());
        // Swarm now replaces the stopped replicas. Wait until all run: scaling back down removes
        // replicas from the hosts that have the most, whether they run or not.
        let all_run = ahead.iter().map(|one| {
            wait_elsewhere(
                manager,
                &node.id,
                (&one.id, &one.service),
                one.running + one.here,
                operator,
            )
        });
        let _ = interruptible(&operator.interrupt, join_all(all_run)).await;
        put_numbers_back(manager).await.map_err(draining_it)?;
        wait_until_empty(host, engines, manager, &node.id, drained, operator).await?;
        let awaited = found
            .moves
            .iter()
            .filter(|one| purpose == Purpose::Leave || one.overlap.is_ok());
        for one in awaited {
            let missing = wait_for_all_replicas(host, manager, one, operator).await?;
            if let Some((running, reason)) = missing.filter(|_| purpose == Purpose::Leave) {
                return Err(HostFailureCause::ReplicasDoNotFit {
                    host: host.to_owned(),
                    service: one.service.clone(),
                    running,
                    wanted: one.replicas,
                    reason,
                });
            }
        }
        operator.report_host(host, HostProgress::Drained);
        Ok(changed)
    })
}

/// Pauses hosts that will be drained one after another, so that none of them takes replicas of
/// another one. Running replicas continue. Returns the nodes that were active.
///
/// # Errors
///
/// A call to the manager failed.
pub async fn close<'a>(
    manager: &Engine,
    nodes: impl IntoIterator<Item = &'a ObservedNode>,
) -> Result<Vec<&'a ObservedNode>, EngineError> {
    let open: Vec<&ObservedNode> = nodes.into_iter().filter(|node| node.active).collect();
    for node in &open {
        set(manager, &node.id, Availability::Pause).await?;
    }
    Ok(open)
}

/// Activates a drained or paused host. Returns whether it was not active before.
///
/// # Errors
///
/// A call to the manager failed.
pub async fn activate(manager: &Engine, node: &str) -> Result<bool, EngineError> {
    put_numbers_back(manager).await?;
    let change = NodeChange {
        availability: Some(Availability::Active),
        remove_labels: vec![labels::UPDATING.to_owned()],
        ..NodeChange::default()
    };
    manager.change_node(node, &change).await
}

fn not_empty(host: &str, error: WaitError<EngineError>) -> HostFailureCause {
    match error {
        WaitError::Failed(source) => during(host, source),
        timed_out @ WaitError::TimedOut { .. } => HostFailureCause::NotEmpty {
            host: host.to_owned(),
            reason: timed_out.to_string(),
        },
    }
}

pub(super) async fn set(manager: &Engine, node: &str, availability: Availability) -> Result<bool, EngineError> {
    let change = NodeChange {
        availability: Some(availability),
        ..NodeChange::default()
    };
    manager.change_node(node, &change).await
}

pub(super) async fn plan_drain(
    host: &str,
    nodes: &[ObservedNode],
    engines: &Engines,
    manager: &Engine,
) -> Result<Draining, EngineError> {
    let containers = async {
        match engines.hosts.get(host) {
            Some(engine) => engine.with_timeout(ANSWER_LIMIT).containers(&[labels::PROJECT]).await,
            None => Ok(Vec::new()),
        }
    };
    let (services, tasks, containers) = tokio::join!(manager.services(&[]), manager.tasks(&[]), containers);
    // Replicas of an engine that does not answer can still move.
    let found = draining(
        host,
        nodes,
        &services?,
        &tasks?,
        containers.as_deref().unwrap_or_default(),
    );
    let unlisted = containers.err().filter(|_| !found.moves.is_empty());
    Ok(Draining {
        unlisted: unlisted.map(|error| cause_chain(&error)),
        ..found
    })
}

fn announce(host: &str, found: &Draining, operator: &Operator) {
    for stay in &found.stays {
        let stops = if stay.stops { " and stops there" } else { "" };
        operator
            .events
            .warn(format!("{} cannot leave `{host}`{stops}: {}", stay.what, stay.why));
    }
    for one in &found.moves {
        for path in &one.data {
            operator.events.warn(format!(
                    "service {} loses its data at `{path}` when it leaves `{host}`: anonymous volumes are deleted with the replicas",
                    one.service
                ));
        }
        if let Err(reason) = &one.overlap {
            warn_of_gap(host, &one.service, reason, operator);
        }
    }
    let here = found.moves.iter().map(|one| one.here).sum();
    operator.report_host(host, HostProgress::Draining { left: here });
}

fn warn_of_gap(host: &str, service: &str, reason: &str, operator: &Operator) {
    operator.events.warn(format!(
        "service {service} stops on `{host}` before its replicas run on other hosts: {reason}"
    ));
}

/// Copies images from this host to the other hosts. A new host lacks images that were sent from the
/// operator's machine.
async fn provide_images(host: &str, moves: &[ServiceMove], engines: &Engines) -> Result<(), EngineError> {
    let Some(from) = engines.hosts.get(host) else {
        return Ok(());
    };
    for one in moves {
        let Some(image) = &one.image else { continue };
        if !image.is_id() {
            from_hosts::copy_among_hosts(engines, image, &one.onto).await?;
            continue;
        }
        let names = one.onto.iter().filter_map(|name| engines.hosts.get(name));
        let onto: Vec<Engine> = names.cloned().collect();
        from_hosts::copy_to(from, &onto, image).await?;
    }
    Ok(())
}

async fn wait_until_empty(
    host: &str,
    engines: &Engines,
    manager: &Engine,
    node: &str,
    drained: Instant,
    operator: &Operator,
) -> Result<(), HostFailureCause> {
    let of_routers = old_routers::drain_time(manager)
        .await
        .map_err(|source| during(host, source))?;
    let waited = operator
        .wait_for("the drain", operator.service_timeout, INTERVAL)
        .until(|| async {
            let mut left = manager.tasks_on(node).await?;
            // A host that has died meanwhile never reports the end of its replicas.
            let has_died = |found: &ObservedNode| found.id == node && !found.ready && !found.unknown;
            if drained.elapsed() > PENDING_LIMIT && manager.nodes().await?.iter().any(has_died) {
                left.clear();
            }
            if drained.elapsed() > of_routers {
                old_routers::end(engines, manager, &left).await?;
                left.retain(|task| !old_routers::is_old(task));
            }
            Ok(match left.len() {
                0 => Waiting::Ready(()),
                left => {
                    operator.report_host(host, HostProgress::Draining { left: left as u64 });
                    Waiting::Pending(match left {
                        1 => "1 replica still runs".to_owned(),
                        _ => format!("{left} replicas still run"),
                    })
                }
            })
        });
    waited.await?.map_err(|error| not_empty(host, error))
}

/// Waits until as many replicas run as before, and no more. Stopped replicas must be back, and the
/// additional ones must have ended. Completed replicas do not come back.
///
/// If the cluster finds no host for some replicas, returns the number of running ones and the
/// reason. Any other delay is only a warning.
async fn wait_for_all_replicas(
    host: &str,
    manager: &Engine,
    one: &ServiceMove,
    operator: &Operator,
) -> Result<Option<(u64, String)>, HostFailureCause> {
    let (began, reminders) = (Instant::now(), AtomicU32::new(0));
    let subject = format!("service {}", one.service);
    let watch = TaskWatch::of_service(manager.clone(), &one.id);
    let waited = operator
        .wait_for(&subject, operator.service_timeout, INTERVAL)
        .until(|| async {
            let tasks = watch.since(Instant::now()).await?;
            // Only replicated services move, and the default specification counts their replicas
            // correctly.
            let replicas = Replicas::of(&ServiceSpec::default(), tasks.iter());
            let all = tasks.iter().filter(|task| task.state == TaskState::Running).count() as u64;
            if replicas.running + replicas.completed >= one.running && all <= one.replicas {
                return Ok(Waiting::Ready(None));
            }
            if began.elapsed() > PENDING_LIMIT * (reminders.load(Ordering::Relaxed) + 1) {
                reminders.fetch_add(1, Ordering::Relaxed);
                replicas::repeat_scale_down(manager, &one.id, &tasks).await?;
            }
            Ok(match placement_error(&tasks) {
                Some(reason) if began.elapsed() > PENDING_LIMIT => {
                    Waiting::Ready(Some((replicas.running, reason.to_owned())))
                }
                _ => Waiting::Pending(format!("{all} of {} replicas run", one.replicas)),
            })
        });
    match waited.await? {
        Ok(missing) => Ok(missing),
        Err(WaitError::Failed(error)) => Err(during(host, error)),
        Err(timed_out @ WaitError::TimedOut { .. }) => {
            operator.events.warn_with(
                format!("service {}: {timed_out}", one.service),
                "run `hoist ps` to see its replicas",
            );
            Ok(None)
        }
    }
}

/// Returns the scheduling error of a pending task, such as `no suitable node`.
fn placement_error(tasks: &[ObservedTask]) -> Option<&str> {
    let wanted = tasks.iter().filter(|task| task.desired_state <= TaskState::Running);
    let mut pending = wanted.filter(|task| task.state == TaskState::Pending);
    pending.find_map(|task| task.error.as_deref())
}

pub(super) fn during(host: &str, source: EngineError) -> HostFailureCause {
    HostFailureCause::Bootstrap(BootstrapError::Engine {
        host: host.to_owned(),
        action: "draining".to_owned(),
        source: Box::new(source),
    })
}
