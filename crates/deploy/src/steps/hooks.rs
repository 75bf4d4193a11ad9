//! Runs the `post_start` and `pre_stop` hooks of a service in its containers.
//!
//! If a `post_start` hook fails, the start of the service fails. A failing `pre_stop` hook does not
//! prevent the stop.

use crate::error::{DeployError, StepError};
use crate::event::Event;
use crate::step_context::StepContext;
use hoist_compose::Service;
use hoist_compose::model::Hook;
use hoist_engine::error::Logged;
use hoist_engine::{Engine, EngineError, labels, models};
use hoist_plan::hook_command;

/// Number of output lines to show for a failed hook.
const LINES: usize = 10;

/// The reason why a hook failed.
enum HookFailure {
    Engine(EngineError),
    /// The hook exited with an error code or did not exit in time.
    Ended {
        reason: String,
        output: Vec<String>,
    },
    Interrupted,
}

/// Runs the `post_start` hooks of a started container, one after another. Stops the container if
/// one fails, so that the next run starts the container and runs its hooks again.
///
/// # Errors
///
/// The first failure, with the last lines of the hook's output.
pub(crate) async fn post_start(
    context: &StepContext,
    engine: &Engine,
    service: &str,
    container: &models::ContainerInspectResponse,
) -> Result<(), StepError> {
    let id = container.id.as_deref().unwrap_or_default();
    for command in commands(context, container, |service| &service.post_start).await {
        context.started.add_hook(service, "post_start");
        let failure = match run(context, engine, id, (service, "post_start"), &command).await {
            Ok(()) => continue,
            Err(failure) => failure,
        };
        // Report the failure of the hook, not that of the stop.
        engine.stop_container(id, None).await.logged();
        return Err(match failure {
            HookFailure::Interrupted => StepError::Interrupted,
            HookFailure::Engine(error) if error.is_conflict() => StepError::ServiceFailed {
                service: service.to_owned(),
                reason: "its container exited before `post_start` could run".to_owned(),
                log: crate::wait::failure_log::of_container(context, engine, id).await,
            },
            HookFailure::Engine(error) => StepError::Engine(error),
            HookFailure::Ended { reason, output } => StepError::ServiceFailed {
                service: service.to_owned(),
                reason: format!("`post_start` failed: {service} {reason}"),
                log: output,
            },
        });
    }
    Ok(())
}

/// Runs the `post_start` hooks of the current file in a one-off container. Its command may end
/// first, which is no failure.
pub(crate) async fn post_start_one_off(
    context: &StepContext,
    engine: &Engine,
    service: &str,
    id: &str,
) -> Result<(), StepError> {
    let defined = context.project.services.get(service);
    for hook in defined.into_iter().flat_map(|service| &service.post_start) {
        let Err(failure) = run(context, engine, id, (service, "post_start"), &hook_command(hook)).await else {
            continue;
        };
        // The engine reports a container's exit later than the exit of its hook, so wait briefly.
        let ending = engine.wait_exit(id, hoist_engine::containers::ExitCondition::NotRunning);
        let has_ended = tokio::time::timeout(std::time::Duration::from_secs(2), ending)
            .await
            .is_ok();
        return match failure {
            HookFailure::Interrupted => Err(StepError::Interrupted),
            _ if has_ended => Ok(()),
            HookFailure::Engine(error) => Err(error.into()),
            HookFailure::Ended { reason, output } => Err(StepError::ServiceFailed {
                service: service.to_owned(),
                reason: format!("`post_start` failed: {service} {reason}"),
                log: output,
            }),
        };
    }
    Ok(())
}

/// Runs the `pre_stop` hooks of a running container. A failing hook is only a warning. Otherwise, a
/// broken hook would keep the container running forever.
///
/// # Errors
///
/// The operator interrupts, or the engine does not answer.
pub(crate) async fn pre_stop(context: &StepContext, engine: &Engine, id: &str) -> Result<(), StepError> {
    let container = match engine.inspect_container(id).await {
        Err(error) if error.is_not_found() => return Ok(()),
        other => other?,
    };
    if container.state.as_ref().and_then(|state| state.running) != Some(true) {
        return Ok(());
    }
    let service = (container.config.as_ref())
        .and_then(|config| config.labels.as_ref()?.get(labels::SERVICE))
        .map_or(id, String::as_str);
    for command in commands(context, &container, |service| &service.pre_stop).await {
        match run(context, engine, id, (service, "pre_stop"), &command).await {
            Ok(()) => {}
            Err(HookFailure::Interrupted) => return Err(StepError::Interrupted),
            // The container has stopped in the meantime.
            Err(HookFailure::Engine(error)) if error.is_not_found() || error.is_conflict() => return Ok(()),
            Err(HookFailure::Engine(error)) => return Err(error.into()),
            Err(HookFailure::Ended { reason, output }) => {
                let mut failed = context.failed_hooks.lock();
                failed.push(format!("{service} {reason}"));
                let name = container.name.as_deref().unwrap_or(id).trim_start_matches('/');
                context.events.emit(Event::Warning {
                    message: format!("container `{name}` stops anyway: `pre_stop` {reason}"),
                    hint: (!output.is_empty()).then(|| format!("its output is: {}", output.join(" / "))),
                });
            }
        }
    }
    Ok(())
}

/// Fails if a `pre_stop` hook has failed. Commands whose purpose is the stop call this at their
/// end.
pub(crate) fn check_pre_stop(context: &StepContext) -> Result<(), DeployError> {
    let hooks = context.failed_hooks.lock().clone();
    match hooks.is_empty() {
        true => Ok(()),
        false => Err(DeployError::PreStopFailed { hooks }),
    }
}

async fn commands(
    context: &StepContext,
    container: &models::ContainerInspectResponse,
    which: fn(&Service) -> &Vec<Hook>,
) -> Vec<models::ExecConfig> {
    let config = container.config.as_ref();
    let Some(labels) = config.and_then(|config| config.labels.as_ref()) else {
        return Vec::new();
    };
    let hooks = context.definitions.hooks(labels, which).await;
    hooks.iter().map(hook_command).collect()
}

async fn run(
    context: &StepContext,
    engine: &Engine,
    container: &str,
    (service, hook): (&str, &str),
    command: &models::ExecConfig,
) -> Result<(), HookFailure> {
    let shown = command.cmd.clone().unwrap_or_default().join(" ");
    let mut output = Vec::new();
    let running = engine.exec(container, command.clone(), |written| {
        context.events.hook_output(container, &written.bytes);
        output.extend_from_slice(&written.bytes)
    });
    let ended = context
        .unless_interrupted(tokio::time::timeout(context.timeout, running))
        .await
        .map_err(|_| HookFailure::Interrupted)?;
    // On one engine, an attached `up` shows it as Docker Compose does.
    if context.engines.manager.is_some() {
        super::hook_output::report(context, service, hook, String::from_utf8_lossy(&output).lines());
    }
    let reason = match ended {
        Ok(Ok(0)) => return Ok(()),
        Ok(Ok(code)) => format!("hook exited with status {code}: `{shown}`"),
        Ok(Err(error)) => return Err(HookFailure::Engine(error)),
        Err(_) => format!("hook did not finish within {} s: `{shown}`", context.timeout.as_secs()),
    };
    Err(HookFailure::Ended {
        reason,
        output: last_lines(&output),
    })
}

fn last_lines(output: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<String> = text.lines().map(|line| line.trim_end().to_owned()).collect();
    lines[lines.len().saturating_sub(LINES)..].to_vec()
}
