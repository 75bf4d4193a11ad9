//! Defines the syntaxes that several attributes share, and matches values against a syntax.

use super::attribute::{KeyPattern, Syntax};
use super::scalar::{Scalar, ScalarKinds, ScalarRule, TargetType};
use crate::names;
use crate::tree::Value;

const fn scalar(kinds: ScalarKinds, becomes: TargetType) -> Syntax {
    Syntax::Scalar(Scalar {
        kinds,
        becomes,
        at_once: false,
        rule: ScalarRule::Nothing,
    })
}

impl Syntax {
    /// Returns the syntax with [`Scalar::at_once`] set.
    pub const fn at_once(self) -> Syntax {
        match self {
            Syntax::Scalar(mut scalar) => {
                scalar.at_once = true;
                Syntax::Scalar(scalar)
            }
            _ => panic!("only scalars are cast"),
        }
    }

    const fn rule(self, rule: ScalarRule) -> Syntax {
        match self {
            Syntax::Scalar(mut scalar) => {
                scalar.rule = rule;
                Syntax::Scalar(scalar)
            }
            _ => panic!("only scalars have rules"),
        }
    }

    pub const fn range(self, least: i64, most: i64) -> Syntax {
        self.rule(ScalarRule::Range(least, most))
    }
}

/// Returns the syntax of a string that is one of these words.
pub const fn choice(words: &'static [&'static str]) -> Syntax {
    TEXT.rule(ScalarRule::Choice(words))
}

/// Returns the syntax of a string that a function accepts.
pub const fn pattern(fits: fn(&str) -> bool, words: &'static str) -> Syntax {
    TEXT.rule(ScalarRule::Pattern(fits, words))
}

pub const TEXT: Syntax = scalar(ScalarKinds::TEXT, TargetType::Itself);
/// `true` or `false`, also in quotes.
pub const BOOLEAN: Syntax = scalar(ScalarKinds::BOOLEAN.or(ScalarKinds::TEXT), TargetType::Boolean);
pub const STRICT_BOOLEAN: Syntax = scalar(ScalarKinds::BOOLEAN, TargetType::Boolean);
/// `false`. `true` is invalid, because it does not name a resource.
pub const FALSE: Syntax = STRICT_BOOLEAN.rule(ScalarRule::False);
/// A whole number, also in quotes.
pub const INTEGER: Syntax = scalar(ScalarKinds::INTEGER.or(ScalarKinds::TEXT), TargetType::Whole);
pub const STRICT_INTEGER: Syntax = scalar(ScalarKinds::INTEGER, TargetType::Whole);
/// A number whose fraction is truncated, or a whole number in quotes.
pub const WHOLE: Syntax = scalar(ScalarKinds::NUMBER.or(ScalarKinds::TEXT), TargetType::Whole);
pub const STRICT_WHOLE: Syntax = scalar(ScalarKinds::NUMBER, TargetType::Whole);
pub const DECIMAL: Syntax = scalar(ScalarKinds::NUMBER.or(ScalarKinds::TEXT), TargetType::Decimal);
/// A duration such as `1m30s`.
pub const DURATION: Syntax = scalar(ScalarKinds::TEXT, TargetType::Duration);
/// A size such as `64m`, or a number of bytes.
pub const BYTES: Syntax = scalar(ScalarKinds::NUMBER.or(ScalarKinds::TEXT), TargetType::Bytes);
/// As [`BYTES`], without fractions.
pub const WHOLE_BYTES: Syntax = scalar(ScalarKinds::INTEGER.or(ScalarKinds::TEXT), TargetType::Bytes);
/// As [`BYTES`], as a string only.
pub const TEXT_BYTES: Syntax = scalar(ScalarKinds::TEXT, TargetType::Bytes);
/// A number of CPUs such as `0.5`, also in quotes.
pub const CPUS: Syntax = scalar(ScalarKinds::NUMBER.or(ScalarKinds::TEXT), TargetType::Cpus);
pub const FILE_MODE: Syntax = scalar(ScalarKinds::NUMBER.or(ScalarKinds::TEXT), TargetType::FileMode);
pub const UMASK: Syntax = scalar(ScalarKinds::INTEGER.or(ScalarKinds::TEXT), TargetType::Umask);
pub const DEVICE_COUNT: Syntax = scalar(ScalarKinds::INTEGER.or(ScalarKinds::TEXT), TargetType::DeviceCount);
/// A string. A whole number becomes its digits.
pub const TEXT_OR_INTEGER: Syntax = scalar(ScalarKinds::INTEGER.or(ScalarKinds::TEXT), TargetType::Text);
pub const TEXT_OR_NUMBER: Syntax = scalar(ScalarKinds::NUMBER.or(ScalarKinds::TEXT), TargetType::Itself);
pub const TEXT_OR_BOOLEAN: Syntax = scalar(ScalarKinds::BOOLEAN.or(ScalarKinds::TEXT), TargetType::Itself);
pub const TEXT_NUMBER_OR_NULL: Syntax = scalar(
    ScalarKinds::NUMBER.or(ScalarKinds::TEXT).or(ScalarKinds::NULL),
    TargetType::Itself,
);
pub const TEXT_NUMBER_OR_BOOLEAN: Syntax = scalar(
    ScalarKinds::NUMBER.or(ScalarKinds::TEXT).or(ScalarKinds::BOOLEAN),
    TargetType::Itself,
);
/// Any scalar including null, such as the values of `environment`.
pub const SCALAR: Syntax = scalar(
    ScalarKinds::NUMBER
        .or(ScalarKinds::TEXT)
        .or(ScalarKinds::BOOLEAN)
        .or(ScalarKinds::NULL),
    TargetType::Itself,
);

/// Returns the syntax of an unsigned number with this number of bits. Strings are accepted only
/// with [`Scalar::at_once`].
pub const fn unsigned(kinds: ScalarKinds, bits: u32) -> Syntax {
    scalar(kinds, TargetType::Unsigned(bits))
}

pub const INTEGER_OR_TEXT: ScalarKinds = ScalarKinds::INTEGER.or(ScalarKinds::TEXT);
pub const NUMBER_OR_TEXT: ScalarKinds = ScalarKinds::NUMBER.or(ScalarKinds::TEXT);

pub const TEXTS: Syntax = Syntax::List(&TEXT);
/// A list of strings without duplicates.
pub const DISTINCT_TEXTS: Syntax = Syntax::Set(&TEXT);
pub const TEXT_OR_LIST: Syntax = Syntax::Either(&[TEXT, TEXTS]);
pub const TEXT_OR_DISTINCT: Syntax = Syntax::Either(&[TEXT, DISTINCT_TEXTS]);
/// A mapping, or a list of `KEY=value`. The last one of duplicate keys is used.
pub const LIST_OR_MAP: Syntax = Syntax::Either(&[Syntax::Map(&NOT_EMPTY, &SCALAR), TEXTS]);
/// A mapping, or a list of `KEY=value` without duplicate entries.
pub const DISTINCT_OR_MAP: Syntax = Syntax::Either(&[Syntax::Map(&NOT_EMPTY, &SCALAR), DISTINCT_TEXTS]);
pub const DRIVER_OPTIONS: Syntax = Syntax::Map(&ANY_BUT_EMPTY, &TEXT_OR_NUMBER);

/// Keys with at least one character.
pub const NOT_EMPTY: KeyPattern = KeyPattern {
    fits: is_not_empty,
    words: "at least one character",
    strict: true,
};
pub const ANY_BUT_EMPTY: KeyPattern = KeyPattern {
    strict: false,
    ..NOT_EMPTY
};
/// Names of services and resources.
pub const PLAIN: KeyPattern = KeyPattern {
    fits: names::is_resource_name,
    words: "letters, digits, `.`, `_` and `-`",
    strict: true,
};
pub const PLAIN_OR_ANY: KeyPattern = KeyPattern { strict: false, ..PLAIN };
pub const SMALL_LETTERS_OR_ANY: KeyPattern = KeyPattern {
    fits: is_small_letters,
    words: "lower-case letters",
    strict: false,
};

fn is_not_empty(name: &str) -> bool {
    !name.is_empty()
}

fn is_small_letters(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|c| c.is_ascii_lowercase())
}

impl Syntax {
    /// Returns whether the syntax accepts the type of a value.
    pub fn accepts(&self, value: &Value) -> bool {
        match self {
            Syntax::Any => true,
            Syntax::Scalar(scalar) => scalar.accepts(value),
            Syntax::List(_) | Syntax::Set(_) => matches!(value, Value::List(_)),
            Syntax::Map(..) | Syntax::Object(_) => matches!(value, Value::Map(_)),
            Syntax::Either(choices) => choices.iter().any(|syntax| syntax.accepts(value)),
            Syntax::Optional(syntax) => matches!(value, Value::Null) || syntax.accepts(value),
        }
    }

    /// Returns the alternative that accepts the type of a value. Returns `None` if there are
    /// alternatives, but none accepts it.
    pub fn alternative(&'static self, value: &Value) -> Option<&'static Syntax> {
        match self {
            Syntax::Either(choices) => choices.iter().find(|syntax| syntax.accepts(value))?.alternative(value),
            Syntax::Optional(syntax) => syntax.alternative(value),
            syntax => Some(syntax),
        }
    }

    /// Returns the description for messages, such as `a string or a list`.
    pub fn words(&self) -> String {
        match self {
            Syntax::Any => "a value".to_owned(),
            Syntax::Scalar(scalar) => scalar.words(),
            Syntax::List(_) | Syntax::Set(_) => "a list".to_owned(),
            Syntax::Map(..) | Syntax::Object(_) => "a mapping".to_owned(),
            Syntax::Either(_) => {
                let mut words: Vec<String> = Vec::new();
                self.alternatives(&mut words);
                match words.split_last() {
                    Some((last, [])) => last.clone(),
                    Some((last, others)) => format!("{} or {last}", others.join(", ")),
                    None => String::new(),
                }
            }
            Syntax::Optional(syntax) => syntax.words(),
        }
    }

    fn alternatives(&self, words: &mut Vec<String>) {
        match self {
            Syntax::Either(choices) => choices.iter().for_each(|syntax| syntax.alternatives(words)),
            // List the types of a scalar as separate alternatives.
            Syntax::Scalar(scalar)
                if matches!(scalar.becomes, TargetType::Itself | TargetType::Text)
                    && !matches!(scalar.rule, ScalarRule::Choice(_)) =>
            {
                for word in scalar.words().replace(" or ", ", ").split(", ") {
                    if !words.iter().any(|there| there == word) {
                        words.push(word.to_owned());
                    }
                }
            }
            syntax => {
                let word = syntax.words();
                if !words.contains(&word) {
                    words.push(word);
                }
            }
        }
    }
}
