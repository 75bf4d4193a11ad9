//! Accepts comments that are indented with tabs.
//!
//! The Rust YAML library rejects them, while that of docker compose accepts them after another
//! comment. This module lets such a comment begin at its tab. Positions do not change.

/// The most blocks of such comments. Each one requires that the text is parsed again.
pub const MOST: usize = 200;

/// Returns the text in which the comments at the library's error have no tabs before them. `None` if
/// the error has another cause.
pub fn hidden(text: &str, at: usize) -> Option<String> {
    let (before, rest) = text.split_at_checked(at).filter(|(_, rest)| rest.starts_with('\t'))?;
    let begins_line = before
        .trim_end_matches(' ')
        .chars()
        .next_back()
        .is_none_or(|last| last == '\n');
    if !begins_line || !rest.trim_ascii_start().starts_with('#') {
        return None;
    }
    let is_comment = |line: &&str| line.trim_ascii_start().chars().next().is_none_or(|first| first == '#');
    let length: usize = rest.split_inclusive('\n').take_while(is_comment).map(str::len).sum();
    Some([before, &rest[..length].replace('\t', "#"), &rest[length..]].concat())
}
