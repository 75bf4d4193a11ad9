//! Decides when a run starts, and which ones are missed.

use hoist_engine::jobs::{Concurrency, Definition, JobState, Missed};

/// The seconds by which a run may be late. A new controller or a deployment needs fewer.
const GRACE: i64 = 300;

/// Why no run can start.
pub(super) enum Obstacle {
    Passing(String),
    /// An operator who asks for a run gets this as its error.
    Lasting(String),
}

impl Obstacle {
    pub(super) fn reason(&self) -> &str {
        let (Obstacle::Passing(reason) | Obstacle::Lasting(reason)) = self;
        reason
    }
}

/// Returns whether a run is wanted. A new schedule has no past.
pub(super) fn has_work(state: &mut JobState, definition: &Definition, now: i64) -> bool {
    let schedule = definition.description();
    if state.schedule != schedule {
        (state.schedule, state.handled, state.due) = (schedule, state.handled.max(now), None);
    }
    let next = definition.times().and_then(|times| times.next_after(state.handled));
    state.due.is_some() || state.requested || next.is_some_and(|next| next <= now)
}

/// Returns the end of the run that was in progress at this time; `now` if it still is.
fn end_of_overlap(state: &JobState, time: i64, now: i64) -> Option<i64> {
    let mut runs = state.current.iter().chain(&state.last);
    let run = runs.find(|run| run.started < time && run.ended.is_none_or(|ended| ended > time))?;
    Some(run.ended.unwrap_or(now))
}

/// Accounts for all times up to `now`. Returns whether a run starts.
pub(super) fn advance(
    state: &mut JobState,
    definition: &Definition,
    is_stopped: bool,
    obstacle: Option<&Obstacle>,
    now: i64,
) -> bool {
    let (times, reason) = (
        definition.times(),
        obstacle.map_or("the controller did not run", Obstacle::reason),
    );
    let miss = |state: &mut JobState, due, reason: &str| {
        if !is_stopped && state.missed.as_ref().is_none_or(|known| known.due < due) {
            let count = state.missed.as_ref().map_or(0, |known| known.count) + 1;
            state.missed = Some(Missed {
                count,
                due,
                reason: reason.to_owned(),
            });
        }
    };
    while let Some(time) = times
        .as_ref()
        .and_then(|own| own.next_after(state.handled))
        .filter(|time| *time <= now)
    {
        state.handled = time;
        if let Some(due) = state.due.replace(time) {
            miss(state, due, reason);
        }
    }
    if let Some(due) = state.due {
        let overlap = definition.concurrency.zip(end_of_overlap(state, due, now));
        if let Some((Concurrency::Forbid, _)) = overlap {
            // Without the report, a run that hangs would end the schedule unnoticed.
            miss(state, due, Missed::OVERLAP);
            state.due = None;
        } else if now - overlap.map_or(due, |(_, end)| end) > GRACE {
            miss(state, due, reason);
            state.due.take_if(|_| !definition.catch_up);
        }
    }
    if is_stopped {
        state.due = None;
    }
    match obstacle {
        None => state.due.take().is_some() | std::mem::take(&mut state.requested),
        Some(Obstacle::Lasting(_)) => std::mem::take(&mut state.requested),
        Some(Obstacle::Passing(_)) => false,
    }
}
