//! Explains syntax errors at the place of the mistake.
//!
//! The YAML library reports where it could not continue. The mistake is often earlier: at the quote
//! that begins a string, or in the line without a colon.

use std::ops::Range;
use std::sync::Arc;

use super::graph::{place, syntax, without_properties};
use crate::source::{Diagnostic, Source};

/// An error of the YAML library. All positions are byte offsets in the source.
pub struct SyntaxError<'s> {
    pub source: &'s Arc<Source>,
    pub problem: &'static str,
    /// The position at which the library could not continue.
    pub at: usize,
    /// What the library was reading, such as `while parsing a flow sequence`, or nothing.
    pub context: &'static str,
    /// The position at which the context begins.
    pub begin: Option<usize>,
    /// The last scalar before the error, unless a collection follows it.
    pub scalar: Option<Range<usize>>,
}

impl SyntaxError<'_> {
    pub fn explain(&self) -> Box<Diagnostic> {
        self.unclosed_quote()
            .or_else(|| self.text_after_quote())
            .or_else(|| self.unfinished_collection())
            .or_else(|| self.missing_dash())
            .or_else(|| self.missing_colon())
            .unwrap_or_else(|| self.as_reported())
    }

    fn text(&self) -> &str {
        &self.source.text
    }

    /// Returns a finding whose place is a range up to the end of its first line.
    fn finding(&self, message: &str, start: usize, end: usize) -> Box<Diagnostic> {
        syntax(self.source, format!("not valid YAML: {message}"), start, end - start)
    }

    fn unclosed_quote(&self) -> Option<Box<Diagnostic>> {
        let begin = self
            .begin
            .filter(|_| self.context == "while scanning a quoted scalar")?;
        let message = format!("{}: the quote that opens here is not closed", self.problem);
        Some(self.finding(&message, begin, self.line(begin).end))
    }

    /// Explains text directly after a closing quote. If the quoted text has several lines, its first
    /// line probably lacks the closing quote.
    fn text_after_quote(&self) -> Option<Box<Diagnostic>> {
        let scalar = self.scalar.clone()?;
        let between = self.text().get(scalar.end..self.at)?;
        let follows = between.chars().all(|character| character == ' ') && self.at < self.line(self.at).end;
        if !follows || !self.problem.starts_with("did not find expected") {
            return None;
        }
        let written = self.text().get(scalar.clone())?;
        let quoted = without_properties(written);
        let quote = quoted.chars().next().filter(|quote| matches!(quote, '"' | '\''))?;
        let begin = scalar.end - quoted.len();
        if quoted.contains('\n') {
            let line = self.number(self.at);
            let message = format!("the quote that opens here is closed only in line {line}, before other text");
            let found = self.finding(&message, begin, scalar.end);
            return Some(Box::new(found.hint(format!("add the missing `{quote}`"))));
        }
        let found = self.finding(
            "unexpected text after the closing quote",
            self.at,
            self.line(self.at).end,
        );
        let hint = match quote {
            _ if self.context.starts_with("while parsing a flow") => "separate the entries by commas",
            '\'' => "write `''` for an apostrophe in single quotes",
            _ => "write `\\\"` for a quote in double quotes",
        };
        Some(Box::new(found.hint(hint)))
    }

    /// Explains the end of the file directly after an opening bracket or a comma.
    fn unfinished_collection(&self) -> Option<Box<Diagnostic>> {
        if self.context != "while parsing a flow node" || self.at < self.text().len() {
            return None;
        }
        let bracket = self.text().trim_end().strip_suffix(['{', '[', ','])?.len();
        let found = self.finding("the file ends before a bracket is closed", bracket, bracket + 1);
        Some(Box::new(found.hint("add the missing `]` or `}`")))
    }

    /// Explains a first entry of a list without `- `, which turns the next entries into text.
    fn missing_dash(&self) -> Option<Box<Diagnostic>> {
        if self.problem != "mapping values are not allowed in this context" {
            return None;
        }
        let here = self.line(self.at);
        let is_entry = |line: &Range<usize>| self.content(line).starts_with("- ");
        let first = self.lines_above(here.start).find(|line| !is_entry(line))?;
        let written = self.content(&first);
        let is_first = match written.strip_prefix('-') {
            Some(entry) => {
                entry.starts_with(char::is_alphabetic) && self.indentation(&here) == self.indentation(&first) + 2
            }
            None => {
                is_entry(&here) && !has_key(written) && self.indentation(&here) == self.indentation(&first)
                // A list can also have the indentation of its key.
                && self.line_above(here.start) != Some(first.clone())
            }
        };
        let found = self.finding(
            "this entry of a list does not begin with `- `",
            first.end - written.len(),
            first.end,
        );
        is_first.then(|| Box::new(found.hint(format!("write `- {}`", written.trim_start_matches('-')))))
    }

    /// Explains a line that should be a key with a colon.
    fn missing_colon(&self) -> Option<Box<Diagnostic>> {
        let begin = match self.problem {
            "could not find expected ':'" => self.begin?,
            "mapping values are not allowed in this context" => self.line_without_key()?,
            // A comment ends the string, so that the next line is not a part of it.
            "did not find expected key" => {
                let above = self.line_without_key()?;
                self.text()[above..self.at].contains('#').then_some(above)?
            }
            _ => return None,
        };
        let end = self.line(begin).end;
        let written = without_comment(&self.text()[begin..end]);
        let conflict = ["<<<<<<<", "|||||||", "=======", ">>>>>>>"];
        if conflict.iter().any(|marker| written.starts_with(marker)) {
            let found = self.finding("this line is from a merge conflict", begin, end);
            return Some(Box::new(found.hint("resolve the conflict, and remove its markers")));
        }
        let key = written.split([' ', ':', '=']).next().unwrap_or_default();
        let rest = written[key.len()..].trim_start_matches([' ', ':', '=']);
        let (message, hint) = match written.strip_prefix('-') {
            Some(entry) if !entry.starts_with(' ') => {
                let message = "a space is missing after `-`".to_owned();
                (message, format!("write `- {}`", entry.trim_start()))
            }
            _ if written[key.len()..].starts_with(':') => {
                let message = format!("a space is missing after `{key}:`");
                (message, format!("write `{key}: {rest}`"))
            }
            _ => {
                let message = format!("`:` is missing after `{key}`");
                (message, format!("write `{}`", format!("{key}: {rest}").trim_end()))
            }
        };
        Some(Box::new(
            self.finding(&message, begin, begin + written.len()).hint(hint),
        ))
    }

    /// Returns the start of the line above the error if it has neither a key nor the rest of a
    /// value. The library reads such a line and the next key as one string.
    fn line_without_key(&self) -> Option<usize> {
        let here = self.line(self.at);
        if has_key(&self.text()[here.start..self.at]) {
            return None;
        }
        let above = self.line_above(here.start)?;
        let before = self.line_above(above.start).unwrap_or(0..0);
        let continues = has_value(&self.text()[before.clone()]) && self.indentation(&above) > self.indentation(&before);
        let written = &self.text()[above.clone()];
        let content = written.trim_start().trim_start_matches("- ");
        (!continues && !has_key(written)).then_some(above.end - content.len())
    }

    fn as_reported(&self) -> Box<Diagnostic> {
        let rest = self.text().get(self.at..).unwrap_or_default();
        let width = rest.chars().next().map_or(0, char::len_utf8);
        let message = format!("{} {}", self.problem, self.context);
        let mut found = self.finding(message.trim_end(), self.at, self.at + width);
        found.hint = self.hint(rest).map(str::to_owned);
        if let Some(begin) = self.begin
            && matches!(
                self.context,
                "while parsing a flow sequence" | "while parsing a flow mapping"
            )
        {
            let bracket = place(self.source, begin, begin + 1);
            found.trail.push(("the bracket opens here".to_owned(), bracket));
        }
        if let Some((why, line)) = self.earlier_cause() {
            let start = line.start + self.indentation(&line);
            found.trail.push((why.to_owned(), place(self.source, start, line.end)));
        }
        found
    }

    /// Returns an earlier line that can be the mistake. The first entry of a collection determines
    /// its type and indentation, so the library blames the second one.
    fn earlier_cause(&self) -> Option<(&'static str, Range<usize>)> {
        const DEEP: &str = "this line may be indented too much";
        const SHALLOW: &str = "this line may be indented too little";
        let here = self.line(self.at);
        let own = self.indentation(&here);
        match self.problem {
            "did not find expected '-' indicator" => return Some(("the list begins here", self.line(self.begin?))),
            "did not find expected key" | "did not find expected <document start>" if self.at == here.start + own => {}
            _ => return None,
        }
        let mut deeper: Vec<_> = self
            .lines_above(here.start)
            .take_while(|line| self.indentation(line) > own)
            .collect();
        let first = deeper.pop()?;
        let Some(parent) = self.line_above(first.start) else {
            return (own == 0).then_some((DEEP, first));
        };
        let (outer, inner, step) = (self.indentation(&parent), self.indentation(&first), self.usual_step());
        if outer == own || (inner - outer == step && (own == outer + 1 || own + 1 == inner)) {
            return None;
        }
        // A key that is indented too much is level with its own entries.
        let lost_entries = !has_value(self.content(&first))
            && deeper
                .last()
                .is_some_and(|next| self.indentation(next) <= inner && !self.content(next).starts_with('-'));
        Some(match own - outer == step && (inner - own != step || lost_entries) {
            true => (DEEP, first),
            false => (SHALLOW, parent),
        })
    }

    /// Returns the most frequent number of spaces by which the file indents a level.
    fn usual_step(&self) -> usize {
        let lines = self.text().lines().filter(|line| !line.trim().is_empty());
        let widths: Vec<usize> = lines.map(|line| line.len() - line.trim_start().len()).collect();
        let count = |step: &usize| {
            widths
                .windows(2)
                .filter(|pair| pair[0].abs_diff(pair[1]) == *step)
                .count()
        };
        // The last one wins a tie.
        [3, 4, 2].into_iter().max_by_key(count).unwrap_or(2)
    }

    /// Returns the hint for an error. `rest` is the text that the library could not read.
    fn hint(&self, rest: &str) -> Option<&'static str> {
        if rest.starts_with('\t') {
            return Some("use spaces for indentation, not tabs");
        }
        Some(match self.problem {
            "mapping values are not allowed in this context" => {
                let here = self.line(self.at);
                if has_key(&self.text()[here.start..self.at]) {
                    "put a value that contains `: ` in quotes"
                } else {
                    "the line above has a value already: give both lines the same indentation"
                }
            }
            "found character that cannot start any token" | "did not find expected alphabetic or numeric character" => {
                "put the value in quotes"
            }
            "found unknown escape character" | "did not find expected hexdecimal number" => {
                "write `\\\\` for a backslash, or use single quotes"
            }
            "block sequence entries are not allowed in this context" => "begin the list in a new line",
            "did not find expected '-' indicator" => "begin the line with `- `, like the other entries of the list",
            "did not find expected key" if rest.starts_with("- ") => {
                "write `KEY: VALUE`, like the other entries of the mapping"
            }
            "did not find expected key" => "give all keys of a mapping the same indentation",
            _ => return None,
        })
    }

    /// Returns the line that contains a position, without its line break.
    fn line(&self, at: usize) -> Range<usize> {
        let text = self.text();
        let start = text[..at].rfind(['\n', '\r']).map_or(0, |found| found + 1);
        let length = text[start..].split(['\n', '\r']).next().unwrap_or_default().len();
        start..start + length
    }

    /// Returns the nearest line with content before the line that begins at `start`.
    fn line_above(&self, start: usize) -> Option<Range<usize>> {
        let mut start = start;
        while start > 0 {
            let line = self.line(start - 1);
            let content = self.text()[line.clone()].trim_start();
            if !content.is_empty() && !content.starts_with('#') {
                return Some(line);
            }
            start = line.start;
        }
        None
    }

    /// Returns the lines with content before the line that begins at `start`, nearest first.
    fn lines_above(&self, start: usize) -> impl Iterator<Item = Range<usize>> {
        std::iter::successors(self.line_above(start), |line| self.line_above(line.start))
    }

    fn content(&self, line: &Range<usize>) -> &str {
        self.text()[line.clone()].trim_start()
    }

    fn indentation(&self, line: &Range<usize>) -> usize {
        let text = &self.text()[line.clone()];
        text.len() - text.trim_start().len()
    }

    fn number(&self, at: usize) -> usize {
        place(self.source, at, at).line_column().0
    }
}

/// Returns whether a line has a key with a colon.
fn has_key(line: &str) -> bool {
    without_comment(line).ends_with(':') || has_value(line)
}

/// Returns whether a line has a key and a value.
fn has_value(line: &str) -> bool {
    without_comment(line).contains(": ")
}

fn without_comment(line: &str) -> &str {
    line.split(" #").next().unwrap_or_default().trim_end()
}
