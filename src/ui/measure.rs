//! Formats durations and sizes.

use std::time::Duration;

pub use hoist_base::age::of as age;
pub use hoist_base::size::of as size;

/// Formats a duration: `0.1 s`, `12.3 s`, `2 min 5 s`, `1 h 3 min`.
pub fn duration(duration: Duration) -> String {
    let tenths = (duration.as_millis() + 50) / 100;
    if tenths < 600 {
        return format!("{}.{} s", tenths / 10, tenths % 10);
    }
    let seconds = tenths / 10;
    if seconds < 3600 {
        return format!("{} min {} s", seconds / 60, seconds % 60);
    }
    format!("{} h {} min", seconds / 3600, seconds % 3600 / 60)
}

/// Formats how long ago a time is, which is given in seconds since the epoch.
pub fn ago(time: i64) -> String {
    let seconds = jiff::Timestamp::now().as_second().saturating_sub(time);
    format!("{} ago", age(u64::try_from(seconds).unwrap_or(0)))
}

/// Formats a size as Docker's tables do: `1.44kB`.
pub fn decimal_size(bytes: u64) -> String {
    rounded_size(bytes, 1000, 3, ["B", "kB", "MB", "GB", "TB"])
}

/// Formats memory as Docker's tables do: `23.54GiB`.
pub fn binary_size(bytes: u64) -> String {
    rounded_size(bytes, 1024, 4, ["B", "KiB", "MiB", "GiB", "TiB"])
}

fn rounded_size(bytes: u64, base: u64, digits: u32, units: [&str; 5]) -> String {
    let power = bytes.max(1).ilog(base).min(4);
    let value = bytes as f64 / base.pow(power) as f64;
    let scale = f64::from(10_u32.pow(digits.saturating_sub((value as u64).max(1).ilog10() + 1)));
    format!("{}{}", (value * scale).round() / scale, units[power as usize])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_rounded_to_readable_units() {
        assert_eq!(duration(Duration::from_millis(70)), "0.1 s");
        assert_eq!(duration(Duration::from_millis(12_340)), "12.3 s");
        assert_eq!(duration(Duration::from_millis(59_960)), "1 min 0 s");
        assert_eq!(duration(Duration::from_secs(125)), "2 min 5 s");
        assert_eq!(duration(Duration::from_secs(3780)), "1 h 3 min");
    }

    #[test]
    fn ages_match_the_format_of_docker_ps() {
        for (seconds, words) in [
            (0, "Less than a second"),
            (45, "45 seconds"),
            (70, "About a minute"),
            (150, "2 minutes"),
            (4000, "About an hour"),
            (7200, "2 hours"),
            (3 * 86_400, "3 days"),
            (15 * 86_400, "2 weeks"),
            (90 * 86_400, "3 months"),
            (800 * 86_400, "2 years"),
        ] {
            assert_eq!(age(seconds), words);
        }
    }

    #[test]
    fn sizes_use_decimal_units() {
        assert_eq!(size(999), "999 B");
        assert_eq!(size(1500), "1.5 kB");
        assert_eq!(size(12_345_678), "12.3 MB");
        assert_eq!(size(2_000_000_000), "2.0 GB");
    }
}
