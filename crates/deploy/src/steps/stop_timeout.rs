//! Applies `--timeout` to the replicas of Swarm services.
//!
//! Swarm takes the grace period from the definition that a replica started with. Hoist can only
//! shorten it, by killing the container.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use tokio::time::Instant;

use crate::step_context::StepContext;
use crate::wait::condition::{INTERVAL, is_alive};
use hoist_engine::error::Logged;
use hoist_engine::observation::{ObservedContainer, TaskState};

/// Runs `work`. Meanwhile, kills each of these replicas that has not stopped within `timeout`.
pub(crate) async fn during<T>(
    context: &StepContext,
    replicas: Vec<&ObservedContainer>,
    timeout: Option<Duration>,
    work: impl Future<Output = T>,
) -> T {
    let Some(timeout) = timeout.filter(|_| !replicas.is_empty()) else {
        return work.await;
    };
    tokio::select! {
        outcome = work => outcome,
        never = kill_late(context, &replicas, timeout) => match never {},
    }
}

async fn kill_late(context: &StepContext, replicas: &[&ObservedContainer], timeout: Duration) -> Infallible {
    let mut stopping: HashMap<String, Instant> = HashMap::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        // Failed calls are repeated in the next round, and Swarm stops the replica in any case.
        let tasks = context.tasks.since(Instant::now()).await.logged().unwrap_or_default();
        for task in tasks.iter() {
            if is_alive(task)
                && task.desired_state > TaskState::Running
                && stopping.entry(task.id.clone()).or_insert_with(Instant::now).elapsed() >= timeout
                && let Some(late) = replicas
                    .iter()
                    .find(|found| task.container_id.as_ref() == Some(&found.id))
                && let Ok(engine) = context.engine(&late.host)
            {
                engine.kill_container(&late.id, "KILL").await.logged();
            }
        }
    }
}
