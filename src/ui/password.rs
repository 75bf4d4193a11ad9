//! Reads a password from the terminal.

use std::io::{self, IsTerminal, Read, Write};
use std::sync::OnceLock;

use super::terminal::RawMode;

/// Asks for a password without showing it, once for each process. `None` without a terminal, or if
/// the user gives up.
pub fn ask(question: &str) -> Option<String> {
    static ANSWER: OnceLock<Option<String>> = OnceLock::new();
    let ask = || {
        let mut shown = Some(io::stderr().lock()).filter(IsTerminal::is_terminal)?;
        let _without_echo = RawMode::enter().ok()?;
        shown.write_all(question.as_bytes()).ok()?;
        let typed = typed_line(io::stdin().lock().bytes().map_while(Result::ok));
        shown.write_all(b"\r\n").ok()?;
        typed
    };
    ANSWER.get_or_init(ask).clone()
}

/// Edits a line as a terminal does. `None` after Ctrl-C or Ctrl-D.
fn typed_line(keys: impl Iterator<Item = u8>) -> Option<String> {
    let mut line = Vec::new();
    for key in keys {
        match key {
            b'\r' | b'\n' => return String::from_utf8(line).ok(),
            0x03 | 0x04 => break,
            0x15 => line.clear(),
            // A character may have several bytes.
            0x08 | 0x7f => while line.pop().is_some_and(|byte| byte & 0xc0 == 0x80) {},
            other => line.push(other),
        }
    }
    None
}
