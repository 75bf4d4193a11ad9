//! The changes that are due later, and the seeded durations of all work.
//!
//! Without a timeline, each call takes effect at once.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};

use super::State;
use super::containers::ProcessChange;

/// How long the leader takes to react to a change, in milliseconds.
const REACTION: RangeInclusive<i64> = 5..=50;

#[derive(Debug, Clone)]
pub(super) struct Timeline {
    random: fastrand::Rng,
    /// By time, and then in the order in which they were scheduled.
    due: BTreeMap<(Timestamp, u64), DueChange>,
    scheduled: u64,
    /// When the leader next compares tasks with services.
    orchestration: Option<Timestamp>,
}

#[derive(Debug, Clone)]
pub(super) enum DueChange {
    /// The node of a task takes the next step.
    Task(String),
    /// A process changes, unless its container has ended since the start with this number.
    Process {
        host: usize,
        container: String,
        start: u64,
        change: ProcessChange,
    },
    /// A node registers with the leader, or its heartbeats are overdue.
    Heartbeat { node: String, timer: u64 },
    /// A demoted node asks another manager.
    EndOfStall(String),
    /// An election ends.
    Election { term: u64, favourite: Option<usize> },
}

impl State {
    /// Lets all further work take time: tasks pass through their states, updates proceed replica by
    /// replica, and failures are noticed late. The seed decides each duration.
    pub fn run_in_time(&mut self, seed: u64) {
        match &mut self.timeline {
            Some(timeline) => timeline.random.seed(seed),
            None => {
                self.timeline = Some(Timeline {
                    random: fastrand::Rng::with_seed(seed),
                    due: BTreeMap::new(),
                    scheduled: 0,
                    orchestration: None,
                });
            }
        }
        self.orchestrate_soon();
    }

    /// Returns when something changes next without a call. There is always a next change while a
    /// replica fails and restarts without a limit.
    pub fn next_change(&self) -> Option<Timestamp> {
        let timeline = self.timeline.as_ref()?;
        let first = timeline.due.first_key_value().map(|((at, _), _)| *at);
        first.into_iter().chain(timeline.orchestration).min()
    }

    /// Returns the time of the simulation. The clocks of hosts can differ from it.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Sets the time, which never runs backwards, and makes all changes that are due until then.
    pub fn set_time(&mut self, now: Timestamp) {
        while let Some(at) = self.next_change().filter(|at| *at <= now) {
            self.now = self.now.max(at);
            let Some(timeline) = &mut self.timeline else {
                break;
            };
            if timeline.orchestration.take_if(|due| *due == at).is_some() {
                self.orchestrate();
            } else if let Some((_, change)) = timeline.due.pop_first() {
                self.make(change);
            }
            self.note_change();
        }
        self.now = self.now.max(now);
    }

    fn make(&mut self, change: DueChange) {
        match change {
            DueChange::Task(id) => self.step_task(&id),
            DueChange::Process {
                host,
                container,
                start,
                change,
            } => self.change_process(host, &container, start, change),
            DueChange::Heartbeat { node, timer } => self.check_heartbeat(&node, timer),
            DueChange::EndOfStall(node) => self.stall(&node, false),
            DueChange::Election { term, favourite } => self.end_election(term, favourite),
        }
    }

    pub(super) fn is_timed(&self) -> bool {
        self.timeline.is_some()
    }

    /// Returns a duration from a range of milliseconds.
    pub(super) fn duration(&mut self, milliseconds: RangeInclusive<i64>) -> SignedDuration {
        let timeline = self.timeline.as_mut();
        SignedDuration::from_millis(timeline.map_or(0, |timeline| timeline.random.i64(milliseconds)))
    }

    /// Returns an index below `count`, where real clusters decide by chance.
    pub(super) fn choice(&mut self, count: usize) -> usize {
        let timeline = self.timeline.as_mut().filter(|_| count > 1);
        timeline.map_or(0, |timeline| timeline.random.usize(..count))
    }

    /// Makes a change after a delay, or at once if there is no timeline.
    pub(super) fn schedule(&mut self, delay: SignedDuration, change: DueChange) {
        match &mut self.timeline {
            Some(timeline) => {
                timeline.scheduled += 1;
                timeline.due.insert((self.now + delay, timeline.scheduled), change);
            }
            None => self.make(change),
        }
    }

    pub(super) fn orchestrate_soon(&mut self) {
        let at = self.now + self.duration(REACTION);
        self.orchestrate_at(at);
    }

    /// Lets the leader compare tasks with services at this time or earlier. Each comparison asks
    /// again for the later ones that it needs.
    pub(super) fn orchestrate_at(&mut self, at: Timestamp) {
        if let Some(timeline) = &mut self.timeline {
            timeline.orchestration = Some(timeline.orchestration.map_or(at, |due| due.min(at)));
        }
    }
}
