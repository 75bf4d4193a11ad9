//! Determines the types of plain scalars as Python's YAML library does.

use super::scalar;
use crate::tree::Value;

/// Dates and numbers to the base 60 stay text.
pub fn plain(text: &str) -> Value {
    let has = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
    match (text, scalar::plain(text)) {
        ("yes" | "Yes" | "YES" | "on" | "On" | "ON", _) => Value::Bool(true),
        ("no" | "No" | "NO" | "off" | "Off" | "OFF", _) => Value::Bool(false),
        (_, Value::Float(number)) if has(&["."]) && (!has(&["e", "E"]) || has(&["e+", "e-", "E+", "E-"])) => {
            Value::Float(number)
        }
        (_, Value::Integer(number)) if !has(&["o", "O", "X"]) && !text.starts_with("0B") => Value::Integer(number),
        (_, value @ (Value::Null | Value::Bool(_))) => value,
        _ => Value::Text(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn scalars_have_the_types_that_python_gives_them() {
        let read = crate::parse::plain_1_1(
            "file",
            "a: 1\na: [no, 'no', On, y, 12e3, 1.5e+3, 1.50, 0644, 089, 0o7, 0x1F]",
        );
        let expected = serde_json::json!([false, "no", true, "y", "12e3", 1500.0, 1.5, 420, "089", "0o7", 31]);
        assert_eq!(read.unwrap()["a"], expected);
    }
}
