//! Makes characters visible that control a terminal or change the order in which it shows text.
//!
//! They are written as in JSON, such as `\u001b`. JSON output therefore keeps its meaning.

/// Escapes all control characters except line feeds and tabs.
pub fn lines(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' | '\t' => shown.push(character),
            '\r' => shown.push_str("\\r"),
            _ if is_control(character) => shown.push_str(&format!("\\u{:04x}", u32::from(character))),
            _ => shown.push(character),
        }
    }
    shown
}

/// Escapes all control characters, so that the text cannot add a line or a column either.
pub fn line(text: &str) -> String {
    without_breaks(&lines(text))
}

/// Escapes only line feeds and tabs, in text that is styled already.
pub fn without_breaks(text: &str) -> String {
    text.replace('\n', "\\n").replace('\t', "\\t")
}

/// Covers C0, DEL, C1, Unicode's `Bidi_Control`, and its line and paragraph separators.
fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "é\0\x1b]0;\x07\r\x7f\u{9b}\u{202e}\u{2066}\t\n";

    #[test]
    fn control_characters_are_escaped() {
        let escaped = r"é\u0000\u001b]0;\u0007\r\u007f\u009b\u202e\u2066";
        assert_eq!(lines(HOSTILE), format!("{escaped}\t\n"));
        assert_eq!(line(HOSTILE), format!("{escaped}\\t\\n"));
    }

    #[test]
    fn json_keeps_its_meaning() {
        let shown = lines(&serde_json::to_string(HOSTILE).unwrap());
        assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), HOSTILE);
    }
}
