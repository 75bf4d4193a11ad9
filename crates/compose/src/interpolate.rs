//! Interpolates the string values of a file: `$NAME` and `${NAME…}`.
//!
//! All eight expressions of the Compose Specification (*interpolation*) and `$$` are supported. The
//! variables come from the load request, not from the process environment.
//!
//! An expression ends where docker compose ends it. After `${NAME` and an operator, the parser
//! searches for the last `}` of the line. The first balanced part up to there is the expression,
//! and the rest is text. An unused default is not evaluated.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::findings::Findings;
use super::source::{Diagnostic, Place};
use super::tree::{Node, Value};
use super::unset::UnsetUse;

/// The maximum nesting depth of expressions.
pub(crate) const DEPTH: usize = 200;

/// The limit in bytes for how much interpolation may lengthen a text, and all texts of a set of
/// files together. Without a limit, variables that refer to each other grow exponentially.
const GROWTH: usize = 32 << 20;

/// The variables, the names that are already reported as unset, and the length that interpolation
/// has added so far.
pub(crate) struct Interpolator<'a> {
    values: &'a BTreeMap<String, String>,
    missed: BTreeSet<String>,
    grown: usize,
}

impl<'a> Interpolator<'a> {
    pub fn new(values: &'a BTreeMap<String, String>) -> Self {
        Interpolator {
            values,
            missed: BTreeSet::new(),
            grown: 0,
        }
    }
}

/// Interpolates every string value of a tree. Keys stay unchanged.
pub(crate) fn tree(node: &mut Node, variables: &mut Interpolator<'_>, findings: &mut Findings) {
    below(&[], node, variables, findings);
}

/// `keys`: the first two of the path to the node.
fn below(keys: &[&str], node: &mut Node, variables: &mut Interpolator<'_>, findings: &mut Findings) {
    match &mut node.value {
        Value::Text(text) if text.contains('$') => {
            let mut unset = Vec::new();
            let values = variables.values;
            let result = substitute(text, &|name| values.get(name).cloned(), &mut |name| {
                unset.push(name.to_owned());
            });
            for name in unset {
                findings.unset.push(UnsetUse {
                    name: name.clone(),
                    section: keys.first().copied().unwrap_or_default().to_owned(),
                    entry: keys.get(1).map(|key| (*key).to_owned()),
                });
                if variables.missed.insert(name.clone()) {
                    let message = crate::unset::message(&name);
                    let place = inside(&node.place, &name);
                    let hint = format!("set it, or give a default: `${{{name}:-default}}`");
                    findings.push(Diagnostic::warning(message, Some(place)).hint(hint));
                }
            }
            let result = result.and_then(|long| {
                variables.grown += long.len().saturating_sub(text.len());
                match variables.grown > GROWTH {
                    true => Err(endless("")),
                    false => Ok(long),
                }
            });
            node.value = match result {
                Ok(text) => Value::Text(text.into_owned()),
                Err(failure) => {
                    let place = inside(&node.place, &failure.expression);
                    let mut found = Diagnostic::error(failure.message, Some(place));
                    found.hint = failure.hint;
                    findings.push(found);
                    Value::Invalid
                }
            };
        }
        Value::List(list) => list.iter_mut().for_each(|item| below(keys, item, variables, findings)),
        Value::Map(mapping) => {
            for (key, entry) in mapping.iter_mut() {
                match *keys {
                    [] => below(&[key], &mut entry.value, variables, findings),
                    [section] => below(&[section, key], &mut entry.value, variables, findings),
                    _ => below(keys, &mut entry.value, variables, findings),
                }
            }
        }
        _ => {}
    }
}

/// Returns the position of an expression in a scalar. If the source spells it differently, returns
/// the position of the scalar.
fn inside(place: &Place, expression: &str) -> Place {
    let text = &place.source.text;
    let end = (place.start + place.length).min(text.len());
    let scalar = text.get(place.start..end).unwrap_or_default();
    match scalar.find(expression) {
        Some(offset) if !expression.is_empty() => Place {
            source: std::sync::Arc::clone(&place.source),
            start: place.start + offset,
            length: expression.len(),
        },
        _ => place.clone(),
    }
}

/// The reason why a text cannot be interpolated.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InterpolationError {
    /// The expression as written.
    pub expression: String,
    pub message: String,
    pub hint: Option<String>,
}

/// Replaces the expressions of a text with these variables; `None` if an expression fails.
pub fn with_variables(text: &str, variables: &BTreeMap<String, String>) -> Option<String> {
    let lookup = |name: &str| variables.get(name).cloned();
    substitute(text, &lookup, &mut |_| {}).ok().map(Cow::into_owned)
}

/// Replaces the expressions of a text. Calls `unset` for each missing variable without a default.
///
/// # Errors
///
/// Returns the first malformed expression or missing required variable, or that the result is too
/// long.
pub(crate) fn substitute<'t>(
    text: &'t str,
    lookup: &dyn Fn(&str) -> Option<String>,
    unset: &mut dyn FnMut(&str),
) -> Result<Cow<'t, str>, InterpolationError> {
    if !text.contains('$') {
        return Ok(Cow::Borrowed(text));
    }
    expand(text, lookup, unset, 0).map(Cow::Owned)
}

fn expand(
    text: &str,
    lookup: &dyn Fn(&str) -> Option<String>,
    unset: &mut dyn FnMut(&str),
    depth: usize,
) -> Result<String, InterpolationError> {
    if depth > DEPTH {
        return Err(malformed(text, "too many nested expressions"));
    }
    let mut output = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(dollar) = rest.find('$') {
        output.push_str(&rest[..dollar]);
        let form = &rest[dollar..];
        let after = &form[1..];
        if let Some(tail) = after.strip_prefix('$') {
            output.push('$');
            rest = tail;
        } else if let Some(body) = after.strip_prefix('{') {
            let whole = braced_length(body).map_err(|why| malformed(written(form), why))?;
            let whole = &form[..2 + whole];
            let expression = &whole[..balanced_length(whole).unwrap_or(whole.len())];
            let body = &expression[2..expression.len() - 1];
            output.push_str(&braced(body, expression, lookup, unset, depth)?);
            rest = &form[expression.len()..];
        } else {
            let name = &after[..name_length(after)];
            if name.is_empty() {
                output.push('$');
            } else if let Some(value) = lookup(name) {
                output.push_str(&value);
            } else {
                unset(name);
            }
            rest = &after[name.len()..];
        }
        if output.len() > text.len() + GROWTH {
            return Err(endless(written(form)));
        }
    }
    output.push_str(rest);
    Ok(output)
}

/// Evaluates an expression in braces.
fn braced(
    body: &str,
    expression: &str,
    lookup: &dyn Fn(&str) -> Option<String>,
    unset: &mut dyn FnMut(&str),
    depth: usize,
) -> Result<String, InterpolationError> {
    let (name, rest) = body.split_at(name_length(body));
    let value = lookup(name);
    if rest.is_empty() {
        if value.is_none() {
            unset(name);
        }
        return Ok(value.unwrap_or_default());
    }
    let (strict, operation) = match rest.strip_prefix(':') {
        Some(operation) => (true, operation),
        None => (false, rest),
    };
    let there = value.clone().filter(|value| !(strict && value.is_empty()));
    let mut characters = operation.chars();
    let operator = characters.next();
    match (operator, there) {
        (Some('?'), None) => Err(required(name, strict, characters.as_str(), expression)),
        (Some('-'), None) | (Some('+'), Some(_)) => expand(characters.as_str(), lookup, unset, depth + 1),
        _ => Ok(value.unwrap_or_default()),
    }
}

fn required(name: &str, strict: bool, word: &str, expression: &str) -> InterpolationError {
    let state = if strict { "not set or empty" } else { "not set" };
    let message = if word.is_empty() {
        format!("the required variable `{name}` is {state}")
    } else {
        // Show the message as written: the value of another variable may be a secret.
        format!("the required variable `{name}` is {state}: {word}")
    };
    InterpolationError {
        expression: expression.to_owned(),
        message,
        hint: Some(format!("set `{name}` in the environment or in `.env`")),
    }
}

/// An expression as written.
#[derive(Debug, PartialEq, Eq)]
pub struct Expression<'t> {
    /// The variable name; empty if the expression is malformed.
    pub name: &'t str,
    /// `-`, `+`, `?` or empty.
    pub operator: &'t str,
    /// The text after the operator.
    pub word: &'t str,
    /// The text after the expression, up to the last `}` of the line.
    pub behind: &'t str,
}

/// Returns the expressions of a text, without those nested in another expression or in the text
/// after it.
pub fn expressions(text: &str) -> Vec<Expression<'_>> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(dollar) = rest.find('$') {
        let form = &rest[dollar..];
        let after = &form[1..];
        let (expression, length) = if after.starts_with('$') {
            (None, 2)
        } else if let Some(body) = after.strip_prefix('{') {
            match braced_length(body) {
                Ok(length) => (Some(Expression::braced(&form[..2 + length])), 2 + length),
                Err(_) => (Some(Expression::plain("")), 2),
            }
        } else {
            let name = &after[..name_length(after)];
            let expression = (!name.is_empty()).then(|| Expression::plain(name));
            (expression, 1 + name.len())
        };
        found.extend(expression);
        rest = &form[length..];
    }
    found
}

impl<'t> Expression<'t> {
    fn plain(name: &'t str) -> Self {
        Expression {
            name,
            operator: "",
            word: "",
            behind: "",
        }
    }

    /// Parses an expression from `${` to the last `}` of its line.
    fn braced(form: &'t str) -> Self {
        let length = balanced_length(form).unwrap_or(form.len());
        let (name, rest) = form[2..length - 1].split_at(name_length(&form[2..]));
        let rest = rest.trim_prefix(':');
        let (operator, word) = rest.split_at(rest.len().min(1));
        Expression {
            name,
            operator,
            word,
            behind: &form[length..],
        }
    }
}

fn malformed(expression: &str, why: &str) -> InterpolationError {
    InterpolationError {
        expression: expression.to_owned(),
        message: format!("`{expression}` is not a valid interpolation: {why}"),
        hint: Some("write `$$` for a literal dollar sign".to_owned()),
    }
}

fn endless(expression: &str) -> InterpolationError {
    InterpolationError {
        expression: expression.to_owned(),
        message: format!("variables expand to more than {} MiB", GROWTH >> 20),
        hint: Some("check for variables that refer to each other".to_owned()),
    }
}

fn name_length(text: &str) -> usize {
    let mut characters = text.char_indices();
    match characters.next() {
        Some((_, first)) if first.is_ascii_alphabetic() || first == '_' => {}
        _ => return 0,
    }
    characters
        .find(|(_, c)| !(c.is_ascii_alphanumeric() || *c == '_'))
        .map_or(text.len(), |(at, _)| at)
}

/// Returns the length of an expression from after `${` to the last `}` that can close it. Returns
/// the reason as an error if there is none.
fn braced_length(body: &str) -> Result<usize, &'static str> {
    let name = name_length(body);
    if name == 0 {
        return Err("a variable name must follow `${`");
    }
    let rest = &body[name..];
    if rest.starts_with('}') {
        return Ok(name + 1);
    }
    if rest.is_empty() {
        return Err("the closing `}` is missing");
    }
    let operator = rest.trim_prefix(':');
    if !operator.starts_with(['-', '+', '?']) {
        return Err("the name must be followed by `}` or one of `:-` `-` `:?` `?` `:+` `+`");
    }
    let line = rest.split('\n').next().unwrap_or_default();
    match line.rfind('}') {
        Some(last) => Ok(name + last + 1),
        None => Err("the closing `}` is missing on the same line"),
    }
}

/// Returns the length of the first balanced part of an expression, including its braces. Ignores
/// the character after each `{`, as docker compose does.
fn balanced_length(form: &str) -> Option<usize> {
    let mut open = 0_usize;
    let mut bytes = form.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'}' if open <= 1 => return Some(at + 1),
            b'}' => open -= 1,
            b'{' => {
                open += 1;
                bytes.next();
            }
            _ => {}
        }
    }
    None
}

/// Shortens a malformed expression for messages: to its first `}` or to the end of its line.
fn written(form: &str) -> &str {
    let line = form.split('\n').next().unwrap_or_default();
    line.find('}').map_or(line, |at| &line[..=at])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(name: &str) -> Option<String> {
        match name {
            "A" => Some("aval".to_owned()),
            "E" => Some(String::new()),
            _ => None,
        }
    }

    fn value(text: &str) -> String {
        substitute(text, &lookup, &mut |_| {}).expect("valid").into_owned()
    }

    fn failure(text: &str) -> InterpolationError {
        substitute(text, &lookup, &mut |_| {}).expect_err("invalid")
    }

    #[test]
    fn all_expressions_of_the_specification_are_supported() {
        assert_eq!(value("$A ${A}"), "aval aval");
        assert_eq!(value("${E:-d}|${E-d}|${NO:-d}|${NO-d}|${A:-d}"), "d||d|d|aval");
        assert_eq!(value("${E:+r}|${E+r}|${A:+r}|${NO+r}"), "|r|r|");
        assert_eq!(value("${A:?m}${A?m}${E?m}"), "avalaval");
        assert_eq!(
            failure("${E:?m}").message,
            "the required variable `E` is not set or empty: m"
        );
        assert_eq!(failure("x ${NO?}").message, "the required variable `NO` is not set");
    }

    #[test]
    fn expressions_can_be_nested() {
        assert_eq!(value("${NO:-${ALSO:-${A}}}"), "aval");
        assert_eq!(value("${NO:-{\"x\":1}}"), "{\"x\":1}");
        assert_eq!(value("${NO:-a}b}"), "ab}");
    }

    #[test]
    fn escaped_dollar_and_dollar_without_name_are_text() {
        assert_eq!(value("$$A $${A} $1 $-x $"), "$A ${A} $1 $-x $");
        assert_eq!(value("${NO:-a$$b}"), "a$b");
    }

    #[test]
    fn malformed_expressions_are_errors() {
        for text in ["${}", "${A!}", "${ A }", "${A:x}", "${A", "${1}"] {
            assert!(failure(text).message.contains("is not a valid interpolation"), "{text}");
        }
        let deep = "${NO:-".repeat(300) + &"}".repeat(300);
        assert!(failure(&deep).message.contains("too many"));
    }

    #[test]
    fn unused_default_causes_no_warning() {
        let mut missed = Vec::new();
        let text = "${A:-$B${C}} ${D} $D ${E-$F} ${NO+$F}";
        let result = substitute(text, &lookup, &mut |name| missed.push(name.to_owned()));
        assert_eq!(result.as_deref(), Ok("aval    "));
        assert_eq!(missed, ["D", "D"]);
    }

    #[test]
    fn expression_ends_as_in_docker_compose() {
        assert_eq!(value("${NO:-{}}"), "{}");
        assert_eq!(value("${NO:-{x}"), "{x");
        assert!(failure("${NO:-{}}|${NO:-{x}").message.contains("on the same line"));
        assert_eq!(value("${NO:-{x}}y"), "{x}y");
        assert_eq!(value("${A}}"), "aval}");
        assert_eq!(value("${NO:-a}${A}b}"), "aavalb}");
        assert_eq!(value("${NO:-${A}-${NO:-x}}-${A}"), "aval-x-aval");
        assert!(failure("${NO:-a\n}").message.contains("on the same line"));
    }

    #[test]
    fn excessive_growth_is_an_error() {
        let variables = BTreeMap::from([("BIG".to_owned(), "x".repeat(1 << 20))]);
        let text = "${BIG}".repeat(40);
        let found = substitute(&text, &|name| variables.get(name).cloned(), &mut |_| {}).expect_err("too large");
        assert_eq!(found.message, "variables expand to more than 32 MiB");
        let source = std::sync::Arc::new(crate::source::Source::new("", ""));
        let place = Place {
            source,
            start: 0,
            length: 0,
        };
        let items = (0..40).map(|_| Node::text("$BIG", &place)).collect();
        let mut findings = Findings::default();
        let mut list = Node::new(Value::List(items), place.clone());
        tree(&mut list, &mut Interpolator::new(&variables), &mut findings);
        // The last items exceed the limit. They share one position here, so the error is reported
        // once.
        assert_eq!(findings.errors.len(), 1);
    }

    proptest::proptest! {
        #[test]
        fn text_without_dollar_stays_unchanged(text in "[^$]{0,60}") {
            proptest::prop_assert_eq!(value(&text), text);
        }

        #[test]
        fn substitution_never_panics(text in "[$${}:?+A-Cé -]{0,60}") {
            drop(substitute(&text, &lookup, &mut |_| {}));
        }

        #[test]
        fn doubled_dollars_become_single(text in "\\PC{0,40}") {
            proptest::prop_assert_eq!(value(&text.replace('$', "$$")), text);
        }
    }
}
