//! Accepts tags that contain commas and brackets, as docker compose does.
//!
//! For docker compose, `[!reset, 80]` is one item with the tag `!reset,`. The Rust YAML library
//! ends the tag before the comma, and then fails or panics. This module therefore replaces commas
//! and brackets in tags before parsing. The replacement has no meaning in YAML and does not change
//! positions.

use std::borrow::Cow;
use std::ops::Range;

use libyaml_safer::{Scanner, TokenData};

/// The limit in bytes for scanning text again. Each possible tag requires a scan of the text before
/// it; no realistic file reaches the limit.
const SCAN_LIMIT: usize = 64 << 20;

/// The replacement for a comma or bracket in a tag.
const STAND_IN: &str = ";";

/// Returns the text with replaced commas and brackets in tags, or the text itself if there are
/// none.
///
/// # Errors
///
/// Returns the position of the exclamation mark at which the limit is exceeded.
pub fn readable(text: &str) -> Result<Cow<'_, str>, usize> {
    let mut readable = Cow::Borrowed(text);
    let mut read = 0;
    let mut from = 0;
    while let Some(at) = text[from..].find('!').map(|found| from + found) {
        from = at + 1;
        let before = text[..at].chars().next_back();
        let tag_range = unreadable(text, at);
        if tag_range.is_empty() || before.is_some_and(char::is_alphanumeric) {
            continue;
        }
        read += at;
        if read > SCAN_LIMIT {
            return Err(at);
        }
        if is_tag(&readable, at) {
            from = tag_range.end;
            let plain: String = text[tag_range.clone()].replace([',', '[', ']'], STAND_IN);
            readable.to_mut().replace_range(tag_range, &plain);
        }
    }
    Ok(readable)
}

/// Returns the part of a possible tag that contains commas or brackets, or an empty range.
fn unreadable(text: &str, at: usize) -> Range<usize> {
    let rest = &text[at + 1..];
    let end = |rest: &str| rest.find(|c| !is_of_uri(c)).unwrap_or(rest.len());
    // Inside `!<…>` the library accepts them. A comma after it is invalid in both libraries, but
    // this one panics.
    if let Some(verbatim) = rest.strip_prefix('<') {
        let length = end(verbatim);
        let behind = at + 2 + length + 1;
        return match verbatim[length..].starts_with(">,") {
            true => behind..behind + 1,
            false => at..at,
        };
    }
    let tag = at..at + 1 + end(rest);
    match text[tag.clone()].contains([',', '[', ']']) {
        true => tag,
        false => at..at,
    }
}

/// Returns whether an exclamation mark starts a tag. The library scans the text before it to find
/// out.
fn is_tag(text: &str, at: usize) -> bool {
    let begun = format!("{}!t : \n", &text[..at]);
    let mut bytes = begun.as_bytes();
    let mut scanner = Scanner::new();
    scanner.set_input_string(&mut bytes);
    for token in scanner {
        match token {
            Ok(token) if !matches!(token.data, TokenData::Tag { .. }) => {}
            Ok(token) if token.start_mark.index != at as u64 => {}
            Ok(_) => return true,
            // The text can begin a required key that is incomplete here. The scanner then fails
            // before it returns the tag. Other errors do not depend on the tag.
            Err(error) => return error.context().is_some_and(|context| context.contains("simple key")),
        }
    }
    false
}

fn is_of_uri(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-;/?:@&=+$,.!~*'()[]%".contains(character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_and_brackets_of_tags_are_replaced() {
        for (text, expected) in [
            ("[!reset, 80]", "[!reset; 80]"),
            ("{a: !b,c d, !e, f: g}", "{a: !b;c d, !e; f: g}"),
            ("a: !b[c] d", "a: !b;c; d"),
            ("!a,b c: d", "!a;b c: d"),
            ("? !a,\n: !b,\n", "? !a;\n: !b;\n"),
            ("[&a !b, c]", "[&a !b; c]"),
            ("[!<a,b>, c]", "[!<a,b>; c]"),
            ("{a: !b,}: c", "{a: !b;}: c"),
        ] {
            assert_eq!(readable(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn exclamation_marks_in_values_are_text() {
        for text in [
            "[a !b, c]",
            "a: \"x !b, y\"",
            "a: '!b,'",
            "a: |\n  !b, c\n",
            "a: b # !c, d\n",
            "a: b\n  !c, d\n",
            "Hello!, you",
            "a: \"\\\\ !b,\"",
            "!plain [a, b]",
        ] {
            assert_eq!(readable(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn too_many_ambiguous_tags_are_an_error() {
        let text = format!(
            "a: |\n{}",
            "  !, !, !, !, !, !, !, !, !, !, !, !, !, !, !,\n".repeat(900)
        );
        assert!(readable(&text).is_err());
    }
}
