//! Measures, cuts and wraps text for a terminal.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::visible;

/// Returns the number of columns that a text takes on a terminal. Hoist's styles do not count.
pub fn width(text: &str) -> usize {
    super::style::for_stream(text, false).width()
}

/// Pads a text with spaces to the width.
pub fn pad(text: &str, to: usize) -> String {
    let missing = to.saturating_sub(width(text));
    format!("{text}{}", " ".repeat(missing))
}

/// Cuts a plain text to the width, with `…` in place of the omitted part.
pub fn cut(text: &str, to: usize) -> String {
    if text.width() <= to {
        return text.to_owned();
    }
    let mut kept = String::new();
    let mut used = 0;
    for character in text.chars() {
        let columns = character.width().unwrap_or(0);
        if used + columns + 1 > to {
            break;
        }
        used += columns;
        kept.push(character);
    }
    if to > 0 {
        kept.push('…');
    }
    kept
}

/// Splits a line at spaces, except between backticks: a command must stay whole to be copied.
pub fn words(line: &str) -> impl Iterator<Item = &str> {
    let mut paired = line.matches('`').count() / 2 * 2;
    let is_break = move |character: char| {
        paired = paired.saturating_sub(usize::from(character == '`'));
        character.is_whitespace() && paired.is_multiple_of(2)
    };
    line.split(is_break).filter(|word| !word.is_empty())
}

/// Wraps a plain text at spaces into lines of at most the width. A longer word exceeds it.
pub fn wrap(text: &str, to: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for paragraph in text.lines() {
        let mut line = String::new();
        for word in words(paragraph) {
            if !line.is_empty() && line.width() + 1 + word.width() > to {
                lines.push(std::mem::take(&mut line));
            }
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
        lines.push(line);
    }
    lines
}

/// Wraps a message at spaces into lines of at most the width, and indents continued lines. Escape
/// codes take no columns.
pub fn hanging(text: &str, to: usize) -> String {
    const INDENT: &str = "      ";
    let mut lines: Vec<String> = Vec::new();
    for paragraph in text.lines() {
        if width(paragraph) <= to {
            lines.push(paragraph.to_owned());
            continue;
        }
        let start = paragraph.len() - paragraph.trim_start().len();
        let mut line = paragraph[..start].to_owned();
        let mut is_empty = true;
        for word in words(paragraph) {
            if !is_empty && width(&line) + 1 + width(word) > to {
                lines.push(std::mem::replace(&mut line, INDENT.to_owned()));
                is_empty = true;
            }
            if !is_empty {
                line.push(' ');
            }
            line.push_str(word);
            is_empty = false;
        }
        lines.push(line);
    }
    lines.join("\n")
}

/// Converts foreign text, such as an engine's message, to one line with visible control
/// characters, so that its width is known.
pub fn one_line(text: &str) -> String {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    visible::line(&lines.collect::<Vec<_>>().join("; ").replace('\t', " "))
}

/// Makes the control characters of a log line visible and keeps its indentation.
pub fn log_line(text: &str) -> String {
    visible::line(&text.trim_end_matches(['\r', '\n']).replace('\t', "    "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::style::{BOLD, paint};

    #[test]
    fn text_is_truncated_by_display_width() {
        assert_eq!(cut("hosts", 5), "hosts");
        assert_eq!(cut("hosts", 4), "hos…");
        assert_eq!(cut("日本語", 4), "日…");
        assert_eq!(cut("hosts", 0), "");
    }

    #[test]
    fn text_is_wrapped_at_whitespace() {
        assert_eq!(wrap("a bc\tdef  g", 4), ["a bc", "def", "g"]);
        assert_eq!(wrap("averylongword b", 4), ["averylongword", "b"]);
    }

    #[test]
    fn wrapped_messages_have_a_hanging_indent() {
        let note = paint(BOLD, "note:");
        assert_eq!(hanging(&format!("{note} a b c"), 9), format!("{note} a b\n      c"));
        assert_eq!(hanging("warning: x\n  hint: y", 80), "warning: x\n  hint: y");
    }

    #[test]
    fn only_own_styles_have_no_display_width() {
        let text = paint(BOLD, "red");
        assert_eq!(pad(&text, 5), format!("{text}  "));
        assert_eq!(width("\x1b[m"), r"\u001b[m".len());
    }

    #[test]
    fn external_text_is_reduced_to_one_safe_line() {
        assert_eq!(
            one_line("10%\r55%\r\n\x1b[2Jdone\tnow\n"),
            r"10%\r55%; \u001b[2Jdone now"
        );
        assert_eq!(one_line("\n\n"), "");
        assert_eq!(
            log_line("  \x1b[31mat\x1b[0m x\x07"),
            r"  \u001b[31mat\u001b[0m x\u0007"
        );
    }

    #[test]
    fn commands_are_never_split() {
        assert_eq!(
            wrap("run `hoist up -d`, it`s ok", 8),
            ["run", "`hoist up -d`,", "it`s ok"]
        );
        assert_eq!(
            hanging("a  b\nhint: run `hoist up`", 16),
            "a  b\nhint: run\n      `hoist up`"
        );
    }
}
