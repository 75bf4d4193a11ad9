//! Converts scalars to the types in the schema. For example, `"3"` becomes 3, `90s` becomes `1m30s`,
//! and `64m` becomes 67108864.

use super::attribute::Syntax;
use super::scalar::{Scalar, TargetType};
use crate::findings::Findings;
use crate::tree::{Node, Value};
use crate::units;

/// Returns a converted copy of the value of one of Hoist's own keys. `name` is the key.
///
/// The tree keeps the values below `x-` keys as written, for the output of `hoist config`.
pub fn converted_copy(node: &Node, syntax: &'static Syntax, name: &str, findings: &mut Findings) -> Node {
    let mut copy = node.clone();
    each(&mut copy, syntax, &format!("`{name}`"), findings);
    copy
}

fn each(node: &mut Node, syntax: &'static Syntax, name: &str, findings: &mut Findings) {
    let Some(syntax) = syntax.alternative(&node.value) else {
        return;
    };
    match (&mut node.value, syntax) {
        (Value::List(list), Syntax::List(item) | Syntax::Set(item)) => {
            for node in list {
                each(node, item, &format!("an entry of {name}"), findings);
            }
        }
        (Value::Map(mapping), Syntax::Map(_, value)) => {
            for (key, entry) in mapping.iter_mut() {
                each(&mut entry.value, value, &format!("`{key}`"), findings);
            }
        }
        (Value::Map(mapping), Syntax::Object(object)) => {
            for (name, entry) in mapping.iter_mut() {
                if let Some(key) = object.key(name) {
                    each(&mut entry.value, &key.syntax, &format!("`{name}`"), findings);
                }
            }
        }
        (_, Syntax::Scalar(converted)) => scalar(node, converted, name, findings),
        _ => {}
    }
}

/// Converts a scalar to its type, or reports why this is not possible.
pub fn scalar(node: &mut Node, scalar: &Scalar, name: &str, findings: &mut Findings) {
    if node.is_invalid() || node.is_null() {
        return;
    }
    let converted = match scalar.becomes {
        TargetType::Itself => return,
        TargetType::Text => text(&node.value),
        TargetType::Boolean => boolean(node, name, findings),
        TargetType::Whole => whole(&node.value).map(Value::Integer),
        TargetType::Unsigned(_) if !scalar.at_once && node.as_text().is_some() => {
            findings.error(format!("{name} must be a number without quotes"), &node.place);
            node.value = Value::Invalid;
            return;
        }
        TargetType::Unsigned(bits) => unsigned(&node.value, bits),
        TargetType::Decimal => decimal(&node.value).map(Value::Float),
        TargetType::Cpus => decimal(&node.value).filter(|cpus| cpus.is_finite()).map(Value::Float),
        TargetType::Duration => duration(&node.value),
        TargetType::Bytes => bytes(&node.value),
        TargetType::FileMode => file_mode(&node.value),
        TargetType::Umask => umask(&node.value),
        TargetType::DeviceCount => device_count(&node.value),
    };
    match converted {
        Some(value) => node.value = value,
        None => mismatch(node, name, &scalar.words(), findings),
    }
}

/// Reports a value of the wrong type and marks it as invalid.
pub fn mismatch(node: &mut Node, name: &str, expected: &str, findings: &mut Findings) {
    let found = match node.scalar_text() {
        Some(text) if !text.is_empty() => format!("`{text}`"),
        Some(_) => "empty".to_owned(),
        None => node.kind().to_owned(),
    };
    findings.error(format!("{name} must be {expected}, not {found}"), &node.place);
    node.value = Value::Invalid;
}

fn text(value: &Value) -> Option<Value> {
    match value {
        Value::Integer(number) => Some(Value::Text(number.to_string())),
        Value::Text(_) => Some(value.clone()),
        _ => None,
    }
}

/// Converts `true` and `false`. As in docker compose, accepts the words of YAML 1.1 with a warning.
fn boolean(node: &Node, name: &str, findings: &mut Findings) -> Option<Value> {
    let text = match &node.value {
        Value::Bool(value) => return Some(Value::Bool(*value)),
        Value::Text(text) => text,
        _ => return None,
    };
    let value = match text.to_lowercase().as_str() {
        "true" => return Some(Value::Bool(true)),
        "false" => return Some(Value::Bool(false)),
        "y" | "yes" | "on" => true,
        "n" | "no" | "off" => false,
        _ => return None,
    };
    let message = format!("`{text}` is not a boolean in YAML 1.2: set {name} to `{value}`");
    findings.warning(message, &node.place);
    Some(Value::Bool(value))
}

/// Returns a whole number of 64 bits from a number or from decimal digits, as Go does.
fn whole(value: &Value) -> Option<i128> {
    let number = match value {
        Value::Integer(number) => *number,
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast truncates the fraction, as docker compose does"
        )]
        Value::Float(number) => *number as i128,
        Value::Text(text) => i128::from(text.parse::<i64>().ok()?),
        _ => return None,
    };
    i64::try_from(number).ok().map(i128::from)
}

/// Converts an unsigned number. As in docker compose, numbers that exceed `bits` wrap around.
fn unsigned(value: &Value, bits: u32) -> Option<Value> {
    let number = whole(value).filter(|number| *number >= 0)?;
    Some(Value::Integer(number % (1_i128 << bits)))
}

fn decimal(value: &Value) -> Option<f64> {
    match value {
        #[expect(clippy::cast_precision_loss, reason = "the type has single precision")]
        Value::Integer(number) => Some(*number as f64),
        Value::Float(number) => Some(*number),
        Value::Text(text) => units::parse_float(text).filter(|number| number.is_finite()),
        _ => None,
    }
}

fn duration(value: &Value) -> Option<Value> {
    let Value::Text(text) = value else { return None };
    Some(Value::Text(units::nanoseconds_text(units::parse_nanoseconds(text)?)))
}

/// Converts a size to the digits of a number of bytes. As in docker compose, a number with a
/// fraction counts as 0.
fn bytes(value: &Value) -> Option<Value> {
    let bytes = match value {
        Value::Integer(bytes) => i64::try_from(*bytes).ok()?,
        Value::Float(_) => 0,
        Value::Text(text) => text.parse().ok().or_else(|| units::parse_bytes(text))?,
        _ => return None,
    };
    Some(Value::Text(bytes.to_string()))
}

fn file_mode(value: &Value) -> Option<Value> {
    let mode = match value {
        Value::Integer(mode) => i64::try_from(*mode).ok()?,
        Value::Text(text) => i64::from_str_radix(text, 8).ok()?,
        _ => return None,
    };
    (mode >= 0).then(|| Value::Text(format!("0{mode:o}")))
}

fn umask(value: &Value) -> Option<Value> {
    let number = match value {
        Value::Text(text) => whole(&crate::parse::scalar::resolve(None, text).ok()?),
        other => whole(other),
    };
    number.map(Value::Integer)
}

fn device_count(value: &Value) -> Option<Value> {
    match value {
        Value::Text(text) if text.eq_ignore_ascii_case("all") => Some(Value::Integer(-1)),
        Value::Float(_) => None,
        other => whole(other).map(Value::Integer),
    }
}
