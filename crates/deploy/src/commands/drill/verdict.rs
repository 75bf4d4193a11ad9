//! Turns the measurements of a drill into a verdict for each service.
//!
//! Numbers of requests and seconds differ between two runs. The verdict is a class that does not
//! depend on them, except through the wide limit [`OUTAGE`].

use std::collections::BTreeSet;
use std::time::Duration;

/// A service counts as interrupted if no request got an answer for this long. It is longer than the
/// ingress takes to avoid a lost replica, and shorter than Swarm takes to replace one.
pub const OUTAGE: Duration = Duration::from_secs(10);

/// One request, or one count of the ready replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// Time since the load began.
    pub at: Duration,
    pub is_good: bool,
}

/// What a drill has measured for one service.
#[derive(Debug, Clone, Default)]
pub struct Measurements {
    /// The requests to each route or port.
    pub requests: Vec<Vec<Sample>>,
    /// Whether a replica was ready.
    pub readiness: Vec<Sample>,
    /// Whether a fault hit all replicas.
    pub lost_all_replicas: bool,
    /// Whether replicas were missing after a fault until `up` ran.
    pub needed_up: bool,
    /// Whether they were still missing after that.
    pub stayed_down: bool,
    /// The paths of volumes that got a marker.
    pub marked: BTreeSet<String>,
    /// Those at which a marker was missing after a fault.
    pub lost: BTreeSet<String>,
}

/// How a service got through all faults, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Availability {
    /// A replica remained in each fault, and there was no [`OUTAGE`].
    Available,
    /// It came back by itself.
    Interrupted,
    NeedsUp,
    Broken,
}

/// What happened to the data of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    /// It has no writable volume that the drill checks.
    None,
    Kept,
    Lost,
}

/// The verdict for one service, with the numbers behind it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    pub service: String,
    pub availability: Availability,
    pub data: Data,
    pub lost_paths: Vec<String>,
    /// 0 if the service has no route or port that answers.
    pub requests: usize,
    pub lost_requests: usize,
    /// Total time without an answer. Without requests: without a ready replica.
    pub unanswered: Duration,
    pub longest_outage: Duration,
}

impl Verdict {
    /// Returns the verdict for the measurements of a service.
    pub fn of(service: &str, measured: &Measurements) -> Verdict {
        let by_requests = measured.requests.iter().map(|samples| outages(samples));
        let by_requests = by_requests.reduce(|one, other| (one.0.max(other.0), one.1.max(other.1)));
        let (unanswered, longest_outage) = by_requests.unwrap_or_else(|| outages(&measured.readiness));
        let requests = || measured.requests.iter().flatten();
        Verdict {
            service: service.to_owned(),
            availability: if measured.stayed_down {
                Availability::Broken
            } else if measured.needed_up {
                Availability::NeedsUp
            } else if measured.lost_all_replicas || longest_outage >= OUTAGE {
                Availability::Interrupted
            } else {
                Availability::Available
            },
            data: match (measured.marked.is_empty(), measured.lost.is_empty()) {
                (_, false) => Data::Lost,
                (true, true) => Data::None,
                (false, true) => Data::Kept,
            },
            lost_paths: measured.lost.iter().cloned().collect(),
            requests: requests().count(),
            lost_requests: requests().filter(|sample| !sample.is_good).count(),
            unanswered,
            longest_outage,
        }
    }

    /// Returns whether the service came back without an operator, and with its data.
    pub fn passes(&self) -> bool {
        self.availability <= Availability::Interrupted && self.data != Data::Lost
    }
}

/// Returns the total and the longest time from a bad sample to the next good one.
fn outages(samples: &[Sample]) -> (Duration, Duration) {
    let mut samples = samples.to_vec();
    samples.sort_by_key(|sample| sample.at);
    let (mut all, mut since) = (Vec::new(), None);
    for sample in &samples {
        match sample.is_good {
            true => all.extend(since.take().map(|since| sample.at - since)),
            false => since = since.or(Some(sample.at)),
        }
    }
    all.extend(since.zip(samples.last()).map(|(since, last)| last.at - since));
    (all.iter().sum(), all.into_iter().max().unwrap_or_default())
}
