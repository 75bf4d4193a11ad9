//! Starts, stops and restarts the containers that Swarm does not manage.

use std::time::Duration;

use futures_util::FutureExt;

use super::targets::Targets;
use crate::commands::selection::Replica;
use crate::error::StepError;
use crate::event::ContainerProgress::{Restarting, Started, Starting, Stopped, Stopping};
use crate::step_context::StepContext;
use crate::steps::batches;
use crate::steps::containers::{self, ExistingContainer, StartedContainer};
use hoist_plan::swarm::update_pace::OnFailure;
use hoist_plan::{Readiness, UpdatePace};

pub(super) fn is_stopped(replica: &Replica) -> bool {
    !replica.container.is_running()
}

/// Starts a container. On a pool, waits until it is up.
pub(super) async fn start(targets: &Targets, replica: &Replica) -> Result<(), StepError> {
    targets
        .act(replica, (Some(Starting), Started), launch(targets, replica))
        .await
}

pub(super) async fn stop(targets: &Targets, replica: &Replica, timeout: Option<Duration>) -> Result<(), StepError> {
    targets
        .act(replica, (Some(Stopping), Stopped), halt(targets, replica, timeout))
        .await
}

/// Restarts the containers of a service: all at once on one engine, and in batches on a pool.
pub(super) async fn restart_all(targets: &Targets, service: &str, timeout: Option<Duration>) -> Result<(), StepError> {
    if targets.context.engines.manager.is_none() || targets.dry_run {
        return targets
            .each(targets.containers(service), |replica| {
                restart(targets, replica, timeout)
            })
            .await;
    }
    let defined = targets.defined.services.get(service);
    let mut pace = defined.map_or_else(UpdatePace::default, |defined| {
        UpdatePace::of_update(&defined.deploy, None)
    });
    if pace.on_failure == OnFailure::RollBack {
        // A restart has no former version.
        pace.on_failure = OnFailure::Pause;
    }
    // An interrupted restart leaves a replica stopped. Until it runs, the others may be all that serves.
    let mut replicas: Vec<&Replica> = targets.containers(service).collect();
    replicas.sort_by_key(|replica| replica.container.is_running());
    let mut changes = Vec::new();
    for replica in replicas {
        let started = StartedContainer {
            host: replica.container.host.clone(),
            id: replica.container.id.clone(),
        };
        changes.push(
            restart(targets, replica, timeout)
                .map(|outcome| outcome.map(|()| started))
                .boxed(),
        );
    }
    batches::carry_out(&targets.context, service, &pace, changes).await
}

async fn restart(targets: &Targets, replica: &Replica, timeout: Option<Duration>) -> Result<(), StepError> {
    let restart = async {
        halt(targets, replica, timeout).await?;
        launch(targets, replica).await
    };
    targets.act(replica, (Some(Restarting), Started), restart).await
}

async fn halt(targets: &Targets, replica: &Replica, timeout: Option<Duration>) -> Result<(), StepError> {
    let Replica { container, engine } = replica;
    containers::stop(&targets.context, engine, &container.id, timeout, drop).await
}

async fn launch(targets: &Targets, Replica { container, .. }: &Replica) -> Result<(), StepError> {
    let service = container.service();
    let waits = targets.context.engines.manager.is_some() && !targets.dependencies.must_complete(service);
    let existing = ExistingContainer {
        service: service.to_owned(),
        host: container.host.clone(),
        id: container.id.clone(),
        must_be: if waits { Readiness::Running } else { Readiness::Started },
    };
    // The callers report the states of the container.
    let context = StepContext {
        events: targets.context.events.only_warnings(),
        ..targets.context.clone()
    };
    containers::start(&context, &existing).await
}
