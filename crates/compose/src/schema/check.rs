//! Checks the keys, types and values of a tree against the schema.

use super::attribute::{AdditionalKeys, KeyPattern, Object, Syntax};
use super::resources::ROOT;
use super::scalar::{Scalar, ScalarRule};
use super::{advice, convert, misspelled, whole};
use crate::findings::Findings;
use crate::nearest;
use crate::tree::{Mapping, Node, Tag, Value};

/// Checks the documents merged so far against the schema.
///
/// `cast` is set if the files were interpolated. Strings in place of numbers and booleans are then
/// converted before the check, as in docker compose.
pub fn check(node: &mut Node, cast: bool, findings: &mut Findings) {
    let mut checker = Checker {
        cast,
        findings,
        above: Vec::new(),
    };
    checker.check(node, &Syntax::Object(&ROOT), "the file");
}

struct Checker<'a> {
    cast: bool,
    findings: &'a mut Findings,
    /// The objects that contain the current value, each with the key that leads to it.
    above: Vec<(&'static Object, &'static str)>,
}

impl Checker<'_> {
    /// Checks a value. `name` is its name in messages.
    fn check(&mut self, node: &mut Node, syntax: &'static Syntax, name: &str) {
        if node.is_invalid() || node.tag == Some(Tag::Reset) {
            return;
        }
        if !syntax.accepts(&node.value) {
            let found = match node.value {
                // The type name does not explain the error, so show the number.
                Value::Float(number) => format!("`{number}`"),
                _ => node.kind().to_owned(),
            };
            let message = format!("{name} must be {}, not {found}", syntax.words());
            let hint = advice::mismatch(node, syntax, name, &self.above);
            self.findings.error_optional_hint(message, &node.place, hint);
            node.value = Value::Invalid;
            return;
        }
        let Some(syntax) = syntax.alternative(&node.value) else {
            return;
        };
        match (&mut node.value, syntax) {
            (Value::List(list), Syntax::List(item) | Syntax::Set(item)) => {
                if matches!(syntax, Syntax::Set(_)) {
                    whole::distinct(list, name, self.findings);
                }
                for node in list {
                    self.check(node, item, &format!("an entry of {name}"));
                }
            }
            (Value::Map(mapping), Syntax::Map(names, value)) => self.map(mapping, names, value, name),
            (Value::Map(mapping), Syntax::Object(object)) => self.object(mapping, object, name),
            (_, Syntax::Scalar(scalar)) => self.scalar(node, scalar, name),
            _ => {}
        }
    }

    fn scalar(&mut self, node: &mut Node, scalar: &'static Scalar, name: &str) {
        if self.cast && scalar.at_once && matches!(node.value, Value::Text(_)) {
            convert::scalar(node, scalar, name, self.findings);
            if node.is_invalid() {
                return;
            }
        }
        self.rule(node, scalar, name);
    }

    fn rule(&mut self, node: &mut Node, scalar: &'static Scalar, name: &str) {
        match (scalar.rule, &node.value) {
            (ScalarRule::Choice(words), Value::Text(text)) if !words.contains(&text.as_str()) => {
                let message = format!("{name} cannot be `{text}`");
                let hint = nearest::hint(text, words.iter().copied());
                self.findings.error_optional_hint(message, &node.place, hint);
            }
            (ScalarRule::Pattern(fits, words), Value::Text(text)) if !fits(text) => {
                let message = if text.is_empty() {
                    format!("{name} must not be empty")
                } else {
                    format!("{name} cannot be `{text}`: it must be {words}")
                };
                self.findings.error(message, &node.place);
            }
            (ScalarRule::Range(least, most), Value::Integer(_) | Value::Float(_)) => {
                let message = match number(&node.value) {
                    Some(number) if (i128::from(least)..=i128::from(most)).contains(&number) => return,
                    Some(number) if most == i64::MAX => format!("{name} must be {least} or more, not {number}"),
                    Some(number) => format!("{name} must be from {least} to {most}, not {number}"),
                    None => format!(
                        "{name} must be a whole number, not `{}`",
                        node.scalar_text().unwrap_or_default()
                    ),
                };
                self.findings.error(message, &node.place);
            }
            _ => return,
        }
        node.value = Value::Invalid;
    }

    fn map(&mut self, mapping: &mut Mapping, names: &KeyPattern, value: &'static Syntax, name: &str) {
        for (key, entry) in mapping.iter_mut() {
            if (names.fits)(key) {
                if !matches!(value, Syntax::Any) {
                    self.check(&mut entry.value, value, &format!("`{key}`"));
                }
            } else if names.strict {
                let message = match key.as_str() {
                    "" => format!("a name in {name} must not be empty"),
                    key => format!("invalid name `{key}` in {name}: use {}", names.words),
                };
                self.findings.error(message, &entry.key);
                entry.value.value = Value::Invalid;
            }
        }
    }

    fn object(&mut self, mapping: &mut Mapping, object: &'static Object, own_name: &str) {
        for (name, entry) in mapping.iter_mut() {
            let Some(key) = object.key(name) else {
                let passes = match object.others {
                    AdditionalKeys::None => false,
                    AdditionalKeys::Extensions | AdditionalKeys::HiddenExtensions => name.starts_with("x-"),
                    AdditionalKeys::Ignored => true,
                };
                if !passes {
                    let hint = advice::unknown(name, entry, object, own_name, &self.above);
                    let message = format!("unknown key `{name}`");
                    self.findings.error_optional_hint(message, &entry.key, hint);
                    entry.value.value = Value::Invalid;
                } else if let Some(found) = misspelled::warning(name, entry, object) {
                    self.findings.push(found);
                }
                continue;
            };
            self.above.push((object, key.name));
            self.check(&mut entry.value, &key.syntax, &format!("`{name}`"));
            self.above.pop();
        }
    }
}

/// Returns a number if it has no fraction.
fn number(value: &Value) -> Option<i128> {
    match value {
        Value::Integer(number) => Some(*number),
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the number is whole, and the cast saturates"
        )]
        Value::Float(number) if number.fract() == 0.0 => Some(*number as i128),
        _ => None,
    }
}
