//! Prints log lines like `docker compose logs`, with an aligned and coloured `name | ` before each.
//!
//! Control characters in the text are made visible, unless the operator asks for `--raw`.

use std::collections::HashMap;

use anstyle::{AnsiColor, Color, Style};

use super::output::{Output, Stream};
use super::{style, text};

/// The colours in the order of Docker Compose.
const COLOURS: [AnsiColor; 10] = [
    AnsiColor::Cyan,
    AnsiColor::Yellow,
    AnsiColor::Green,
    AnsiColor::Magenta,
    AnsiColor::Blue,
    AnsiColor::BrightCyan,
    AnsiColor::BrightYellow,
    AnsiColor::BrightGreen,
    AnsiColor::BrightMagenta,
    AnsiColor::BrightBlue,
];

/// One line of a replica's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaLine {
    pub name: String,
    /// The text without its line break.
    pub text: String,
    pub stderr: bool,
    /// Printed if it is set (`-t`).
    pub timestamp: Option<String>,
}

/// Display options for log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogStyle {
    /// `false` with `--no-log-prefix`.
    pub prefix: bool,
    /// `false` with `--no-color`. If `true`, the stream must also support colours.
    pub colour: bool,
    /// `true` with `--raw`.
    pub raw: bool,
}

impl Default for LogStyle {
    fn default() -> Self {
        LogStyle {
            prefix: true,
            colour: true,
            raw: false,
        }
    }
}

/// Prints log lines. Lines that a service wrote to stderr go to stderr.
pub struct LogPrinter {
    output: Output,
    options: LogStyle,
    colours: HashMap<String, AnsiColor>,
    width: usize,
}

impl LogPrinter {
    /// Creates a printer. `names` are the names that are already known, so that the first line is
    /// aligned too.
    pub fn new<'a>(output: &Output, options: LogStyle, names: impl IntoIterator<Item = &'a str>) -> Self {
        let mut printer = LogPrinter {
            output: output.clone(),
            options,
            colours: HashMap::new(),
            width: 0,
        };
        for name in names {
            printer.colour_of(name);
        }
        printer
    }

    /// Prints one line.
    pub fn print(&mut self, line: &ReplicaLine) {
        let stream = if line.stderr { Stream::Stderr } else { Stream::Stdout };
        let coloured = self.options.colour && self.output.has_colour(stream);
        let prefix = self.prefix(line, coloured);
        if self.options.raw {
            let prefix = style::for_stream(&prefix, coloured);
            self.output.raw(stream, &format!("{prefix}{}\n", line.text));
        } else {
            // Containers with a terminal end their lines with a carriage return too.
            let text = line.text.trim_suffix('\r');
            self.output.log(stream, &format!("{prefix}{text}\n"));
        }
    }

    fn prefix(&mut self, line: &ReplicaLine, coloured: bool) -> String {
        let timestamp = line.timestamp.as_ref().map(|at| format!("{at} ")).unwrap_or_default();
        if !self.options.prefix {
            return timestamp;
        }
        let colour = self.colour_of(&line.name);
        let mut prefix = format!("{}  | ", text::pad(&line.name, self.width));
        if coloured {
            prefix = style::paint(Style::new().fg_color(Some(Color::Ansi(colour))), &prefix);
        }
        format!("{prefix}{timestamp}")
    }

    fn colour_of(&mut self, name: &str) -> AnsiColor {
        self.width = self.width.max(text::width(name));
        let next = COLOURS[self.colours.len() % COLOURS.len()];
        *self.colours.entry(name.to_owned()).or_insert(next)
    }
}

#[cfg(test)]
mod tests {
    use super::super::output::Capabilities;
    use super::super::output::tests::{captured, plain};
    use super::*;

    fn line(name: &str, text: &str) -> ReplicaLine {
        ReplicaLine {
            name: name.to_owned(),
            text: text.to_owned(),
            stderr: false,
            timestamp: None,
        }
    }

    #[test]
    fn prefixes_are_aligned_and_streams_stay_separate() {
        let (output, out, err) = captured(plain(), false);
        let mut printer = LogPrinter::new(&output, LogStyle::default(), ["web-1", "database-1"]);
        printer.print(&line("web-1", "GET /"));
        printer.print(&ReplicaLine {
            stderr: true,
            timestamp: Some("2024-01-01T00:00:00Z".to_owned()),
            ..line("database-1", "ready")
        });
        assert_eq!(out.text(), "web-1       | GET /\n");
        assert_eq!(err.text(), "database-1  | 2024-01-01T00:00:00Z ready\n");
    }

    #[test]
    fn prefix_colours_are_stable_and_raw_logs_keep_theirs() {
        let colour = Capabilities {
            colour: true,
            ..plain()
        };
        let (output, out, _) = captured(colour, false);
        let mut printer = LogPrinter::new(
            &output,
            LogStyle {
                raw: true,
                ..LogStyle::default()
            },
            [],
        );
        printer.print(&line("a", "\x1b[31mred\x1b[0m"));
        printer.print(&line("b", ""));
        printer.print(&line("a", "again"));
        assert_eq!(
            out.text(),
            "\x1b[36ma  | \x1b[0m\x1b[31mred\x1b[0m\n\x1b[33mb  | \x1b[0m\n\x1b[36ma  | \x1b[0magain\n"
        );
    }

    #[test]
    fn prefix_and_colour_can_be_disabled() {
        let colour = Capabilities {
            colour: true,
            ..plain()
        };
        let (output, out, _) = captured(colour, false);
        let options = LogStyle {
            prefix: true,
            colour: false,
            raw: false,
        };
        LogPrinter::new(&output, options, []).print(&line("a", "one"));
        let options = LogStyle {
            prefix: false,
            raw: false,
            colour: true,
        };
        LogPrinter::new(&output, options, []).print(&line("a", "two"));
        assert_eq!(out.text(), "a  | one\ntwo\n");
    }
}
