//! Formats values as in a Compose file: `1m30s` instead of 90000000000.

use std::time::Duration;

use serde_json::Value;

use hoist_base::difference::one_line;
use hoist_compose::units::duration_text;

/// The unit of a field in the Engine API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldUnit {
    None,
    Nanoseconds,
    Seconds,
    Bytes,
    /// 10⁻⁹ processors.
    NanoCpus,
    /// Permissions of a file.
    Mode,
    /// The digest of a content, which is not shown.
    Digest,
}

impl FieldUnit {
    /// Returns a value as text on one line.
    pub(super) fn text(self, value: &Value) -> String {
        let number = value.as_u64();
        let text = match (self, number) {
            (FieldUnit::Nanoseconds, Some(number)) => duration_text(Duration::from_nanos(number)),
            (FieldUnit::Seconds, Some(number)) => duration_text(Duration::from_secs(number)),
            (FieldUnit::Bytes, Some(number)) => bytes(number),
            (FieldUnit::NanoCpus, Some(number)) => (number as f64 / 1e9).to_string(),
            (FieldUnit::Mode, Some(number)) => format!("0{number:o}"),
            _ => plain(value),
        };
        one_line(&text)
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => "(not set)".to_owned(),
        Value::String(text) if text.is_empty() => "\"\"".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(items) => format!("[{}]", items.iter().map(plain).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| format!("{key}: {}", plain(value)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

/// Returns a size in the largest unit that needs no fraction: `64m`.
fn bytes(number: u64) -> String {
    let units = [(30, "g"), (20, "m"), (10, "k")];
    let fits = units
        .into_iter()
        .find(|(bits, _)| number > 0 && number.is_multiple_of(1 << bits));
    fits.map_or_else(
        || number.to_string(),
        |(bits, unit)| format!("{}{unit}", number >> bits),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_base::difference::LONGEST;
    use serde_json::json;

    #[test]
    fn values_are_shown_as_in_a_compose_file() {
        for (unit, value, text) in [
            (FieldUnit::Nanoseconds, json!(90_000_000_000_u64), "1m30s"),
            (FieldUnit::Seconds, json!(10), "10s"),
            (FieldUnit::Bytes, json!(67_108_864), "64m"),
            (FieldUnit::Bytes, json!(1000), "1000"),
            (FieldUnit::NanoCpus, json!(500_000_000), "0.5"),
            (FieldUnit::Mode, json!(0o440), "0440"),
            (FieldUnit::None, json!("a\u{1b}[2J\nb"), "a\\u001b[2J\\nb"),
            (FieldUnit::None, json!(["a", 1, {"b": true}]), "[a, 1, {b: true}]"),
            (FieldUnit::None, json!(""), "\"\""),
        ] {
            assert_eq!(unit.text(&value), text);
        }
        assert_eq!(FieldUnit::None.text(&json!("a".repeat(99))).chars().count(), LONGEST);
    }
}
