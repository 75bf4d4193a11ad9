//! Parses the values of options that are times.

use std::time::Duration;

/// Parses a duration as written in Compose files, or a number of seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    let parsed = text.parse().ok().map(Duration::from_secs);
    (parsed.or_else(|| hoist_compose::units::parse_duration(text)))
        .ok_or_else(|| format!("`{text}` is not a duration such as 500ms, 30s or 1m30s"))
}

/// Does the same, and rounds up.
pub fn seconds(text: &str) -> Result<u64, String> {
    duration(text).map(|own| own.as_secs() + u64::from(own.subsec_nanos() > 0))
}
