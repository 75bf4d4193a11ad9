//! Holds what the feed has read for all tabs, and what they want to see.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use minijinja::Value;
use tokio::time::Instant;

use crate::Action;

/// A topic is read until this long after a tab has shown it.
const LINGER: Duration = Duration::from_secs(5);
/// Older data of the pool is stale.
const FRESH: Duration = Duration::from_secs(5);
const LOG_LINES: usize = 2000;

/// Something that the feed reads. Names are those of a project and of its service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Pool,
    Loads,
    Traffic,
    Losses,
    Plan,
    History(String),
    Usage(String, String),
    Log(String, String),
    Preview(Action),
}

pub(crate) struct Entry {
    wanted_at: Instant,
    /// The last result, and its time.
    pub value: Option<(Value, Instant)>,
    /// Why the last attempt has failed.
    pub error: Option<String>,
    /// Of a log: the number, the replica and the text of its last lines.
    pub lines: VecDeque<(u64, String, String)>,
}

/// The last action.
pub(crate) struct Activity {
    pub action: Action,
    pub command: String,
    /// The plan that the operator has seen.
    pub plan: String,
    pub output: Transcript,
    /// `None` until it has ended.
    pub has_succeeded: Option<bool>,
}

#[derive(Default)]
pub(crate) struct State {
    pub read_only: bool,
    pub entries: BTreeMap<Topic, Entry>,
    pub activity: Option<Activity>,
    lines: u64,
}

/// The state that tabs and the feed share. Clones are the same board.
#[derive(Clone)]
pub struct Board(Arc<Mutex<State>>);

impl Board {
    pub fn new(read_only: bool) -> Board {
        Board(Arc::new(Mutex::new(State {
            read_only,
            ..State::default()
        })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn put(&self, topic: &Topic, result: Result<serde_json::Value, String>) {
        let result = result.map(crate::pages::value);
        if let Some(entry) = self.lock().entries.get_mut(topic) {
            match result {
                Ok(value) => (entry.value, entry.error) = (Some((value, Instant::now())), None),
                Err(error) => entry.error = Some(error),
            }
        }
    }

    pub(crate) fn log(&self, topic: &Topic, replica: String, text: String) {
        let state = &mut *self.lock();
        if let Some(entry) = state.entries.get_mut(topic) {
            state.lines += 1;
            entry.lines.push_back((state.lines, replica, text));
            entry.lines.drain(..entry.lines.len().saturating_sub(LOG_LINES));
        }
    }

    /// Forgets the topics that no tab shows, and returns the others.
    pub(crate) fn wanted(&self) -> Vec<Topic> {
        let entries = &mut self.lock().entries;
        entries.retain(|_, entry| entry.wanted_at.elapsed() < LINGER);
        entries.keys().cloned().collect()
    }
}

impl State {
    /// Returns what is known of a topic, and lets the feed read it.
    pub(crate) fn want(&mut self, topic: Topic) -> &Entry {
        let new = || Entry {
            wanted_at: Instant::now(),
            value: None,
            error: None,
            lines: VecDeque::new(),
        };
        let entry = self.entries.entry(topic).or_insert_with(new);
        entry.wanted_at = Instant::now();
        entry
    }

    /// Returns the age of the pool's data in seconds, if it is stale.
    pub(crate) fn staleness(&self) -> Option<u64> {
        let entry = self.entries.get(&Topic::Pool)?;
        let age = entry.value.as_ref()?.1.elapsed();
        (age > FRESH || entry.error.is_some()).then_some(age.as_secs())
    }
}

/// The output of a command so far. Clones are the same text.
#[derive(Clone, Default)]
pub struct Transcript(Arc<Mutex<Vec<u8>>>);

impl Transcript {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }
}

impl io::Write for Transcript {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
