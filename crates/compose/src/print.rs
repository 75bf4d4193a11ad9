//! Prints data as YAML and JSON.
//!
//! The default output is byte for byte that of `docker compose config`, so it follows the quoting
//! rules of Go's encoders. Two other variants of YAML are meant for programs.

mod json;
mod scalar;

pub(crate) use json::as_json;

use serde_json::Value;

/// The variants of YAML output. They differ in how strings are quoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum YamlVariant {
    /// Exactly the output of docker compose, even where that is invalid YAML.
    DockerCompose,
    /// For Hoist itself. Quotes merge keys and marks leading tabs, which docker compose prints in a
    /// form that neither tool can load.
    Hoist,
    /// For programs that read YAML 1.1. For them, a plain `=` or `2031-13-45` is not a string.
    All,
}

/// Prints data as YAML, exactly as docker compose does.
pub fn as_yaml(value: &Value) -> String {
    print(value, YamlVariant::DockerCompose)
}

/// Prints data as YAML that Hoist can load without changes.
pub fn as_loadable_yaml(value: &Value) -> String {
    print(value, YamlVariant::Hoist)
}

/// Prints data as YAML with the same values in YAML 1.1 and 1.2. Blank lines may follow any value.
pub fn as_portable_yaml(value: &Value) -> String {
    print(value, YamlVariant::All)
}

/// Returns a scalar that has no JSON type, such as a timestamp or infinity. It is printed without
/// quotes, while a string with the same text gets quotes.
pub(crate) fn bare(text: &str) -> Value {
    Value::String(format!("{BARE}{text}"))
}

/// The mark of such a scalar. A string from a YAML file can begin with it only by an escape
/// sequence.
const BARE: char = '\0';

const STEP: usize = 2;

/// The maximum length in bytes of a key on the same line as its value. YAML readers search for the
/// colon only in the next 1,024 characters.
const SIMPLE_KEY: usize = 128;

fn print(value: &Value, variant: YamlVariant) -> String {
    let mut printer = Printer {
        variant,
        output: String::new(),
    };
    printer.value(value, 0);
    printer.output
}

struct Printer {
    variant: YamlVariant,
    output: String,
}

impl Printer {
    /// Prints a value and a line break at the end of the output.
    fn value(&mut self, value: &Value, indent: usize) {
        match value {
            Value::Object(entries) if !entries.is_empty() => self.mapping(entries, indent),
            Value::Array(items) if !items.is_empty() => self.list(items, indent),
            other => {
                let text = self.inline(other, indent);
                self.output.push_str(&text);
                self.output.push('\n');
            }
        }
    }

    fn mapping(&mut self, entries: &serde_json::Map<String, Value>, indent: usize) {
        for (key, value) in entries {
            self.pad(indent);
            if key.len() > SIMPLE_KEY {
                self.output.push_str("? ");
                let key = scalar::key(key, self.variant);
                self.output.push_str(&key);
                self.output.push('\n');
                self.pad(indent);
                self.output.push_str(": ");
            } else {
                self.output.push_str(&scalar::key(key, self.variant));
                self.output.push(':');
                self.output.push(if is_block(value) { '\n' } else { ' ' });
            }
            self.value(value, indent + STEP);
        }
    }

    fn list(&mut self, items: &[Value], indent: usize) {
        for value in items {
            self.pad(indent);
            self.output.push_str("- ");
            self.value(value, indent + STEP);
        }
    }

    /// Indents a new line. Does nothing after the dash of a list item.
    fn pad(&mut self, indent: usize) {
        if self.output.is_empty() || self.output.ends_with('\n') {
            self.output.extend(std::iter::repeat_n(' ', indent));
        }
    }

    fn inline(&self, value: &Value, indent: usize) -> String {
        match value {
            Value::Null => "null".to_owned(),
            Value::Bool(value) => value.to_string(),
            Value::Number(number) => scalar::number(number),
            Value::String(text) => {
                let bare = text.strip_prefix(BARE).filter(|_| self.variant != YamlVariant::All);
                match bare.filter(|text| scalar::may_be_bare(text)) {
                    Some(bare) => bare.to_owned(),
                    None => scalar::text(text, indent, self.variant),
                }
            }
            Value::Array(_) => "[]".to_owned(),
            Value::Object(_) => "{}".to_owned(),
        }
    }
}

/// Returns whether a value is printed on lines of its own.
fn is_block(value: &Value) -> bool {
    match value {
        Value::Object(entries) => !entries.is_empty(),
        Value::Array(items) => !items.is_empty(),
        _ => false,
    }
}
