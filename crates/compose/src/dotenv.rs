//! Parses `.env` files and the files of `env_file` and `label_file`, as docker compose does.
//!
//! The format has lines of `NAME=value` or `NAME: value`, optional `export`, comments,
//! interpolation, escapes, and single or double quotes that can span lines. The parser neither
//! opens files nor reads the process environment.
//!
//! docker compose accepts some input that seems invalid, and so does this parser:
//!
//! - A value without a name gets the empty name. This includes a bare name at the end of a file
//!   without a line break.
//! - A new variable may follow a closing quote on the same line.

mod literal;
mod raw;

use std::sync::Arc;

use indexmap::IndexMap;

use super::interpolate;
use super::source::{Diagnostic, Place, Severity, Source};

#[doc(hidden)]
pub use literal::{is_literal, literal};
pub use raw::parse_raw;

/// Variables in file order.
pub type Variables = IndexMap<String, String>;

/// A lookup of variables that are defined outside the file.
pub type Lookup<'a> = dyn Fn(&str) -> Option<String> + 'a;

/// Parses the variables of a file and adds them to those of previous files.
///
/// In interpolation, variables from `lookup` take precedence over those of the files. A line with
/// only a name takes its value from `lookup`, then from the variables read before. Without a value,
/// the variable is omitted.
///
/// # Errors
///
/// Returns the first invalid statement with its position. Neither the message nor the text of
/// its place contains a value.
pub fn parse(name: &str, text: &str, lookup: &Lookup<'_>, variables: &mut Variables) -> Result<(), Box<Diagnostic>> {
    parse_with_warnings(name, text, lookup, variables).map(drop)
}

/// Does the same as [`parse`], and returns a warning for each unset variable in a value. As in
/// docker compose, it names that variable and nothing else of the value. It also warns of lines that end
/// with a lone carriage return.
///
/// # Errors
///
/// As [`parse`].
pub fn parse_with_warnings(
    name: &str,
    text: &str,
    lookup: &Lookup<'_>,
    variables: &mut Variables,
) -> Result<Vec<Diagnostic>, Box<Diagnostic>> {
    let source = Arc::new(Source::new(name, text));
    let mut reader = DotenvParser {
        position: 0,
        source: &source,
        grown: 0,
        warnings: IndexMap::new(),
        variables,
        lookup,
    };
    while reader.statement()? {}
    Ok(reader.warnings.into_values().chain(lone_return(name, text)).collect())
}

/// Returns a warning if a line seems to end with a carriage return alone. For docker compose, that ends no line.
pub(crate) fn lone_return(name: &str, text: &str) -> Option<Diagnostic> {
    let starts_variable = |rest: &str| {
        let rest = rest.trim_prefix("export ");
        let after = rest.trim_start_matches(is_name_character);
        after.len() < rest.len() && after.starts_with('=')
    };
    let find = |text: &str| {
        text.match_indices('\r')
            .find(|(at, _)| starts_variable(&text[at + 1..]))
            .map(|(at, _)| at)
    };
    find(text)?;
    let source = Arc::new(Source::new(name, text));
    let (start, length) = (find(&source.text)?, 1);
    let message = "a carriage return alone ends no line, so the variables after it are not read";
    let found = Diagnostic::warning(message, Some(Place { source, start, length }.masked()));
    Some(found.hint("save the file with line feeds (LF or CRLF)"))
}

/// Returns the variables that a file sets over another one. With them in its lookup, `URL=https://$HOST` of the
/// first file gets the host of the second. Parsing the files themselves reports their errors.
#[doc(hidden)]
pub fn overrides(base: &str, own: &str, lookup: &Lookup<'_>) -> Variables {
    let read = |texts: &[&str]| {
        let mut all = Variables::new();
        texts.iter().for_each(|text| drop(parse("", text, lookup, &mut all)));
        all
    };
    let (named, mut all) = (read(&[own]), read(&[base, own]));
    all.retain(|name, _| named.contains_key(name));
    all
}

/// The most warnings for one file. Each has a masked copy of its text.
const WARNINGS: usize = 20;

/// The limit in bytes for how much interpolation may lengthen the values of a file in total.
/// Without a limit, variables that refer to each other grow exponentially.
const GROWTH: usize = 1 << 20;

struct DotenvParser<'a> {
    source: &'a Arc<Source>,
    /// The length that interpolation has added so far, in bytes.
    grown: usize,
    /// By the name of the unset variable.
    warnings: IndexMap<String, Diagnostic>,
    position: usize,
    variables: &'a mut Variables,
    lookup: &'a Lookup<'a>,
}

/// The token that follows a name.
enum NameTerminator {
    Value,
    LineBreak,
}

impl DotenvParser<'_> {
    fn rest(&self) -> &str {
        &self.source.text[self.position..]
    }

    fn skip(&mut self, wanted: impl Fn(char) -> bool) {
        let rest = self.rest();
        let length = rest.find(|c| !wanted(c)).unwrap_or(rest.len());
        self.position += length;
    }

    /// Parses one statement. Returns `false` at the end of the file.
    fn statement(&mut self) -> Result<bool, Box<Diagnostic>> {
        loop {
            self.skip(char::is_whitespace);
            if !self.rest().starts_with('#') {
                break;
            }
            self.skip(|c| c != '\n');
        }
        if self.rest().is_empty() {
            return Ok(false);
        }
        if let Some(after) = self.rest().strip_prefix("export")
            && after.starts_with(['\t', '\n', '\u{c}', '\r', ' '])
        {
            self.position += "export".len();
            self.skip(is_space);
        }
        let (name, after) = self.name()?;
        let value = match after {
            NameTerminator::Value => Some(self.value()?),
            NameTerminator::LineBreak => self.outside(&name),
        };
        if let Some(value) = value {
            self.variables.insert(name, value);
        }
        Ok(true)
    }

    /// Parses a name up to `=`, `:` or the end of the line, and skips the spaces after it.
    fn name(&mut self) -> Result<(String, NameTerminator), Box<Diagnostic>> {
        let start = self.position;
        let end = self
            .rest()
            .char_indices()
            .find(|(_, c)| !is_space(*c) && !is_name_character(*c));
        let Some((end, found)) = end else {
            self.skip(is_space);
            return Ok((String::new(), NameTerminator::Value));
        };
        if !matches!(found, '=' | ':' | '\n') {
            let message = format!("unexpected character `{found}` in a variable name");
            let found = self.error(message, start + end, found.len_utf8());
            return Err(Box::new(
                found.hint("write `NAME=VALUE`, with quotes around a value that contains spaces"),
            ));
        }
        let name = self.rest()[..end].trim_end().to_owned();
        if let Some(space) = name.find(' ') {
            let found = self.error("a variable name cannot contain a space", start + space, 1);
            return Err(Box::new(found));
        }
        self.position += end + 1;
        self.skip(is_space);
        let after = if found == '\n' {
            NameTerminator::LineBreak
        } else {
            NameTerminator::Value
        };
        Ok((name, after))
    }

    fn value(&mut self) -> Result<String, Box<Diagnostic>> {
        match self.rest().chars().next() {
            Some(quote @ ('"' | '\'')) => self.quoted(quote),
            _ => self.unquoted(),
        }
    }

    /// Parses the rest of the line up to ` #`, without surrounding spaces.
    fn unquoted(&mut self) -> Result<String, Box<Diagnostic>> {
        let start = self.position;
        let rest = self.rest();
        let line = rest.split('\n').next().unwrap_or_default();
        let value = line.split(" #").next().unwrap_or_default().trim_end();
        let (value, length) = (value.to_owned(), line.len());
        self.position += length;
        self.expand(&value, start, value.len())
    }

    fn quoted(&mut self, quote: char) -> Result<String, Box<Diagnostic>> {
        let start = self.position;
        let mut value = String::new();
        let mut escaped = false;
        let body = self.rest()[1..].char_indices();
        for (at, character) in body {
            if character == quote && !escaped {
                self.position = start + 1 + at + 1;
                return match quote {
                    '"' => self.expand(&unescape(&value), start, at + 2),
                    _ => Ok(value),
                };
            }
            if character == '\\' && !escaped {
                escaped = true;
                continue;
            }
            if escaped && character != quote {
                value.push('\\');
            }
            escaped = false;
            value.push(character);
        }
        let found = self.error("missing closing quote", start, 1);
        Err(Box::new(found.hint(
            "a quoted value can have several lines; end it with the same quote",
        )))
    }

    fn outside(&self, name: &str) -> Option<String> {
        (self.lookup)(name).or_else(|| self.variables.get(name).cloned())
    }

    fn expand(&mut self, value: &str, start: usize, length: usize) -> Result<String, Box<Diagnostic>> {
        let mut unset = Vec::new();
        let result = interpolate::substitute(value, &|name| self.outside(name), &mut |name| {
            unset.push(name.to_owned())
        });
        for name in unset {
            if self.warnings.len() < WARNINGS && !self.warnings.contains_key(&name) {
                let message = crate::unset::message(&name);
                let instead = "set it, write `${NAME:-}` if it may be empty, or put the value in single quotes if \
                               the `$` belongs to it";
                let found = Diagnostic {
                    severity: Severity::Warning,
                    instead_of_blank: Some(instead.to_owned()),
                    ..self.error(message, start, length)
                };
                let hint = "if the `$` belongs to the value, put the value in single quotes";
                self.warnings.insert(name, found.hint(hint));
            }
        }
        match result {
            Ok(long) => {
                self.grown += long.len().saturating_sub(value.len());
                if self.grown > GROWTH {
                    let found = self.error("the values of this file expand to more than 1 MiB", start, length);
                    return Err(Box::new(found.hint("check for variables that refer to each other")));
                }
                Ok(long.into_owned())
            }
            Err(failure) => {
                // A malformed expression is often part of a password.
                let message = failure
                    .message
                    .replace(&format!("`{}`", failure.expression), "the text after `$`");
                let written = &self.source.text[start..start + length];
                let found = match written.find(&failure.expression) {
                    Some(at) => self.error(message, start + at, failure.expression.len()),
                    None => self.error(message, start, 1),
                };
                Err(Box::new(Diagnostic {
                    hint: failure.hint,
                    ..found
                }))
            }
        }
    }

    fn error(&self, message: impl Into<String>, start: usize, length: usize) -> Diagnostic {
        let place = Place {
            source: Arc::clone(self.source),
            start,
            length,
        };
        Diagnostic::error(message, Some(place.masked()))
    }
}

/// Replaces the escapes of a value in double quotes. `\$` becomes `$$`, which interpolation turns
/// into `$`. Unknown escapes stay unchanged.
fn unescape(value: &str) -> String {
    let mut output = String::with_capacity(value.len());
    let mut rest = value;
    while let Some(at) = rest.find('\\') {
        output.push_str(&rest[..at]);
        let escape = &rest[at..];
        let plain = match escape[1..].chars().next() {
            Some('n') => "\n",
            Some('r') => "\r",
            Some('t') => "\t",
            Some('a') => "\u{7}",
            Some('b') => "\u{8}",
            Some('f') => "\u{c}",
            Some('v') => "\u{b}",
            Some('$') => "$$",
            Some('"') => "\"",
            Some('\\') => "\\",
            Some('0') => {
                let length = octal(escape, &mut output);
                rest = &escape[length..];
                continue;
            }
            _ => {
                output.push('\\');
                rest = &escape[1..];
                continue;
            }
        };
        output.push_str(plain);
        rest = &escape[2..];
    }
    output.push_str(rest);
    output
}

/// Parses `\0` and three octal digits as one character. If the digits are invalid, only the zero is
/// removed. Returns the length of the escape in bytes.
fn octal(escape: &str, output: &mut String) -> usize {
    let digits = escape[2..].bytes().take(3).take_while(u8::is_ascii_digit).count();
    let written = &escape[..2 + digits];
    let code = (digits == 3)
        .then(|| u8::from_str_radix(&written[2..], 8).ok())
        .flatten();
    match code {
        Some(code) => output.push(char::from(code)),
        None => {
            output.push('\\');
            output.push_str(&written[2..]);
        }
    }
    written.len()
}

/// Returns whether a character is white space within a line.
fn is_space(character: char) -> bool {
    matches!(character, '\t' | '\u{b}' | '\u{c}' | '\r' | ' ' | '\u{85}' | '\u{a0}')
}

fn is_name_character(character: char) -> bool {
    character.is_alphabetic() || character.is_numeric() || matches!(character, '_' | '.' | '-' | '[' | ']')
}

#[cfg(test)]
mod tests;
