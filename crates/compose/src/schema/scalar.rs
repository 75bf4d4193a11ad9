//! Defines scalars: the accepted YAML types and values, and the type that they are converted to.

use crate::tree::Value;

/// A value that is neither a list nor a mapping.
#[derive(Debug, Clone, Copy)]
pub struct Scalar {
    /// The scalar types that the Compose schema accepts.
    pub kinds: ScalarKinds,
    pub becomes: TargetType,
    /// Whether strings are converted after each merged document, not only once for the whole
    /// project. An invalid string is then an error even if a later document replaces it, and ranges
    /// apply to the converted number.
    pub at_once: bool,
    pub rule: ScalarRule,
}

/// A set of YAML scalar types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScalarKinds(u8);

impl ScalarKinds {
    pub const NULL: ScalarKinds = ScalarKinds(1);
    pub const BOOLEAN: ScalarKinds = ScalarKinds(2);
    /// Whole numbers, including `5.0`.
    pub const INTEGER: ScalarKinds = ScalarKinds(4);
    pub const FRACTION: ScalarKinds = ScalarKinds(8);
    pub const NUMBER: ScalarKinds = ScalarKinds(4 | 8);
    pub const TEXT: ScalarKinds = ScalarKinds(16);

    pub const fn or(self, other: ScalarKinds) -> ScalarKinds {
        ScalarKinds(self.0 | other.0)
    }

    pub const fn has(self, other: ScalarKinds) -> bool {
        self.0 & other.0 != 0
    }
}

/// The type that a scalar is converted to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetType {
    /// No conversion.
    Itself,
    /// A string. Whole numbers become their digits.
    Text,
    Boolean,
    /// A whole number. Fractions are truncated.
    Whole,
    /// A whole number of 0 or more with this number of bits. Larger numbers wrap around, as in
    /// docker compose. Strings are accepted only with [`Scalar::at_once`].
    Unsigned(u32),
    Decimal,
    /// A string such as `1m30s`.
    Duration,
    /// A string with a number of bytes.
    Bytes,
    /// A number of CPUs.
    Cpus,
    /// A string of octal digits.
    FileMode,
    /// A whole number; `all` becomes -1.
    DeviceCount,
    /// A whole number. In a string too, a leading `0` makes it octal.
    Umask,
}

/// An additional restriction of a scalar in the schema.
#[derive(Debug, Clone, Copy)]
pub enum ScalarRule {
    Nothing,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A string that the function accepts, and the description of valid strings for messages.
    Pattern(fn(&str) -> bool, &'static str),
    /// The smallest and the largest valid number.
    Range(i64, i64),
    /// `false`, but not `true`.
    False,
}

impl Scalar {
    /// Returns whether the scalar accepts the type of a value.
    pub fn accepts(&self, value: &Value) -> bool {
        match value {
            Value::Null => self.kinds.has(ScalarKinds::NULL),
            Value::Bool(value) => {
                self.kinds.has(ScalarKinds::BOOLEAN) && !(*value && matches!(self.rule, ScalarRule::False))
            }
            Value::Integer(_) => self.kinds.has(ScalarKinds::INTEGER),
            // The Compose schema accepts `80.0` as a whole number, but docker compose cannot convert
            // it to text.
            Value::Float(_) if self.becomes == TargetType::Text => false,
            Value::Float(number) if number.fract() == 0.0 => self.kinds.has(ScalarKinds::INTEGER),
            Value::Float(_) => self.kinds.has(ScalarKinds::FRACTION),
            Value::Text(_) => self.kinds.has(ScalarKinds::TEXT),
            Value::Timestamp(_) | Value::List(_) | Value::Map(_) | Value::Invalid => false,
        }
    }

    /// Returns the description for messages, such as `a duration such as 1m30s`.
    pub fn words(&self) -> String {
        if let ScalarRule::Choice(words) = self.rule {
            return match words {
                [word] => format!("`{word}`"),
                words => {
                    let words: Vec<String> = words.iter().map(|word| format!("`{word}`")).collect();
                    format!("one of {}", words.join(", "))
                }
            };
        }
        let words = match self.becomes {
            TargetType::Boolean if matches!(self.rule, ScalarRule::False) => "`false`",
            TargetType::Boolean => "`true` or `false`",
            TargetType::Whole if self.kinds.has(ScalarKinds::FRACTION) && !self.kinds.has(ScalarKinds::TEXT) => {
                "a number"
            }
            TargetType::Whole => "a whole number",
            TargetType::Unsigned(_) => "a non-negative whole number",
            TargetType::Decimal | TargetType::Cpus => "a number",
            TargetType::Duration => "a duration such as `1m30s`",
            TargetType::Bytes => "a size such as `64m`",
            TargetType::FileMode => "octal digits such as `0440`",
            TargetType::Umask => "an octal number such as `0022`",
            TargetType::DeviceCount => "`all` or a whole number",
            TargetType::Text => "a string or a whole number",
            TargetType::Itself => match (
                self.kinds.has(ScalarKinds::INTEGER),
                self.kinds.has(ScalarKinds::BOOLEAN),
            ) {
                (false, false) => "a string",
                (true, false) => "a string or a number",
                (false, true) => "a string, `true` or `false`",
                (true, true) => "a string, a number or a boolean",
            },
        };
        words.to_owned()
    }
}
