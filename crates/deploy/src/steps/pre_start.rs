//! Runs one `pre_start` hook to its end.
//!
//! After an interruption or at the time limit, the hook keeps running, because half a migration may
//! be worse than a late one. The next command removes it, and runs it again.

use tokio::time::Instant;

use super::images::from_hosts;
use super::{container_files, containers, hook_output, networks, services, trial};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use crate::wait::failure_log;
use crate::wait::failure_reason::why_replica_failed;
use hoist_engine::error::Logged;
use hoist_engine::observation::TaskState;
use hoist_engine::{EngineError, ImageName, Progress};
use hoist_plan::pre_start::{HookPlan, HookRuntime};
use hoist_plan::{ContainerPlan, ServicePlan};

const MOST_STARTS: usize = 3;

/// The reason and the last output of a hook that has failed.
type Failure = Option<(String, Vec<String>)>;

pub(super) async fn run(context: &StepContext, hook: &HookPlan) -> Result<(), StepError> {
    if let Some(image) = &hook.image {
        provide(context, hook, image).await?;
    }
    let name = format!("pre_start[{}]", hook.index);
    context.started.add_hook(&hook.service, &name);
    context.report_progress(&hook.service, ServiceProgress::PreStart { index: hook.index });
    let failure = match &hook.runtime {
        HookRuntime::Service(planned) => as_service(context, planned, &name).await?,
        HookRuntime::Container(planned) => as_container(context, planned, &name).await?,
    };
    failure.map_or(Ok(()), |(reason, log)| {
        Err(StepError::PreStartFailed {
            service: hook.service.clone(),
            index: hook.index,
            reason,
            log,
        })
    })
}

/// Brings the hook's own image to the hosts that lack it or have another build of it.
async fn provide(context: &StepContext, hook: &HookPlan, image: &ImageName) -> Result<(), StepError> {
    let here = match &context.builder {
        Some(builder) => builder.image(image.as_str()).await?,
        None => None,
    };
    let mut hosts = Vec::new();
    for (host, engine) in context
        .engines
        .hosts
        .iter()
        .filter(|(host, _)| hook.hosts.contains(host))
    {
        let found = engine.image(image.as_str()).await?;
        if found.is_none_or(|found| here.as_ref().is_some_and(|here| here.id != found.id)) {
            hosts.push(host.clone());
        }
    }
    if hosts.is_empty() {
        return Ok(());
    }
    // With the name of the service, its `build` would count for this image too.
    from_hosts::provide(context, image, &format!("{}.pre_start", hook.service), &hosts).await
}

/// A busy engine sometimes fails to mount secrets (moby/moby#48783). The hook has not run then, so it may start again.
async fn as_service(context: &StepContext, planned: &ServicePlan, name: &str) -> Result<Failure, StepError> {
    for _ in 1..MOST_STARTS {
        match as_task(context, planned, name).await? {
            Some((reason, _)) if reason.starts_with("cannot start: unable to remount dir as readonly") => {}
            outcome => return Ok(outcome),
        }
    }
    as_task(context, planned, name).await
}

async fn as_task(context: &StepContext, planned: &ServicePlan, name: &str) -> Result<Failure, StepError> {
    let service = planned.service.as_str();
    let id = trial::create(context, service, services::with_image(context, planned)).await?;
    let (start, started) = tokio::sync::watch::channel(None);
    let ended = || async {
        let tasks = context.tasks.since(Instant::now()).await?;
        let task = tasks.iter().find(|task| task.service_id == id);
        if task.is_some_and(|task| task.state >= TaskState::Running) {
            start.send_replace(task.cloned());
        }
        Ok(match task {
            Some(task) if task.state == TaskState::Complete => Progress::Ready(None),
            Some(task) if task.state > TaskState::Running => Progress::Ready(Some((
                why_replica_failed(context, task).await,
                failure_log::of_task(context, task).await,
            ))),
            Some(task) if task.desired_state > TaskState::Running => {
                Progress::Ready(Some(("it was stopped, or its host was lost".to_owned(), Vec::new())))
            }
            Some(task) if task.state == TaskState::Running => Progress::Pending(format!("`{name}` is running")),
            _ => Progress::Pending("`pre_start` waits for a host or its image".to_owned()),
        })
    };
    let following = async {
        let mut started = started;
        let task = started
            .wait_for(Option::is_some)
            .await
            .logged()
            .and_then(|task| task.clone());
        if let Some(task) = task
            && let (Some(engine), Some(container)) = (context.engine_of_task(&task).await, &task.container_id)
        {
            hook_output::follow(context, service, name, engine, container).await;
        }
    };
    let failure = hook_output::during(context.wait_for(service, ended), following).await?;
    trial::remove(context, service, &id).await?;
    Ok(failure)
}

async fn as_container(context: &StepContext, planned: &ContainerPlan, name: &str) -> Result<Failure, StepError> {
    let engine = context.engine(&planned.host)?;
    let id = containers::create_unstarted(context, engine, planned, &planned.name, None).await?;
    let ended = || async {
        let state = engine.inspect_container(&id).await?.state.unwrap_or_default();
        Ok(match state.exit_code.filter(|_| containers::has_ended(&state)) {
            None => Progress::Pending(format!("`{name}` is running")),
            Some(0) => Progress::Ready(None),
            Some(code) => Progress::Ready(Some((
                format!("exited with code {code}"),
                failure_log::of_container(context, engine, &id).await,
            ))),
        })
    };
    let failure = match networks::start_container(&context.engines, engine, &id).await {
        Ok(()) => {
            let following = hook_output::follow(context, &planned.service, name, engine, &id);
            hook_output::during(context.wait_for(&planned.service, ended), following).await?
        }
        Err(EngineError::Call { message, .. }) => Some((failure_log::start_failure(&message).to_owned(), Vec::new())),
        Err(error) => return Err(error.into()),
    };
    container_files::remove_with_volumes(engine, &id).await?;
    Ok(failure)
}
