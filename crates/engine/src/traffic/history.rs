//! Sums samples by steps of time.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::samples::Sample;
use super::{Counts, MINUTE, Route, Usage};

/// Values by the start of their step, in seconds since 1970.
pub type Series<T> = BTreeMap<i64, T>;

/// The figures of a time span.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// The time of the first sample.
    pub began: Option<i64>,
    /// For each step above a minute, the time until which it is in use.
    pub wider: BTreeMap<i64, i64>,
    /// The sum of each step, by [`Route::key`].
    pub routes: BTreeMap<String, Series<Counts>>,
    /// The last reading of each step, by host.
    pub hosts: BTreeMap<String, Series<Usage>>,
}

impl History {
    /// Adds a line of a host's router.
    pub fn add(&mut self, host: &str, sample: &Sample) {
        let start = sample.time - sample.time % MINUTE;
        self.began = self.began.into_iter().chain([sample.time]).min();
        for (key, counts) in &sample.routes {
            *self.routes.entry(key.clone()).or_default().entry(start).or_default() += counts;
        }
        if let Some(usage) = sample.usage {
            self.hosts.entry(host.to_owned()).or_default().insert(start, usage);
        }
    }

    /// Adds a later history.
    pub fn join(&mut self, other: History) {
        self.began = self.began.into_iter().chain(other.began).min();
        for (step, until) in other.wider {
            self.wider
                .entry(step)
                .and_modify(|own| *own = until.max(*own))
                .or_insert(until);
        }
        for (key, series) in other.routes {
            let own = self.routes.entry(key).or_default();
            series
                .iter()
                .for_each(|(start, counts)| *own.entry(*start).or_default() += counts);
        }
        for (host, series) in other.hosts {
            self.hosts.entry(host).or_default().extend(series);
        }
    }

    /// Widens the steps that start within a span, and drops the earlier ones.
    pub fn widen(&mut self, step: i64, span: Range<i64>) {
        fn apply<T: Default>(all: &mut BTreeMap<String, Series<T>>, step: i64, span: &Range<i64>, join: fn(&mut T, T)) {
            all.retain(|_, series| {
                let later = series.split_off(&span.end);
                for (start, value) in std::mem::replace(series, later).split_off(&span.start) {
                    join(series.entry(start - start % step).or_default(), value);
                }
                !series.is_empty()
            });
        }
        apply(&mut self.routes, step, &span, |own, more| *own += &more);
        apply(&mut self.hosts, step, &span, |own, later| *own = later);
        self.wider.insert(step, span.end);
    }

    /// Returns the widest step from a time on.
    pub fn step_since(&self, time: i64) -> i64 {
        self.wider
            .iter()
            .rfind(|(_, until)| **until > time)
            .map_or(MINUTE, |(step, _)| *step)
    }

    /// Returns the sum of the steps that start within a span.
    pub fn sum<'a>(&self, routes: impl IntoIterator<Item = &'a Route>, span: Range<i64>) -> Counts {
        let all = routes
            .into_iter()
            .filter_map(|route| self.routes.get(&route.key))
            .filter(|_| !span.is_empty());
        all.flat_map(|series| series.range(span.clone()))
            .map(|(_, counts)| counts)
            .sum()
    }
}
