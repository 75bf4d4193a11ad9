//! Spreads the replicas of a project over its hosts again. `plan::operations::rebalance` chooses
//! the moves.
//!
//! Moves one replica at a time. The new one is up before the old one stops. Hoist replaces
//! containers itself. For a Swarm service, it excludes the old host with a temporary constraint. A
//! label on the service stores the original settings. After an interruption, the same command or
//! `up` restores them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::manage_hosts::needs_groups;
use super::up;
use crate::data::paths;
use crate::error::{DeployError, StepError};
use crate::event::ServiceProgress;
use crate::hosts::drain_host;
use crate::lock::held::Held;
use crate::step_context::StepContext;

use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Command, Planned};
use crate::session::Session;
use crate::steps::images::from_hosts;
use crate::wait::condition::{all_run_once, is_alive, none_stopping};
use hoist_compose::Project;
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::{Engine, EngineError, Engines, Observation, Progress, labels};
use hoist_plan::data;
use hoist_plan::operations::rebalance::{self, ExcludedNode, ReplicaMove, RunsAs};
use hoist_plan::resources::images;
use hoist_plan::{Intent, Plan};

/// Time after which a replica that Swarm has not scheduled counts as unschedulable.
const PENDING_LIMIT: Duration = Duration::from_secs(10);
/// Number of new replicas that may fail before the move gives up.
const FAILURES: usize = 3;

/// Spreads the replicas of these services, or of all if none is named.
///
/// # Errors
///
/// [`DeployError::NoGroups`], or a replica does not come up on its new host. It keeps running on
/// the old one.
pub fn rebalance<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    services: &'a [String],
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        check(&project, services)?;
        let command = Command::new(&project, operator, Some("rebalance"), "rebalance");
        command.change(&Spreading { services }).await
    })
}

/// The steps of [`rebalance()`].
#[derive(Debug, Default)]
pub struct Rebalancing {
    pub moves: Vec<ReplicaMove>,
    /// The ids of the Swarm services among them, by name.
    in_swarm: BTreeMap<String, String>,
}

struct Spreading<'a> {
    services: &'a [String],
}

impl Planner for Spreading<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description::DEPLOYING)
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let mut planned = Planned::new(Plan::default(), self.moves(session, observed.clone()).await?);
            planned.services = planned.sequence.moves.iter().map(|one| one.service.clone()).collect();
            let interrupted = observed
                .services
                .iter()
                .filter(|found| rebalance::excludes_node(&found.spec));
            (planned.services).extend(interrupted.filter_map(|found| found.labels.get(labels::SERVICE).cloned()));
            Ok(planned.run_by(move |held, mut planned| async move {
                // Where replicas run counts only after an interrupted move has been undone.
                if repair(held, &session.step_context(), observed).await? {
                    planned = self.moves(session, session.observe().await?).await?;
                }
                Box::pin(make_moves(held, session, observed, &planned)).await
            }))
        })
    }
}

impl Spreading<'_> {
    async fn moves(&self, session: &Session, mut observed: Observation) -> Result<Rebalancing, DeployError> {
        let (project, engines) = (&*session.project, &session.pool.engines);
        paths::examine(&data::of_project(project), engines, &mut observed).await?;
        let (Some(cluster), Some(manager)) = (&observed.cluster, &engines.manager) else {
            return Ok(Rebalancing::default());
        };
        let (all_services, all_tasks) = tokio::try_join!(manager.services(&[]), manager.tasks(&[]))?;
        let all = rebalance::running(project, &observed, cluster, &[]);
        let mut placer = rebalance::everything(cluster, &all_services, &all_tasks, &all);
        let chosen = rebalance::running(project, &observed, cluster, self.services);
        let moves = rebalance::moves(&mut placer, &chosen);
        let in_swarm = chosen.into_iter().filter_map(|running| match running.runs_as {
            RunsAs::Service(id) => Some((running.service, id)),
            _ => None,
        });
        Ok(Rebalancing {
            moves,
            in_swarm: in_swarm.collect(),
        })
    }
}

async fn make_moves(
    held: &Held,
    session: &Session,
    observed: &Observation,
    planned: &Rebalancing,
) -> Result<usize, DeployError> {
    let (context, mut placed) = (session.step_context(), BTreeMap::new());
    for one in &planned.moves {
        let ReplicaMove {
            service,
            number,
            from,
            to,
        } = one;
        session.note(format!("`{service}.{number}` moves from {from} to {to}"));
        let Some(id) = planned.in_swarm.get(service) else {
            placed.insert((service.clone(), *number), to.clone());
            continue;
        };
        let left = leave(&context, id, observed.nodes(), one).await;
        left.map_err(|error| error.of_service(service))?;
    }
    if !placed.is_empty() {
        let moved = Intent::Move {
            containers: placed,
            volumes: BTreeMap::new(),
        };
        session.change(held, &moved).await?;
    }
    Ok(planned.moves.len())
}

/// Plans [`rebalance()`] without changing anything.
///
/// # Errors
///
/// The errors of [`rebalance()`] that occur while it queries the engines.
pub fn planned<'a>(
    project: &'a Project,
    operator: &'a Operator,
    services: &'a [String],
) -> BoxFuture<'a, Result<Planned<Rebalancing>, DeployError>> {
    Box::pin(async move {
        check(project, services)?;
        pipeline::dry_run(project, operator, &Spreading { services }).await
    })
}

/// Returns the moves that [`rebalance()`] would make, without changing anything.
///
/// # Errors
///
/// The errors of [`rebalance()`] that occur while it queries the engines.
pub fn moves<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    services: &'a [String],
) -> BoxFuture<'a, Result<Vec<ReplicaMove>, DeployError>> {
    Box::pin(async move { Ok(planned(project, operator, services).await?.sequence.moves) })
}

fn check(project: &Project, services: &[String]) -> Result<(), DeployError> {
    up::check_named(project, services)?;
    needs_groups(project)
}

/// Restores services that an interrupted run left with a temporary constraint, and waits until all
/// their replicas run. Returns whether there were any.
async fn repair(_: &Held, context: &StepContext, observed: &Observation) -> Result<bool, DeployError> {
    let manager = context.manager()?;
    let excluding = |service: &&ObservedService| rebalance::excludes_node(&service.spec);
    let found: Vec<&ObservedService> = observed.services.iter().filter(excluding).collect();
    let any = !found.is_empty();
    for service in found {
        restore_previous(manager, &service.id).await?;
        let name = service.labels.get(labels::SERVICE).unwrap_or(&service.name);
        let whole = all_run_once(&service.id, service.replicas.unwrap_or_default());
        let waited = context.wait_for_tasks(name, whole).await;
        waited.map_err(|error| error.of_service(name))?;
    }
    Ok(any)
}

/// Removes the temporary constraint of a service, if it has one.
async fn restore_previous(manager: &Engine, service: &str) -> Result<(), EngineError> {
    let back = |found: &ObservedService| rebalance::without_exclusion(&found.spec);
    manager.modify_service(service, back).await.map(drop)
}

/// Moves one replica of a Swarm service off its host. Waits until it is up elsewhere and stopped
/// here.
async fn leave(context: &StepContext, id: &str, nodes: &[ObservedNode], one: &ReplicaMove) -> Result<(), StepError> {
    let manager = context.manager()?;
    let (Some(node), Some(found)) = (ObservedNode::of_host(nodes, &one.from), manager.service(id).await?) else {
        return Ok(());
    };
    context.report_progress(&one.service, ServiceProgress::Updating);
    copy_image_to_target(&context.engines, one, &found).await?;
    // The old replicas of a release would count as replicas to keep.
    context.wait_for_tasks(&one.service, none_stopping(id)).await?;
    // When a node reports to a new leader, Swarm stops all its replicas that break a constraint.
    drain_host::reported_nodes(&one.from, &context.engines, manager).await?;
    let before = manager.tasks_of(&[id]).await?;
    let off = |found: &ObservedService| Some(rebalance::off(&found.spec, ExcludedNode(&node.id)));
    manager.modify_service(id, off).await?;
    let left = until_left(context, id, &node.id, one, &before).await;
    // Remove the temporary constraint in any case.
    restore_previous(manager, id).await?;
    left?;
    let replicas = found.replicas.unwrap_or_default();
    let ran = before
        .iter()
        .filter(|task| task.state == TaskState::Running && is_alive(task));
    if ran.count() as u64 == replicas {
        // A new leader ignores the pause, and may have begun to move a second replica.
        let whole = all_run_once(id, replicas);
        context.wait_for_tasks(&one.service, whole).await?;
    }
    let healthy = before.iter().any(|task| task.health_checked);
    context.report_progress(&one.service, ServiceProgress::Running { replicas, healthy });
    let delay = found.spec.update_config.and_then(|update| update.delay);
    let delay = delay
        .and_then(|delay| u64::try_from(delay).ok())
        .map(Duration::from_nanos);
    context.pause(delay.unwrap_or_default()).await
}

/// Copies the image from the old host to the new one. A new host lacks images that were sent from
/// the operator's machine.
async fn copy_image_to_target(engines: &Engines, one: &ReplicaMove, found: &ObservedService) -> Result<(), StepError> {
    let image = images::image_of(found).filter(images::is_in_no_registry);
    if let Some(image) = image.as_ref().filter(|image| !image.is_id()) {
        return Ok(from_hosts::copy_among_hosts(engines, image, std::slice::from_ref(&one.to)).await?);
    }
    let (Some(image), Some(from), Some(to)) = (image, engines.hosts.get(&one.from), engines.hosts.get(&one.to)) else {
        return Ok(());
    };
    Ok(from_hosts::copy_to(from, std::slice::from_ref(to), &image).await?)
}

async fn until_left(
    context: &StepContext,
    id: &str,
    node: &str,
    one: &ReplicaMove,
    before: &[ObservedTask],
) -> Result<(), StepError> {
    let on_node = |task: &&ObservedTask| task.node_id.as_deref() == Some(node);
    let here_before = before.iter().filter(|task| is_alive(task)).filter(on_node).count();
    let wanted = before
        .iter()
        .filter(|task| task.state == TaskState::Running && is_alive(task))
        .count();
    let started = Instant::now();
    context
        .wait_for(&one.service, || async {
            let all = context.tasks.since(Instant::now()).await?;
            let tasks: Vec<&ObservedTask> = all.iter().filter(|task| task.service_id == id).collect();
            let alive = || tasks.iter().copied().filter(|task| is_alive(task));
            let up = alive().filter(|task| task.state == TaskState::Running).count();
            let left = alive().filter(on_node).count() < here_before;
            if left && up == wanted && alive().count() == wanted {
                return Ok(Progress::Ready(()));
            }
            let is_new = |task: &&&ObservedTask| !before.iter().any(|old| old.id == task.id);
            let fails = |task: &&&ObservedTask| matches!(task.state, TaskState::Failed | TaskState::Rejected);
            let failed: Vec<_> = tasks.iter().filter(is_new).filter(fails).collect();
            if let Some(last) = failed.first().filter(|_| failed.len() >= FAILURES) {
                return Err(StepError::ServiceFailed {
                    service: one.service.clone(),
                    reason: format!(
                        "a replica from {} does not start on another host: {}",
                        one.from,
                        last.error.as_deref().unwrap_or("it exits immediately")
                    ),
                    log: Vec::new(),
                });
            }
            let pending = alive().find(|task| task.state == TaskState::Pending && task.error.is_some());
            if let Some(reason) = pending.and_then(|task| task.error.clone())
                && started.elapsed() > PENDING_LIMIT
            {
                let service = one.service.clone();
                return Err(StepError::NoHost { service, reason });
            }
            let missing = "its replica does not start on another host";
            Ok(Progress::Pending(missing.to_owned()))
        })
        .await
}
