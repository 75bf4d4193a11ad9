//! Defines what is measured of a route and of a host.

use serde::{Deserialize, Serialize};

/// The ends of the ranges of response times, in milliseconds. One more range has all longer times.
pub const BOUNDS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];

/// The requests of a route: all, those with 4xx, those with 5xx, and those of each range of time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts(pub [u64; 4 + BOUNDS.len()]);

impl Counts {
    /// For a TCP route, the connections.
    pub fn requests(&self) -> u64 {
        self.0[0]
    }

    /// Those with a status of 4xx.
    pub fn refused(&self) -> u64 {
        self.0[1]
    }

    /// Those with a status of 5xx.
    pub fn failed(&self) -> u64 {
        self.0[2]
    }

    /// Returns a part of the requests as a number from 0 to 1.
    pub fn share(&self, part: u64) -> f64 {
        part as f64 / self.requests().max(1) as f64
    }

    /// Returns the share of 5xx.
    pub fn error_share(&self) -> f64 {
        self.share(self.failed())
    }

    /// Returns how many responses of replicas have begun within each of the [`BOUNDS`], and then all of them.
    pub fn within(&self) -> impl Iterator<Item = (f64, u64)> {
        let bounds = BOUNDS.map(|own| own as f64).into_iter().chain([f64::INFINITY]);
        bounds.zip((3..self.0.len()).map(|end| self.0[3..=end].iter().sum()))
    }

    /// Returns the first bound within which this percentage has begun. `None` without responses.
    pub fn percentile(&self, percent: u64) -> Option<f64> {
        let (_, all) = self.within().last().filter(|(_, all)| *all > 0)?;
        Some(self.within().find(|(_, count)| count * 100 >= all * percent)?.0)
    }

    /// Returns the same for people: `≤ 25 ms`.
    pub fn percentile_text(&self, percent: u64) -> String {
        match self.percentile(percent) {
            None => "-".to_owned(),
            Some(f64::INFINITY) => "> 10 s".to_owned(),
            Some(bound @ 1000.0..) => format!("≤ {} s", bound / 1000.0),
            Some(bound) => format!("≤ {bound} ms"),
        }
    }

    /// Returns `21 of 100 requests (21.0 %)` for those with 5xx.
    pub fn errors_text(&self) -> String {
        format!(
            "{} of {} requests ({})",
            self.failed(),
            self.requests(),
            percent(self.error_share())
        )
    }
}

/// Writes a share. Only none at all is `0 %`.
pub fn percent(share: f64) -> String {
    match share {
        0.0 => "0 %".to_owned(),
        ..0.001 => "< 0.1 %".to_owned(),
        _ => format!("{:.1} %", share * 100.0),
    }
}

impl std::ops::AddAssign<&Counts> for Counts {
    fn add_assign(&mut self, other: &Counts) {
        self.0.iter_mut().zip(other.0).for_each(|(own, more)| *own += more);
    }
}

impl<'a> std::iter::Sum<&'a Counts> for Counts {
    fn sum<All: Iterator<Item = &'a Counts>>(all: All) -> Counts {
        let mut sum = Counts::default();
        all.for_each(|one| sum += one);
        sum
    }
}

/// A host at one time: its load in hundredths, its processors, and in MiB its memory, the used part, its
/// engine's disk without the reserve, and the used part.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage(pub [u64; 6]);

impl Usage {
    /// Returns the load average of the last minute, and the number of processors.
    pub fn load(&self) -> (f64, f64) {
        (self.0[0] as f64 / 100.0, self.0[1] as f64)
    }

    /// Returns the used and all bytes.
    pub fn memory(&self) -> (f64, f64) {
        ((self.0[3] << 20) as f64, (self.0[2] << 20) as f64)
    }

    /// Returns the used and all bytes.
    pub fn disk(&self) -> (f64, f64) {
        ((self.0[5] << 20) as f64, (self.0[4] << 20) as f64)
    }
}
