//! Splits command lines into words as docker compose does, which is similar to a shell.
//!
//! - Backslashes escape characters outside single quotes; `\n` and `\t` are a line break and a tab.
//! - Backquotes and `$( )` keep words together.
//! - An unquoted `;`, `&`, `|`, `<` or `>` ends the command, and the rest of the line is ignored.

use super::ValueConverter;
use crate::tree::{Node, Value};

impl ValueConverter<'_> {
    /// Converts a command line to a list of words. A list stays a list.
    pub fn command(&mut self, node: &mut Node, name: &str) {
        if let Some(text) = node.as_text() {
            match words(text) {
                Some(words) => {
                    let place = node.place.clone();
                    node.value = Value::List(words.into_iter().map(|word| Node::text(word, &place)).collect());
                }
                None => self.wrong(node, format!("{name} has an unmatched quote or parenthesis")),
            }
            return;
        }
        self.text_list(node, name);
    }
}

/// Returns the words of a line, or `None` if a quote or parenthesis is not closed.
pub fn words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut within = false;
    let mut quotes = Quotes::default();
    let mut escaped = false;
    for character in line.chars() {
        if escaped {
            word.push(match character {
                't' => '\t',
                'n' => '\n',
                other => other,
            });
            escaped = false;
            within = true;
            continue;
        }
        match character {
            '\\' if quotes.single => {
                word.push('\\');
                continue;
            }
            '\\' => {
                escaped = true;
                continue;
            }
            ' ' | '\t' | '\r' | '\n' => {
                if quotes.any() {
                    word.push(character);
                } else if within {
                    words.push(std::mem::take(&mut word));
                    within = false;
                }
                continue;
            }
            '`' if !quotes.single && !quotes.double && !quotes.dollar => quotes.back = !quotes.back,
            ')' if !quotes.single && !quotes.double && !quotes.back => quotes.dollar = !quotes.dollar,
            '(' if !quotes.single && !quotes.double && !quotes.back => {
                if quotes.dollar || !word.ends_with('$') {
                    return None;
                }
                quotes.dollar = true;
            }
            '"' if !quotes.single && !quotes.dollar => {
                within |= quotes.double;
                quotes.double = !quotes.double;
                continue;
            }
            '\'' if !quotes.double && !quotes.dollar => {
                within |= quotes.single;
                quotes.single = !quotes.single;
                continue;
            }
            ';' | '&' | '|' | '<' | '>' if !quotes.any() => {
                // In `2>`, the number is a part of the redirection.
                if character == '>' && word.starts_with(|first: char| first.is_ascii_digit()) {
                    within = false;
                }
                break;
            }
            _ => {}
        }
        word.push(character);
        within = true;
    }
    if within {
        words.push(word);
    }
    (!escaped && !quotes.any()).then_some(words)
}

/// The quotes and parentheses that are open at the current character.
#[derive(Default)]
struct Quotes {
    single: bool,
    double: bool,
    back: bool,
    /// A command substitution: `$(`.
    dollar: bool,
}

impl Quotes {
    fn any(&self) -> bool {
        self.single || self.double || self.back || self.dollar
    }
}
