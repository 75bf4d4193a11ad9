//! Creates, replaces, starts and stops the container of one replica, and waits until it is up.
//!
//! Every operation can be interrupted: the next run detects and repairs what is left.

use std::time::Duration;

use tokio::time::Instant;

use super::{carried_volumes, container_files, container_request, endpoints, hooks, networks};
use crate::error::StepError;
use crate::event::{ContainerProgress, ServiceProgress};
use crate::step_context::StepContext;
use crate::step_context::container_watch::POLL_INTERVAL;
use crate::step_context::started::NewReplicas;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{ObservedContainer, SetAside};
use hoist_engine::{Engine, EngineError, labels, models};
use hoist_plan::{ContainerPlan, ContainerReplacement, Readiness};

/// How long a container without a healthcheck must run before it counts as up.
const SETTLE: Duration = Duration::from_millis(300);
/// Number of restarts after which a service that was never up counts as failed.
const RESTARTS: i64 = 3;

/// Until a new container has replaced the old one, its name starts with this many characters of the
/// old one's id.
const INTERIM_ID: usize = 12;

/// Returns the final name of a container, without the prefix of an unfinished replacement.
pub(crate) fn final_name(name: &str) -> &str {
    match name.split_once('_') {
        Some((id, settled)) if id.len() == INTERIM_ID && id.chars().all(|c| c.is_ascii_hexdigit()) => settled,
        _ => name,
    }
}

/// A container that a change started successfully.
pub(crate) struct StartedContainer {
    pub host: String,
    pub id: String,
}

/// An existing container.
pub(crate) struct ExistingContainer {
    pub service: String,
    pub host: String,
    pub id: String,
    pub must_be: Readiness,
}

/// Creates a container, starts it and waits until it is up.
pub(crate) async fn create(context: &StepContext, planned: &ContainerPlan) -> Result<(), StepError> {
    context.report_progress(&planned.service, ServiceProgress::Creating);
    let engine = context.engine(&planned.host)?;
    let report_progress = |progress| context.events.container(&planned.name, &planned.host, progress);
    report_progress(ContainerProgress::Creating);
    let limited = Box::pin(super::log_limits::of_container(context, planned.clone())).await?;
    let id = create_unstarted(context, engine, &limited, &planned.name, None).await?;
    report_progress(ContainerProgress::Created);
    start_new(context, engine, planned, &id).await
}

async fn start_new(context: &StepContext, engine: &Engine, planned: &ContainerPlan, id: &str) -> Result<(), StepError> {
    start_and_wait(context, engine, &planned.service, id, planned.must_be).await?;
    if planned.must_be == Readiness::Running {
        context.started.add_replicas(&planned.service, NewReplicas::from_now());
    }
    Ok(())
}

/// Replaces a container with a new one, which is created before the old one stops.
///
/// With `starts_first`, the new container must be up before the old one stops. If it does not come
/// up, it is removed and the old one stays. With `keep`, the old container is set aside instead of
/// removed. After an interruption, the next run finds both by their replica number and keeps the
/// right one.
pub(crate) async fn replace(
    context: &StepContext,
    replacement: &ContainerReplacement,
    keep: bool,
) -> Result<StartedContainer, StepError> {
    let ContainerReplacement {
        container: planned,
        old,
        old_host,
        renew_volumes,
        grace,
        ..
    } = replacement;
    let planned = container_request::as_replacement(&context.project.name, planned);
    let planned = &Box::pin(super::log_limits::of_container(context, planned)).await?;
    let report_progress = |progress| context.events.container(&planned.name, &planned.host, progress);
    report_progress(ContainerProgress::Recreate);
    let engine = context.engine(&planned.host)?;
    let old_engine = context.engine(old_host)?;
    // Names are unique per engine only. An engine cannot rename a running container that is
    // attached to a Swarm network.
    let keeps_name = planned.starts_first && planned.host != *old_host;
    let interim = match keeps_name {
        true => planned.name.clone(),
        false => format!("{}_{}", &old[..old.len().min(INTERIM_ID)], planned.name),
    };
    if !keeps_name {
        stop_and_remove(context, engine, &interim, None, |_| {}).await?;
    }
    let takes_over = planned.host == *old_host && !renew_volumes;
    let id = create_unstarted(context, engine, planned, &interim, takes_over.then_some(old)).await?;
    if planned.starts_first {
        let up = start_and_wait(context, engine, &planned.service, &id, planned.must_be).await;
        if let Err(error) = up {
            if !matches!(error, StepError::Interrupted) {
                remove(context, engine, &id, *grace).await?;
            }
            return Err(error);
        }
    }
    match keep {
        true => set_aside(context, old_engine, old, &planned.name, *grace).await?,
        false => stop_and_remove(context, old_engine, old, *grace, |_| {}).await?,
    }
    if !keeps_name {
        engine.rename_container(&id, &planned.name).await?;
    }
    report_progress(ContainerProgress::Recreated);
    start_new(context, engine, planned, &id).await?;
    Ok(StartedContainer {
        host: planned.host.clone(),
        id,
    })
}

/// Starts an existing container and waits until it is up.
pub(crate) async fn start(context: &StepContext, target: &ExistingContainer) -> Result<(), StepError> {
    let engine = context.engine(&target.host)?;
    container_files::restore_secrets(context, engine, &target.service, &target.id).await?;
    start_and_wait(context, engine, &target.service, &target.id, target.must_be).await
}

/// Runs the `pre_stop` hooks, stops a container and keeps it under another name for a rollback.
///
/// Removes the container instead if an earlier unconfirmed upgrade has already set one aside.
pub(crate) async fn set_aside(
    context: &StepContext,
    engine: &Engine,
    id: &str,
    name: &str,
    grace: Option<Duration>,
) -> Result<(), StepError> {
    if !is_first_kept(context, engine, id, name).await? {
        return remove(context, engine, id, grace).await;
    }
    let found = engine.inspect_container(id).await?;
    let policy = found.host_config.and_then(|host| host.restart_policy);
    let always = policy.and_then(|policy| policy.name) == Some(models::RestartPolicyNameEnum::ALWAYS);
    let aside = SetAside {
        name: name.to_owned(),
        always,
        is_placeholder: false,
    };
    hooks::pre_stop(context, engine, id).await?;
    engine.stop_container(id, grace).await?;
    // Rename the container first: after an interruption, the name marks it as set aside, whatever
    // its restart policy is.
    engine.rename_container(id, &aside.kept_name()).await?;
    if always {
        engine
            .set_restart_policy(id, models::RestartPolicyNameEnum::UNLESS_STOPPED)
            .await?;
    }
    Ok(())
}

/// Restores a container that was kept for a rollback.
pub(crate) async fn restore(
    context: &StepContext,
    service: &str,
    kept: &ObservedContainer,
    aside: &SetAside,
) -> Result<(), StepError> {
    let engine = context.engine(&kept.host)?;
    if aside.always {
        engine
            .set_restart_policy(&kept.id, models::RestartPolicyNameEnum::ALWAYS)
            .await?;
    }
    engine.rename_container(&kept.id, &aside.name).await?;
    container_files::restore_secrets(context, engine, service, &kept.id).await?;
    start_and_wait(context, engine, service, &kept.id, Readiness::Running).await
}

/// Returns whether to keep this container for a rollback: it has the replica's name, and no earlier
/// unconfirmed upgrade has kept one. A rollback restores the oldest version.
async fn is_first_kept(context: &StepContext, engine: &Engine, id: &str, name: &str) -> Result<bool, StepError> {
    let project = format!("{}={}", labels::PROJECT, context.project.name);
    let found = engine.containers(&[&project]).await?;
    let in_use = found.iter().any(|found| found.id == id && found.name == name);
    let mut kept = found.iter().filter_map(|found| SetAside::read(&found.name));
    Ok(in_use && !kept.any(|aside| aside.name == name && !aside.is_placeholder))
}

/// Runs the `pre_stop` hooks, then stops and removes a container. Succeeds if it no longer exists.
pub(crate) async fn remove(
    context: &StepContext,
    engine: &Engine,
    id: &str,
    grace: Option<Duration>,
) -> Result<(), StepError> {
    let name = match engine.inspect_container(id).await {
        Err(error) if error.is_not_found() => return Ok(()),
        other => other?.name.unwrap_or_default(),
    };
    let report_progress = |progress| {
        context
            .events
            .container(name.trim_start_matches('/'), &engine.name, progress)
    };
    stop_and_remove(context, engine, id, grace, report_progress).await
}

/// Runs the `pre_stop` hooks and stops a container, if it still exists.
pub(crate) async fn stop(
    context: &StepContext,
    engine: &Engine,
    id: &str,
    grace: Option<Duration>,
    report_progress: impl Fn(ContainerProgress),
) -> Result<(), StepError> {
    report_progress(ContainerProgress::Stopping);
    hooks::pre_stop(context, engine, id).await?;
    unless_missing(engine.stop_container(id, grace).await)?;
    report_progress(ContainerProgress::Stopped);
    Ok(())
}

async fn stop_and_remove(
    context: &StepContext,
    engine: &Engine,
    id: &str,
    grace: Option<Duration>,
    report_progress: impl Fn(ContainerProgress),
) -> Result<(), StepError> {
    stop(context, engine, id, grace, &report_progress).await?;
    report_progress(ContainerProgress::Removing);
    match container_files::remove_with_secrets(context, engine, id).await {
        Err(error) if error.is_not_found() || error.is_conflict() => {}
        other => other?,
    }
    report_progress(ContainerProgress::Removed);
    Ok(())
}

/// Creates a container and returns its id. `old` is a container on the same engine whose anonymous
/// volumes the new one takes over.
pub(crate) async fn create_unstarted(
    context: &StepContext,
    engine: &Engine,
    planned: &ContainerPlan,
    name: &str,
    old: Option<&String>,
) -> Result<String, StepError> {
    let (mut body, networks) = container_request::complete(context, engine, planned).await?;
    if let Some(old) = old {
        let left = carried_volumes::take_over(engine, &mut body, old).await?;
        carried_volumes::report_left_volumes(context, planned, &left);
    }
    let networks = endpoints::join_at_creation(&mut body, &networks);
    let secrets = container_files::provide_secrets(context, engine, planned).await?;
    let mounts = &mut body.host_config.get_or_insert_default().mounts;
    mounts.get_or_insert_default().extend(secrets.clone());
    let created = engine.create_container(name, planned.platform.as_deref(), body).await;
    if let Err(EngineError::Call { .. }) = created {
        container_files::delete_unused_secrets(engine, &secrets, None).await?;
    }
    let created = created.map_err(|error| match &error {
        EngineError::Call {
            status: Some(404),
            message,
            ..
        } if message.to_lowercase().contains("image") => {
            StepError::image_missing(&planned.image, &planned.service, message)
        }
        _ => StepError::Engine(error),
    })?;
    // The engine ignores limits for which the kernel has no cgroup controller, and returns a
    // warning.
    for warning in &created.warnings {
        context.events.warn(format!("container `{}`: {warning}", planned.name));
    }
    for (network, settings) in networks {
        engine.connect_network(&network, &created.id, settings).await?;
    }
    container_files::copy_configs(context, engine, planned, &created.id).await?;
    Ok(created.id)
}

/// Classifies an engine's refusal to start a container.
fn start_failure(context: &StepContext, engine: &Engine, service: &str, error: EngineError) -> StepError {
    let EngineError::Call { message, .. } = &error else {
        return StepError::Engine(error);
    };
    if let Some(reason) = crate::wait::published::port_conflict(message) {
        let in_pool = context.engines.manager.is_some();
        return StepError::PortTaken {
            service: service.to_owned(),
            host: in_pool.then(|| engine.name.clone()),
            reason: reason.to_owned(),
        };
    }
    let reason = format!(
        "its container cannot start: {}",
        crate::wait::failure_log::start_failure(message)
    );
    StepError::failed(service, reason)
}

/// Returns the failure of a container that was up before. `None` if it is healthy or no longer
/// exists.
pub(crate) async fn later_failure(
    context: &StepContext,
    engine: &Engine,
    service: &str,
    id: &str,
) -> Result<Option<StepError>, StepError> {
    let found = match engine.inspect_container(id).await {
        Err(error) if error.is_not_found() => return Ok(None),
        other => other?,
    };
    let restarted = found.restart_count.unwrap_or(0) > 0;
    let state = found.state.unwrap_or_default();
    Ok(failure(context, engine, service, id, &state, restarted).await)
}

pub(crate) fn has_ended(state: &models::ContainerState) -> bool {
    let exited = state.status.is_some_and(|status| status.to_string() == "exited");
    exited && state.running != Some(true) && state.restarting != Some(true)
}

/// Returns the failure of a container: a non-zero exit code, repeated restarts or a failing
/// healthcheck.
async fn failure(
    context: &StepContext,
    engine: &Engine,
    service: &str,
    id: &str,
    state: &models::ContainerState,
    again_and_again: bool,
) -> Option<StepError> {
    let exit_code = state.exit_code.unwrap_or(0);
    let service = service.to_owned();
    let reason = match () {
        () if has_ended(state) && exit_code != 0 => format!("its container exited with code {exit_code}"),
        () if again_and_again => format!("its container keeps restarting (exit code {exit_code})"),
        () => {
            let health = state.health.as_ref().and_then(|health| health.status)?;
            // The engine also calls a container unhealthy that has exited and waits for its restart.
            if health.to_string() != "unhealthy" || state.restarting == Some(true) {
                return None;
            }
            let log = crate::wait::failure_log::of_container(context, engine, id).await;
            let reason = "its healthcheck fails".to_owned();
            return Some(StepError::Unhealthy { service, reason, log });
        }
    };
    let log = crate::wait::failure_log::of_container(context, engine, id).await;
    Some(StepError::ServiceFailed { service, reason, log })
}

async fn start_and_wait(
    context: &StepContext,
    engine: &Engine,
    service: &str,
    id: &str,
    must_be: Readiness,
) -> Result<(), StepError> {
    if must_be == Readiness::Created {
        context.report_progress(service, ServiceProgress::Created);
        return Ok(());
    }
    let before = engine.inspect_container(id).await?;
    let name = final_name(before.name.as_deref().unwrap_or(id).trim_start_matches('/'));
    let report_progress = |progress| context.events.container(name, &engine.name, progress);
    let was_stopped = before.state.as_ref().and_then(|state| state.running) != Some(true);
    if was_stopped {
        report_progress(ContainerProgress::Starting);
    }
    networks::start_container(&context.engines, engine, id)
        .await
        .inspect_err(|_| report_progress(ContainerProgress::Error))
        .map_err(|error| start_failure(context, engine, service, error))?;
    if was_stopped {
        let hooks = hooks::post_start(context, engine, service, &before).await;
        hooks.inspect_err(|_| report_progress(ContainerProgress::Error))?;
        report_progress(ContainerProgress::Started);
    }
    if must_be == Readiness::Started {
        context.report_progress(service, ServiceProgress::Started);
        return Ok(());
    }
    report_progress(ContainerProgress::Waiting);
    let policy = before
        .host_config
        .as_ref()
        .and_then(|host| host.restart_policy.as_ref());
    // A service that must complete may restart as often as its restart policy allows.
    let limited =
        must_be == Readiness::Completed && policy.is_some_and(|policy| policy.maximum_retry_count.unwrap_or(0) > 0);
    let started = Instant::now();
    // The number of restarts, and since when it is that.
    let mut last_start = (0, started);
    let mut told = None;
    let mut changes = None;
    loop {
        let found = engine.inspect_container(id).await?;
        let restarts = found.restart_count.unwrap_or(0);
        let state = found.state.unwrap_or_default();
        let health = state
            .health
            .as_ref()
            .and_then(|health| health.status)
            .map(|status| status.to_string());
        let health = health.filter(|status| !status.is_empty() && status != "none");
        if has_ended(&state) && state.exit_code.unwrap_or(0) == 0 {
            context.report_progress(service, ServiceProgress::Completed);
            report_progress(ContainerProgress::Exited);
            return Ok(());
        }
        if let Some(failure) = failure(context, engine, service, id, &state, restarts >= RESTARTS && !limited).await {
            report_progress(ContainerProgress::Error);
            return Err(match (must_be, failure) {
                (Readiness::Completed, StepError::ServiceFailed { service, reason, log }) => {
                    StepError::NotCompleted { service, reason, log }
                }
                (_, failure) => failure,
            });
        }
        let running = state.running == Some(true) && state.restarting != Some(true);
        let healthy = health.as_deref() == Some("healthy");
        if !running || restarts != last_start.0 {
            last_start = (restarts, Instant::now());
        }
        // On a pool, a container that has failed once still has to live for some seconds afterwards.
        let may_settle = restarts == 0 || context.engines.manager.is_some();
        let settled = health.is_none() && last_start.1.elapsed() >= SETTLE && may_settle;
        if must_be == Readiness::Running && running && (healthy || settled) {
            context.report_progress(service, ServiceProgress::Running { replicas: 1, healthy });
            report_progress(ContainerProgress::Healthy);
            return Ok(());
        }
        let message = health.as_ref().map(|status| format!("health: {status}"));
        if started.elapsed() > context.timeout {
            let last = message.unwrap_or_else(|| "its container does not run".to_owned());
            let log = crate::wait::failure_log::of_container(context, engine, id).await;
            return Err(StepError::TimedOut {
                service: service.to_owned(),
                seconds: started.elapsed().as_secs(),
                last,
                log,
            });
        }
        if told.as_ref() != Some(&message) {
            let running = u64::from(running);
            context.report_progress(
                service,
                ServiceProgress::Converging {
                    running,
                    desired: 1,
                    message: message.clone(),
                },
            );
            told = Some(message);
        }
        if health.is_none() && must_be == Readiness::Running {
            context.pause(POLL_INTERVAL).await?;
            continue;
        }
        match &mut changes {
            // Check once more, because events before this moment are not reported.
            None => {
                context.only_waits();
                changes = Some(context.containers.follow(engine, id));
            }
            Some(changes) => context.unless_interrupted(changes.next()).await?,
        }
    }
}
