//! Merges the lines of many logs by their timestamps, with a bounded queue for each log.
//!
//! The oldest line is next once every open log has a line in its queue. A followed log may stay
//! silent, so the merge waits for it only for a while. Its clock runs only while it waits: a slow
//! reader of the output does not make logs seem silent.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::api::logs::LogLine;

/// Bytes in the queue of one log. A log whose queue is full is not read.
const CAPACITY: usize = 128 * 1024;
/// Bytes that a line needs in addition to its text.
const OVERHEAD: usize = 256;
/// The longest delay of a line when following, once the existing lines are printed. It applies even
/// if a host does not answer or its clock is wrong.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// The free space of a queue.
#[derive(Clone)]
pub struct Space(Arc<Semaphore>);

/// A line that occupies space in its queue.
pub struct AdmittedLine {
    pub line: LogLine,
    _space: Option<OwnedSemaphorePermit>,
}

impl Space {
    fn is_scarce(&self) -> bool {
        self.0.available_permits() < CAPACITY / 2
    }

    /// Waits until the line fits.
    pub async fn admit(self, line: LogLine) -> AdmittedLine {
        let size = (line.text.len() + OVERHEAD).min(CAPACITY) as u32;
        AdmittedLine {
            line,
            _space: self.0.acquire_many_owned(size).await.ok(),
        }
    }
}

/// The queues by container id.
pub struct Merge {
    queues: BTreeMap<String, LineQueue>,
    /// How long to wait for a silent log. `None` if all logs end by themselves.
    delay: Option<Duration>,
    clock: Duration,
    /// When the last line of a backlog arrived.
    backlog_read: Duration,
    /// The logs of all containers that started before this time are known.
    listed: Instant,
}

struct LineQueue {
    lines: VecDeque<QueuedLine>,
    space: Space,
    /// When the log counts as silent. `None` if it has ended.
    awaited_until: Option<Duration>,
    /// The timestamp of the last line that existed when following began. Cleared when that line
    /// arrives.
    backlog_end: Option<Timestamp>,
}

struct QueuedLine {
    admitted: AdmittedLine,
    arrived: Instant,
    clock: Duration,
}

impl Merge {
    pub fn new(delay: Option<Duration>) -> Self {
        Merge {
            queues: BTreeMap::new(),
            delay,
            clock: Duration::ZERO,
            backlog_read: Duration::ZERO,
            listed: Instant::now(),
        }
    }

    /// Expects lines of a log.
    pub fn open(&mut self, id: &str) -> Space {
        let queue = self.queues.entry(id.to_owned()).or_insert_with(|| LineQueue {
            lines: VecDeque::new(),
            space: Space(Arc::new(Semaphore::new(CAPACITY))),
            awaited_until: None,
            backlog_end: None,
        });
        // The first line takes longer, because it needs a connection.
        queue.awaited_until = Some(self.delay.map_or(Duration::MAX, |delay| self.clock + 2 * delay));
        queue.space.clone()
    }

    /// Records the timestamp of the last existing line of a followed log. `end` is `None` if the
    /// log is empty.
    pub fn expect_backlog(&mut self, id: &str, end: Option<Timestamp>) {
        if let (Some(queue), Some(delay)) = (self.queues.get_mut(id), self.delay) {
            queue.backlog_end = end;
            queue.awaited_until = Some(self.clock + end.map_or(delay, |_| LONGEST_WAIT));
            self.backlog_read = self.clock;
        }
    }

    /// Expects no more lines of a log.
    pub fn close(&mut self, id: &str) {
        if let Some(queue) = self.queues.get_mut(id) {
            (queue.awaited_until, queue.backlog_end) = (None, None);
        }
        self.queues
            .retain(|_, queue| queue.awaited_until.is_some() || !queue.lines.is_empty());
    }

    pub fn push(&mut self, id: &str, admitted: AdmittedLine) {
        if let Some(queue) = self.queues.get_mut(id) {
            queue.awaited_until = Some(self.delay.map_or(Duration::MAX, |delay| self.clock + delay));
            queue
                .backlog_end
                .take_if(|end| admitted.line.timestamp.is_none_or(|at| at >= *end));
            if queue.backlog_end.is_some() {
                queue.awaited_until = Some(self.clock + LONGEST_WAIT);
                self.backlog_read = self.clock;
            }
            queue.lines.push_back(QueuedLine {
                admitted,
                arrived: Instant::now(),
                clock: self.clock,
            });
        }
    }

    /// Advances the clock.
    pub fn waited(&mut self, time: Duration) {
        self.clock += time;
    }

    /// Records that the logs of all containers that existed at `began` are open.
    pub fn listed(&mut self, began: Instant) {
        self.listed = began;
    }

    pub fn is_empty(&self) -> bool {
        self.queues.values().all(|queue| queue.lines.is_empty())
    }

    /// Returns the oldest line, unless an older one may still arrive.
    pub fn pop(&mut self) -> Option<LogLine> {
        let queues = || self.queues.values();
        let is_awaited =
            |queue: &LineQueue| queue.lines.is_empty() && queue.awaited_until.is_some_and(|until| until > self.clock);
        let is_due = |delay: Duration| {
            let first = queues().filter_map(|queue| queue.lines.front());
            let oldest = first.min_by_key(|first| first.admitted.line.timestamp);
            oldest.is_some_and(|oldest| oldest.clock + delay <= self.clock && oldest.arrived <= self.listed)
                // A delay would limit the throughput of a fast log.
                || queues().any(|queue| queue.space.is_scarce())
        };
        let is_overdue = |first: &QueuedLine| {
            self.delay.is_some() && self.clock - first.clock.max(self.backlog_read) >= LONGEST_WAIT
        };
        let is_next = queues().filter_map(|queue| queue.lines.front()).any(is_overdue)
            || (!queues().any(is_awaited) && self.delay.is_none_or(is_due));
        if is_next { self.pop_oldest() } else { None }
    }

    /// Returns the oldest line without waiting for others.
    pub fn pop_oldest(&mut self) -> Option<LogLine> {
        let filled = self.queues.values_mut().filter(|queue| !queue.lines.is_empty());
        let queue = filled.min_by_key(|queue| queue.lines[0].admitted.line.timestamp)?;
        // A log that was blocked by a full queue does not count as silent.
        if let Some(delay) = self.delay.filter(|_| queue.space.is_scarce()) {
            let until = self.clock + queue.backlog_end.map_or(delay, |_| LONGEST_WAIT);
            queue.awaited_until = queue.awaited_until.map(|_| until);
        }
        Some(queue.lines.pop_front()?.admitted.line)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const DELAY: Duration = Duration::from_secs(1);

    /// Adds a line, and returns whether it fits.
    fn write(merge: &mut Merge, id: &str, second: i64) -> bool {
        let line = LogLine {
            service: None,
            source: id.to_owned(),
            host: String::new(),
            stderr: false,
            timestamp: Timestamp::from_second(second).ok(),
            text: second.to_string(),
        };
        let Some(admitted) = merge.open(id).admit(line).now_or_never() else {
            return false;
        };
        merge.push(id, admitted);
        true
    }

    fn ready(merge: &mut Merge) -> String {
        std::iter::from_fn(|| merge.pop()).map(|line| line.text).collect()
    }

    #[test]
    fn finite_log_is_awaited_until_its_end() {
        let mut merge = Merge::new(None);
        merge.open("slow");
        write(&mut merge, "fast", 2);
        merge.waited(10 * LONGEST_WAIT);
        assert_eq!(ready(&mut merge), "");
        write(&mut merge, "slow", 1);
        assert_eq!(ready(&mut merge), "1");
        merge.close("slow");
        assert_eq!(ready(&mut merge), "2");
    }

    #[test]
    fn followed_line_waits_for_new_containers() {
        let mut merge = Merge::new(Some(DELAY));
        merge.listed(Instant::now() - DELAY);
        write(&mut merge, "old", 2);
        merge.waited(DELAY);
        assert_eq!(ready(&mut merge), "");
        write(&mut merge, "new", 1);
        merge.listed(Instant::now());
        merge.waited(DELAY);
        assert_eq!(ready(&mut merge), "12");
    }

    #[test]
    fn first_line_is_awaited_for_two_delays() {
        let mut merge = Merge::new(Some(DELAY));
        write(&mut merge, "old", 2);
        merge.open("stalled");
        merge.listed(Instant::now());
        for expected in ["", "2"] {
            merge.waited(DELAY);
            assert_eq!(ready(&mut merge), expected);
        }
    }

    #[test]
    fn slow_backlog_comes_before_newer_lines() {
        let mut merge = Merge::new(Some(DELAY));
        write(&mut merge, "short", 9);
        merge.open("long");
        merge.expect_backlog("long", Timestamp::from_second(3).ok());
        for (second, expected) in [(1, "1"), (2, "2"), (3, "39")] {
            write(&mut merge, "long", second);
            merge.listed(Instant::now());
            merge.waited(LONGEST_WAIT - DELAY);
            assert_eq!(ready(&mut merge), expected);
        }
    }

    #[test]
    fn wrong_clock_does_not_hold_other_logs_for_ever() {
        let mut merge = Merge::new(Some(DELAY));
        write(&mut merge, "right", 9);
        merge.waited(LONGEST_WAIT);
        write(&mut merge, "behind", 1);
        assert_eq!(ready(&mut merge), "19");
    }

    #[test]
    fn overdue_line_takes_no_new_line_with_it() {
        let mut merge = Merge::new(Some(DELAY));
        write(&mut merge, "first", 1);
        merge.waited(LONGEST_WAIT);
        write(&mut merge, "first", 3);
        assert_eq!(ready(&mut merge), "1");
        write(&mut merge, "second", 2);
        merge.waited(LONGEST_WAIT);
        assert_eq!(ready(&mut merge), "23");
    }

    #[test]
    fn log_with_a_full_queue_does_not_count_as_silent() {
        let mut merge = Merge::new(Some(DELAY));
        while write(&mut merge, "full", 1) {}
        write(&mut merge, "other", 9);
        merge.listed(Instant::now());
        merge.waited(3 * DELAY);
        assert!(ready(&mut merge).ends_with('1'));
    }

    #[test]
    fn full_queue_accepts_a_line_after_one_has_left() {
        let mut merge = Merge::new(Some(DELAY));
        assert!(!(0..1000).all(|_| write(&mut merge, "fast", 1)));
        assert!(merge.pop().is_some());
        assert!(write(&mut merge, "fast", 1));
    }
}
