//! Reads the lines that `provision/ingress/count.awk` writes to a router's standard error:
//! `traffic-1 NUMBER KEY:COUNTS… host:USAGE`. Lists have commas, and no zeros at their end.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;

use super::{Counts, Usage};
use crate::error::{EngineError, cause_chain};
use crate::logs::{LogLine, LogOptions, LogStream, growing_tails};
use crate::transport::read_ahead::FIRST_TAIL;

/// The seconds between two readings of HAProxy's counts.
pub const INTERVAL: i64 = 2;
/// A router that runs writes at least three times within these seconds.
pub const SILENCE: i64 = 120;
/// The time for the next line of a log.
const LINE_LIMIT: Duration = Duration::from_secs(10);

/// The number of the last line that is counted, by the id of the router's task.
pub type Cursors = BTreeMap<String, u64>;

/// One line.
#[derive(Debug, Default)]
pub struct Sample {
    /// From 1.
    pub number: u64,
    /// Seconds since 1970, by the host's clock.
    pub time: i64,
    /// The requests that have ended since the reading before, by [`super::Route::key`].
    pub routes: Vec<(String, Counts)>,
    /// About twice a minute.
    pub usage: Option<Usage>,
}

impl Sample {
    /// Returns `None` for any other line. Those with the words of clients are on standard output.
    pub fn of(line: &LogLine) -> Option<Sample> {
        let mut words = line.text.strip_prefix("traffic-1 ").filter(|_| line.stderr)?.split(' ');
        let mut sample = Sample {
            number: words.next()?.parse().ok()?,
            time: line.timestamp.unwrap_or_default().as_second(),
            ..Sample::default()
        };
        for word in words {
            match word.split_once(':')? {
                ("host", list) => sample.usage = Some(Usage(numbers(list)?)),
                (key, list) => sample.routes.push((key.to_owned(), Counts(numbers(list)?))),
            }
        }
        Some(sample)
    }
}

fn numbers<const COUNT: usize>(list: &str) -> Option<[u64; COUNT]> {
    let mut all = [0; COUNT];
    for (own, text) in all.iter_mut().zip(list.split(',')) {
        *own = text.parse::<u32>().ok()?.into();
    }
    Some(all)
}

/// Passes on the samples of a log after the `cursor` and from the time `since`, and moves the cursor.
///
/// # Errors
///
/// The reason why the rest is missing.
pub async fn read(
    open: impl Fn(&LogOptions) -> LogStream,
    cursor: &mut u64,
    since: i64,
    mut each: impl FnMut(Sample),
) -> Result<(), String> {
    for options in growing_tails(if *cursor == 0 { FIRST_TAIL } else { 32 }) {
        let (mut lines, mut is_long_enough, mut is_empty) = (open(&options), options.tail.is_none(), true);
        while let Some(line) = tokio::time::timeout(LINE_LIMIT, lines.next())
            .await
            .map_err(|_| "no answer")?
        {
            // Swarm has removed the router meanwhile.
            if line
                .as_ref()
                .is_err_and(|error: &EngineError| error.is_not_found() || error.is_conflict())
            {
                return Ok(());
            }
            let line = line.map_err(|error| cause_chain(&error))?;
            let is_early = line.timestamp.is_some_and(|time| time.as_second() < since);
            let sample = Sample::of(&line);
            is_empty = false;
            is_long_enough |= is_early || sample.as_ref().is_some_and(|own| own.number <= *cursor + 1);
            if let Some(sample) = sample.filter(|own| is_long_enough && own.number > *cursor) {
                *cursor = sample.number;
                if !is_early {
                    each(sample);
                }
            }
        }
        if is_long_enough || is_empty {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_sample_counts_once_among_many_other_lines() {
        // Each fiftieth line is one, and the others only pretend.
        let line = |index: u64| LogLine {
            service: None,
            source: String::new(),
            host: String::new(),
            stderr: index.is_multiple_of(50),
            timestamp: jiff::Timestamp::from_second(index as i64).ok(),
            text: format!("traffic-1 {} shop:3,0,1", index / 50 + 1),
        };
        // The first line that is not rotated, the cursor, the time, and the samples after these.
        for (first, mut cursor, since, expected) in [
            (0, 0, 0, 100),
            (0, 60, 0, 40),
            (0, 100, 0, 0),
            (0, 0, 4500, 10),
            (1000, 3, 0, 80),
        ] {
            let open = |options: &LogOptions| {
                let start = 5000_u64.saturating_sub(options.tail.unwrap_or(5000)).max(first);
                futures_util::stream::iter((start..5000).map(line).map(Ok)).boxed()
            };
            let mut sum = Counts::default();
            read(open, &mut cursor, since, |sample| sum += &sample.routes[0].1)
                .await
                .unwrap();
            assert_eq!((cursor, sum.requests(), sum.failed()), (100, 3 * expected, expected));
        }
    }
}
