//! Judges figures for the alerts, `status`, `ui` and releases. Pure.
//! docs/internals/decisions/traffic.md states the rules.

#[cfg(test)]
mod tests;

use super::{Counts, HOUR, MINUTE, Series, Usage, percent};

/// The longest time whose requests count as the present ones.
pub const PRESENT: i64 = 15 * MINUTE;
/// A disk is nearly full with less than this percentage and these bytes free.
pub const LEAST_FREE: (u64, u64) = (10, 10 << 30);
/// The time over which the growth of a disk is measured.
const TREND: i64 = HOUR;
/// Fewer errors are no problem.
pub const LEAST_ERRORS: u64 = 10;
const LEAST_REQUESTS: u64 = 20;
/// The least rise of the share of errors.
const MARGIN: f64 = 0.01;
/// A higher share never counts as usual, so that a lasting fault stays one.
const HIGHEST_USUAL: f64 = 0.1;
/// The G statistic from which a release differs. Chance reaches it in about one of 250,000 comparisons.
const CLEAR: f64 = 20.0;

/// The state of a route or a disk. Each text continues its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// A problem begins.
    Bad(String),
    /// It ends.
    Good(String),
    /// Neither, so that a value near a limit causes no row of messages.
    Unclear,
}

/// Compares the present share of 5xx with that of the route's best hour.
pub fn of_route(series: &Series<Counts>, now: i64) -> Verdict {
    let last = |seconds: i64| {
        let (mut sum, mut first) = (Counts::default(), now);
        for (start, counts) in series.range(now - PRESENT..).rev() {
            if *start < now - seconds && sum.requests() >= LEAST_REQUESTS {
                break;
            }
            sum += counts;
            first = *start;
        }
        (sum, first)
    };
    let ((newest, _), (short, _), (long, first)) = (last(0), last(2 * MINUTE), last(5 * MINUTE));
    let mut hours = Series::<Counts>::new();
    series
        .range(..first)
        .for_each(|(start, counts)| *hours.entry(start / HOUR).or_default() += counts);
    // A quiet hour may lack errors by chance.
    let at_most = |own: &Counts| own.share(own.failed() + 2 * (own.failed() + 1).isqrt());
    let best = hours
        .values()
        .filter(|own| own.requests() >= 100)
        .min_by(|one, other| at_most(one).total_cmp(&at_most(other)));
    let limit = 2.0 * best.map_or(MARGIN, at_most).min(HIGHEST_USUAL) + MARGIN;
    let expected = |own: &Counts| limit * own.requests() as f64;
    let is_clearly_above = |own: &&Counts| {
        own.failed() >= LEAST_ERRORS
            && own.requests() >= LEAST_REQUESTS
            && own.failed() as f64 > expected(own) + 3.0 * expected(own).sqrt()
    };
    if let Some(bad) = [short, long]
        .iter()
        .find(is_clearly_above)
        .filter(|_| newest.error_share() > limit)
    {
        let usual = String::from_iter(best.map(|own| format!("; usually {}", percent(own.error_share()))));
        return Verdict::Bad(format!(
            "has answered {} of the last minutes with 5xx{usual}",
            bad.errors_text()
        ));
    }
    // Enough requests that a fault would show.
    match [short, long]
        .into_iter()
        .find(|own| own.requests() >= 100)
        .unwrap_or(last(PRESENT).0)
    {
        own if own.requests() >= LEAST_REQUESTS && own.error_share() <= 0.75 * limit => {
            Verdict::Good(format!("has recovered: 5xx for {}", own.errors_text()))
        }
        _ => Verdict::Unclear,
    }
}

/// Finds out whether the engine's disk is nearly full, or will be within hours.
pub fn of_disk(series: &Series<Usage>, now: i64) -> Verdict {
    let Some((end, (used, size))) = series
        .range(now - HOUR..)
        .next_back()
        .map(|(end, own)| (*end, own.disk()))
    else {
        return Verdict::Unclear;
    };
    // The slowest third counts, so that one large image is no trend.
    let at = |third: i64| {
        series
            .range(end - TREND - PRESENT..=end - third * TREND / 3)
            .next_back()
    };
    let speed = |third: i64| {
        let ((later, more), (earlier, less)) = at(third).zip(at(third + 1))?;
        Some((more.disk().0 - less.disk().0).max(0.0) / (later - earlier).max(1) as f64)
    };
    let (free, speeds) = (size - used, [0, 1, 2].map(|third| speed(third).unwrap_or(0.0)));
    let hours = |speed: f64| free / speed / HOUR as f64;
    let (steady, average) = (
        hours(speeds.into_iter().fold(f64::MAX, f64::min)),
        hours(speeds.iter().sum::<f64>() / 3.0),
    );
    let (least, text) = (
        (size * LEAST_FREE.0 as f64 / 100.0).min(LEAST_FREE.1 as f64),
        format!("{:.1} of {:.1} GB free", free / 1e9, size / 1e9),
    );
    if free < least {
        Verdict::Bad(format!("is nearly full: {text}"))
    } else if steady < 4.0 {
        Verdict::Bad(format!("will be full in about {:.0} min: {text}", average * 60.0))
    } else if free > 1.5 * least && average > 8.0 {
        Verdict::Good(format!("has space again: {text}"))
    } else {
        Verdict::Unclear
    }
}

/// Returns whether a new version fails clearly more requests: twice the odds, and beyond chance.
pub fn is_worse(old: &Counts, new: &Counts) -> bool {
    let (before, after) = (old.error_share(), new.error_share());
    let common = [old, new].into_iter().sum::<Counts>().error_share();
    let term = |share: f64, expected: f64| {
        if share > 0.0 {
            share * (share / expected).ln()
        } else {
            0.0
        }
    };
    let part = |own: &Counts| {
        2.0 * own.requests() as f64 * (term(own.error_share(), common) + term(1.0 - own.error_share(), 1.0 - common))
    };
    new.failed() >= LEAST_ERRORS
        && after >= before + MARGIN
        && after * (1.0 - before) >= 2.0 * before * (1.0 - after)
        && part(old) + part(new) >= CLEAR
}

/// Returns whether that many requests would show a version that fails a fifth of them.
pub fn are_enough(old: &Counts, new: &Counts) -> bool {
    let (mut old, mut new) = (*old, *new);
    (old.0[2], new.0[2]) = (0, new.requests() / 5);
    is_worse(&old, &new)
}
