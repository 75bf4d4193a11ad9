//! Defines the colours by their meaning. All messages are clear without colours.
//!
//! Messages mix Hoist's styles with text from outside. Hoist's own escape codes start with
//! a random number, which is never printed. [`for_stream`] makes all other codes visible.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use anstyle::{AnsiColor, Style};

use crate::visible;

/// The start of a style code.
const CODE: &str = "\x1b[";
/// The start of Hoist's own style codes. They stay well-formed, so they count as zero columns.
static OWN_CODE: LazyLock<String> = LazyLock::new(|| format!("{CODE}{};", RandomState::new().hash_one(CODE)));

pub const GOOD: Style = AnsiColor::Green.on_default();
pub const BAD: Style = AnsiColor::Red.on_default();
pub const WARN: Style = AnsiColor::Yellow.on_default();
pub const ACTIVE: Style = AnsiColor::Cyan.on_default();
pub const DIM: Style = Style::new().dimmed();
pub const BOLD: Style = Style::new().bold();
pub const ERROR_WORD: Style = AnsiColor::Red.on_default().bold();
pub const WARNING_WORD: Style = AnsiColor::Yellow.on_default().bold();
pub const HINT_WORD: Style = AnsiColor::Cyan.on_default().bold();

/// Applies a style to a text. An empty text stays empty.
pub fn paint(style: Style, text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    format!(
        "{}{text}{}",
        trusted(&style.to_string()),
        trusted(&format!("{style:#}"))
    )
}

/// Applies the style with which `styled` starts to a text.
pub fn paint_like(styled: &str, text: &str) -> String {
    let code = OWN_CODE.as_str();
    match styled.strip_prefix(code).and_then(|rest| rest.split_once('m')) {
        Some((parameters, _)) => format!("{code}{parameters}m{text}{code}0m"),
        None => text.to_owned(),
    }
}

/// Marks all style codes in a text as Hoist's own. The text must contain none from outside.
pub fn trusted(text: &str) -> String {
    text.replace(OWN_CODE.as_str(), CODE).replace(CODE, &OWN_CODE)
}

/// Returns a text as it is printed: Hoist's styles are applied or removed, and all other control
/// characters are visible.
pub fn for_stream(text: &str, colour: bool) -> String {
    let mut parts = text.split(OWN_CODE.as_str());
    let mut shown = visible::lines(parts.next().unwrap_or_default());
    for part in parts {
        let (parameters, rest) = part.split_once('m').unwrap_or(("0", part));
        if colour {
            shown.push_str(&format!("{CODE}{parameters}m"));
        }
        shown.push_str(&visible::lines(rest));
    }
    shown
}

/// Formats the `hint: …` line of errors and warnings.
pub fn hint_line(hint: &str) -> String {
    format!("{} {hint}", paint(HINT_WORD, "hint:"))
}
