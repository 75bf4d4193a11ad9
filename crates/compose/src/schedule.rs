//! Computes the times of a cron expression in a time zone.

use std::cmp::Ordering;

use croner::parser::{CronParser, FixedTimeRule, Seconds, Year};
use croner::{CivilDate, CivilDateTime, CivilTime, Cron, CronDateTime, CronError, Resolution, Weekday};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp, ZonedDateTime, civil};

/// The times at which a job runs.
///
/// An expression for every hour follows real time. Any other one follows the clock of its zone: a
/// time that the clock shows twice counts once, and one that it skips counts right after the gap.
#[derive(Debug, Clone)]
pub struct Schedule {
    cron: Cron,
    zone: TimeZone,
}

/// Returns whether the database of the IANA has a zone with this name.
pub(crate) fn is_zone(name: &str) -> bool {
    TimeZoneDatabase::bundled().get(name).is_ok()
}

impl Schedule {
    /// Reads five fields, or a word such as `@daily`.
    ///
    /// # Errors
    ///
    /// Says why the expression or the zone gives no times.
    pub fn parse(expression: &str, zone: &str) -> Result<Schedule, String> {
        let rule = match Vec::from_iter(expression.to_lowercase().split_whitespace())[..] {
            ["@hourly"] | [_, "*" | "*/1", ..] => FixedTimeRule::SingleValue,
            _ => FixedTimeRule::All,
        };
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .year(Year::Disallowed);
        let cron = parser.fixed_time_rule(rule).build().parse(expression);
        let schedule = Schedule {
            cron: cron.map_err(|error| error.to_string())?,
            // The operator and the controller must agree, whatever their systems have.
            zone: TimeZoneDatabase::bundled()
                .get(zone)
                .map_err(|error| error.to_string())?,
        };
        schedule.next_after(0).ok_or("no date matches it")?;
        Ok(schedule)
    }

    /// Returns the first time after this one, in seconds since 1970.
    pub fn next_after(&self, time: i64) -> Option<i64> {
        let start = LocalTime(Timestamp::from_second(time).ok()?.to_zoned_datetime(self.zone.clone()));
        Some(
            self.cron
                .find_next_occurrence(&start, false)
                .ok()?
                .0
                .timestamp()
                .as_second(),
        )
    }
}

/// The feature `jiff` of croner is for another major version of jiff.
#[derive(Clone)]
struct LocalTime(ZonedDateTime);

impl CronDateTime for LocalTime {
    fn to_civil(&self) -> CivilDateTime {
        let own = &self.0;
        let [month, day, hour, minute, second] =
            [own.month(), own.day(), own.hour(), own.minute(), own.second()].map(|part| part.unsigned_abs().into());
        CivilDateTime::new(
            CivilDate::from_parts_unchecked(own.year().into(), month, day),
            CivilTime::from_parts_unchecked(hour, minute, second),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().to_sunday_zero_offset().unsigned_abs().into())
    }

    fn resolve_civil(&self, shown: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let resolve = || -> Result<_, jiff::Error> {
            let shown: civil::DateTime = shown.to_string().parse()?;
            let both = self.0.time_zone().to_ambiguous_zoned_datetime(shown);
            Ok(match (both.clone().earlier()?, both.later()?) {
                (first, _) if first.datetime() != shown => Resolution::Gap,
                (first, last) if first == last => Resolution::Single(LocalTime(first)),
                (first, last) => Resolution::Ambiguous(LocalTime(first), LocalTime(last)),
            })
        };
        resolve().map_err(|_| CronError::InvalidDate)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        Some(LocalTime(self.0.checked_add(SignedDuration::from_secs(seconds)).ok()?))
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times_in_berlin(expression: &str, start: &str) -> String {
        let schedule = Schedule::parse(expression, "Europe/Berlin").unwrap();
        let mut time = start.parse::<Timestamp>().unwrap().as_second();
        let next = |()| {
            time = schedule.next_after(time).unwrap();
            Timestamp::from_second(time)
                .unwrap()
                .in_tz("Europe/Berlin")
                .unwrap()
                .strftime("%d %R %Z")
                .to_string()
        };
        [(); 3].map(next).join(", ")
    }

    #[test]
    fn change_of_the_clock_neither_repeats_nor_drops_a_run() {
        let (spring, autumn, repeated) = ("2027-03-27T23:10Z", "2027-10-30T23:10Z", "2027-10-31T01:10Z");
        for (expression, start, expected) in [
            ("30 2 * * *", spring, "28 03:00 CEST, 29 02:30 CEST, 30 02:30 CEST"),
            ("0 2,3 * * *", spring, "28 03:00 CEST, 29 02:00 CEST, 29 03:00 CEST"),
            ("30 2 * * *", autumn, "31 02:30 CEST, 01 02:30 CET, 02 02:30 CET"),
            ("30 2 * * *", repeated, "01 02:30 CET, 02 02:30 CET, 03 02:30 CET"),
            ("0 */2 * * *", autumn, "31 02:00 CEST, 31 04:00 CET, 31 06:00 CET"),
            ("0 * * * *", autumn, "31 02:00 CEST, 31 02:00 CET, 31 03:00 CET"),
            ("@hourly", spring, "28 01:00 CET, 28 03:00 CEST, 28 04:00 CEST"),
            ("0 0 1 * MON", spring, "29 00:00 CEST, 01 00:00 CEST, 05 00:00 CEST"),
        ] {
            assert_eq!(times_in_berlin(expression, start), expected, "{expression}");
        }
    }

    #[test]
    fn expression_without_times_is_refused() {
        for expression in [
            "",
            "daily",
            "* * * * * *",
            "61 * * * *",
            "*/0 * * * *",
            "0 0 30 2 *",
            "@reboot",
        ] {
            assert!(Schedule::parse(expression, "UTC").is_err(), "{expression}");
        }
    }
}
