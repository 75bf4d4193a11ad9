//! Defines the functions that Rancher adds to Go templates: `splitPreserveQuotes`, and those of the
//! Sprig library for texts, whole numbers and lists.
//!
//! Functions that use the clock, the environment or random numbers are missing on purpose: an
//! import always has the same result.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use gotmpl::{Template, TemplateError, Value};

use super::limits::LIMIT;

/// Returns `None` for invalid arguments.
type SprigFunction = fn(&[Value]) -> Option<Value>;

const MANY: usize = usize::MAX;

/// Name, number of arguments, and implementation. The last argument is the value of a pipeline.
#[rustfmt::skip]
const FUNCTIONS: &[(&str, RangeInclusive<usize>, SprigFunction)] = &[
    ("default", 1..=2, |a| Some(a.get(1).filter(|value| value.is_truthy()).unwrap_or(&a[0]).clone())),
    ("empty", 1..=1, |a| flag(!a[0].is_truthy())),
    ("coalesce", 1..=MANY, |a| Some(a.iter().find(|value| value.is_truthy()).cloned().unwrap_or(Value::Nil))),
    ("ternary", 3..=3, |a| Some(a[usize::from(!a[2].is_truthy())].clone())),
    ("toString", 1..=1, |a| text(a[0].to_string())),
    ("lower", 1..=1, |a| text(a[0].as_str()?.to_lowercase())),
    ("upper", 1..=1, |a| text(a[0].as_str()?.to_uppercase())),
    ("trim", 1..=1, |a| text(a[0].as_str()?.trim())),
    ("trimAll", 2..=2, |a| {
        let characters: BTreeSet<char> = a[0].as_str()?.chars().collect();
        text(a[1].as_str()?.trim_matches(|c| characters.contains(&c)))
    }),
    ("trimPrefix", 2..=2, |a| text(a[1].as_str()?.strip_prefix(a[0].as_str()?).or(a[1].as_str())?)),
    ("trimSuffix", 2..=2, |a| text(a[1].as_str()?.strip_suffix(a[0].as_str()?).or(a[1].as_str())?)),
    ("nospace", 1..=1, |a| text(a[0].as_str()?.replace(char::is_whitespace, ""))),
    ("trunc", 2..=2, |a| part(&a[1], 0, number(&a[0]))),
    ("substr", 3..=3, |a| part(&a[2], number(&a[0]), number(&a[1]))),
    ("contains", 2..=2, |a| flag(a[1].as_str()?.contains(a[0].as_str()?))),
    ("hasPrefix", 2..=2, |a| flag(a[1].as_str()?.starts_with(a[0].as_str()?))),
    ("hasSuffix", 2..=2, |a| flag(a[1].as_str()?.ends_with(a[0].as_str()?))),
    ("replace", 3..=3, |a| text(replaced(a[2].as_str()?, a[0].as_str()?, a[1].as_str()?)?)),
    ("quote", 1..=1, |a| text(serde_json::to_string(&a[0].to_string()).ok()?)),
    ("squote", 1..=1, |a| text(format!("'{}'", a[0]))),
    ("cat", 1..=MANY, |a| joined(a, " ")),
    ("indent", 2..=2, |a| text(&on_new_lines(&a[0], &a[1])?[1..])),
    ("nindent", 2..=2, |a| text(on_new_lines(&a[0], &a[1])?)),
    ("b64enc", 1..=1, |a| text(BASE64_STANDARD.encode(a[0].as_str()?))),
    ("b64dec", 1..=1, |a| text(String::from_utf8(BASE64_STANDARD.decode(a[0].as_str()?).ok()?).ok()?)),
    ("atoi", 1..=1, |a| Some(Value::Int(number(&a[0])))),
    ("int", 1..=1, |a| Some(Value::Int(number(&a[0])))),
    ("int64", 1..=1, |a| Some(Value::Int(number(&a[0])))),
    ("add1", 1..=1, |a| number(&a[0]).checked_add(1).map(Value::Int)),
    ("add", 1..=MANY, |a| computed(a, i64::checked_add)),
    ("sub", 2..=2, |a| computed(a, i64::checked_sub)),
    ("mul", 1..=MANY, |a| computed(a, i64::checked_mul)),
    ("div", 2..=2, |a| computed(a, i64::checked_div)),
    ("mod", 2..=2, |a| computed(a, i64::checked_rem)),
    ("max", 1..=MANY, |a| a.iter().map(number).max().map(Value::Int)),
    ("min", 1..=MANY, |a| a.iter().map(number).min().map(Value::Int)),
    ("until", 1..=1, |a| steps(0, number(&a[0]), number(&a[0]).signum())),
    ("untilStep", 3..=3, |a| steps(number(&a[0]), number(&a[1]), number(&a[2]))),
    ("list", 0..=MANY, |a| Some(Value::List(a.into()))),
    ("tuple", 0..=MANY, |a| Some(Value::List(a.into()))),
    ("first", 1..=1, |a| Some(items(&a[0]).first().cloned().unwrap_or(Value::Nil))),
    ("last", 1..=1, |a| Some(items(&a[0]).last().cloned().unwrap_or(Value::Nil))),
    ("has", 2..=2, |a| flag(items(&a[1]).contains(&a[0]))),
    ("join", 2..=2, |a| joined(items(&a[1]), a[0].as_str()?)),
    ("splitList", 2..=2, |a| texts(a[1].as_str()?.split(a[0].as_str()?))),
    ("split", 2..=2, |a| {
        let parts = a[1].as_str()?.split(a[0].as_str()?).enumerate();
        let parts = parts.map(|(index, part)| (format!("_{index}").into(), Value::String(part.into())));
        Some(Value::Map(Arc::new(parts.collect())))
    }),
    ("splitPreserveQuotes", 1..=1, |a| texts(words(a[0].as_str()?))),
];

/// Adds all functions to a template.
pub(crate) fn add(template: Template) -> Template {
    FUNCTIONS.iter().fold(template, |template, (name, count, function)| {
        template.func(name, move |arguments| {
            let result = count.contains(&arguments.len()).then(|| function(arguments));
            result
                .flatten()
                .ok_or_else(|| TemplateError::Exec(format!("invalid arguments of `{name}`")))
        })
    })
}

fn flag(value: bool) -> Option<Value> {
    Some(Value::Bool(value))
}

fn text(text: impl AsRef<str>) -> Option<Value> {
    Some(Value::String(text.as_ref().into()))
}

fn texts<'t>(parts: impl Iterator<Item = &'t str>) -> Option<Value> {
    parts.map(text).collect::<Option<_>>().map(Value::List)
}

/// Returns a value as a number. As in Sprig, any other text is 0.
fn number(value: &Value) -> i64 {
    value.as_int().or_else(|| value.as_str()?.parse().ok()).unwrap_or(0)
}

fn items(value: &Value) -> &[Value] {
    match value {
        Value::List(items) => items,
        single => std::slice::from_ref(single),
    }
}

/// Returns `None` instead of allocating a text that is too large.
fn replaced(whole: &str, old: &str, new: &str) -> Option<String> {
    (whole.matches(old).count().checked_mul(new.len())? <= LIMIT).then(|| whole.replace(old, new))
}

fn joined(values: &[Value], separator: &str) -> Option<Value> {
    if values.len().checked_mul(separator.len())? > LIMIT {
        return None;
    }
    text(values.iter().map(Value::to_string).collect::<Vec<_>>().join(separator))
}

/// Returns the bytes from `start` to `end`. A negative position means no limit on that side.
fn part(value: &Value, start: i64, end: i64) -> Option<Value> {
    let whole = value.as_str()?;
    let end = usize::try_from(end).unwrap_or(usize::MAX).min(whole.len());
    text(whole.get(usize::try_from(start).unwrap_or(0)..end)?)
}

/// Returns a text with a line break and an indentation before each line.
fn on_new_lines(width: &Value, value: &Value) -> Option<String> {
    let start = format!("\n{}", " ".repeat(u8::try_from(number(width)).ok()?.into()));
    Some(format!("{start}{}", replaced(value.as_str()?, "\n", &start)?))
}

fn computed(values: &[Value], operation: fn(i64, i64) -> Option<i64>) -> Option<Value> {
    let (first, rest) = values.split_first()?;
    rest.iter()
        .map(number)
        .try_fold(number(first), operation)
        .map(Value::Int)
}

/// Returns the numbers from `start` to before `end`.
fn steps(start: i64, end: i64, step: i64) -> Option<Value> {
    let all = std::iter::successors(Some(start), |number| number.checked_add(step));
    let all = all.take_while(|number| step != 0 && end.cmp(number) == step.cmp(&0));
    (start.abs_diff(end) <= u16::MAX.into()).then(|| Value::List(all.map(Value::Int).collect()))
}

/// Splits a text at white space outside of quotes. The quotes stay.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut quote = None;
    let separates = move |character: char| {
        match quote {
            Some(open) if open == character => quote = None,
            None if matches!(character, '"' | '\'') => quote = Some(character),
            _ => {}
        }
        quote.is_none() && character.is_whitespace()
    };
    text.split(separates).filter(|word| !word.is_empty())
}
