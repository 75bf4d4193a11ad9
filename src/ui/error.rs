//! Renders errors: the message, its causes, the last lines of a log, and a hint.

use std::error::Error;

use super::output::Output;
use super::style::hint_line;
use super::{style, text};

/// Writes an error to stderr; see [`render`].
pub fn report(output: &Output, error: &(dyn Error + 'static), log: &[String], hint: Option<&str>) {
    output.message(&render(error, log, hint));
}

/// Renders an error as text: `error: …`, a `caused by:` line for each cause with new information,
/// and the lines of the log. The hint follows after a blank line.
pub fn render(error: &(dyn Error + 'static), log: &[String], hint: Option<&str>) -> String {
    let mut previous = error.to_string();
    let mut text = labelled("", &style::paint(style::ERROR_WORD, "error:"), &previous);
    let mut cause = error.source();
    while let Some(error) = cause {
        let message = error.to_string();
        // Many libraries repeat the message of the cause in their own one.
        if !message.is_empty() && !previous.contains(&message) {
            text.push('\n');
            text.push_str(&labelled("  ", &style::paint(style::BOLD, "caused by:"), &message));
            previous = message;
        }
        cause = error.source();
    }
    for line in log {
        text.push_str(&format!("\n    | {}", text::log_line(line)));
    }
    if let Some(hint) = hint {
        text.push_str(&format!("\n\n{}", hint_line(hint)));
    }
    text
}

/// Returns the label and the message. Further lines of the message are indented.
fn labelled(indent: &str, label: &str, message: &str) -> String {
    let mut lines = message.trim_end().lines();
    let first = lines.next().unwrap_or_default();
    let mut text = format!("{indent}{label} {first}");
    for line in lines {
        text.push_str(&format!("\n{indent}  {line}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{message}")]
    struct ChainedError {
        message: &'static str,
        #[source]
        source: Option<Box<ChainedError>>,
    }

    fn chain(messages: &[&'static str]) -> ChainedError {
        let (message, rest) = messages.split_first().unwrap();
        ChainedError {
            message,
            source: (!rest.is_empty()).then(|| Box::new(chain(rest))),
        }
    }

    fn plain(error: &ChainedError, log: &[String], hint: Option<&str>) -> String {
        anstream::adapter::strip_str(&render(error, log, hint)).to_string()
    }

    #[test]
    fn error_lists_causes_log_and_hint() {
        let error = chain(&[
            "host `lab-1`: installing Docker failed",
            "apt-get ended with code 100",
            "no space left",
        ]);
        let log = vec!["E: \x1b[31mno space\x1b[0m left".to_owned(), "E: giving up".to_owned()];
        insta::assert_snapshot!(plain(&error, &log, Some("free some space on `lab-1`")), @r"
        error: host `lab-1`: installing Docker failed
          caused by: apt-get ended with code 100
          caused by: no space left
            | E: \u001b[31mno space\u001b[0m left
            | E: giving up

        hint: free some space on `lab-1`
        ");
    }

    #[test]
    fn cause_already_in_the_message_is_omitted() {
        let error = chain(&["cannot read `a.yaml`: not found", "not found", "os error 2"]);
        insta::assert_snapshot!(plain(&error, &[], None), @r"
        error: cannot read `a.yaml`: not found
          caused by: os error 2
        ");
    }

    #[test]
    fn multiline_messages_are_indented() {
        let error = chain(&["first\nsecond", "third\nfourth"]);
        insta::assert_snapshot!(plain(&error, &[], None), @r"
        error: first
          second
          caused by: third
            fourth
        ");
    }
}
