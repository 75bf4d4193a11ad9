//! Changes the replicas of a service in batches, as `deploy.update_config` asks for. Used for
//! containers that Hoist itself replaces.
//!
//! Applies the pace, the monitoring period and the tolerated failures. The callers define the
//! changes.

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::Instant;

use super::containers::{self, StartedContainer};
use crate::error::StepError;
use crate::event::Event;
use crate::step_context::StepContext;
use hoist_plan::UpdatePace;
use hoist_plan::swarm::update_pace::OnFailure;

/// Interval between two checks of monitored containers.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A change of one replica that has not started yet.
pub(crate) type PendingChange<'a> = BoxFuture<'a, Result<StartedContainer, StepError>>;

/// Executes the changes of a service's replicas at its pace. Reports tolerated failures as
/// warnings.
///
/// # Errors
///
/// The first failure if more replicas failed than `max_failure_ratio` allows;
/// [`StepError::Interrupted`].
pub(crate) async fn carry_out(
    context: &StepContext,
    service: &str,
    pace: &UpdatePace,
    changes: Vec<PendingChange<'_>>,
) -> Result<(), StepError> {
    let mut update = BatchUpdate {
        context,
        service,
        pace,
        replicas: changes.len(),
        watched: Vec::new(),
        failures: Vec::new(),
    };
    let size = pace.batch(changes.len());
    let mut changes = changes.into_iter();
    while !update.is_over() {
        let batch: Vec<PendingChange<'_>> = changes.by_ref().take(size).collect();
        if batch.is_empty() {
            break;
        }
        for outcome in join_all(batch).await {
            match outcome {
                Ok(_) if pace.monitor.is_zero() => {}
                Ok(up) => update.watched.push((up, Instant::now() + pace.monitor)),
                Err(StepError::Interrupted) => return Err(StepError::Interrupted),
                Err(error) => update.failures.push(error),
            }
        }
        let until = match changes.len() {
            0 => update.watched.iter().map(|(_, until)| *until).max(),
            _ => Some(Instant::now() + pace.delay),
        };
        if let Some(until) = until {
            update.watch(until).await?;
        }
    }
    update.outcome()
}

struct BatchUpdate<'a> {
    context: &'a StepContext,
    service: &'a str,
    pace: &'a UpdatePace,
    replicas: usize,
    /// Started containers and the end of their monitoring period.
    watched: Vec<(StartedContainer, Instant)>,
    failures: Vec<StepError>,
}

impl BatchUpdate<'_> {
    fn exceeds_failure_limit(&self) -> bool {
        !self.failures.is_empty() && self.pace.exceeds_failure_limit(self.failures.len(), self.replicas)
    }

    /// Returns whether no further batch may start.
    fn is_over(&self) -> bool {
        self.exceeds_failure_limit() && self.pace.on_failure != OnFailure::Continue
    }

    /// Monitors started containers until `until`. Returns early if too many have failed.
    async fn watch(&mut self, until: Instant) -> Result<(), StepError> {
        loop {
            let mut still = Vec::new();
            for (up, watched_until) in std::mem::take(&mut self.watched) {
                let engine = self.context.engine(&up.host)?;
                match containers::later_failure(self.context, engine, self.service, &up.id).await? {
                    Some(failure) => self.failures.push(failure),
                    None if watched_until > Instant::now() => still.push((up, watched_until)),
                    None => {}
                }
            }
            self.watched = still;
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() || self.is_over() {
                return Ok(());
            }
            self.context.pause(left.min(POLL_INTERVAL)).await?;
        }
    }

    fn outcome(mut self) -> Result<(), StepError> {
        if self.exceeds_failure_limit() {
            return Err(self.failures.remove(0));
        }
        for failure in &self.failures {
            self.context.events.emit(Event::Warning {
                message: format!("{failure}; ignored, because `max_failure_ratio` is not exceeded"),
                hint: failure.hint(),
            });
        }
        Ok(())
    }
}
