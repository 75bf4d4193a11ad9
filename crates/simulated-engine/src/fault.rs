//! Decides from a seed how long each call takes and which fault it meets.
//!
//! A decision depends only on the seed and on the call itself, not on the calls before it. So two
//! calls that start at the same instant get the same faults in either order.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::call::ApiCall;

/// What can go wrong at a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The engine answers with status 500 and does nothing.
    Error,
    /// The connection ends before the call takes effect.
    CutBefore,
    /// The call takes effect, and the connection ends without an answer.
    CutAfter,
    /// The call takes effect seconds later, also if its client no longer waits.
    Delay,
    /// The call takes effect, and the connection ends in the middle of the answer.
    Truncated,
    /// An update finds that the version of its object has changed.
    WrongVersion,
    /// The client is killed before or after the call takes effect.
    Kill,
    /// The client reaches no host for up to two minutes.
    ClientOffline,
    /// A host stops, and starts again later.
    HostDeath,
    /// A host loses contact with the other hosts for a while.
    Partition,
    /// Another manager becomes the leader.
    LeaderChange,
    /// The clock of a host is wrong by up to ten minutes.
    ClockSkew,
    /// The disk of a host is full for a while.
    DiskFull,
}

impl Fault {
    /// All faults.
    pub const ALL: [Fault; 13] = [
        Fault::Error,
        Fault::CutBefore,
        Fault::CutAfter,
        Fault::Delay,
        Fault::Truncated,
        Fault::WrongVersion,
        Fault::Kill,
        Fault::ClientOffline,
        Fault::HostDeath,
        Fault::Partition,
        Fault::LeaderChange,
        Fault::ClockSkew,
        Fault::DiskFull,
    ];

    /// Returns whether the fault can stop replicas or keep them from starting, whatever clients do.
    pub fn harms_replicas(self) -> bool {
        matches!(self, Fault::HostDeath | Fault::Partition | Fault::DiskFull)
    }
}

/// The faults that calls can meet. The default is none.
#[derive(Debug, Clone, Default)]
pub struct Faults {
    /// The possible faults.
    pub kinds: Vec<Fault>,
    /// One of this many calls that change something meets a fault. Other calls are far more
    /// frequent, so their chance is an eighth of that.
    pub one_in: u32,
    /// The number of changes before the first fault. Without it, few commands would reach their end.
    pub after: u64,
    /// The highest number of faults.
    pub limit: usize,
    /// Spare the calls that only one engine can answer.
    pub only_cluster_calls: bool,
    /// Faults at given calls. The seed and the other fields have no influence on them.
    pub planned: Vec<PlannedFault>,
}

/// A fault at a given call.
#[derive(Debug, Clone, Copy)]
pub struct PlannedFault {
    /// The method and the path, in which `*` stands for one part: `POST /containers/*/start`.
    pub call: &'static str,
    /// The number of such calls that pass first.
    pub skip: usize,
    /// What the next one meets.
    pub fault: Fault,
}

impl PlannedFault {
    /// Counts a call, and returns whether the fault is due at it.
    fn is_due_at(&mut self, call: &ApiCall) -> bool {
        let (method, path) = self.call.split_once(" /").unwrap_or_default();
        let fits = |(wanted, part): (&str, &String)| wanted == "*" || wanted == part;
        let has_path = path.split('/').count() == call.path.len() && path.split('/').zip(&call.path).all(fits);
        if method != call.method || !has_path {
            return false;
        }
        let is_due = self.skip == 0;
        self.skip = self.skip.saturating_sub(1);
        is_due
    }
}

impl Faults {
    /// Returns the planned fault of this call. Each one happens once.
    pub(crate) fn take_planned(&mut self, call: &ApiCall) -> Option<Fault> {
        let due = self.planned.extract_if(.., |planned| planned.is_due_at(call));
        due.last().map(|planned| planned.fault)
    }

    pub(crate) fn choose(&self, call: &ApiCall, random: &mut fastrand::Rng) -> Option<Fault> {
        let of_cluster = matches!(
            call.path.first().map(String::as_str),
            Some("services" | "tasks" | "nodes" | "configs" | "secrets")
        );
        let one_in = self.one_in.max(1) * if call.method == "GET" { 8 } else { 1 };
        if random.u32(..one_in) != 0 || (self.only_cluster_calls && !of_cluster) {
            return None;
        }
        let fault = random.choice(self.kinds.iter().copied())?;
        (fault != Fault::WrongVersion || !call.parameter("version").is_empty()).then_some(fault)
    }
}

/// Returns a number that depends only on `value`.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
